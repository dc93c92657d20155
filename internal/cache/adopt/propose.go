package adopt

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/secret"
)

const (
	trialsMax    = 200 // forms of one database that are tried against one table
	proposalsMax = 50  // for one table, which a cache can have

	// A form is also tried against tables that it does not clearly name, but only so often in a survey.
	blindTrialsMax = 2_000
	// The values of so many forms are read to see which tables they resemble.
	previewsMax = 1_000
)

// proposal is a template that fits a table.
type proposal struct {
	api.SurveyedTemplate
	table  *table
	covers func(key string) bool
	key    string // one of its keys, in full; empty if a preset lists it and Redis has none
	unique bool   // at most one row has each key

	form     string
	reader   *mapping.Mapping
	rows     []mapping.Row // of the samples, until it is proposed
	strength strength
	place    forms.Place // of the rows in the values
	byID     bool        // see pairing
	likeness int         // grows with the members of the samples that are columns, and more with those that are equal
	kind     string      // the Redis type of most samples
	bytesMax int         // of their rows and values; 0 if one is too large to tell
	bytesMin int         // of the values that have a text of their row
}

func (x proposal) byValue() bool { return x.Evidence == api.EvidenceValue }

func (x *proposal) hasColumns() bool { return len(x.reader.Spec().UsedKeyColumns()) > 0 }

// fitsTemplate reports whether a cache with the template would take a key for one of its own. covers is stricter.
func (x proposal) fitsTemplate(key string) bool {
	_, fits := x.reader.Parse(key)
	return fits
}

// proposer turns the key counts of one database into proposals.
type proposer struct {
	tables    []*table
	keyCounts *keyCounts
	database  int

	untried     []*group
	trial       trial
	trials      map[*table]int
	blindTrials int
	previews    int
	unlike      map[string]bool // the shapes whose values resemble no table
	proposals   []proposal
	listed      []*group          // the commonest shape of each uncovered form
	listedAs    map[string]string // the forms under which uncovered shapes are listed
}

// trial is one form on its way through the tables.
type trial struct {
	form   *sample
	alike  []*table   // whose rows the values resemble
	tables []*table   // that are left of the present tier
	later  [][]*table // the tiers that are tried if no values show rows of this one
	tier   int        // 1 for the first
	byName bool       // the names fit a table of an earlier tier
	found  []proposal // at most one for each table
}

func newProposer(tables []*table, c *keyCounts, database int) *proposer {
	return &proposer{tables: tables, keyCounts: c, database: database, untried: slices.Concat(c.randomForms(), c.rankedForms()), trials: map[*table]int{},
		unlike: map[string]bool{}, listedAs: map[string]string{}}
}

// next tries a form against one table, and reports whether there was one left.
func (p *proposer) next(ctx context.Context, target rediscache.Target) (bool, error) {
	for len(p.trial.tables) == 0 {
		if len(p.trial.later) > 0 && !slices.ContainsFunc(p.trial.found, proposal.byValue) {
			p.trial.nextTier()
			continue
		}

		p.endTrial()
		if len(p.untried) == 0 {
			return false, nil
		}

		form := p.untried[0]
		p.untried = p.untried[1:]
		if !p.isWorthTrying(form) {
			continue
		}
		p.trial = trial{form: &sample{group: form, target: target}, later: p.tiersFor(form)}
		return true, p.preview(ctx)
	}

	t := p.trial.tables[0]
	p.trial.tables = p.trial.tables[1:]
	if !p.mayTry(t) {
		return true, nil
	}
	err := p.try(ctx, t)
	return true, p.unlessOnly(ctx, t, err)
}

// preview reads the values of the trial, and moves the tables that they resemble into its first tier. So sys_dict:{dict_type} finds
// sys_dict_data, which it does not name.
func (p *proposer) preview(ctx context.Context) error {
	s := p.trial.form
	shape := p.keyCounts.known.shapeOf(s.samples[0])
	if p.previews == previewsMax || p.unlike[shape] {
		return nil
	}
	p.previews++
	if err := s.read(ctx); err != nil {
		return err
	}
	alike := s.resembled(p.tables)
	if len(alike) == 0 {
		p.unlike[shape] = true
		return nil
	}
	p.trial.prefer(tiersOf(alike, s.name)[0])
	return nil
}

