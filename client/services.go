package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// joinFor is how long Join waits for the cluster before it lets the application start without one.
	joinFor = 2 * time.Second
	// joinForDev is the same in development, where often no cluster runs.
	joinForDev = 300 * time.Millisecond
	// closeFor is how long Close waits for background work that no drain has ended.
	closeFor = time.Second
	// countersMax leaves room for the counters that every instance reports.
	countersMax = api.CountersMax - 5
)

// ErrStopping means that the drain of the instance has gone too far for the request.
var ErrStopping = errors.New("client: the instance is stopping")

// ErrUndone means that a drain was undone: the instance continues to serve.
var ErrUndone = errors.New("client: the drain was undone")

// ErrNotRegistered means that the instance is not, or not yet, registered with the cluster, so that it can take no
// locks.
var ErrNotRegistered = errors.New("client: the instance is not registered with Quiesce")

// App represents this process as an instance of a service.
type App struct {
	locking
	client  *Client
	log     *slog.Logger
	options options
	budget  budget
	gate    *gate
	member  *member

	tasks       tasks
	background  *background
	hijacked    hijackedSet
	leftovers   leftovers
	connections connections
	cutOff      connections // those whose work a drain has given up
	barriers    barriers
	stale       staleValues
	jobs        jobs

	mu          sync.Mutex
	counters    []counter
	totals      []*total
	typedCaches []string

	present atomic.Pointer[lifecycle]
	started *ending // ends when Ready is called, if there is a ready check
	isReady atomic.Bool
	failing atomic.Value // string, see whyFailing
	paused  atomic.Bool
	writes  writes
	sealed  atomic.Bool // no more locks can be taken

	signals *signals
	stops   chan *StopError // holds one; the first reason counts
	life    context.Context // until Close
	stop    context.CancelFunc
	joined  sync.WaitGroup
	closed  sync.Once

	turn     chan struct{} // holds one while nobody drains and Run has not begun
	begun    chan struct{} // closed when Run begins
	attended chan struct{} // closed when attend has returned
	early    *StopError    // what attend leaves to Run
	ended    chan struct{} // closed when Run returns
	code     int           // exit code of Run, valid once ended is closed
}

type counter struct {
	name string
	read func() uint64
}

// Join makes this process an instance of a service: it registers the instance, keeps its lease alive, and handles
// SIGTERM, SIGINT and SIGHUP. If the cluster cannot be reached, or cannot take the instance because it is full or
// failing, the application starts anyway and keeps trying (see Required). Join returns an error if the cluster refuses
// the application's own settings, such as an invalid name or access token. Afterwards call Run, Shutdown or Close.
//
// Until Run is called, a signal takes the registration back and ends the process at once, with 128 and the signal's
// number, also while Join waits. A program that never calls Run can be drained all the same, by an operator or a
// rollout: the SDK goes through the phases and ends the process. It waits for requests only if they pass [App.Handler].
// SIGHUP is left alone if it was ignored at the start, as under nohup, and a closed terminal or log pipe does not kill
// the process (SIGPIPE).
func Join(service string, opts ...Option) (*App, error) {
	o, err := collect(opts)
	if err != nil {
		return nil, err
	}
	if len(o.config.Addrs) == 0 {
		return nil, fmt.Errorf("%w: no address of a Quiesce node: set %s (option Addrs), or %s=1 (option Dev) to run without a cluster", ErrConfig, EnvAddrs, EnvDev)
	}
	budget, err := newBudget(o.grace, o.limits)
	if err != nil {
		return nil, err
	}
	if o.config.Logger == nil { // this package ends the process, and must log why
		o.config.Logger = slog.Default()
	}
	client, err := New(o.config)
	if err != nil {
		return nil, err
	}
	a := &App{client: client, log: client.log.With("service", service, "instance", o.name), options: o, budget: budget, gate: newGate(),
		stops: make(chan *StopError, 1), turn: make(chan struct{}, 1), begun: make(chan struct{}), attended: make(chan struct{}), ended: make(chan struct{})}
	a.turn <- struct{}{}
	a.locking = locking{client: client, current: a.lockLease}
	a.present.Store(newLifecycle())
	a.background = newBackground(a)
	a.member = newMember(a, service)
	a.regained = a.member.awaitLease
	a.life, a.stop = context.WithCancel(context.Background())
	a.signals = newSignals(o.signals, o.ownSignals) // before the instance is registered: if a signal ended the process in between, the instance would be lost
	a.joined.Go(func() { a.signals.run(a.life) })
	if o.readyCheck != nil {
		a.started = newEnding()
		a.joined.Go(func() { (&checker{app: a}).run(a.life) })
	}
	if o.ownSignals {
		close(a.attended)
	} else {
		go a.attend() // until Run or Close
	}
	joined := make(chan error, 1)
	a.joined.Go(func() {
		err := a.member.join(a.life)
		joined <- err
		if err == nil {
			a.member.run(a.life)
		}
	})
	err = <-joined
	if a.life.Err() != nil { // a signal came, and the process is about to end
		select {}
	}
	if err != nil {
		a.signals.stop()
		a.stop()
		a.joined.Wait()
		client.Close()
		return nil, fmt.Errorf("join %s as %s: %w", service, o.name, err)
	}
	if budget.tight {
		a.log.Warn("little time is left for some phases of a drain: raise "+EnvGrace+" (option Grace)"+lowering(o.limits), "grace", o.grace, "phases", budget.String())
	}
	a.log.Info("shutdown plan: a drain may take as long as its work needs, or the grace period once the platform has signalled", "grace", o.grace, "phases", budget.String())
	return a, nil
}

