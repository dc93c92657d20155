package adopt

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/util/secret"
)

// This file deals with the keys that no form with a column has explained.

const (
	uncoveredMax  = 10  // shapes of one database that name a table, for each table, and as many in all that do not
	singleKeysMax = 300 // of one database, that are looked up or tried as the key of a whole table
)

// versionKey matches the end of a key whose value is a part of other keys, so that its removal retires those.
var versionKey = regexp.MustCompile(`(?i)(last_?changed|version|generation)$`)

// finish proposes the keys that stand for a whole table and the prefixes of query caches. It returns what stays uncovered.
func (p *proposer) finish(ctx context.Context, target rediscache.Target, taken func(key string) bool) ([]api.UncoveredKeys, error) {
	shapes := p.keyCounts.shapes.ranked()
	left, err := p.trySingleKeys(ctx, target, shapes)
	if err != nil {
		return nil, err
	}
	ofOtherTables, err := p.proposePrefixes(ctx, target)
	if err != nil {
		return nil, err
	}
	for _, g := range p.keyCounts.java.ranked() {
		left = append(left, api.UncoveredKeys{Form: g.name + "*", Database: p.database, Keys: g.keys, Related: true, Reason: api.UncoveredJava})
	}
	shapes = slices.DeleteFunc(shapes, func(shape *group) bool { return p.covered(shape) || taken(shape.samples[0]) })
	listed, err := p.list(ctx, target, shapes)
	return slices.Concat(left, listed, ofOtherTables), err
}

// byForm counts the keys of some shapes by the forms under which they may be shown. It also returns the first shape of each form.
func (p *proposer) byForm(shapes []*group) (byForm groups, commonest map[string]*group) {
	byForm = groups{}
	commonest = map[string]*group{}
	for _, shape := range shapes {
		form := p.keyCounts.publicForm(shape)
		p.listedAs[shape.name] = form
		if byForm[form] == nil {
			byForm[form] = &group{name: form, related: p.keyCounts.namesTable(form)}
			commonest[form] = shape
		}
		byForm[form].keys += shape.keys
	}
	return byForm, commonest
}

// list returns the most frequent forms of some uncovered shapes.
func (p *proposer) list(ctx context.Context, target rediscache.Target, shapes []*group) (listed []api.UncoveredKeys, err error) {
	byForm, commonest := p.byForm(shapes)
	room := map[bool]int{true: uncoveredMax * min(len(p.tables), uncoveredMax), false: uncoveredMax}
	for _, form := range byForm.ranked() {
		shape := commonest[form.name]
		isOutlier := form.keys == 1 && !form.related && !digest.MatchString(shape.samples[0])
		if !isOutlier && room[form.related] > 0 {
			room[form.related]--
			p.listed = append(p.listed, shape)
		}
	}
	prefixes, err := p.proposeHashedPrefixes(ctx, target, p.listed)
	for _, shape := range p.listed {
		listed = append(listed, p.uncovered(shape, byForm[p.listedAs[shape.name]], prefixes[shape]))
	}
	return listed, err
}

func (p *proposer) uncovered(shape, form *group, prefix string) api.UncoveredKeys {
	keys := api.UncoveredKeys{Form: form.name, Prefix: prefix, Database: p.database, Keys: form.keys, Related: form.related}
	for _, x := range p.proposals {
		if x.reader != nil && slices.ContainsFunc(shape.samples, x.fitsTemplate) {
			keys.Reason = api.UncoveredFits
			keys.Template = x.Template
		}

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
func (p *proposer) trySingleKeys(ctx context.Context, target rediscache.Target, shapes []*group) (rowless []api.UncoveredKeys, err error) {
	singles := slices.DeleteFunc(slices.Clone(shapes), func(g *group) bool { return g.keys > 1 || !g.related || g.shown(p.keyCounts.known) != g.samples[0] })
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

		isSecret := secret.InTemplate(template) || slices.ContainsFunc(p.proposals, func(x proposal) bool {
			return x.Template == template && x.table.hasSecretKey(template)
		})
		if !proposed && template != "" && len(rowless) < uncoveredMax && !isSecret {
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
		if hasRow == nil || x.Preset != "" || mayBeNoCache(x.SurveyedTemplate) || x.table.unreadable != nil {
			return "", true, nil
		}
		if explained, err = hasRow(ctx, key); explained || err != nil {
			return "", explained, err
		}
		template = x.Template
	}
	return template, false, nil
}

// tryWholeTables proposes a key for the tables whose rows are in its value. If there are none and byName is set, it proposes the
// key for the tables that it names.
func (p *proposer) tryWholeTables(ctx context.Context, target rediscache.Target, shape *group, byName bool) (proposed bool, err error) {
	key := shape.samples[0]
	s := &sample{group: shape, target: target}
	if err := s.read(ctx); err != nil {
		return false, err
	}

	tables := s.resembled(p.tables)
	if len(tables) == 0 {
		tables = slices.DeleteFunc(slices.Clone(p.tables), func(t *table) bool { return !t.namedIn(key) })
	}
	if len(tables) == 0 {
		return false, nil
	}

	for _, t := range tiersOf(tables, key)[0] {
		if t.unreadable != nil {
			continue
		}
		found, err := p.tryTemplate(ctx, s, t, templateOf(key, nil))
		if err = p.unlessOnly(ctx, t, err); err != nil {
			return false, err
		}

		if found == nil {
			continue
		}
		isEvident := found.byValue() || (byName && t.namedIn(key))
		if !isEvident {
			continue
		}
		if p.keyCounts.publicForm(shape) != key && found.Holds != api.HoldsRows { // a part of it may be a login name or a secret
			continue
		}

		if p.keyCounts.hasSiblings(key, t) {
			found.doubt(api.DoubtSiblings, "Other keys differ from this one in only one part, which may be a value of a column.")
		}
		found.covers = func(other string) bool { return other == key }
		p.trial.found = append(p.trial.found, *found)
	}

	proposed = len(p.trial.found) > 0
	p.endTrial()
	return proposed, nil
}

// proposePrefixes proposes the prefix of each query cache for the tables that it reads. It returns the queries of other tables.
func (p *proposer) proposePrefixes(ctx context.Context, target rediscache.Target) (others []api.UncoveredKeys, err error) {
	queries := p.keyCounts.queries.ranked()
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
