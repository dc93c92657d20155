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
	trialsMax    = 200 // forms of one database that are tried against one table
	proposalsMax = 50  // for one table, which a cache can have

	// A form that names none of the tables is tried against all of them, but only so often in a survey.
	blindTrialsMax = 2_000
)

// proposal is a template that fits a table.
type proposal struct {
	api.SurveyedTemplate
	table  *table
	covers func(key string) bool
	key    string // one of its keys, in full; empty if a preset lists it and Redis has none
	unique bool   // at most one row has each key
}

// proposer turns the census of one database into proposals.
type proposer struct {
	tables   []*table
	census   *census
	database int

	untried     []*group
	trial       trial
	trials      map[*table]int
	blindTrials int
	proposals   []proposal
}

// trial is one form on its way through the tables.
type trial struct {
	form   *group
	tables []*table // that are left
	values []mapping.Actual
	found  []proposal // at most one for each table
}

func newProposer(tables []*table, c *census, database int) *proposer {
	return &proposer{tables: tables, census: c, database: database, untried: c.forms.ranked(), trials: map[*table]int{}}
}

// next tries a form against one table, and reports whether there was one left.
func (p *proposer) next(ctx context.Context, target *rediscache.Target) (bool, error) {
	for len(p.trial.tables) == 0 {
		p.endTrial()
		if len(p.untried) == 0 {
			return false, nil
		}
		form := p.untried[0]
		p.untried = p.untried[1:]
		p.trial = trial{form: form, tables: p.tablesFor(form)}
	}
	t := p.trial.tables[0]
	p.trial.tables = p.trial.tables[1:]
	p.trials[t]++
	return true, p.try(ctx, target, t)
}

// tablesFor returns the tables against which a form is worth trying.
func (p *proposer) tablesFor(form *group) []*table {
	before, after, _ := strings.Cut(form.name, hole)
	// The 1 in Django's :1:products:all is no id, and the end of user:7:code:4711 is no part of a template.
	if form.keys == 1 && (digits.MatchString(after) || !p.census.namesTable(before)) {
		return nil
	}
	tables := slices.DeleteFunc(slices.Clone(p.tables), func(t *table) bool {
		return p.trials[t] >= trialsMax || (form.related && !t.namedIn(form.name))
	})
	if len(tables) == 0 || p.covered(form) {
		return nil
	}
	if !form.related {
		tables = tables[:min(len(tables), blindTrialsMax-p.blindTrials)]
		p.blindTrials += len(tables)
	}
	return tables
}

// endTrial proposes the form for the tables whose rows are in its values, or else for all tables that its names fit.
func (p *proposer) endTrial() {
	byValue := func(x proposal) bool { return x.Evidence == api.EvidenceValue }
	someByValue := slices.ContainsFunc(p.trial.found, byValue)
	for _, found := range p.trial.found {
		if byValue(found) || !someByValue {
			p.propose(found)
		}
	}
	p.trial = trial{}
}

// propose adds a proposal, unless its table has enough.
func (p *proposer) propose(found proposal) {
	if count(p.proposals, func(x proposal) bool { return x.table == found.table }) < proposalsMax {
		p.proposals = append(p.proposals, found)
	}
}

// covered reports whether the proposals so far have most keys of a group.
func (p *proposer) covered(g *group) bool {
	return 2*count(g.samples, func(key string) bool {
		return slices.ContainsFunc(p.proposals, func(x proposal) bool { return x.covers(key) })
	}) > len(g.samples)
}

// try finds the columns of a table that fit the form of the trial best, if any do.
func (p *proposer) try(ctx context.Context, target *rediscache.Target, t *table) error {
	form := p.trial.form
	var best *proposal
	for _, columns := range t.lookupsFor(form.name) {
		found, err := p.trySpellings(ctx, target, t, columns)
		if err != nil {
			return err
		}
		if found == nil || (!t.namedIn(form.name) && found.Evidence != api.EvidenceValue) {
			continue
		}
		switch {
		case best == nil || compareFit(found, best) > 0:
			best = found
		case compareFit(found, best) == 0 && best.Tie == "":
			best.Tie = found.Template
		}
	}
	if best != nil {
		p.trial.found = append(p.trial.found, *best)
	}
	return nil
}

// compareFit returns a positive number if the first proposal has the better evidence.
func compareFit(a, b *proposal) int {
	return cmp.Or(trueFirst(b.Evidence == api.EvidenceValue, a.Evidence == api.EvidenceValue), a.Agreeing-b.Agreeing, trueFirst(b.unique, a.unique))
}

