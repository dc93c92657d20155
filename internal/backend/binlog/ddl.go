package binlog

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Dependencies describes what a mapping depends on besides its own table.
type Dependencies struct {
	Tables   []string // of the source's database: embedded ones, parents, and those from which changes may cascade unlogged
	Unlogged string   // a table from which changes may cascade, and whose database the server leaves out of its log
}

// Equal reports whether both name the same tables.
func (d Dependencies) Equal(other Dependencies) bool {
	return slices.Equal(d.Tables, other.Tables) && d.Unlogged == other.Unlogged
}

// replan finds the tables that matter from the present offset on. It describes those whose shapes are not given.
func (s *Stream) replan(ctx context.Context, known map[tableName]*shape) error {
	known, err := s.withMappedTables(ctx, known)
	if err != nil {
		return err
	}

	p := plan{server: s.server, settings: s.head.settings, known: known, shards: s.shards, tables: map[tableName]*watched{}}
	if err := p.addAll(ctx, s.request.Mappings); err != nil {
		return err
	}

	// information_schema shows the present, so a new description may reflect any statement up to the log's current end.
	var end Offset
	if len(p.described) > 0 {
		if err := s.server.account.Each(ctx, p.settings.showEnd(), nil, func(cell map[string]string) { end = offsetOf(cell) }); err != nil {
			return err
		}
	}
	s.knownEnd = later(s.knownEnd, end)
	for _, t := range p.described {
		t.describedBy = end
	}

	dependencies := p.dependencies(s.head)
	for name, before := range s.dependencies {
		if !before.Equal(dependencies[name]) && s.shards[name] == nil {
			s.reshaped = append(s.reshaped, name)
		}
	}

	s.past.follow(&p)
	for name, t := range p.tables {
		if former := s.tables[name]; former != nil && former.describedBy == t.describedBy {
			t.confirmed = former.confirmed
		}
	}

	s.tables, s.layout, s.dependencies, s.schemaCaughtUpAt = p.tables, nil, dependencies, Offset{}
	s.unconfirmed.tables = nil
	for _, t := range s.tables {
		// A new plan must keep the open confirmations, or barriers would pass rows whose columns may have moved outside the log.
		if t.hasNewID {
			s.unconfirmed.add(t.name)
		}
		s.schemaCaughtUpAt = later(s.schemaCaughtUpAt, t.outdatedBy)
		if t.isAheadOfStream {
			s.schemaCaughtUpAt = later(s.schemaCaughtUpAt, t.describedBy)
		}
	}

	s.noteDoubts()
	s.planImages()
	s.renewSnapshots(ctx)
	return nil
}

// withMappedTables returns some shapes, and those of the other tables that a plan will ask for. The plan would describe them one by
// one, and a new leader would deliver nothing meanwhile.
func (s *Stream) withMappedTables(ctx context.Context, known map[tableName]*shape) (map[tableName]*shape, error) {
	all := map[tableName]*shape{}
	maps.Copy(all, known)

	// Each round describes the tables from which changes can cascade into those of the round before.
	for wanted := s.mappedTables(); len(wanted) > 0; {
		missing := slices.DeleteFunc(wanted, func(name tableName) bool { return all[name] != nil })
		slices.SortFunc(missing, tableName.compare)
		described, err := s.server.describeWithIndexes(ctx, s.head.settings, slices.Compact(missing))
		if err != nil {
			return nil, err
		}

		s.server.noteBounds(ctx, s.head.settings, described)

		wanted = nil
		for name, t := range described {
			all[name] = t
			for _, k := range t.parents {
				wanted = append(wanted, k.parent)
			}
		}
	}
	return all, nil
}

// mappedTables returns the tables that the mappings name, and their shards.
func (s *Stream) mappedTables() (names []tableName) {
	for name, rule := range s.request.Mappings {
		spec := rule.Spec()
		if spec.Sharded {
			names = slices.AppendSeq(names, maps.Keys(s.shards[name]))
			continue
		}
		for _, table := range spec.Tables() {
			names = append(names, s.server.resolve(s.head.settings, mapping.TableName{Database: spec.Database, Table: table}))
		}
	}
	return names
}

func (p *plan) dependencies(h Head) map[string]Dependencies {
	all := map[string]Dependencies{}
	databases := map[string]string{} // by mapping
	for _, t := range p.tables {
		for _, m := range t.mappings {
			if m.shard == "" { // the shards of a mapping are listed, and its other tables are not looked at
				databases[m.name] = t.name.database
			}
		}
	}

	for _, t := range p.sorted() {
		for _, name := range t.reached() {
			d := all[name]
			embedded := slices.ContainsFunc(t.mappings, func(m followed) bool { return m.name == name && m.rule.InList() })
			switch {
			case !h.logs(t.name.database):
				d.Unlogged = t.name.database + "." + t.name.table
			case embedded, t.cascades[name] != nil && t.name.database == databases[name] && len(t.columns) > 0:
				d.Tables = append(d.Tables, t.name.table)
			}
			all[name] = d
		}
	}
	return all
}