func (x *trial) prefer(alike []*table) {
	x.alike = alike
	for i, tier := range x.later {
		x.later[i] = slices.DeleteFunc(tier, func(t *table) bool { return slices.Contains(alike, t) })
	}
	if !x.form.related || len(x.later) == 0 {
		x.later = slices.Insert(x.later, 0, nil)
	}
	x.later[0] = append(x.later[0], alike...)
}

// mayTry counts a trial against its limit. A table that the form hardly names takes nothing from its own, because the
// forms of a hundred similar tables would use that up.
func (p *proposer) mayTry(t *table) bool {
	isCopy := slices.ContainsFunc(p.trial.found, func(x proposal) bool {
		return p.trial.byName && x.table.name == t.name && slices.Equal(namesOf(x.table.columns), namesOf(t.columns))
	})
	switch {
	case t.unreadable != nil, isCopy: // a stale cache agrees better with a backup than with its table
		return false
	case p.trial.tier == 1 && (p.trial.form.related || len(p.trial.alike) > 0):
		p.trials[t]++
		return p.trials[t] <= trialsMax
	}
	p.blindTrials++
	return p.blindTrials <= blindTrialsMax
}

func (x *trial) nextTier() {
	x.tier++
	x.tables = x.later[0]
	x.later = x.later[1:]
	x.byName = len(x.found) > 0
}

// unlessOnly returns an error unless it concerns only one of several tables. That one is then left out.
func (p *proposer) unlessOnly(ctx context.Context, t *table, err error) error {
	if err == nil || len(p.tables) == 1 || !ConcernsOneTable(ctx, err) {
		return err
	}
	t.unreadable = err
	return nil
}

func (p *proposer) isWorthTrying(form *group) bool {
	before, after, _ := strings.Cut(form.name, hole)
	// The 1 in Django's :1:products:all is no id, and the end of user:7:code:4711 is no part of a template.
	if form.keys == 1 && (strings.ContainsFunc(after, isDigit) || !p.keyCounts.namesTable(before)) {
		return false
	}
	return !p.covered(form)
}

// tiersFor returns the tables against which a form is worth trying, the likeliest first.
func (p *proposer) tiersFor(form *group) [][]*table {
	if !form.related && p.blindTrials >= blindTrialsMax {
		return nil
	}
	holes, spelled := strings.Count(form.name, hole), letters(form.name)
	isUnnamed := func(t *table) bool { return form.related && !strings.Contains(spelled, t.stem) }
	tiers := tiersOf(slices.DeleteFunc(slices.Clone(p.tables), isUnnamed), form.name)
	if holes > 1 && form.related { // most such forms have a hole in place of a fixed word
		tiers = tiers[:min(len(tiers), 1)]
	}
	for i, tier := range tiers {
		tiers[i] = slices.DeleteFunc(tier, func(t *table) bool {
			return holes > 1 && !form.joined && !slices.ContainsFunc(t.lookups, func(columns []string) bool { return len(columns) == holes })
		})
	}
	return tiers
}

// endTrial proposes the form for the tables with the strongest evidence. If there are several, a person must choose.
func (p *proposer) endTrial() {
	strongest := fitsByName
	for _, found := range p.trial.found {
		strongest = max(strongest, found.strength)
	}
	all := slices.DeleteFunc(p.trial.found, func(x proposal) bool { return x.strength < strongest })
	for _, found := range all {
		for _, other := range all {
			if other.table != found.table {
				found.Tie = other.Template + " of " + other.Table
			}
		}
		p.propose(found)
	}
	p.trial = trial{}
}

