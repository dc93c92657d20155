package outbox_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

// fakeTarget applies every write at once, and stores the time.
type fakeTarget struct {
	applied atomic.Int64
	begins  atomic.Int64
	begin   func(n int64) error
	apply   func(writes []rediscache.Guarded) []rediscache.Outcome
}

func (f *fakeTarget) Begin(context.Context, []string, uint64) (outbox.Batch, error) {
	n := f.begins.Add(1)
	if f.begin != nil {
		if err := f.begin(n); err != nil {
			return nil, err
		}
	}
	return fakeBatch{f}, nil
}

func (*fakeTarget) Read(_ context.Context, requests []rediscache.KeyRequest) ([]mapping.Actual, error) {
	return slices.Repeat([]mapping.Actual{{Type: mapping.TypeNone}}, len(requests)), nil
}

// fakeBatch belongs to no epoch, like the batch of an account that may not use markers.
type fakeBatch struct{ target *fakeTarget }

func (b fakeBatch) Apply(_ context.Context, writes []rediscache.Guarded) ([]rediscache.Outcome, error) {
	if b.target.apply != nil {
		return b.target.apply(writes), nil
	}
	b.target.applied.Add(int64(len(writes)))
	return all(writes, rediscache.OutcomeApplied), nil
}

func (fakeBatch) Invalidate(context.Context, []rediscache.KeyPair) error { return nil }
func (fakeBatch) InEpoch() bool                                          { return false }
func (fakeBatch) HasTimedEpochs() bool                                   { return false }
func (fakeBatch) EnterTimedEpoch(time.Time)                              {}
func (fakeBatch) Backdate(time.Time) bool                                { return false }
func (fakeBatch) Close()                                                 {}

func all(writes []rediscache.Guarded, outcome rediscache.Outcome) []rediscache.Outcome {
	outcomes := make([]rediscache.Outcome, len(writes))
	for i := range outcomes {
		outcomes[i] = outcome
	}
	return outcomes
}

// noRows is a source whose table is empty.
var noRows = sourceFunc(func(context.Context, *mapping.Mapping, [][]string) (map[string]*mapping.Row, error) { return nil, nil })

// bubble returns a world without servers, for tests of time.
func bubble(t *testing.T, source outbox.Source, target outbox.Target) *world {
	t.Helper()
	w := &world{log: newLog(), cfg: outbox.Default(), prefix: "p:"}
	w.servers = partsOf(w.log, source, target)
	columns := []mapping.Column{{Name: "id", Type: "bigint(20)", Kind: mapping.KindInteger, Bits: 64, KeyPart: 1},
		{Name: "v", Type: "varchar(100)", Kind: mapping.KindText}, {Name: "n", Type: "int(11)", Kind: mapping.KindInteger, Bits: 32}}
	w.log.Must(t, fsm.PutMapping{Name: mappingName, Source: sourceName, Target: targetName, Table: "items", Spec: asJSON(t, w.spec()), Columns: asJSON(t, columns)})
	return w
}

func TestRun_IdleTaskDoesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := &fakeTarget{}
		w := bubble(t, noRows, target)
		resign := lead(t, w.task(t))
		w.enqueue(t, rows(1, 100)...)
		synctest.Wait()
		if got := target.applied.Load(); got != 99 {
			t.Fatalf("%d rows were applied at once, want 99", got)
		}
		before := w.log.views.Load()
		<-time.After(24 * time.Hour)
		if after := w.log.views.Load(); after != before {
			t.Errorf("an idle day took %d looks at the state", after-before)
		}
		resign()
	})
}

func TestRun_FailedRowIsTriedWhenItsBackoffEndsAndBuriedAtTheLastAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := &fakeTarget{apply: func(writes []rediscache.Guarded) []rediscache.Outcome { return all(writes, rediscache.OutcomeTooLate) }}
		w := bubble(t, noRows, target)
		task := w.task(t)
		resign := lead(t, task)
		w.enqueue(t, row(1))
		for attempt := uint32(1); attempt < w.cfg.AttemptsMax; attempt++ {
			synctest.Wait()
			e, ok := w.log.event(row(1))
			if !ok || e.Attempts != attempt || e.Failure != outbox.ClassTooLate {
				t.Fatalf("attempt %d left %+v (pending: %v)", attempt, e, ok)
			}
			now := w.log.Now()
			if wait := e.NextAt - now; e.NextAt <= now || time.Duration(wait)*time.Millisecond > w.cfg.BackoffMax {
				t.Fatalf("attempt %d is followed by a wait of %d ms", attempt, wait)
			}
			<-time.After(time.Duration(e.NextAt-now) * time.Millisecond)
		}
		synctest.Wait()
		letter, ok := w.log.letter(row(1))
		if !ok || letter.Attempts != w.cfg.AttemptsMax || w.log.pending(mappingName) != 0 {
			t.Errorf("after the last attempt: dead letter %+v (%v)", letter, ok)
		}
		if looks := w.log.views.Load(); looks > 40*int64(w.cfg.AttemptsMax) {
			t.Errorf("%d looks at the state for %d attempts: it polls", looks, w.cfg.AttemptsMax)
		}
		resign()
	})
}

