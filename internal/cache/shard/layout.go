package shard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// ErrMisfit means that a shard cannot be read with its mapping. The others can.
var ErrMisfit = errors.New("it does not fit its cache")

// layout has the shards of a mapping at one moment. It is immutable.
type layout struct {
	revision, index uint64 // of the mapping's record
	sources         []string

	tables   []*table            // in the order of their ids
	byLabel  map[string][]*table // as the server spells it
	anyCase  bool                // an application writes the keys, and may spell a label in lower case with capital letters
	byHash   map[uint32]*table
	unlisted error // why tables may be missing
}

// table is one shard.
type table struct {
	fsm.Shard
	id     string
	hash   uint32 // of the id
	label  string // see mapping.ShardColumn; as the application spells it
	shown  string
	misfit bool
}

func newLayout(record fsm.Mapping, spec mapping.Spec, shards []fsm.Shard) *layout {
	l := &layout{revision: record.Revision, index: record.ShardsIndex, sources: record.Sources, byLabel: map[string][]*table{}, byHash: map[uint32]*table{}}
	l.anyCase = spec.Mode == mapping.Invalidate
	if !record.Sharded() {
		l.unlisted = fmt.Errorf("%w: the cache has just been changed or removed", mysql.ErrUnreachable)
	}
	for _, source := range record.Sources {
		if record.CapturedAt(source) == "" {
			l.unlisted = fmt.Errorf("%w: the shards of source %s have not been listed yet", mysql.ErrUnreachable, source)
		}
	}
	for _, x := range shards {
		t := &table{Shard: x, id: x.ID(), hash: hashOf(x.ID()), shown: x.Shown(record.Sources), misfit: record.WhyMisfit(x) != ""}
		t.label, _ = spec.ShardOf(x.Source, NameOf(x))
		l.tables = append(l.tables, t)
		l.byLabel[t.label] = append(l.byLabel[t.label], t)
		l.byHash[t.hash] = t
		t.label = cmp.Or(x.Spelling, t.label)
	}
	return l
}

// withLabel returns the shards that a part of a key names.
func (l *layout) withLabel(label string) []*table {
	if found := l.byLabel[label]; len(found) > 0 || !l.anyCase {
		return found
	}
	return l.byLabel[strings.ToLower(label)]
}

// Error is the failure of one shard.
type Error struct {
	Shard string // its name for people
	Err   error
}

// Error implements error.
func (e *Error) Error() string { return "shard " + e.Shard + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// failed names the shard in an error. A changed table concerns only this shard, and the state will soon say what has become of it.
func (t *table) failed(err error) error {
	if errors.Is(err, mysql.ErrTableChanged) {
		err = ErrMisfit
	}
	return &Error{Shard: t.shown, Err: err}
}

// complete makes a row of the shard one of the whole mapping: its key and its position get the shard.
func (t *table) complete(m *mapping.Mapping, row mapping.Row) mapping.Row {
	row.PK = t.position(row.PK)
	at := m.ShardPart()
	if at < 0 || row.Key == nil {
		return row
	}
	row.Key = slices.Concat(row.Key[:at], []string{t.label}, row.Key[at:])
	if err := m.CheckTuple(row.Key); err != nil {
		row.Key = nil
		row.NoKey = "shard " + t.shown + ": " + err.Error()
	}
	return row
}

// position returns a cursor of the whole mapping for one of the shard.
func (t *table) position(cursor []string) []string { return append([]string{t.id}, cursor...) }

// beginning returns the position before the shard's first row.
func (t *table) beginning(m *mapping.Mapping) []string {
	return t.position(slices.Repeat([]string{mapping.NoValue}, len(m.PrimaryKey())))
}
