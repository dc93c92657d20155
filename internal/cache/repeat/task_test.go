package repeat

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// fakeServer has a transaction from one moment to another, and applies nothing until a third.
type fakeServer struct {
	began                    time.Time
	opens, closes, catchesUp time.Duration
	err                      error
}

func (s *fakeServer) ReadFresh(_ context.Context, begins func()) (mysql.Reading, error) {
	begins()
	reading := mysql.Reading{Whole: true}
	if age := time.Since(s.began); age >= s.opens && age < s.closes {
		reading.Transactions = []mysql.Transaction{{Thread: 7, StartedAt: 1}}
	}
	return reading, s.err
}

func (s *fakeServer) Processes(context.Context, []uint64) (map[uint64]mysql.Process, error) {
	return nil, nil
}
func (s *fakeServer) Commits(context.Context) (mysql.Commits, error) { return mysql.Commits{}, nil }
func (s *fakeServer) Release()                                       {}

func (s *fakeServer) Made(context.Context, mysql.Commits) (bool, error) { return false, nil }

func (s *fakeServer) Applied(context.Context, mysql.Commits) (bool, error) {
	return time.Since(s.began) >= s.catchesUp, nil
}

// deliveringLog delivers each event at once, and notes when.
type deliveringLog struct {
	*solo.Log
	began time.Time

	mu        sync.Mutex
	delivered []time.Duration
}

func (l *deliveringLog) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	results, err := l.Log.Propose(ctx, ops...)
	var settlements []fsm.Settlement
	l.View(func(s *fsm.State) {
		m, _ := s.Mapping(row.Mapping)
		if e, pending := s.Event(row); pending {
			settlements = append(settlements, fsm.Settlement{Row: row, Revision: m.Revision, Token: e.Token})
		}
	})
	if settlements != nil {
		l.delivered = append(l.delivered, time.Since(l.began))
		l.Do(fsm.SettleEvents{Events: settlements, Repeat: true})
	}
	return results, err
}

var row = fsm.RowRef{Mapping: "products", PK: `["1"]`}

// The row changes at 5 s. A repeat may come up to one reading and one step late, but never early.
func TestSteps_WaitForWhatCanReadTheOldRow(t *testing.T) {
	const s, ms, late = time.Second, time.Millisecond, 2*mysql.TransactionReadsEvery + 2*stepEvery
	for name, c := range map[string]struct {
		primary, replica fakeServer
		afterMs          int
		want             []time.Duration
	}{
		"nothing is open":            {afterMs: 10_000, want: []time.Duration{5500 * ms, 15 * s}},
		"turned off meanwhile":       {afterMs: 0, want: []time.Duration{5 * s}},
		"a longer setting":           {afterMs: 30_000, want: []time.Duration{5500 * ms, 35 * s}},
		"an older transaction":       {primary: fakeServer{opens: 4 * s, closes: 9 * s}, afterMs: 10_000, want: []time.Duration{6 * s, 9500 * ms, 19 * s}},
		"one from before this term":  {primary: fakeServer{closes: 9 * s}, afterMs: 10_000, want: []time.Duration{6 * s, 9500 * ms, 19 * s}},
		"a later transaction":        {primary: fakeServer{opens: 7 * s, closes: 50 * s}, afterMs: 10_000, want: []time.Duration{5500 * ms, 15 * s}},
		"a dump":                     {primary: fakeServer{closes: 40 * s}, afterMs: 10_000, want: []time.Duration{6 * s, 25 * s, 40500 * ms, 50 * s}},
		"a replica that is behind":   {replica: fakeServer{catchesUp: 12 * s}, afterMs: 10_000, want: []time.Duration{6 * s, 12500 * ms, 22 * s}},
		"a transaction on a replica": {replica: fakeServer{opens: 8 * s, closes: 13 * s, catchesUp: 9 * s}, afterMs: 10_000, want: []time.Duration{6 * s, 13500 * ms, 23 * s}},
		"a frozen INNODB_TRX":        {primary: fakeServer{err: mysql.ErrFrozen}, afterMs: 10_000, want: []time.Duration{6 * s, 25 * s}},
		"no PROCESS":                 {primary: fakeServer{closes: 40 * s, err: mysql.ErrLacksProcess}, afterMs: 10_000, want: []time.Duration{5500 * ms, 15 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := &deliveringLog{Log: solo.New("n1"), began: time.Now()}
				c.primary.began, c.replica.began = log.began, log.began
				spec := `{"mode":"invalidate","repeat_after_ms":` + strconv.Itoa(c.afterMs) + `}`
				log.Must(t, fsm.PutMapping{Name: row.Mapping, Source: "main", Target: "cache", Table: "products", Spec: []byte(spec)})
				sources := map[string]Source{"main": {Primary: &c.primary, Replicas: map[string]Server{"r:3306": &c.replica}}}
				ctx, stop := context.WithTimeout(t.Context(), time.Minute)
				defer stop()
				time.AfterFunc(5*s, func() { _, _ = log.Propose(ctx, fsm.Op{Command: fsm.EnqueueEvents{Events: []fsm.RowRef{row}}}) })
				time.AfterFunc(5*s, func() { logBatch(t, log.Log, `["2"]`) })
				var batched []time.Duration
				remove := func(context.Context, []fsm.RowRef) []fsm.RowRef {
					batched = append(batched, time.Since(log.began))
					return nil
				}
				_ = New(log, sources, remove, slog.New(slog.DiscardHandler)).Run(ctx)
				for kind, repeats := range map[string][]time.Duration{"row": log.delivered[1:], "batch": batched} {
					if !slices.EqualFunc(repeats, c.want, func(got, want time.Duration) bool { return got >= want && got <= want+late }) {
						t.Errorf("the %s was repeated at %v, want %v", kind, repeats, c.want)
					}
				}
			})
		})
	}
}

