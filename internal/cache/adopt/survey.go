package adopt

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// examinedMax is the number of keys of one database that are read. A scan returns them in no order, so they are a fair sample.
const examinedMax = 1_000_000

const otherTablesMax = 500 // in other databases than the source's own

var systemDatabases = []string{"mysql", "sys", "information_schema", "performance_schema"}

// Subject names what a survey looks at.
type Subject struct {
	Source *mysql.Source     // in the database of the tables
	Table  mapping.TableName // zero for all tables
	Target rediscache.Target

	Caches []Cache  // of the target
	Names  []string // of all caches

	AllDatabases  bool   // a survey of all tables also covers the other databases that the account sees
	Zone          string // in which the application reads times
	KeysPerSecond uint64 // 0 means the leader's pace
	AllKeys       bool   // it reads more than examinedMax
}

func (s Subject) sameAs(other Subject) bool {
	return s.Source.Where() == other.Source.Where() && s.Table == other.Table && s.Target == other.Target
}

func (s Subject) heading() api.Survey {
	return api.Survey{Table: s.Table.String(), Source: s.Source.Name(), Target: s.Target.Name()}
}

// survey is one search. It belongs to the request that has taken it from the Surveyor.
type survey struct {
	Subject
	left   time.Time // when its last request ended
	result api.Survey

	unopened  []mapping.TableName
	tables    []*table
	databases []rediscache.Database // that are not finished
	cursor    uint64
	examined  uint64     // keys of the present database
	keyCounts *keyCounts // of the present database
	proposer  *proposer  // nil while that is scanned

	own *proposer // for the target's database
}

// step works until the survey is done or the deadline has passed.
func (x *survey) step(ctx context.Context, deadline time.Time) (api.Survey, error) {
	if x.result.ID == "" {
		if err := x.begin(ctx); err != nil {
			return api.Survey{}, err
		}
	}
	for len(x.databases) > 0 && time.Now().Before(deadline) {
		if err := x.advance(ctx, deadline); err != nil {
			return api.Survey{}, err
		}
	}
	return x.shown(), nil
}

func (x *survey) begin(ctx context.Context) (err error) {
	x.result = x.heading()
	x.unopened = []mapping.TableName{x.Table}
	if x.Table.Table == "" {
		if err := x.listTables(ctx); err != nil {
			return err
		}
	}
	if x.databases, err = x.Target.Databases(ctx); err != nil {
		return &TargetError{err}
	}
	x.result.ID = rand.Text()
	x.result.Database = x.databases[0].Number
	for _, d := range x.databases {
		x.result.Keys += d.Keys
	}
	if len(x.unopened) == 0 {
		x.result.Notes = append(x.result.Notes, "The account of source "+x.Source.Name()+" sees no table of the engine InnoDB.")
	}
	return nil
}

// listTables lists those of the source's own database first.
func (x *survey) listTables(ctx context.Context) error {
	all, err := x.Source.InnoDBTables(ctx)
	var own, others []mapping.TableName
	for _, name := range all {
		switch {
		case strings.HasPrefix(name.Table, "quiesce_"), slices.Contains(systemDatabases, name.Database):
		case name.Database == "":
			own = append(own, name)
		case x.AllDatabases:
			others = append(others, name)
		}
	}
	if len(others) > otherTablesMax {
		note := fmt.Sprintf("Only the first %d of the %d tables in other databases were examined.", otherTablesMax, len(others))
		x.result.Notes = append(x.result.Notes, note)
	}
	x.unopened = append(own, others[:min(len(others), otherTablesMax)]...)
	return err
}

// openNext describes one more table.
func (x *survey) openNext(ctx context.Context) error {
	name := x.unopened[0]
	x.unopened = x.unopened[1:]
	t, err := openTable(ctx, x.Source.In(name.Database), name.Table)
	if err != nil && x.Table.Table == "" && ConcernsOneTable(ctx, err) {
		x.result.Notes = append(x.result.Notes, "The table "+name.String()+" was left out, because "+WhyUnreadable(err)+".")
		return nil
	}
	if err != nil {
		return err
	}
	t.database = name.Database
	t.zone = x.Zone
	x.tables = append(x.tables, t)
	return nil
}

// advance works on the present database until it is finished or the deadline has passed.
func (x *survey) advance(ctx context.Context, deadline time.Time) error {
	if len(x.unopened) > 0 {
		return x.openNext(ctx)
	}
	number := x.databases[0].Number
	err := x.Target.InDatabase(number, func(target rediscache.Target) error {
		if x.proposer == nil {
			return x.scan(ctx, target, deadline)
		}
		return x.propose(ctx, target, deadline)
	})
	if _, ofRedis := errors.AsType[*TargetError](err); ofRedis && number != x.result.Database && ctx.Err() == nil {
		x.result.Notes = append(x.result.Notes, fmt.Sprintf("Database %d has keys, but the target's account cannot scan it.", number))
		x.nextDatabase()
		return nil
	}
	return err
}