// reached returns the mappings whose values may change with rows of the table.
func (t *watched) reached() []string {
	names := slices.Collect(maps.Keys(t.cascades))
	for _, m := range t.mappings {
		names = append(names, m.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// shapes returns the shapes that are worth keeping. A grant may make a table visible without any DDL.
func (s *Stream) shapes() map[tableName]*shape {
	shapes := map[tableName]*shape{}
	for name, t := range s.tables {
		if len(t.columns) > 0 {
			shapes[name] = t.shape
		}
	}
	return shapes
}

// publishPlan gives the batch a new plan. The caller holds mu.
func (s *Stream) publishPlan() {
	b := &s.batch
	b.Reshaped = slices.Compact(slices.Sorted(slices.Values(append(b.Reshaped, s.reshaped...))))
	b.Dependencies, b.shapes, s.reshaped = s.dependencies, s.shapes(), nil
	b.Renamed, s.renamed = append(b.Renamed, s.renamed...), nil
}

// finishSchemaCatchUp acts when the stream has passed all statements that the descriptions may reflect. It forgets the former foreign keys, and
// describes the tables anew that have changed outside the log.
func (s *Stream) finishSchemaCatchUp(ctx context.Context) error {
	if s.schemaCaughtUpAt == (Offset{}) || s.offset.Before(s.schemaCaughtUpAt) {
		return nil
	}

	s.early = earlyShapes{retryAt: s.early.retryAt}
	known := s.shapes()
	for name, t := range s.tables {
		switch {
		case t.hasUnloggedChange():
			s.needForUnloggedChange(t)
			delete(known, name)
		case known[name] != nil:
			known[name] = t.withoutPendingDDL()
		}
	}
	if err := s.replan(ctx, known); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.publishPlan()
	// Add the needs before reach marks the batch as settled, or a barrier could pass the misread rows while no repair is requested.
	s.addNeeds(s.found.whole)
	s.batch.Shards = append(s.batch.Shards, s.found.shards...)
	s.found = changes{}
	signal(s.ready)
	return nil
}

// withoutPendingDDL returns a copy without what was needed to judge a burst of statements. The Schema may still have the original.
func (t *shape) withoutPendingDDL() *shape {
	next := *t
	next.isAheadOfStream = false
	next.former = nil
	next.original = nil
	next.mayHaveShrunk = false
	return &next
}

// define takes DDL on tables that matter. It describes them anew, and notes the mappings whose values may have changed.
func (s *Stream) define(ctx context.Context, e effect, altered []*watched) error {
	var changed []tableName
	for _, t := range s.tables {
		// Renaming a parent or its columns also changes the foreign keys of its children. With the old names, cascades would be missed.
		renamesParent := (!e.understood || len(e.removed) > 0) && slices.ContainsFunc(altered, t.refersTo)
		if slices.Contains(altered, t) || renamesParent {
			changed = append(changed, t.name)
		}
	}
	described, err := s.describeAltered(ctx, e, changed)
	if err != nil {
		return err
	}

	known := s.shapes()
	for name, next := range described {
		next.succeed(s.tables[name].shape, &s.current)
		known[name] = next
	}

	for _, t := range altered {
		own := e
		own.understood = e.understood && s.keepsPartitionedRows(ctx, e, t, known[t.name])
		s.judge(own, t, known[t.name])
		if len(t.tracked) > 0 { // the server may refuse to read it from an older snapshot
			s.past.restart()
		}
	}

	if err := s.joinByStatement(ctx, e, known); err != nil {
		return err
	}
	s.current.defines = true
	return s.replan(ctx, known)
}

// awaitStatement returns nil when the present statement is visible. A commit of the marker shows that for all that was logged before
// it, so a stream that is behind a series of migrations needs one commit for many of them.
func (s *Stream) awaitStatement(ctx context.Context) error {
	s.past.await(&s.current)
	if s.current.begin.Before(s.visibleTo) {
		return nil
	}

	err := s.awaitRead(ctx)
	if err == nil && s.from.kind == kindFile {
		// knownEnd was read before the marker was committed. An end that is read afterwards could cover commits that are not visible yet.
		s.visibleTo = s.knownEnd
	}
	return err
}

func (t *watched) refersTo(parent *watched) bool {
	return slices.ContainsFunc(t.foreignKeys(), func(k foreignKey) bool { return k.parent == parent.name })
}

// ahead reports whether the table was described so late that the description may reflect a transaction.
func (t *shape) ahead(of *transaction) bool { return !t.describedBy.Before(of.begin) }

// succeed carries over from the shape before a statement what is needed to judge further statements of the same burst.
func (t *shape) succeed(before *shape, statement *transaction) {
	t.isAheadOfStream = true
	t.dropped, t.created = before.dropped, before.created
	t.certain = maps.Clone(before.columns)
	t.original = &original{columns: before.columns, foreignKeys: len(before.parents)}

	if before.ahead(statement) || before.original != nil {
		t.original = before.original
	}
	if before.ahead(statement) {
		t.certain, t.decoded = maps.Clone(before.certain), before.decoded
		t.inserted = before.inserted
	}

	// A foreign key that is gone now may still have cascaded in the unread part of the log, so it is followed until the table settles.
	t.former = slices.DeleteFunc(before.foreignKeys(), func(k foreignKey) bool { return slices.ContainsFunc(t.parents, k.equal) })
}

// usedColumns returns the columns of a rule's table on which its keys and values depend, in lower case.
func usedColumns(spec mapping.Spec, lists ...*mapping.List) (all []string) {
	own := mapping.ListSpec{Spec: spec}
	all = slices.Concat(spec.PrimaryKey, spec.KeyColumns, own.Uses(), spec.ReferringColumns())
	for _, l := range lists {
		all = slices.Concat(all, l.Spec().KeyColumns, l.Spec().Uses())
	}

	for i, name := range all {
		all[i] = strings.ToLower(name)
	}
	return all
}
