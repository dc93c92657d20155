package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	directWorkers  = 3
	directEvery    = 100 * time.Millisecond // for each worker
	directLocks    = 2                      // fewer than workers, so that they wait for each other
	directLockWait = 20 * time.Second
	directLimit    = 45 * time.Second // for one cycle
	lagEvery       = 50 * time.Millisecond
	lagPark        = 2 * time.Second
	mappingName    = "orders"
)

// accepted describes the events of one row that the nodes have accepted.
type accepted struct {
	count  int
	newest uint64 // highest token
}

// direct sends load to the nodes themselves through the SDK: sessions, locks and events. It also checks that locks are
// exclusive.
type direct struct {
	client  *client.Client
	cluster *harness.Cluster
	book    *book

	ended  chan struct{}
	joined sync.WaitGroup
	calls  atomic.Uint64
	failed atomic.Uint64
	broken atomic.Uint64 // violations of a lock's guarantees
	faults atomic.Uint64 // odd during a fault that the demo causes

	mu       sync.Mutex
	holders  map[string]int
	tokens   map[string]uint64
	events   map[int64]accepted // by order
	lags     []time.Duration
	examples []string
}

func newDirect(c *harness.Cluster, b *book) (*direct, error) {
	sdk, err := client.New(c.Config())
	if err != nil {
		return nil, err
	}
	return &direct{client: sdk, cluster: c, book: b, ended: make(chan struct{}), holders: map[string]int{}, tokens: map[string]uint64{},
		events: map[int64]accepted{}}, nil
}

func (d *direct) start(ctx context.Context) {
	for w := range directWorkers {
		d.joined.Go(func() {
			dice := rand.New(rand.NewPCG(uint64(w), 2))
			d.repeat(ctx, directEvery, func() { d.attempt(ctx, dice) })
		})
	}
	d.joined.Go(func() {
		dice := rand.New(rand.NewPCG(0, 3))
		d.repeat(ctx, lagEvery, func() { d.measureLag(ctx, dice) })
	})
}

// finish ends the load, and waits until the current cycles have ended.
func (d *direct) finish() {
	close(d.ended)
	d.joined.Wait()
}

func (d *direct) repeat(ctx context.Context, every time.Duration, do func()) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.ended:
			return
		case <-ticker.C:
			do()
		}
	}
}

func (d *direct) attempt(ctx context.Context, dice *rand.Rand) {
	cycle, cancel := context.WithTimeout(ctx, directLimit)
	defer cancel()
	err := d.cycle(cycle, fmt.Sprintf("demo/direct/%d", dice.IntN(directLocks)))
	if err == nil {
		_, _, err = d.enqueue(cycle, dice)
	}
	d.count(ctx, err)
}

// count counts a call, unless the demo itself is ending.
func (d *direct) count(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	d.calls.Add(1)
	if err == nil {
		return
	}
	d.failed.Add(1)
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.examples) < examplesMax {
		d.examples = append(d.examples, err.Error())
	}
}

// cycle opens a session, acquires a lock, releases it, and closes the session.
func (d *direct) cycle(ctx context.Context, name string) error {
	session, err := d.client.OpenSession(ctx, "demo", 0)
	if err != nil {
		return err
	}
	lock, err := session.Lock(ctx, name, client.WaitAtMost(directLockWait))
	if err != nil {
		_ = session.Close(ctx) // the error of the lock is returned
		return err
	}
	d.enter(name, lock.Token())
	d.leave(name) // before the lock is released
	if err := lock.Unlock(ctx); err != nil {
		return err
	}
	return session.Close(ctx)
}

// enter checks the guarantees of a lock: it has no other holder, and its token is higher than all earlier ones.
func (d *direct) enter(name string, token uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.holders[name]++; d.holders[name] > 1 {
		d.broken.Add(1)
	}
	if token <= d.tokens[name] {
		d.broken.Add(1)
	}
	d.tokens[name] = token
}

func (d *direct) leave(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.holders[name]--
}

func (d *direct) enqueue(ctx context.Context, dice *rand.Rand) (order int64, token uint64, err error) {
	order, known := d.book.any(dice)
	if !known {
		return 0, 0, nil
	}
	tokens, err := d.client.Enqueue(ctx, mappingName, order)
	if err != nil {
		return 0, 0, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.events[order]
	d.events[order] = accepted{count: e.count + 1, newest: max(e.newest, tokens[0].Token)}
	return order, tokens[0].Token, nil
}

// measureLag measures the time from sending an event to the answer that it was delivered, which is an upper bound of
// the lag. It ignores measurements during faults.
func (d *direct) measureLag(ctx context.Context, dice *rand.Rand) {
	before := d.faults.Load()
	began := time.Now()
	order, token, err := d.enqueue(ctx, dice)
	if err != nil || token == 0 {
		d.count(ctx, err)
		return
	}
	state, err := d.state(ctx, order, token, lagPark)
	took := time.Since(began)
	if err != nil || state != api.EventDone || before%2 == 1 || d.faults.Load() != before {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lags = append(d.lags, took)
}

// state returns the state of an event. It asks the nodes one after another until one answers.
func (d *direct) state(ctx context.Context, order int64, token uint64, wait time.Duration) (state string, err error) {
	asked := harness.Request{Method: http.MethodPost, Path: "/v1/outbox/wait", Parks: wait, Body: map[string]any{"mapping": mappingName,
		"pk": []string{strconv.FormatInt(order, 10)}, "token": token, "wait_ms": wait.Milliseconds()}}
	for _, n := range d.cluster.Nodes {
		var answer harness.Answer
		var told api.EventOutcome
		if answer, err = d.cluster.Send(ctx, n, asked); err == nil {
			err = answer.Into(&told)
		}
		if err == nil || ctx.Err() != nil {
			return told.State, err
		}
	}
	return "", err
}

// delivered returns how many events were accepted, and how many of these were delivered. It only asks for the newest
// event of each row: if that is done, the row was read after all older ones.
func (d *direct) delivered(ctx context.Context) (given, done int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for order, e := range d.events {
		state, err := d.state(ctx, order, e.newest, 0)
		if err != nil {
			return 0, 0, err
		}
		given += e.count
		if state == api.EventDone {
			done += e.count
		}
	}
	return given, done, nil
}

// percentile returns the lag that the given share of the events did not exceed.
func (d *direct) percentile(share float64) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.lags) == 0 {
		return 0
	}
	slices.Sort(d.lags)
	return d.lags[min(len(d.lags)-1, int(share*float64(len(d.lags))))]
}

func (d *direct) odd() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.examples)
}