// Client returns the client that the instance uses.
func (a *App) Client() *Client { return a.client }

// Logger returns the logger of the instance, for packages that work with it.
func (a *App) Logger() *slog.Logger { return a.log }

// Ready marks the instance as ready for traffic. It may be called before the instance is registered. With a
// [ReadyCheck], the instance is ready as soon as that passes.
func (a *App) Ready() {
	if a.started != nil {
		a.started.end(nil)
		return
	}
	a.becomeReady()
}

func (a *App) becomeReady() {
	a.isReady.Store(true)
	a.member.becomeReady()
}

// Counter adds a number that is reported to the cluster, such as the number of unsaved keys: with every keepalive, and
// in the history of a drain. Names have up to 64 visible ASCII characters. At most 11 counters are reported. read must
// not block.
func (a *App) Counter(name string, read func() uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	visible := func(r rune) bool { return r > ' ' && r <= '~' }
	if len(a.counters) >= countersMax || name == "" || len(name) > api.IDBytesMax || strings.TrimFunc(name, visible) != "" {
		a.log.Error("a counter will not be reported: there are too many, or its name is not valid", "counter", name)
		return
	}
	a.counters = append(a.counters, counter{name: name, read: read})
}

// lockLease returns the instance's own lease, to which its locks belong.
func (a *App) lockLease() (*lease, error) {
	if a.sealed.Load() {
		return nil, ErrStopping
	}
	l := a.member.currentLease()
	if l == nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, ErrNotRegistered)
	}
	return l, nil
}

// Enqueue reports changed rows of a mapping. See [Client.Enqueue].
func (a *App) Enqueue(ctx context.Context, mapping string, pks ...any) ([]EventToken, error) {
	return a.client.Enqueue(ctx, mapping, pks...)
}

// Close ends the instance without a drain and without informing the cluster, which will count it as lost when its lease
// expires, unless Leave was called before. It is for programs that end without Run. A Run that is under way returns
// ExitFailed, after a drain that has begun.
func (a *App) Close() {
	a.closed.Do(func() {
		a.stop()
		a.joined.Wait()
		a.member.end()
		a.gate.cancel(ErrClosed)
		at := a.present.Load()
		at.stopping.end(ErrClosed)
		at.work.end(ErrClosed)
		at.cutoff.end(ErrClosed)
		if !at.background.over() { // otherwise a drain has waited for it
			at.background.end(ErrClosed)
			ctx, cancel := context.WithTimeout(context.Background(), closeFor)
			defer cancel()
			if _, err := a.background.wait(ctx); err != nil {
				a.log.Error("left over", "what", TaskBackground, "error", err)
			}
		}
		a.client.Close()
		// A repeated signal must not change the exit code of a program that is about to exit. If it does not exit,
		// signals end it again.
		time.AfterFunc(exitWithin, a.signals.stop)
	})
}

// requestStop passes a reason to Run. Later reasons are ignored.
func (a *App) requestStop(why *StopError) {
	why.at = time.Now()
	select {
	case a.stops <- why:
	default:
	}
}

// readCounters returns the present values of all counters.
func (a *App) readCounters() map[string]uint64 {
	counters := map[string]uint64{"in_flight": uint64(max(0, a.gate.inFlight.Load()))}
	if l := a.member.currentLease(); l != nil {
		counters["locks_held"] = uint64(l.count())
	}
	if n := a.background.count(); n > 0 {
		counters["background"] = uint64(n)
	}
	if n := a.gate.cancelled.Load(); n > 0 {
		counters["cancelled"] = n
	}
	a.addWrites(counters)
	a.mu.Lock()
	own := slices.Clone(a.counters)
	a.mu.Unlock()
	for _, c := range own {
		counters[c.name] = c.read()
	}
	return counters
}

// instanceCall returns a short call about the instance.
func instanceCall(path string, body, answer any) call {
	return call{method: http.MethodPost, path: path, body: body, answer: answer, keyed: true, timeout: time.Second}
}