// trySpellings returns the best proposal with some columns, or nil if most keys have no row in any spelling.
func (p *proposer) trySpellings(ctx context.Context, target *rediscache.Target, t *table, columns []string) (best *proposal, err error) {
	for _, template := range t.spelledTemplates(p.trial.form.name, columns) {
		found, err := p.tryTemplate(ctx, target, t, template)
		if err != nil {
			return nil, err
		}
		if found != nil && (best == nil || compareFit(found, best) > 0) {
			best = found
		}
	}
	if best != nil {
		best.unique = t.identifiedBy(columns)
	}
	return best, nil
}

// tryTemplate returns a proposal, or nil if most keys of the trial have no row.
func (p *proposer) tryTemplate(ctx context.Context, target *rediscache.Target, t *table, template string) (*proposal, error) {
	form := p.trial.form
	m := t.reader(template)
	if m == nil {
		return nil, nil
	}
	rows, err := t.rowsOf(ctx, m, form.samples)
	withRow := count(rows, func(own []mapping.Row) bool { return len(own) > 0 })
	if err != nil || 2*withRow <= len(form.samples) { // the Scout would not count such a template as seen
		return nil, err
	}
	if p.trial.values == nil {
		if p.trial.values, err = peek(ctx, target, form.samples); err != nil {
			return nil, err
		}
	}
	withText := 0
	for i, key := range form.samples {
		if holdsOwnText(p.trial.values, i, textsOf(m, key, rows[i])) {
			withText++
		}
	}
	found := &proposal{SurveyedTemplate: p.describe(t, template, form, p.trial.values), table: t, covers: coverage(m, form.name), key: form.samples[0]}
	found.Agreeing = withRow
	if 2*withText >= withRow && (withText > 1 || t.namedIn(form.name)) {
		found.Evidence = api.EvidenceValue
		found.Agreeing = withText
	}
	return found, nil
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
func (t *table) lookupsFor(form string) [][]string {
	all := slices.DeleteFunc(slices.Clone(t.lookups), func(columns []string) bool { return len(columns) != strings.Count(form, hole) })
	named := func(columns []string) bool {
		name := letters(strings.TrimSuffix(columns[0], "_id"))
		return name != "id" && strings.Contains(letters(form), name)
	}
	primary := func(columns []string) bool { return slices.Equal(columns, mapping.PrimaryKeyOf(t.columns)) }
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

func (p *proposer) describe(t *table, template string, g *group, values []mapping.Actual) api.SurveyedTemplate {
	out := api.SurveyedTemplate{Template: template, Table: t.name, Database: p.database, Keys: g.keys, Example: masked(g.samples[0]),
		Evidence: api.EvidenceKey, Sampled: len(values)}
	var formats []string
	forever := false
	for _, value := range values {
		if value.Type == mapping.TypeNone {
			continue
		}
		if !isCacheType(value.Type) {
			out.Caution = "The type " + value.Type + " suggests data that exists only in Redis. To adopt such keys, add --overwrite."
		}
		formats = append(formats, forms.Format(value))
		forever = forever || value.TTLMillis == mapping.NoExpiry
		out.ExpiresMs = max(out.ExpiresMs, uint64(max(value.TTLMillis, 1)))
	}
	out.Format = cmp.Or(commonest(formats), "unknown")
	if forever {
		out.ExpiresMs = 0
	}
	for _, found := range notCaches.FindAllString(g.name, -1) {
		if name := letters(found); !t.isCalled(name) {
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

// locale matches a word such as en or pt-BR, with the characters around it.
var locale = regexp.MustCompile(`(^|[:/._|-])([a-z]{2}(?:[-_][A-Za-z]{2})?)($|[:/.|])`)

// withFamilies joins the templates that differ only in a locale into one, such as product:{id}:{de|en}.
func withFamilies(all []api.SurveyedTemplate) (joined []api.SurveyedTemplate) {
	type family struct {
		before, after, evidence, cache, table string
	}
	members, position := map[family][]string{}, map[family]int{}
	for _, t := range all {
		places := locale.FindAllStringSubmatchIndex(t.Template, -1)
		if len(places) == 0 || t.Prefix || t.Preset != "" || t.Tie != "" {
			joined = append(joined, t)
			continue
		}
		from, to := places[len(places)-1][4], places[len(places)-1][5]
		f := family{t.Template[:from], t.Template[to:], t.Evidence, t.Cache, t.Table}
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