func (x *survey) scan(ctx context.Context, target rediscache.Target, deadline time.Time) error {
	if x.keyCounts == nil {
		var names []string
		for _, t := range x.tables {
			names = append(names, t.name)
		}
		x.keyCounts = newKeyCounts(names, widthsOf(x.tables))
		x.keyCounts.learnSecrets(x.tables)
		for _, t := range x.tables {
			x.keyCounts.known.learn(t.source.Database())
			x.keyCounts.known.learn(slices.Concat(t.lookups...)...)
		}
	}

	hasRoom := func() bool { return x.AllKeys || x.examined < examinedMax }
	scanner := &rediscache.Scanner{Target: target, Pattern: "*", PerSecond: cmp.Or(x.KeysPerSecond, keysPerSecond), Cursor: x.cursor}
	cursor, ended, err := scanWith(ctx, scanner, deadline, func(keys []string) bool {
		for _, key := range keys {
			x.keyCounts.add(key)
		}
		x.examined += uint64(len(keys))
		x.result.Examined += uint64(len(keys))
		return hasRoom()
	})
	if err != nil {
		return err
	}

	x.cursor = cursor
	if !ended && hasRoom() {
		return nil
	}

	x.result.Partial = x.result.Partial || (!ended && x.databases[0].Number == x.result.Database)
	x.proposer = newProposer(x.tables, x.keyCounts, x.databases[0].Number)
	presets, err := x.proposer.tryPresets(ctx)
	for _, found := range presets {
		if !slices.ContainsFunc(x.result.Presets, func(other api.SurveyedPreset) bool { return other.Name == found.Name }) {
			x.result.Presets = append(x.result.Presets, found)
		}
	}
	return err
}

func (x *survey) propose(ctx context.Context, target rediscache.Target, deadline time.Time) (err error) {
	for more := true; more; {
		if more, err = x.proposer.next(ctx, target); err != nil || time.Now().After(deadline) {
			return err
		}
	}

	caches := x.Caches
	if x.proposer.database != x.result.Database {
		caches = nil
	}
	uncovered, err := x.proposer.finish(ctx, target, func(key string) bool {
		return slices.ContainsFunc(caches, func(c Cache) bool { return c.has(key) })
	})
	if err != nil {
		return err
	}
	if x.proposer.database == x.result.Database {
		x.own = x.proposer
	}

	var templates []api.SurveyedTemplate
	for _, p := range x.proposer.proposals {
		if slices.ContainsFunc(caches, func(c Cache) bool { return c.mayBeQuotedBy(p) }) {
			continue
		}
		if at := slices.IndexFunc(caches, func(c Cache) bool { return c.makesNeedless(p) }); at >= 0 {
			p.Cache = caches[at].Name
		}
		templates = append(templates, p.SurveyedTemplate)
	}

	x.result.Templates = append(x.result.Templates, withFamilies(templates)...)
	x.result.Uncovered = append(x.result.Uncovered, uncovered...)
	x.nextDatabase()
	return nil
}

func (x *survey) nextDatabase() {
	x.databases = x.databases[1:]
	x.cursor = 0
	x.examined = 0
	x.keyCounts = nil
	x.proposer = nil
}

// shown returns the progress, and the findings once they are complete.
func (x *survey) shown() api.Survey {
	out := x.result
	out.Keys = max(out.Keys, out.Examined)
	out.Done = len(x.databases) == 0
	if !out.Done {
		out.Templates, out.Uncovered = nil, nil
		return out
	}

	slices.SortStableFunc(out.Templates, func(a, b api.SurveyedTemplate) int {
		return cmp.Or(trueFirst(a.Caution == "", b.Caution == ""), trueFirst(a.Evidence == api.EvidenceValue, b.Evidence == api.EvidenceValue),
			cmp.Compare(b.Keys, a.Keys), cmp.Compare(a.Template, b.Template))
	})

	for _, t := range x.tables {
		if t.unreadable != nil {
			out.Notes = append(out.Notes, "The table "+t.fullName()+" was left out, because "+WhyUnreadable(t.unreadable)+".")
		}
	}

	out.Names = map[string]string{}
	taken := slices.Clone(x.Names)
	for _, t := range out.Templates {
		if out.Names[t.Table] == "" {
			out.Names[t.Table] = freeName(t.Table, taken)
			taken = append(taken, out.Names[t.Table])
		}
	}

	slices.SortStableFunc(out.Uncovered, func(a, b api.UncoveredKeys) int { return trueFirst(a.Related, b.Related) })
	return out
}
