package adopt

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

const (
	trialsMax    = 200 // forms of one database that are tried against the table
	proposalsMax = 50
	uncoveredMax = 10 // shapes of one database that name the table, and as many that do not
)

// proposal is a template that fits the table.
type proposal struct {
	api.SurveyedTemplate
	covers func(key string) bool
	key    string // one of its keys, in full
}

// proposer turns the census of one database into proposals.
type proposer struct {
	table    *table
	census   *census
	database int

	untried   []*group
	trials    int
	proposals []proposal
}

// next tries the next form, and reports whether there was one.
func (p *proposer) next(ctx context.Context, target *rediscache.Target) (bool, error) {
	for len(p.untried) > 0 && p.trials < trialsMax && len(p.proposals) < proposalsMax {
		form := p.untried[0]
		p.untried = p.untried[1:]
		before, after, _ := strings.Cut(form.name, hole)
		// The 1 in Django's :1:products:all is no id, and the end of user:7:code:4711 is no part of a template.
		doubtful := !p.census.namesTable(before) || digits.MatchString(after)
		if form.keys == 1 && doubtful || p.covered(form) {
			continue
		}
		p.trials++
		return true, p.try(ctx, target, form)
	}
	return false, nil
}

// covered reports whether the proposals so far have most keys of a group.
func (p *proposer) covered(g *group) bool {
	return 2*count(g.samples, func(key string) bool {
		return slices.ContainsFunc(p.proposals, func(x proposal) bool { return x.covers(key) })
	}) > len(g.samples)
}

// try proposes a form with the columns that fit it best, if any do.
func (p *proposer) try(ctx context.Context, target *rediscache.Target, form *group) error {
	var values []mapping.Actual
	var best proposal
	for _, columns := range p.lookupsFor(form.name) {
		template := templateOf(form.name, columns)
		m := p.table.reader(template, columns)
		if m == nil {
			continue
		}
		rows, err := p.table.rowsOf(ctx, m, form.samples)
		withRow := count(rows, func(own []mapping.Row) bool { return len(own) > 0 })
		if err == nil && 2*withRow >= len(form.samples) && values == nil {
			values, err = peek(ctx, target, form.samples)
		}
		if err != nil {
			return err
		}
		if 2*withRow < len(form.samples) {
			continue
		}
		withText := 0
		for i, key := range form.samples {
			if holdsOwnText(values, i, textsOf(m, key, rows[i])) {
				withText++
			}
		}
		found := proposal{p.describe(template, form, values), coverage(m, form.name), form.samples[0]}
		found.Evidence, found.Agreeing = api.EvidenceKey, withRow
		if 2*withText >= withRow && (withText > 1 || form.related) {
			found.Evidence, found.Agreeing = api.EvidenceValue, withText
		}
		if better(found, best) && (form.related || found.Evidence == api.EvidenceValue) {
			best = found
		}
	}
	if best.covers != nil {
		p.proposals = append(p.proposals, best)
	}
	return nil
}

func better(a, b proposal) bool {
	return b.covers == nil || a.Evidence == api.EvidenceValue && (b.Evidence != api.EvidenceValue || a.Agreeing > b.Agreeing)
}

// coverage returns a test for the keys of a template. A text in a key could be anything, so the key must also have been counted
// for the form: product:{slug} does not cover product:42:draft.
func coverage(m *mapping.Mapping, form string) func(key string) bool {
	widths := []int{strings.Count(form, hole)}
	return func(key string) bool {
		_, parses := m.Parse(key)
		return parses && slices.Contains(formsOf(key, widths), form)
	}
}

// lookupsFor returns the lists of columns that could stand in the holes of a form. The likeliest come first: those that the
// key names, as category:{category_id} does, and then the primary key.
func (p *proposer) lookupsFor(form string) [][]string {
	all := slices.DeleteFunc(slices.Clone(p.table.lookups), func(columns []string) bool { return len(columns) != strings.Count(form, hole) })
	named := func(columns []string) bool {
		name := letters(strings.TrimSuffix(columns[0], "_id"))
		return name != "id" && strings.Contains(letters(form), name)
	}
	primary := func(columns []string) bool { return slices.Equal(columns, mapping.PrimaryKeyOf(p.table.columns)) }
	slices.SortStableFunc(all, func(a, b []string) int {
		return cmp.Or(trueFirst(named(a), named(b)), trueFirst(primary(a), primary(b)))
	})
	return all
}

// notCaches matches the words in keys that hold data of their own.
var notCaches = regexp.MustCompile(`(?i)(?:^|[^a-z])(lock|mutex|sess|token|otp|draft|cart|reset|verif|throttle|rate|limit|queue|job|` +
	`count|stock|view|hit|pending|idempot)[a-z]*`)