func logBatch(t *testing.T, log *solo.Log, keys ...string) {
	read := fsm.LogRead{Source: "main", To: "somewhere"}
	log.View(func(s *fsm.State) { read.From = s.LogPosition("main") })
	log.Must(t, fsm.CaptureChanges{Read: read, Removed: fsm.PackRows(row.Mapping, keys)})
}

// leadFor runs a new task for some time.
func leadFor(t *testing.T, log *deliveringLog, d time.Duration, remove func(rows []fsm.RowRef) (rest []fsm.RowRef)) {
	ctx, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	removeAgain := func(_ context.Context, rows []fsm.RowRef) []fsm.RowRef { return remove(rows) }
	task := New(log, map[string]Source{"main": {Primary: &fakeServer{}}}, removeAgain, slog.New(slog.DiscardHandler))
	_ = task.Run(ctx)
}

func newAdoptedLog(t *testing.T) *deliveringLog {
	log := &deliveringLog{Log: solo.New("n1"), began: time.Now()}
	log.Must(t, fsm.PutMapping{Name: row.Mapping, Source: "main", Spec: []byte(`{"mode":"invalidate"}`)})
	return log
}

func TestBatches_OutlastTheLeaderAndBecomeEventsIfTheyFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newAdoptedLog(t)
		logBatch(t, log.Log, row.PK)
		leadFor(t, log, 5*time.Second, func([]fsm.RowRef) []fsm.RowRef { return nil })
		leadFor(t, log, time.Minute, func(rows []fsm.RowRef) []fsm.RowRef { return rows })
		log.View(func(s *fsm.State) {
			if waiting, _ := s.Repeats(row.Mapping); waiting > 0 || len(log.delivered) != 1 || log.delivered[0] < 15*time.Second {
				t.Errorf("%d rows wait, and events were delivered at %v", waiting, log.delivered)
			}
		})
	})
}

func TestBatches_WaitForABulkChangeButNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newAdoptedLog(t)
		var keys []string
		for id := range bulkRows {
			keys = append(keys, strconv.Itoa(id))
		}
		for at := time.Duration(0); at < bulkWaitMax+time.Second; at += bulkWithin * 9 / 10 {
			time.AfterFunc(at, func() { logBatch(t, log.Log, slices.Clone(keys)...) })
		}
		var first time.Duration
		leadFor(t, log, bulkWaitMax+time.Second, func([]fsm.RowRef) []fsm.RowRef {
			first = cmp.Or(first, time.Since(log.began))
			return nil
		})
		if first < bulkWaitMax {
			t.Errorf("the first repeat came after %v", first)
		}
	})
}
