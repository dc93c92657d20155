package outbox

import (
	"math"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Reasons why a mapping's events are not delivered.
const (
	BlockedSourceMissing = "source_missing" // this node's configuration does not have the source
	BlockedTargetMissing = "target_missing"
	BlockedMappingBroken = "mapping_broken" // the stored specification does not compile here: a node of another version accepted it
	BlockedSourceDown    = "source_down"    // the breaker of its table is not closed
	BlockedSourceLocked  = "source_locked"  // the same, because another session holds a lock on the table
	BlockedTargetDown    = "target_down"
	BlockedTableChanged  = "table_changed" // no value is written; the record says how it has changed, and what to do
)

// Batches are small at first, because the size of the rows is unknown. Then their size is adapted to a time that is far
// below the target's deadline.
const (
	laneRowsStart = 100
	batchAim      = 750 * time.Millisecond // the round trips to distant servers alone may take most of it
	batchSlow     = time.Second

	batchKeysMax = 1_000 // per call of package rediscache
)

// rule is one compiled revision of a mapping. It is immutable.
type rule struct {
	name     string
	revision uint64
	mapping  *mapping.Mapping
	source   Source // may be nil if the mapping needs no rows
	target   Target

	// waits means that the table no longer fits the mapping. No value can be written until a person has acted, but the former one
	// must not be served meanwhile. So an event invalidates its keys, and a reconciliation writes them when the table fits again.
	waits bool

	formerKeys int // the last keys of each row: see mapping.Cache.CompileKeeping
}

// readsRows reports whether deliveries depend on the values of rows.
func (r *rule) readsRows() bool { return r.mapping.NeedsRow() && !r.waits }

// lane has the run's data about one mapping. It belongs to the deciding goroutine.
type lane struct {
	rule     *rule  // nil if the mapping is blocked
	index    uint64 // of the record
	residue  bool   // the record has one
	blocked  string
	source   *circuit // nil if the mapping reads no rows
	target   *circuit
	rows     int // present batch size
	rowsMax  int
	inFlight int  // number of running batches
	prompt   bool // see report.prompt

	// While the size of a slow batch may have been its cause, these have its rows, and the batch size before it.
	slowRows, formerRows int
}

// follows reports whether the lane exists, and has the rule of a record.
func (l *lane) follows(record fsm.Mapping) bool {
	return l != nil && l.index == record.Index && l.residue == (record.Residue != nil)
}

// compile returns the compiled mapping of a record.
func (p Parts) compile(record fsm.Mapping) (*mapping.Mapping, error) {
	return p.Mappings.CompileKeeping(record.Name, record.Revision, record.Spec, record.Columns, (*mapping.Residue)(record.Residue))
}

// follow updates the lane for a new or changed record. Running batches keep the rule with which they began.
func (r *run) follow(record fsm.Mapping) {
	l := r.lanes[record.Name]
	if l == nil {
		l = &lane{rows: min(laneRowsStart, r.cfg.BatchRowsMax), rowsMax: r.cfg.BatchRowsMax}
		r.lanes[record.Name] = l
	}
	l.index, l.rule, l.blocked = record.Index, nil, ""
	l.residue = record.Residue != nil
	compiled, err := r.parts.compile(record)
	if err != nil {
		l.blocked = BlockedMappingBroken
		r.logger.Error("a cache cannot be used; its events stay pending", "mapping", record.Name, "revision", record.Revision, "error", err)
		return
	}
	l.rowsMax = min(r.cfg.BatchRowsMax, batchKeysMax/compiled.DeliveredKeysMax())
	l.rows = min(l.rows, l.rowsMax)
	next := &rule{name: record.Name, revision: record.Revision, mapping: compiled, source: r.parts.sourceOf(record), target: r.parts.Targets[record.Target]}
	next.waits = record.Changed != ""
	if len(record.KeptTemplates()) > 0 {
		next.formerKeys = compiled.KeyCount() - len(mapping.SpecOf(record.Spec).Templates())
	}
	l.source = nil
	if next.readsRows() {
		l.source = r.circuit(circuitName{kind: kindSource, name: record.Source, table: record.Table})
	}
	l.target = r.circuit(circuitName{kind: kindTarget, name: record.Target})
	switch {
	case next.target == nil:
		l.blocked = BlockedTargetMissing
	case next.readsRows() && next.source == nil:
		l.blocked = BlockedSourceMissing
	default:
		l.rule = next
		return
	}
	r.logger.Warn("cache is blocked on this node", "mapping", record.Name, "reason", l.blocked)
}

// room returns how many rows the next batch may have. If it is 0, wait is the time until that changes.
func (l *lane) room() (rows int, wait time.Duration) {
	rows, wait = l.target.room()
	if l.source != nil {
		more, longer := l.source.room()
		rows, wait = min(rows, more), max(wait, longer)
	}
	return min(rows, l.rows), wait
}

// down returns which circuit does not work normally, or "".
func (l *lane) down() string {
	switch {
	case !l.target.well():
		return BlockedTargetDown
	case l.source == nil || l.source.well():
		return ""
	case l.source.stats().LastClass == ClassSourceLocked:
		return BlockedSourceLocked
	}
	return BlockedSourceDown
}

// admit returns tickets of both breakers, or of neither.
func (l *lane) admit() (source, target ticket, ok bool) {
	if target, ok = l.target.admit(); !ok || l.source == nil {
		return source, target, ok
	}
	if source, ok = l.source.admit(); !ok {
		target.skip()
	}
	return source, target, ok
}

// adapt changes the size of the next batch: half after a slow or suspicious batch, and up to twice after a fast full one.
func (l *lane) adapt(rows int, took time.Duration, halve bool) {
	if halve || took > batchSlow {
		l.slowRows, l.formerRows = rows, max(l.formerRows, l.rows)
		l.rows = max(min(rows, l.rows)/2, 1)
		return
	}
	if took >= batchAim {
		return
	}

	if rows >= l.rows {
		l.rows = int(math.Ceil(float64(l.rows) * min(2, batchAim.Seconds()/took.Seconds())))
	}
	// If as many rows are fast now, a server has merely stalled. Growing back step by step would take seconds at a distance.
	if rows >= l.slowRows {
		l.rows, l.slowRows, l.formerRows = max(l.rows, l.formerRows), 0, 0
	}
	l.rows = min(l.rows, l.rowsMax)
}

// fitBytes makes the next batch smaller if rows like those of the last one would have too many bytes.
func (l *lane) fitBytes(rows, bytes int) {
	if bytes > 0 {
		l.rows = min(l.rows, max(1, rows*mysql.ReadBytesAim/bytes))
	}
}