func TestRun_LateBatchIsHalvedWithoutSpendingAttempts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const fits = 3
		target := &fakeTarget{}
		target.apply = func(writes []rediscache.Guarded) []rediscache.Outcome {
			if len(writes) > fits {
				return all(writes, rediscache.OutcomeTooLate)
			}
			target.applied.Add(int64(len(writes)))
			return all(writes, rediscache.OutcomeApplied)
		}
		w := bubble(t, noRows, target)
		task := w.task(t)
		resign := lead(t, task)
		w.enqueue(t, rows(1, 101)...)
		synctest.Wait()
		if m := task.Stats().Mappings[0]; m.Pending != 0 || m.Failed != 0 || target.applied.Load() != 100 {
			t.Errorf("%d rows applied, stats %+v", target.applied.Load(), m)
		}
		resign()
	})
}

// distantTarget takes a fixed time for each batch, and some more for each row. The largest batch is noted.
type distantTarget struct {
	fakeTarget
	fixed, perRow, largest atomic.Int64
}

func newDistantTarget(fixed time.Duration) *distantTarget {
	d := &distantTarget{}
	d.fixed.Store(int64(fixed))
	d.apply = func(writes []rediscache.Guarded) []rediscache.Outcome {
		rows := int64(len(writes))
		d.largest.Store(max(d.largest.Load(), rows))
		time.Sleep(time.Duration(d.fixed.Load() + rows*d.perRow.Load()))
		return all(writes, rediscache.OutcomeApplied)
	}
	return d
}

// timeToDeliver enqueues some rows, and waits until all are delivered.
func (w *world) timeToDeliver(t *testing.T, n int) time.Duration {
	t.Helper()
	began := time.Now()
	w.enqueue(t, rows(1, n+1)...)
	for w.log.pending(mappingName) > 0 {
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}

func TestRun_OneSlowMomentDoesNotSlowLaterBatches(t *testing.T) {
	t.Parallel()
	for _, roundTrips := range []time.Duration{300 * time.Millisecond, 600 * time.Millisecond} {
		for _, slowRows := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				target := newDistantTarget(roundTrips)
				w := bubble(t, noRows, target)
				defer lead(t, w.task(t))()
				w.timeToDeliver(t, 100)

				target.fixed.Store(int64(roundTrips + 1400*time.Millisecond))
				w.timeToDeliver(t, slowRows)
				target.fixed.Store(int64(roundTrips))
				if took := w.timeToDeliver(t, 600); took > 5*roundTrips+time.Millisecond {
					t.Errorf("after a slow batch of %d rows, 600 take %s, with %s for each batch", slowRows, took, roundTrips)
				}
			})
		}
	}
}

func TestRun_BatchesOfSlowRowsStaySmall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newDistantTarget(0)
		target.perRow.Store(int64(25 * time.Millisecond))
		w := bubble(t, noRows, target)
		defer lead(t, w.task(t))()
		w.timeToDeliver(t, 1000)

		target.largest.Store(0)
		w.timeToDeliver(t, 1000)
		if largest := target.largest.Load(); largest > 40 {
			t.Errorf("a batch had %d rows, want at most the 40 that take a second", largest)
		}
	})
}

func TestRun_LogThatDoesNotAnswerIsNotPestered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := &fakeTarget{}
		w := bubble(t, noRows, target)
		var entries atomic.Int64
		w.log.Intercept(solo.Lossy(func(fsm.Command) (apply, answer bool) { entries.Add(1); return false, false }))
		resign := lead(t, w.task(t))
		w.enqueue(t, row(1))
		<-time.After(time.Minute)
		if got := entries.Load(); got > 12 {
			t.Errorf("%d entries in a minute, want a few", got)
		}
		w.log.Intercept(nil)
		<-time.After(w.cfg.BackoffMax)
		synctest.Wait()
		if got := w.log.pending(mappingName); got != 0 {
			t.Errorf("%d events still wait", got)
		}
		resign()
	})
}

