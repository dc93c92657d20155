package compare

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

const (
	keysAtOnce  = 1_000   // in one read of Redis
	bytesAtOnce = 4 << 20 // total size of the rows whose keys are read at once, because the answer has a similar size
)

// Parts has the dependencies of a Comparer. The ports of package reconcile document the methods.
type Parts struct {
	Name    string // of the mapping
	Mapping *mapping.Mapping
	Log     leader.Log
	Source  interface {
		ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error)
		Received(ctx context.Context) (mysql.Received, error)
		AwaitApplied(ctx context.Context, to mysql.Received) error
	}
	Target interface {
		Read(ctx context.Context, requests []rediscache.KeyRequest) ([]mapping.Actual, error)
	}
	Deliveries interface {
		Recent(row fsm.RowRef, sinceRevision uint64) (touched, covered bool)
	}
	// Relays is nil if nothing reads the changes of the source.
	Relays interface {
		Mark(source string) uint64
		Drained(source string, mark uint64) bool
	}

	Fill  bool         // an absent key counts as missing, even if the mapping allows it to be absent
	Forms *forms.Rules // for values that another program writes; nil: the mapping decides

	Distrust Distrust

	// NoRoom is asked when a key is missing. It reports whether Redis is too full to add one, so that an absent key is only
	// a cache miss. It may be nil.
	NoRoom func(ctx context.Context) bool
	// OfOthers returns those of some keys without a row that belong to another cache, and so are no orphans. It may be nil.
	OfOthers func(ctx context.Context, keys []string) (map[string]bool, error)
	// AdoptedByOthers returns those of a mapping's keys that have a row in another adopted cache. It may be nil.
	AdoptedByOthers func(ctx context.Context, mapping string, keys []string) ([]string, error)

	// Twins returns those of some rows that are in several shards, each with a sentence for people. It may be nil.
	Twins func(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]string, error)

	// Retry repeats a call to a server until it succeeds or fails for good. If it is nil, each call is made once.
	Retry func(ctx context.Context, call func() error) error
}

// Comparer compares the rows of one mapping with their keys.
type Comparer struct {
	Parts
	rules
	keysOnly func() *mapping.Mapping // for reading whether rows exist
	rowBytes atomic.Int64            // the average of the rows that were compared last; 0 before the first

	seeksOrphans bool
}

// New returns a comparer, and reads nothing.
func New(parts Parts) *Comparer {
	if parts.Retry == nil {
		parts.Retry = func(_ context.Context, call func() error) error { return call() }
	}
	rules := newRules(parts.Mapping, parts.Fill, parts.Forms)
	rules.distrust = parts.Distrust
	return &Comparer{Parts: parts, rules: rules, keysOnly: sync.OnceValue(parts.Mapping.KeysOnly)}
}

// SetValuesChanged sets whether values may have changed although no row was removed. Two kinds of keys without a row are then
// invalidated, because they certainly are cached rows: other spellings of a row's key, and keys that another adopted cache shares.
func (c *Comparer) SetValuesChanged(changed bool) { c.valuesChanged = changed }

// SetOccasion says why the keys without a row are examined. Until then, no change counts as missed.
func (c *Comparer) SetOccasion(occasion orphan.Occasion) {
	c.occasion = occasion
	c.seeksOrphans = true
}

// SetUniqueKeys sets the unique keys of the table, which show the templates that count rows: see [orphan.CountsNoRows].
func (c *Comparer) SetUniqueKeys(keys [][]string) { c.uniqueKeys = keys }

// Ref returns the name under which the state knows a row.
func (c *Comparer) Ref(tuple []string) fsm.RowRef {
	return fsm.RowRef{Mapping: c.Name, PK: mapping.EncodeKey(tuple)}
}

// Rows compares rows that were just read with their keys. A result that differs is only a suspicion: see [Queue].
func (c *Comparer) Rows(ctx context.Context, rows []mapping.Row) ([]Result, error) {
	n := c.Mapping.KeyCount()
	keys := make([]string, 0, n*len(rows))
	for i := range rows {
		if rows[i].Key != nil {
			keys = c.Mapping.AppendKeys(keys, rows[i].Key)
		}
	}
	values, err := c.readKeys(ctx, keys)
	if err != nil {
		return nil, err
	}
	if len(rows) > 0 {
		c.rowBytes.Store(int64(mapping.BytesOf(rows) / len(rows)))
	}

	results := make([]Result, len(rows))
	cached := make([]cachedRow, 0, len(rows))
	for i := range rows {
		if rows[i].Key == nil {
			results[i] = withoutKey(&rows[i])
			continue
		}
		cached = append(cached, cachedRow{row: &rows[i], keys: keys[:n], values: values[:n], result: &results[i]})
		keys = keys[n:]
		values = values[n:]
	}

	var differing []*Result
	for chunk := range slices.Chunk(cached, chunkRows) {
		for _, one := range c.matchByDigests(chunk) {
			if err := c.examineRow(ctx, one); err != nil {
				return nil, err
			}
			if one.result.Differs() {
				differing = append(differing, one.result)
			}
		}
	}

	c.Log.View(func(s *fsm.State) {
		for _, result := range differing {
			result.Pending = HasEvent(s, result.Ref)
		}
	})
	return results, nil
}