// secrets matches the templates of keys whose names may let somebody sign in.
var secrets = regexp.MustCompile(`(?i)sess|token|secret|api.?key|otp|reset|verif`)

func (p *proposer) describe(template string, g *group, values []mapping.Actual) api.SurveyedTemplate {
	out := api.SurveyedTemplate{Template: template, Database: p.database, Keys: g.keys, Example: masked(g.samples[0]), Sampled: len(values)}
	var formats []string
	forever := false
	for _, value := range values {
		if value.Type == mapping.TypeNone {
			continue
		}
		formats = append(formats, forms.Format(value))
		forever = forever || value.TTLMillis == mapping.NoExpiry
		out.ExpiresMs = max(out.ExpiresMs, uint64(max(value.TTLMillis, 1)))
	}
	if out.Format = cmp.Or(commonest(formats), "unknown"); forever {
		out.ExpiresMs = 0
	}
	for _, found := range notCaches.FindAllString(g.name, -1) {
		if name := letters(found); !strings.Contains(name, p.census.stem) {
			out.Caution = fmt.Sprintf("The word %q suggests data that exists only in Redis.", name)
		}
	}
	if secrets.MatchString(template) {
		out.Example = strings.ReplaceAll(g.name, hole, "*")
	}
	return out
}

func commonest(all []string) (found string) {
	most := 0
	for _, x := range all {
		if n := count(all, func(y string) bool { return x == y }); n > most {
			found, most = x, n
		}
	}
	return found
}

// finish proposes the keys that stand for the whole table, and returns the shapes that stay uncovered.
func (p *proposer) finish(ctx context.Context, target *rediscache.Target, taken func(key string) bool) (left []api.UncoveredKeys, err error) {
	listed := map[bool]int{}
	for _, shape := range p.census.shapes.ranked() {
		if shape.keys == 1 && !shape.related || p.covered(shape) {
			continue
		}
		if shape.keys == 1 && shape.shown() == shape.samples[0] && len(p.proposals) < proposalsMax {
			if err := p.tryWholeTable(ctx, target, shape); err != nil {
				return nil, err
			}
		}
		if listed[shape.related] < uncoveredMax && !p.covered(shape) && !taken(shape.samples[0]) {
			listed[shape.related]++
			left = append(left, api.UncoveredKeys{Form: shape.shown(), Database: p.database, Keys: shape.keys, Related: shape.related})
		}
	}
	return left, nil
}

func (p *proposer) tryWholeTable(ctx context.Context, target *rediscache.Target, shape *group) error {
	key := shape.samples[0]
	m := p.table.reader(templateOf(key, nil), nil)
	if m == nil {
		return nil
	}
	values, err := peek(ctx, target, shape.samples)
	if err != nil {
		return err
	}
	rows, err := p.table.source.ReadChunk(ctx, m, nil, sharedRowsMax)
	if err != nil {
		return err
	}
	found := proposal{p.describe(templateOf(key, nil), shape, values), func(other string) bool { return other == key }, key}
	found.Evidence, found.Agreeing = api.EvidenceKey, 1
	if holdsOwnText(values, 0, textsOf(m, key, rows)) {
		found.Evidence = api.EvidenceValue
	}
	p.proposals = append(p.proposals, found)
	return nil
}

// locale matches a word such as en or pt-BR, with the characters around it.
var locale = regexp.MustCompile(`(^|[:/._|-])([a-z]{2}(?:[-_][A-Za-z]{2})?)($|[:/.|])`)

// withFamilies joins the templates that differ only in a locale into one, such as product:{id}:{de|en}.
func withFamilies(all []api.SurveyedTemplate) (joined []api.SurveyedTemplate) {
	type family struct {
		before, after, evidence, cache string
	}
	members, position := map[family][]string{}, map[family]int{}
	for _, t := range all {
		places := locale.FindAllStringSubmatchIndex(t.Template, -1)
		if len(places) == 0 {
			joined = append(joined, t)
			continue
		}
		from, to := places[len(places)-1][4], places[len(places)-1][5]
		f := family{t.Template[:from], t.Template[to:], t.Evidence, t.Cache}
		members[f] = append(members[f], t.Template[from:to])
		if len(members[f]) == 1 {
			position[f], joined = len(joined), append(joined, t)
			continue
		}
		first := &joined[position[f]]
		first.Template = f.before + "{" + strings.Join(slices.Sorted(slices.Values(members[f])), "|") + "}" + f.after
		first.Keys, first.Sampled, first.Agreeing = first.Keys+t.Keys, first.Sampled+t.Sampled, first.Agreeing+t.Agreeing
	}
	return joined
}