func TestRun_BrokenTableDoesNotHoldUpItsNeighbour(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := sourceFunc(func(_ context.Context, m *mapping.Mapping, _ [][]string) (map[string]*mapping.Row, error) {
			if m.Spec().Table == "items" {
				return nil, fmt.Errorf("%w: staged", mysql.ErrTableChanged)
			}
			return nil, nil
		})
		w := bubble(t, source, &fakeTarget{})
		w.cfg.BatchesMax = 1
		putTwin(t, w, "neighbour")
		resign := lead(t, w.task(t))
		w.enqueue(t, rows(1, 501)...)
		neighbour := fsm.RowRef{Mapping: "neighbour", PK: row(1).PK}
		w.enqueue(t, neighbour)
		synctest.Wait()
		if _, pending := w.log.event(neighbour); pending {
			t.Error("the neighbour waits")
		}
		resign()
	})
}

// putTwin declares a mapping like the first one, of a table with its own name.
func putTwin(t *testing.T, w *world, name string) {
	t.Helper()
	var record fsm.Mapping
	w.log.View(func(s *fsm.State) { record, _ = s.Mapping(mappingName) })
	var spec mapping.Spec
	if err := json.Unmarshal(record.Spec, &spec); err != nil {
		t.Fatal(err)
	}
	spec.Table, spec.Key = name, w.prefix+name+":{id}"
	w.log.Must(t, fsm.PutMapping{Name: name, Source: record.Source, Target: record.Target, Table: name, Spec: asJSON(t, spec), Columns: record.Columns})
}

func TestRun_RecentKnowsWhatWasSettledSince(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, 2)
	task := w.task(t)
	if _, covered := task.Recent(row(1), w.log.revision()); covered {
		t.Error("a node that does not lead claims to know")
	}
	resign := lead(t, task)
	w.enqueue(t, row(2))
	w.drained(t)
	before := w.log.revision()
	w.enqueue(t, row(1))
	w.drained(t)
	for _, known := range []struct {
		id      int
		since   uint64
		touched bool
	}{{1, before, true}, {2, before, false}, {1, w.log.revision(), false}} {
		harness.Until(t, fmt.Sprintf("%+v", known), func() bool {
			touched, covered := task.Recent(row(known.id), known.since)
			return touched == known.touched && covered
		})
	}
	resign()
}

// Between the removal of a row's event and the entry of its settlement in the ring there may be no gap. Otherwise a
// reconciliation would assume that the row was settled long ago.
func TestRun_RecentHasNoGapWhileRowsAreSettled(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.write(t, 1, "a")
	task := w.task(t)
	lead(t, task)
	w.enqueue(t, row(1))
	w.drained(t)
	for range 300 {
		since := w.log.revision()
		w.enqueue(t, row(1))
		harness.Until(t, "the event is gone", func() bool { _, pending := w.log.event(row(1)); return !pending })
		if touched, covered := task.Recent(row(1), since); !touched || !covered {
			t.Fatalf("touched %v, covered %v right after the settlement", touched, covered)
		}
	}
}

func TestRun_TermsFollowEachOtherOnOneTask(t *testing.T) {
	t.Parallel()
	w := shared(t)
	w.fill(t, 30)
	task := w.task(t)
	for term := range 3 {
		resign := lead(t, task)
		w.enqueue(t, rows(1+10*term, 11+10*term)...)
		w.drained(t)
		resign()
		if m := task.Stats().Mappings[0]; m.InFlight != 0 || len(task.Stats().Breakers) != 0 {
			t.Errorf("after term %d: %+v", term, m)
		}
	}
	w.agree(t, 30)
	if m := task.Stats().Mappings[0]; m.Delivered != 30 {
		t.Errorf("%d deliveries are counted over three terms, want 30", m.Delivered)
	}
}

func BenchmarkDelivery(b *testing.B) {
	w := shared(b)
	const count = 50_000
	w.fill(b, count)
	task := outbox.New(w.cfg, w.servers)
	for b.Loop() {
		b.StopTimer()
		w.enqueueAll(b, count)
		b.StartTimer()
		resign := lead(b, task)
		harness.Until(b, "drained", func() bool { return w.log.pending(mappingName) == 0 })
		resign()
	}
	b.ReportMetric(float64(count)*float64(b.N)/b.Elapsed().Seconds(), "rows/s")
}