// propose adds a proposal, unless its table has enough.
func (p *proposer) propose(found proposal) {
	found.rows = nil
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
func (p *proposer) try(ctx context.Context, t *table) error {
	best, err := p.tryLookups(ctx, t, t.lookupsFor(p.trial.form.name))
	if err != nil {
		return err
	}
	if best == nil || best.strength < isRow || best.Agreeing < best.Sampled {
		if best, err = p.tryUnindexed(ctx, t, best); err != nil || best == nil {
			return err
		}
	}
	if best, err = p.widened(ctx, best); err != nil {
		return err
	}
	p.trial.found = append(p.trial.found, *best)
	return nil
}

// tryUnindexed returns the proposal by an index, which may be nil, unless a column without an index has better evidence.
func (p *proposer) tryUnindexed(ctx context.Context, t *table, indexed *proposal) (*proposal, error) {
	lookups, err := t.unindexedFor(ctx, p.trial.form)
	if err != nil {
		return nil, err
	}
	found, err := p.tryLookups(ctx, t, lookups)
	if indexed == nil {
		return found, err
	}

	fitsBetter := found != nil && found.byValue() && compareFit(found, indexed) > 0
	if fitsBetter {
		return found, err
	}
	return indexed, err
}

// tryLookups returns the best proposal with one of some lists of columns, or nil.
func (p *proposer) tryLookups(ctx context.Context, t *table, lookups [][]string) (best *proposal, err error) {
	form := p.trial.form
	mayShowSecret := form.keys == 1 && secret.InTemplate(form.name) // nothing shows which of its parts are fixed
	isNoName := func(word string) bool {
		return letters(word) != "" && !p.keyCounts.known[word] && !strings.Contains(strings.ToLower(t.name), word)
	}
	hasWordForSecret := form.keys == 1 && slices.ContainsFunc(wordsOf(form.name[p.keyCounts.secretAt(form.name):]), isNoName)
	nameSuffices := !p.trial.byName && t.namedIn(form.name)
	for _, columns := range lookups {
		if hasWordForSecret && !t.hasSecretAmong(columns) { // the secret would be the fixed text of the template
			continue
		}

		found, err := p.trySpellings(ctx, t, columns)
		if err != nil {
			return nil, err
		}
		if found == nil || (mayShowSecret && found.strength < looksLikeRow) {
			continue
		}
		if found.byValue() || nameSuffices {
			best = better(best, found)
		}
	}
	return best, nil
}

// better returns the proposal with the better evidence, and notes a tie. best may be nil.
func better(best, found *proposal) *proposal {
	if best == nil || compareFit(found, best) > 0 {
		return found
	}
	if compareFit(found, best) == 0 && best.Tie == "" {
		best.Tie = found.Template
	}
	return best
}

// compareFit returns a positive number if the first proposal has the better evidence.
func compareFit(a, b *proposal) int {
	return cmp.Or(trueFirst(b.byValue(), a.byValue()), a.Agreeing-b.Agreeing, cmp.Compare(a.strength, b.strength), trueFirst(b.unique, a.unique),
		trueFirst(b.namesColumn(), a.namesColumn()))
}

// namesColumn reports whether the fixed text of the keys has the name of their first column, as user:email:{email} has.
func (x *proposal) namesColumn() bool {
	_, found := findName(wordsOf(x.form), spellingsOf(x.table.columnsIn(x.Template)[0]))
	return found
}

// trySpellings returns the best proposal with some columns, or nil if most keys have no row in any spelling.
func (p *proposer) trySpellings(ctx context.Context, t *table, columns []string) (best *proposal, err error) {
	for _, template := range t.spelledTemplates(p.trial.form.name, columns) {
		found, err := p.tryTemplate(ctx, p.trial.form, t, template)
		if err != nil {
			return nil, err
		}
		if found != nil && (best == nil || compareFit(found, best) > 0) {
			best = found
		}
	}
	return best, nil
}

// tryTemplate returns a proposal, or nil if most keys of a sample have no row, and the values of the others show none.
func (p *proposer) tryTemplate(ctx context.Context, s *sample, t *table, template string) (*proposal, error) {
	m := t.reader(template)
	if m == nil || len(s.samples) == 0 {
		return nil, nil
	}
	columns := t.columnsIn(template)
	rows, err := t.rowsByName(ctx, m, s.samples)
	if err != nil || (len(slices.Concat(rows...)) == 0 && t.isIndexed(columns)) {
		return nil, err
	}
	if err := s.read(ctx); err != nil {
		return nil, err
	}
	found := &proposal{SurveyedTemplate: p.describe(t, template, s.group, s.values), table: t, covers: coverage(m, s.group), key: s.samples[0],
		form: s.name, reader: m, unique: t.identifiedBy(columns)}
	fits, err := found.weigh(ctx, s, rows)
	if !fits {
		return nil, err
	}
	return found, nil
}

// largest returns the size of the largest row or value, or 0 if only the beginning of a value was read.
func largest(rows []mapping.Row, values []mapping.Actual) (bytes int) {
	for _, row := range rows {
		bytes = max(bytes, row.Bytes())
	}
	for _, value := range values {
		if IsCut(value) {
			return 0
		}
		bytes = max(bytes, sizeOf(value))
	}
	return bytes
}

// coverage returns a test for the keys of a template. A text in a key could be anything, so the key must also have been counted
// for the form: product:{slug} does not cover product:42:draft.
func coverage(m *mapping.Mapping, form *group) func(key string) bool {
	prefix, _, _ := strings.Cut(form.name, hole)
	return func(key string) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		tuple, parses := m.Parse(key)
		if form.joined {
			return parses && !m.Spills(tuple)
		}
		return parses && hasForm(key, form.name)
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

func (p *proposer) describe(t *table, template string, g *group, values []mapping.Actual) api.SurveyedTemplate {
	out := api.SurveyedTemplate{Template: template, Table: t.fullName(), Database: p.database, Keys: g.keys, Example: p.keyCounts.known.masked(g.samples[0]),
		Evidence: api.EvidenceKey, Sampled: len(values)}

	var formats []string
	forever := false
	for _, value := range values {
		if value.Type == mapping.TypeNone {
			continue
		}
		if !isCacheType(value.Type) {
			out.Caution = "The type " + value.Type + " suggests data that exists only in Redis."
		}
		if !forms.IsPlaceholder(value) {
			formats = append(formats, forms.Format(value))
		}
		forever = forever || value.TTLMillis == mapping.NoExpiry
		out.ExpiresMs = max(out.ExpiresMs, uint64(max(value.TTLMillis, 1)))
	}

	if out.Caution != "" && !isCacheType(commonest(typesOf(values))) {
		out.Caution += " To adopt such keys, add --overwrite, or overwrite: true in a file."
	}
	out.Format = cmp.Or(commonest(formats), "unknown")
	if forever {
		out.ExpiresMs = 0
	}

	if name := t.alarmingWord(g.name, t.columnsIn(template)); name != "" {
		out.Caution = fmt.Sprintf("The word %q suggests data that exists only in Redis.", name)
	}
	if secret.InTemplate(template) || t.hasSecretKey(template) {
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
		before, after, evidence, cache, table, doubt string
	}
	members, position := map[family][]string{}, map[family]int{}

	for _, t := range all {
		places := locale.FindAllStringSubmatchIndex(t.Template, -1)
		if len(places) == 0 || t.Prefix || t.Preset != "" || t.Tie != "" || mayBeNoCache(t) {
			joined = append(joined, t)
			continue
		}

		from, to := places[len(places)-1][4], places[len(places)-1][5]
		f := family{t.Template[:from], t.Template[to:], t.Evidence, t.Cache, t.Table, t.Doubt}
		members[f] = append(members[f], t.Template[from:to])
		if len(members[f]) == 1 {
			position[f], joined = len(joined), append(joined, t)
			continue
		}

		first := &joined[position[f]]
		first.Template = f.before + "{" + strings.Join(slices.Sorted(slices.Values(members[f])), "|") + "}" + f.after
		first.Keys, first.Sampled, first.Agreeing = first.Keys+t.Keys, first.Sampled+t.Sampled, first.Agreeing+t.Agreeing
		first.Rowless += t.Rowless
	}
	return joined
}