// examineRow compares one row with its keys, and sets its result.
func (c *Comparer) examineRow(ctx context.Context, one cachedRow) error {
	unchecked := c.countUncheckedOnce(one.row, one.keys, one.values)
	result, err := c.compareWithRoom(ctx, one.row, one.keys, one.values)
	if err != nil {
		return err
	}

	if one.row.Twin != "" {
		result = twinResult(one.row.Twin)
	}
	result.Unchecked = unchecked
	if result.Differs() {
		result.Ref = c.Ref(one.row.Key)
	}
	if !c.fitsEvent(result.Ref) && c.Mapping.Whole().UsablePart(result.Ref.PK) == "" {
		result = Result{Verdict: mapping.NotComparable, Why: "its key columns are too long for an event"}
	}
	*one.result = result
	return nil
}

// Events returns the events that repair some rows. One that would be too long leaves out the long keys of its row.
func (c *Comparer) Events(rows []fsm.RowRef) []fsm.RowRef {
	events := slices.Clone(rows)
	for i, row := range events {
		if !c.fitsEvent(row) {
			events[i].PK = cmp.Or(c.Mapping.Whole().UsablePart(row.PK), row.PK)
		}
	}
	return events
}

func (c *Comparer) fitsEvent(row fsm.RowRef) bool {
	return c.Mapping.WhyNoEvent(row.PK, fsm.VeryLongPKBytesMax) == ""
}

// twinResult returns the result for a row in several shards. Nobody can say which of them its key should have.
func twinResult(why string) Result { return Result{Verdict: mapping.NotComparable, Why: why} }

// compareWithRoom compares the keys of a row. A key is only missing if Redis has room for it.
func (c *Comparer) compareWithRoom(ctx context.Context, row *mapping.Row, keys []string, values []mapping.Actual) (Result, error) {
	result, err := c.compareRow(row, keys, values)
	if result.Verdict != mapping.Missing || c.NoRoom == nil || !c.NoRoom(ctx) {
		return result, err
	}
	lenient := c.rules
	lenient.absentIsMiss = true
	return lenient.compareRow(row, keys, values)
}

// HasEvent reports whether a row has a pending event, or a prepared one whose transaction may still be open.
func HasEvent(s *fsm.State, row fsm.RowRef) bool {
	_, pending := s.Event(row)
	return pending || s.RowPrepared(row)
}

// BatchSize returns the number of rows, at least one, to pass to [Comparer.Rows] at once. Each has the given number of keys.
func BatchSize(rows []mapping.Row, keys int) int {
	most := min(len(rows), max(1, keysAtOnce/keys))
	bytes := 0
	for i, row := range rows[:most] {
		bytes += row.Bytes() * keys
		if i > 0 && bytes > bytesAtOnce {
			return i
		}
	}
	return most
}

// RowsAtOnce returns how many rows of some size may be read again together with their keys.
func RowsAtOnce(rowBytes, keys int) int {
	return min(max(bytesAtOnce/max(rowBytes*keys, 1), 1), mysql.BatchRowsMax)
}

func (c *Comparer) readKeys(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	spec := c.Mapping.Spec()
	kind := spec.Encoding.Type()
	anyExpiry := spec.ReadersFill() && spec.TTLMillis == 0 && spec.NegativeTTLMillis == 0
	anyExpiry = anyExpiry && !c.seeksOrphans                // their fate depends on their expiry, and a person is shown it
	likelyAbsent := c.Fill && c.Mapping.LeaderWritesAlone() // the accounts of other mappings need not have EXISTS

	values := make([]mapping.Actual, 0, len(keys))
	for batch := range slices.Chunk(keys, keysAtOnce) {
		requests := make([]rediscache.KeyRequest, len(batch))
		for i, key := range batch {
			requests[i] = rediscache.KeyRequest{Key: key, Type: kind, Forever: anyExpiry, LikelyAbsent: likelyAbsent}
		}

		var read []mapping.Actual
		err := c.Retry(ctx, func() (err error) {
			read, err = c.Target.Read(ctx, requests)
			return err
		})
		if err != nil {
			return nil, err
		}
		values = append(values, read...)
	}
	return values, nil
}

// ReadRows reads rows with the columns of m, and returns them by [mapping.EncodeKey]. On a replica they are at least as new
// as everything that was read before. If they are too large to be read at once, it reads each half separately.
func (c *Comparer) ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	if err := c.CatchUp(ctx); err != nil {
		return nil, err
	}

	var rows map[string]*mapping.Row
	tooLarge := false
	err := c.Retry(ctx, func() (err error) {
		rows, err = c.Source.ReadRows(ctx, m, tuples)
		tooLarge = errors.Is(err, mysql.ErrBatchTooLarge) && len(tuples) > 1
		if tooLarge {
			return nil
		}
		return err
	})
	if err != nil || !tooLarge {
		return rows, err
	}

	rows = map[string]*mapping.Row{}
	for half := range slices.Chunk(tuples, (len(tuples)+1)/2) {
		read, err := c.ReadRows(ctx, m, half)
		if err != nil {
			return nil, err
		}
		maps.Copy(rows, read)
	}
	return rows, nil
}

// CatchUp waits until a replica has applied everything that it had received when CatchUp was called.
func (c *Comparer) CatchUp(ctx context.Context) error {
	var to mysql.Received
	err := c.Retry(ctx, func() (err error) {
		to, err = c.Source.Received(ctx)
		return err
	})
	if err != nil || len(to) == 0 {
		return err
	}
	return c.Retry(ctx, func() error { return c.Source.AwaitApplied(ctx, to) })
}
