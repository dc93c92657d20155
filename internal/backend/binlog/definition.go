package binlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/fsm"
)

// A row in the log has no names of columns, so the stream reads it by the table's shape. But a migration with sql_log_bin = 0 changes
// the table without a statement in the log. The only trace is the table's id in the log, which the server assigns anew whenever it
// loads the definition: after any ALTER TABLE, and also after FLUSH TABLES or a restart.
//
// So the stream describes a table again when its rows come with a new id. If the description equals the shape, the id is confirmed.
// A row that is logged with that id after the description certainly has that shape, and only such a row gives an image. All other
// rows are read from the table.
//
// A description takes several round trips, and after FLUSH TABLES hundreds of tables need one. So the stream collects such tables
// while it has a backlog, and describes them together. Meanwhile the offset of its batches stands still, so that no barrier passes.
//
// If the description differs, a statement further on in the log may explain that. The stream therefore reads on to where the log ended
// at the description, and no barrier of its caches passes meanwhile. A difference that no statement has explained by then
// causes a reconciliation.

// confirmWithin limits how long tables are collected.
const confirmWithin = 50 * time.Millisecond

// confirmation is the result of describing a table again.
type confirmation struct {
	id       uint64
	restarts int    // see Stream; a restarted server assigns the same ids again
	from, to Offset // where the log ended before and after the description
}

// unconfirmed has the tables whose rows have come with a new id.
type unconfirmed struct {
	tables []tableName
	since  time.Time
	logEnd Offset // after the last description; the stream gets there without waiting
}

// noteID takes the id that a table has in a statement of the present transaction.
func (s *Stream) noteID(m *replication.TableMapEvent) {
	t := s.tableOf(m)
	if t == nil || t.ahead(&s.current) || t.isOutdated() {
		return
	}

	c := &t.confirmed
	isKnown := c.id == m.TableID && c.restarts == s.restarts
	describedSince := s.current.begin.Before(c.from)
	c.id = m.TableID
	c.restarts = s.restarts
	if !isKnown && !describedSince && !t.hasNewID {
		t.hasNewID = true
		s.unconfirmed.add(t.name)
	}
}

// inheritIDs takes over the confirmations of an ended stream, so that adding a cache does not make every busy table be described again.
func (s *Stream) inheritIDs(ended *Stream) {
	// A restart begins a new file, and assigns the same ids again.
	if ended.offset.File != s.head.Offset.File {
		return
	}

	// The ended stream may have read further, and have noted a doubt in a later copy of a shape, which this stream does not have.
	known := s.request.Schema.knownTo(s.head)
	s.tables = maps.Clone(ended.tables)
	maps.DeleteFunc(s.tables, func(name tableName, t *watched) bool { return known[name] != t.shape })
	s.restarts = ended.restarts
}

// noteDoubts finds the mappings of a table whose description is ahead of the stream. Only their rows may have been misread.
func (s *Stream) noteDoubts() {
	doubted := map[string]bool{}
	for _, t := range s.tables {
		if t.isAheadOfStream || t.isOutdated() {
			for _, name := range t.reached() {
				doubted[name] = true
			}
		}
	}
	s.doubted = slices.Collect(maps.Keys(doubted))
}

func (u *unconfirmed) add(name tableName) {
	if len(u.tables) == 0 {
		u.since = time.Now()
	}
	u.tables = append(u.tables, name)
}

// confirmIfDue confirms the collected tables, unless more are about to follow.
func (s *Stream) confirmIfDue(ctx context.Context) error {
	if s.offset.Before(s.unconfirmed.logEnd) && time.Since(s.unconfirmed.since) < confirmWithin {
		return nil
	}
	return s.confirm(ctx)
}

// confirm describes the collected tables again, and compares them with their shapes.
func (s *Stream) confirm(ctx context.Context) error {
	if len(s.unconfirmed.tables) == 0 {
		return nil
	}

	// Read the end of the log on both sides of the description. A row that is logged in between may have an earlier
	// or a later definition, so it must neither confirm its id nor give an image.
	from, err := s.server.End(ctx, s.head)
	if err != nil {
		return err
	}
	present, err := s.server.describeAll(ctx, s.head.settings, s.unconfirmed.tables)
	if err != nil {
		return err
	}
	to, err := s.server.End(ctx, s.head)
	if err != nil {
		return err
	}

	s.early.forget(s.unconfirmed.tables)
	for name, now := range present {
		t := s.tables[name]
		t.hasNewID = false
		t.confirmed.from = from
		t.confirmed.to = to
		if !t.equal(now) {
			t.outdatedBy = to
			s.schemaCaughtUpAt = later(s.schemaCaughtUpAt, to)
		}
	}
	s.unconfirmed = unconfirmed{logEnd: to}
	// The offset may move again from here on, so the barriers of an outdated table's mappings must now be held back by name.
	s.noteDoubts()
	return nil
}

