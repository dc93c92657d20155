package writer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
)

// Environment variables, besides those of the SDK.
const (
	EnvDSN    = "CHAOS_DSN"
	EnvLedger = "CHAOS_LEDGER" // path of a file that does not exist yet
	EnvLife   = "CHAOS_LIFE"   // a unique name for this process in the run
	EnvSeed   = "CHAOS_SEED"
)

const (
	exitNoStart  = 3
	dialTimeout  = 2 * time.Second
	readTimeout  = 15 * time.Second // longer than the server is ever stopped
	lockSeconds  = "3"              // how long a statement waits for a row lock
	operationMax = 20 * time.Second
	attemptFor   = time.Second // for each attempt of a call
	retryFor     = time.Second // after the first attempt of a call; if an outage is longer, the SDK keeps the events and sends them later
	paceMin      = 5 * time.Millisecond
	paceMax      = 40 * time.Millisecond
	poolMax      = 10
	afterError   = 100 * time.Millisecond
	lookEvery    = 50 * time.Millisecond
)

// lanesOf is the number of lanes for each way.
var lanesOf = [...]int{ledger.Direct: 2, ledger.Prepared: 2, ledger.OutboxTable: 1, ledger.Trigger: 1, ledger.Captured: 1}

// app is the state of the process.
type app struct {
	*client.App
	db     *client.DB
	plain  *sql.DB // for triggers, without the SDK
	sync   *client.Sync
	book   *ledger.Book
	log    *slog.Logger
	life   string
	serial atomic.Uint64

	mu   sync.Mutex
	kept []string // serials of the changes whose events the SDK keeps
}

// Main runs the application, and returns its exit code.
func Main() int {
	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	a, err := join(log)
	if err != nil {
		log.Error("cannot start", "error", err)
		return exitNoStart
	}
	defer a.plain.Close()
	code := a.Run()
	a.flushed()
	return code
}

func join(log *slog.Logger) (*app, error) {
	a := &app{log: log, life: os.Getenv(EnvLife)}
	seed, err := strconv.ParseUint(os.Getenv(EnvSeed), 10, 64)
	if err != nil {
		return nil, err
	}
	config, err := mysql.ParseDSN(os.Getenv(EnvDSN))
	if err != nil {
		return nil, err
	}
	config.Timeout, config.ReadTimeout, config.WriteTimeout, config.InterpolateParams = dialTimeout, readTimeout, readTimeout, true
	config.Params = map[string]string{"innodb_lock_wait_timeout": lockSeconds}
	config.Logger = &mysql.NopLogger{} // the run stops the server often, so errors are expected
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	if a.book, err = ledger.Open(os.Getenv(EnvLedger)); err != nil {
		return nil, err
	}
	a.note(ledger.Line{Op: ledger.Begin, Life: a.life})
	if a.App, err = client.Join(Service, client.FromEnv(), client.With(client.Config{RequestTimeout: attemptFor, RetryFor: retryFor}), client.Logger(log), client.LameDuck(time.Millisecond)); err != nil {
		return nil, err
	}
	if a.db, err = a.OpenDB(connector, Source); err != nil {
		a.Close()
		return nil, err
	}
	a.db.SetMaxOpenConns(poolMax)
	a.plain = sql.OpenDB(connector)
	a.sync = a.Sync(nil)
	return a, a.begin(seed)
}

// begin starts the lanes.
func (a *app) begin(seed uint64) error {
	changes := [...]func(*lane, context.Context, plan, bool){ledger.Direct: (*lane).called, ledger.Prepared: (*lane).prepared, ledger.OutboxTable: (*lane).outbox,
		ledger.Trigger: (*lane).triggered, ledger.Captured: (*lane).triggered}
	var failed error
	for way := ledger.Direct; way <= ledger.Captured; way++ {
		for n := range lanesOf[way] {
			l := &lane{app: a, way: way, change: changes[way], rng: rand.New(rand.NewPCG(seed, uint64(int(way)*100+n)))}
			failed = errors.Join(failed, a.Go(fmt.Sprintf("%s lane %d", way, n), l.run))
		}
	}
	return errors.Join(failed, a.Go("kept", a.watchKept))
}

// note writes a line to the ledger. If that fails, the process ends, because the run needs the whole ledger.
func (a *app) note(l ledger.Line) {
	if err := a.book.Write(l); err != nil {
		a.log.Error("the ledger cannot be written", "error", err)
		os.Exit(exitNoStart)
	}
}

// watchKept records when the cluster has accepted the events that the SDK kept.
func (a *app) watchKept(ctx context.Context) error {
	for pause(ctx, lookEvery) == nil {
		a.flushed()
	}
	return ctx.Err()
}

// flushed records that kept events were accepted. It reads the list before it checks that the SDK has no events left,
// so all events of the list were accepted.
func (a *app) flushed() {
	a.mu.Lock()
	kept := a.kept
	a.mu.Unlock()
	if len(kept) == 0 || a.sync.Waiting() > 0 || a.sync.Refused() > 0 {
		return
	}
	for _, serial := range kept {
		a.note(ledger.Line{Op: ledger.Accepted, Serial: serial})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kept = a.kept[len(kept):]
}

// keep records that the SDK keeps events which the cluster does not have yet.
func (a *app) keep(how, serial string) {
	a.note(ledger.Line{Op: how, Serial: serial})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kept = append(a.kept, serial)
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
