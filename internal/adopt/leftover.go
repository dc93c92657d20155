package adopt

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
	"github.com/quiescehq/quiesce/internal/secret"
)

// This file deals with the keys that no form with a column has explained.

const (
	uncoveredMax  = 10  // shapes of one database that name a table, for each table, and as many in all that do not
	singleKeysMax = 300 // of one database, that are looked up or tried as the key of a whole table
)

// versionKey matches the end of a key whose value is a part of other keys, so that its removal retires those.
var versionKey = regexp.MustCompile(`(?i)(last_?changed|version|generation)$`)

// finish proposes the keys that stand for a whole table and the prefixes of query caches. It returns what stays uncovered.
func (p *proposer) finish(ctx context.Context, target *rediscache.Target, taken func(key string) bool) ([]api.UncoveredKeys, error) {
	shapes := p.census.shapes.ranked()
	left, err := p.trySingleKeys(ctx, target, shapes)
	if err != nil {
		return nil, err
	}
	ofOtherTables, err := p.proposePrefixes(ctx, target)
	if err != nil {
		return nil, err
	}
	for _, g := range p.census.java.ranked() {
		left = append(left, api.UncoveredKeys{Form: g.name + "*", Database: p.database, Keys: g.keys, Related: true, Reason: api.UncoveredJava})
	}
	room := map[bool]int{true: uncoveredMax * min(len(p.tables), uncoveredMax), false: uncoveredMax}
	var listed []*group
	for _, shape := range shapes {
		isStray := shape.keys == 1 && !shape.related && !digest.MatchString(shape.samples[0])
		if isStray || room[shape.related] == 0 || p.covered(shape) || taken(shape.samples[0]) {
			continue
		}
		room[shape.related]--
		listed = append(listed, shape)
	}
	prefixes, err := p.offerPrefixes(ctx, target, listed)
	for _, shape := range listed {
		left = append(left, p.uncovered(shape, prefixes[shape]))
	}
	return append(left, ofOtherTables...), err
}

func (p *proposer) uncovered(shape *group, prefix string) api.UncoveredKeys {
	keys := api.UncoveredKeys{Form: shape.shown(p.census.known), Prefix: prefix, Database: p.database, Keys: shape.keys, Related: shape.related}
	for _, x := range p.proposals {
		namespace := versionKey.ReplaceAllString(x.Template, "")
		if namespace != x.Template && namespace != "" && strings.HasPrefix(shape.samples[0], namespace) {
			keys.Reason = api.UncoveredVersionKey
			keys.Template = x.Template
			keys.Prefix = ""
		}
	}
	return keys
}

// trySingleKeys looks at the keys that name a table and have no varying part. It returns those that fit a template, but
// have no row.
func (p *proposer) trySingleKeys(ctx context.Context, target *rediscache.Target, shapes []*group) (rowless []api.UncoveredKeys, err error) {
	singles := slices.DeleteFunc(slices.Clone(shapes), func(g *group) bool { return g.keys > 1 || !g.related || g.shown(p.census.known) != g.samples[0] })
	for _, shape := range singles[:min(len(singles), singleKeysMax)] {
		template, explained, err := p.explain(ctx, shape.samples[0])
		if err != nil {
			return nil, err
		}
		if explained {
			continue
		}
		// A key that fits a template may be that of a deleted row, so its name alone is no evidence.
		proposed, err := p.tryWholeTables(ctx, target, shape, template == "")
		if err != nil {
			return nil, err
		}
		if !proposed && template != "" && len(rowless) < uncoveredMax && !secret.InTemplate(template) {
			rowless = append(rowless, api.UncoveredKeys{Form: shape.samples[0], Database: p.database, Keys: 1, Related: true,
				Reason: api.UncoveredNoRow, Template: template})
		}
	}
	return rowless, nil
}

// explain reports whether a proposal has a key and its row. If not, it returns a proposed template that the key fits, or "".
func (p *proposer) explain(ctx context.Context, key string) (template string, explained bool, err error) {
	for _, x := range p.proposals {
		if !x.covers(key) {
			continue
		}
		hasRow := x.table.verifier(x.Template)
		if hasRow == nil || x.Preset != "" || x.Caution != "" || x.table.unreadable != nil {
			return "", true, nil
		}
		if explained, err = hasRow(ctx, key); explained || err != nil {
			return "", explained, err
		}
		template = x.Template
	}
	return template, false, nil
}

// tryWholeTables proposes a key for the tables whose first rows are in its value. If there are none and byName is set, it
// proposes the key for the tables that it names.
func (p *proposer) tryWholeTables(ctx context.Context, target *rediscache.Target, shape *group, byName bool) (proposed bool, err error) {
	key := shape.samples[0]
	values, err := peek(ctx, target, shape.samples)
	if err != nil {
		return false, err
	}
	tiers := tiersOf(slices.DeleteFunc(slices.Clone(p.tables), func(t *table) bool { return !t.namedIn(key) }), key)
	if len(tiers) == 0 {
		return false, nil
	}
	for _, t := range tiers[0] {
		if t.reader(templateOf(key, nil)) == nil {
			continue
		}
		texts, err := t.firstTexts(ctx)
		if err = p.unlessOnly(ctx, t, err); err != nil {
			return false, err
		}
		texts = slices.DeleteFunc(texts, func(text []byte) bool { return strings.Contains(key, string(text)) })
		found := proposal{SurveyedTemplate: p.describe(t, templateOf(key, nil), shape, values), table: t, key: key}
		found.covers = func(other string) bool { return other == key }
		found.Agreeing = 1
		if holdsOwnText([]mapping.Actual{spelledOut(values[0])}, 0, texts) {
			found.Evidence = api.EvidenceValue
		}
		if byName || found.Evidence == api.EvidenceValue {
			p.trial.found = append(p.trial.found, found)
		}
	}
	proposed = len(p.trial.found) > 0
	p.endTrial()
	return proposed, nil
}

// proposePrefixes proposes the prefix of each query cache for the tables that it reads. It returns the queries of other tables.
func (p *proposer) proposePrefixes(ctx context.Context, target *rediscache.Target) (others []api.UncoveredKeys, err error) {
	queries := p.census.queries.ranked()
	for _, g := range queries[:min(len(queries), singleKeysMax)] {
		prefix, name, _ := strings.Cut(g.name, hole)
		at := slices.IndexFunc(p.tables, func(t *table) bool { return t.name == name })
		if at < 0 {
			others = append(others, api.UncoveredKeys{Form: prefix + " *", Database: p.database, Keys: g.keys})
			continue
		}
		values, err := peek(ctx, target, g.samples[:1])
		if err != nil {
			return nil, err
		}
		found := proposal{table: p.tables[at], covers: func(string) bool { return false }}
		found.SurveyedTemplate = p.describe(found.table, prefix, &group{keys: g.keys, samples: []string{prefix + " *"}}, values)
		found.Example = prefix + " *"
		found.Prefix = true
		if precious.MatchString(prefix) {
			found.Caution = "The prefix suggests sessions, locks or jobs. To adopt it, add --force."
		}
		p.propose(found)
	}
	return others, nil
}
