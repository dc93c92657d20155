package adopt

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/shard"
)

// This file is the survey of templates that a person has declared. It guesses none, and only finds out what their values hold.

// uncoveredFormsMax limits the forms that are listed of the keys outside a file.
const uncoveredFormsMax = 50

// Declared is an adopted cache of a file, as a node would plan it.
type Declared struct {
	Cache
	Reader              *shard.Reader
	Excluded            []string // columns
	InvalidatesExisting bool
}

// IsComparedByNode reports whether the template is declared, and a node would compare its values.
func (f *Finding) IsComparedByNode() bool {
	return f.Declared != nil && slices.Contains(f.Declared.Rule.Spec().Compare, f.Template)
}

// HasRow reports whether a key has a row by this template. It is false if no index finds that.
func (f *Finding) HasRow(ctx context.Context, key string) (bool, error) {
	verify := f.proposal.table.verifier(f.Template)
	if verify == nil {
		return false, nil
	}
	return verify(ctx, key)
}

// declaredKeys collects the keys of one cache.
type declaredKeys struct {
	*Declared
	table     *table
	tallier   *tallier
	templates []group
}

// SurveyDeclared is [Survey] for the caches of a file. It covers only the target's own database.
func SurveyDeclared(ctx context.Context, subject Subject, caches []*Declared, progress func(api.Survey)) (Inventory, error) {
	var all []*declaredKeys
	var tables []string
	for _, cache := range caches {
		keys, err := openDeclared(ctx, subject.Target, cache)
		if err != nil {
			return Inventory{}, err
		}
		all = append(all, keys)
		tables = append(tables, keys.table.name)
	}

	// An uncovered key may belong to any table, also to one that the file does not name.
	everyTable, err := openTables(ctx, subject)
	if err != nil {
		return Inventory{}, err
	}
	uncovered := newKeyCounts(tables, nil)
	uncovered.learnSecrets(everyTable)
	for _, keys := range all {
		uncovered.learnSecrets([]*table{keys.table})
	}

	result, err := sortDeclaredKeys(ctx, subject, all, uncovered, progress)
	if err != nil {
		return Inventory{}, err
	}

	p := &proposer{keyCounts: uncovered, database: result.Database, listedAs: map[string]string{}}
	result.Uncovered = p.listAll()
	inventory := Inventory{Survey: result, known: uncovered.known, listedAs: p.listedAs}
	for _, keys := range all {
		for at := range keys.templates {
			found, err := p.weighDeclared(ctx, subject.Target, keys, at)
			if err != nil && !ConcernsOneTable(ctx, err) { // the comparison reports that table
				return Inventory{}, err
			}
			inventory.Findings = append(inventory.Findings, found)
		}
	}
	return inventory, nil
}

// openTables describes the tables that a survey without a file would look at.
func openTables(ctx context.Context, subject Subject) ([]*table, error) {
	x := &survey{Subject: subject}
	err := x.listTables(ctx)
	for err == nil && len(x.unopened) > 0 {
		err = x.openNext(ctx)
	}
	return x.tables, err
}

func openDeclared(ctx context.Context, target rediscache.Target, cache *Declared) (*declaredKeys, error) {
	t, err := tableOf(ctx, cache.Reader, cache.Rule)
	if err != nil {
		return nil, err
	}
	spec := cache.Rule.Spec()
	t.database = spec.Database
	t.zone = spec.Zone

	keys := &declaredKeys{Declared: cache, table: t, tallier: newTallier(t, target, cache.Rule, nil)}
	for _, template := range spec.Templates() {
		keys.templates = append(keys.templates, group{name: columnInTemplate.ReplaceAllString(template, hole)})
	}
	return keys, nil
}

// sortDeclaredKeys scans the target, and gives each key to its templates or else counts it by its form.
func sortDeclaredKeys(ctx context.Context, subject Subject, all []*declaredKeys, uncovered *keyCounts, progress func(api.Survey)) (api.Survey, error) {
	databases, err := subject.Target.Databases(ctx)
	if err != nil {
		return api.Survey{}, &TargetError{err}
	}
	result := api.Survey{Done: true, Database: databases[0].Number}
	for _, database := range databases {
		result.Keys += database.Keys
	}

	take := func(keys []string) bool {
		for _, key := range keys {
			isCovered := false
			for _, cache := range all {
				isCovered = cache.add(ctx, key) || isCovered
			}
			if !isCovered && !isOurs(key) && isPlain(key) {
				uncovered.shapes.add(uncovered.known.shapeOf(key), key, uncovered.namesTable)
			}
		}
		result.Examined += uint64(len(keys))
		progress(result)
		return subject.AllKeys || result.Examined < examinedMax
	}

	scanner := &rediscache.Scanner{Target: subject.Target, Pattern: "*", PerSecond: subject.KeysPerSecond}
	_, ended, err := scanWith(ctx, scanner, time.Time{}, take)
	result.Partial = !ended
	result.Keys = max(result.Keys, result.Examined)
	return result, err
}

// add reports whether the cache covers a key, and counts it for its template.
func (d *declaredKeys) add(ctx context.Context, key string) bool {
	if !d.has(key) {
		return false
	}

	needsSamples := func(at int) bool { return len(d.templates[at].samples) < samplesMax }
	if at := d.tallier.templateFor(ctx, key, needsSamples); at >= 0 {
		d.templates[at].add(key)
	}
	return true
}

// listAll returns the most frequent forms of all counted keys.
func (p *proposer) listAll() (listed []api.UncoveredKeys) {
	byForm, _ := p.byForm(p.keyCounts.shapes.ranked())
	for _, form := range byForm.ranked() {
		listed = append(listed, api.UncoveredKeys{Form: form.name, Database: p.database, Keys: form.keys, Related: form.related})
	}

	slices.SortStableFunc(listed, func(a, b api.UncoveredKeys) int { return trueFirst(a.Related, b.Related) })
	return listed[:min(len(listed), uncoveredFormsMax)]
}

// weighDeclared returns the finding of one template, also together with an error.
func (p *proposer) weighDeclared(ctx context.Context, target rediscache.Target, d *declaredKeys, at int) (Finding, error) {
	t := d.table
	template := d.Rule.Spec().Templates()[at]
	s := &sample{group: &d.templates[at], target: target}
	x := proposal{table: t, form: s.name, reader: t.reader(template), unique: t.identifiedBy(t.columnsIn(template))}
	x.SurveyedTemplate = api.SurveyedTemplate{Template: template, Table: d.Rule.Spec().TableName().String(), Keys: s.keys}
	x.covers = func(key string) bool { return d.Rule.Fits(key, at) }

	var err error
	isComparable := x.reader != nil && t.shards == nil && s.keys > 0
	if isComparable {
		err = p.weighSample(ctx, &x, s)
	}

	// The person has declared a cache, so a doubt is only reported.
	caution := x.Caution
	x.Caution = ""
	found := newFinding(x, nil)
	found.Caution = caution
	found.Declared = d.Declared
	if !isComparable {
		found.Rows = nil
	}
	return found, err
}

func (p *proposer) weighSample(ctx context.Context, x *proposal, s *sample) error {
	if err := s.read(ctx); err != nil {
		return err
	}
	x.SurveyedTemplate = p.describe(x.table, x.Template, s.group, s.values)

	if _, err := x.table.canSearch(ctx, x.table.columnsIn(x.Template)); err != nil { // it finds out whether the table is small
		return err
	}
	rows, err := x.table.rowsByName(ctx, x.reader, s.samples)
	if err != nil {
		return err
	}
	_, err = x.weigh(ctx, s, rows)
	return err
}
