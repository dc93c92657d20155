package relay_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/outbox/relay"
)

// A planned failover sets the primary to read_only between the log's answer and the deletion of the rows. The rows
// stay, are not logged again, and are deleted when the server is writable. Rows of a read-only server are not relayed,
// because a lagging replica has rows that were deleted long ago.
func TestRelay_SwitchToReadOnlyRelaysEveryRowOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	own := services.Own(t)
	w := worldAt(t, own.MySQLDSN)
	w.makeTables()
	counting := &countsReads{Source: w.ordinaryAccount(own.MySQLDSN)}
	w.source = counting
	var entries, events atomic.Int64
	w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		events.Add(int64(len(ops[0].Command.(fsm.EnqueueEvents).Events)))
		if entries.Add(1) == 1 {
			w.exec("SET GLOBAL read_only = 1")
		}
		return apply(ops...), nil
	})
	w.insert(`["1"]`)
	w.insert(`["2"]`)
	w.start()
	refused := func() bool {
		s := w.status()
		return s.State == relay.StateFailing && s.Detail == mysql.ErrNotPrimary.Error()
	}
	w.until("the relay says what is wrong", refused)
	w.insert(`["3"]`) // as replication would: this account may write
	if n := w.rows(); n != 3 {
		t.Errorf("%d rows are left, want 3", n)
	}
	w.exec("SET GLOBAL read_only = 0")
	w.until("all is relayed", func() bool { return w.rows() == 0 && w.status().State == relay.StateRunning })
	if w.log.pending() != 3 || events.Load() != 3 {
		t.Errorf("%d events are pending, %d were given to the log; want 3", w.log.pending(), events.Load())
	}
	w.exec("SET GLOBAL read_only = 1")
	w.until("the relay says what is wrong", refused)
	w.insert(`["4"]`)
	looks := counting.reads.Load()
	w.until("it looked again", func() bool { return counting.reads.Load() > looks+1 })
	if events.Load() != 3 {
		t.Error("a row of a server that is read-only was relayed")
	}
}

// ordinaryAccount opens the outbox with an account that read_only applies to.
func (w *world) ordinaryAccount(dsn string) relay.Source {
	w.Helper()
	const password = "relay-of-a-test"
	config, err := driver.ParseDSN(dsn)
	if err != nil {
		w.Fatal(err)
	}
	w.exec("CREATE USER relay IDENTIFIED BY '" + password + "'")
	w.exec("GRANT SELECT, INSERT, DELETE ON " + config.DBName + ".* TO relay")
	config.User, config.Passwd = "relay", password
	source, err := mysql.OpenOutbox(mysql.Config{Name: sourceName, DSN: config.FormatDSN(), QueryTimeout: 30 * time.Second})
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { source.Close() })
	return source
}

// MySQL is away for three hours. It is asked every few seconds, the outage is logged once, and rows are relayed within
// one such pause after its return.
func TestRelay_ThreeHoursWithoutMySQLAreOverWithinOneWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const length, longest = 3 * time.Hour, 10 * time.Second
		cfg := relay.Default()
		log := testLog{solo.New("n1")}
		log.Must(t, fsm.PutMapping{Name: mappingName, Source: sourceName, Target: "cache", Table: "items", Spec: []byte("{}"), Columns: []byte("[]")})
		source := &awaySource{}
		source.away.Store(true)
		said := &safeBuffer{}
		task, err := relay.New(cfg, partsOf(log, testMapper{}, map[string]relay.Source{sourceName: source}, slog.New(slog.NewTextHandler(said, nil))))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- task.Run(ctx) }()
		<-time.After(length)
		if reads, most := source.reads.Load(), int64(length/longest)+20; reads > most || reads < most/2 {
			t.Errorf("%d readings in %v, want up to %d", reads, length, most)
		}
		if s := task.Status()[0]; s.State != relay.StateFailing || s.Detail != mysql.ErrUnreachable.Error() {
			t.Errorf("status %+v", s)
		}
		source.away.Store(false)
		<-time.After(longest + time.Second)
		if _, ok := log.event(mappingName, `["1"]`); !ok || !source.deleted.Load() {
			t.Errorf("%v after the end: event %v, deleted %v", longest+time.Second, ok, source.deleted.Load())
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// A node without an account for outbox tables can lead, too. Its task must not return early, because that would count
// as a failure.
func TestRelay_WithoutSourcesStaysUntilItsTermEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		task, err := relay.New(relay.Default(), partsOf(solo.New("n1"), testMapper{}, nil, slog.New(slog.DiscardHandler)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- task.Run(ctx) }()
		synctest.Wait()
		select {
		case err := <-ended:
			t.Fatalf("it returned: %v", err)
		default:
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// awaySource is a table with one row on a server that does not answer.
type awaySource struct {
	away, deleted atomic.Bool
	reads         atomic.Int64
}

func (s *awaySource) answer() error {
	if s.away.Load() {
		return fmt.Errorf("%w: staged", mysql.ErrUnreachable)
	}
	return nil
}

func (s *awaySource) Read(context.Context, int) (mysql.OutboxBatch, error) {
	s.reads.Add(1)
	if err := s.answer(); err != nil || s.deleted.Load() {
		return mysql.OutboxBatch{}, err
	}
	return mysql.OutboxBatch{Rows: []mysql.OutboxRow{{ID: 1, Mapping: mappingName, PK: []byte(`["1"]`)}}}, nil
}

func (s *awaySource) Delete(context.Context, []uint64) error {
	s.deleted.Store(!s.away.Load())
	return s.answer()
}

func (s *awaySource) Refuse(context.Context, []mysql.Refusal) error { return s.answer() }

func (s *awaySource) Probe(context.Context, string) (mysql.FenceVerdict, error) {
	return "", s.answer()
}

func (s *awaySource) Committed(context.Context, []string) (map[string]bool, error) {
	return nil, s.answer()
}

func (s *awaySource) PurgeFences(context.Context, mysql.FencePurge) (int, error) {
	return 0, s.answer()
}

func (*awaySource) HasTable(context.Context, string) bool { return false }