// isCertain reports whether the table had exactly its shape in a transaction. [Stream.noteID] must have seen the statement.
func (t *watched) isCertain(in *transaction) bool {
	return !t.ahead(in) && !t.isOutdated() && !t.hasNewID && t.confirmed.to.Before(in.begin)
}

func (t *shape) isOutdated() bool { return t.outdatedBy != Offset{} }

func later(a, b Offset) Offset {
	if a.Before(b) {
		return b
	}
	return a
}

// equal reports whether two descriptions have the same columns and the same foreign keys.
func (t *shape) equal(other *shape) bool {
	isMissing := func(k foreignKey) bool { return !slices.ContainsFunc(other.parents, k.equal) }
	sameKeys := len(t.parents) == len(other.parents) && !slices.ContainsFunc(t.parents, isMissing)
	return sameKeys && t.versioned == other.versioned && (&original{columns: t.columns}).explains(other.columns)
}

// hasUnloggedChange reports whether the table has changed in a way that the statements of the log do not explain. The stream must have
// passed all statements that its descriptions may reflect.
func (t *shape) hasUnloggedChange() bool {
	if t.isOutdated() || t.original == nil {
		return t.isOutdated()
	}
	gainedKey := len(t.parents) > t.original.foreignKeys && !t.original.addsKeys
	return gainedKey || !t.original.explains(t.columns)
}

// original is a table as it was before a burst of statements, with what these statements have done to it. It is immutable.
type original struct {
	columns     map[string]column
	foreignKeys int

	placed, retyped []string // the columns that may have another place now, or another type
	addsKeys        bool
}

// after returns a copy that knows of one more statement. It returns nil for nil.
func (o *original) after(a alteration) *original {
	if o == nil {
		return nil
	}

	var redefined []string
	for _, d := range a.redefined {
		redefined = append(redefined, d.name)
	}

	next := *o
	next.addsKeys = o.addsKeys || a.addsKeys
	next.retyped = slices.Concat(o.retyped, redefined)
	next.placed = slices.Concat(o.placed, a.added, a.removed)
	if a.moves {
		next.placed = append(next.placed, redefined...)
	}
	return &next
}

// explains reports whether the present columns of a table differ only as the statements have made them.
func (o *original) explains(present map[string]column) bool {
	ordered := func(columns map[string]column) []column {
		all := slices.SortedFunc(maps.Values(columns), func(x, y column) int { return cmp.Compare(x.index, y.index) })
		return slices.DeleteFunc(all, func(c column) bool { return slices.Contains(o.placed, strings.ToLower(c.Name)) })
	}

	return slices.EqualFunc(ordered(o.columns), ordered(present), func(x, y column) bool {
		sameType := plainType(x.Type) == plainType(y.Type) && x.Collation == y.Collation
		return strings.EqualFold(x.Name, y.Name) && (sameType || slices.Contains(o.retyped, strings.ToLower(x.Name)))
	})
}

// needForUnloggedChange notes that the rows of a table may have been misread, and that its values may have changed.
func (s *Stream) needForUnloggedChange(t *watched) {
	const what = "was altered, and the binary log does not show it"
	for _, m := range t.mappings {
		if m.shard != "" {
			s.found.shards = append(s.found.shards, ShardChange{Mapping: m.name, Table: s.shards[m.name][t.name], Need: what,
				Damage: fsm.OfUnknownChanges})
		}
	}

	for _, name := range t.reached() {
		sharded := s.shards[name] != nil
		if !sharded {
			s.reshaped = append(s.reshaped, name)
		}
		if !sharded || t.cascades[name] != nil {
			s.found.need(name, fmt.Sprintf("table %s %s", t.name.table, what))
		}
	}

	if len(t.tracked) > 0 {
		s.past.restart()
	}
}
