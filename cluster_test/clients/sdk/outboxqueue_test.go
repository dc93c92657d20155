package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

const batchPath = "/v1/batch"

// cacheDiary is an Invalidator that records the keys of each call. It returns errors for the first calls; failing is
// their number.
type cacheDiary struct {
	diary
	failing int
}

func (c *cacheDiary) Invalidate(_ context.Context, keys ...string) error {
	c.note(strings.Join(keys, " "))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failing--; c.failing >= 0 {
		return errors.New("no cache")
	}
	return nil
}

func syncApp(t *testing.T, cache client.Invalidator, opts ...client.Option) (*quiescetest.Cluster, *client.App, *client.Sync) {
	t.Helper()
	cluster := start(t)
	must(t, cluster.PutMapping("orders"))
	app := join(t, cluster, opts...)
	return cluster, app, app.Sync(cache)
}

func order(i int) client.Change {
	return client.Change{Mapping: "orders", PK: i, CacheKeys: []string{fmt.Sprint("order:", i)}}
}

func TestSync_LaterEventsGoInFullRequestsOneAtATime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, _, s := syncApp(t, nil)
		cluster.Hang()
		must(t, s.EnqueueLater(order(0)))
		harness.Until(t, "the first is on its way", func() bool { return len(cluster.Requests(batchPath)) == 1 })
		const rows = 2*api.EventsMax + 1
		for i := range rows {
			must(t, s.EnqueueLater(order(i)))
		}
		if n := s.Waiting(); n != rows {
			t.Errorf("%d rows wait", n)
		}
		cluster.Resume()
		harness.Until(t, "all were taken", func() bool { return s.Waiting() == 0 })
		requests := cluster.Requests(batchPath)
		if n := len(requests); n != 4 {
			t.Errorf("%d requests", n)
		}
		for _, r := range requests {
			if r.Key == "" {
				t.Error("a request without a key")
			}
		}
		if n := len(cluster.Events()); n != rows+1 { // the first row was committed again while its event was being sent
			t.Errorf("%d events", n)
		}
	})
}

func TestSync_WhatWasCommittedAgainIsSentAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var cache cacheDiary
		cluster, _, s := syncApp(t, &cache)
		cluster.Hang()
		must(t, s.EnqueueLater(order(1)))
		harness.Until(t, "it is on its way", func() bool { return len(cluster.Requests(batchPath)) == 1 })
		must(t, s.EnqueueLater(order(1), order(1)))
		cluster.Resume()
		harness.Until(t, "all were taken", func() bool { return s.Waiting() == 0 })
		if n := len(cluster.Events()); n != 2 {
			t.Errorf("%d events, want one of each commit that was told apart", n)
		}
		if got := cache.read(); !slices.Equal(got, []string{"order:1", "order:1"}) {
			t.Errorf("invalidated %q", got)
		}
	})
}

func TestSync_WhatIsNotTakenIsInvalidatedCountedAndSentAgain(t *testing.T) {
	pool.Parallel(t)
	for name, fault := range map[string]func(*quiescetest.Cluster){
		"full":      func(c *quiescetest.Cluster) { c.FailNext(1_000, api.CodeOutboxFull, batchPath) },
		"no leader": func(c *quiescetest.Cluster) { c.FailNext(1_000, api.CodeNoLeader, batchPath) },
		"unknown":   func(c *quiescetest.Cluster) { c.FailNext(1_000, api.CodeOutcomeUnknown, batchPath) },
		"broken":    func(c *quiescetest.Cluster) { c.DropNext(1_000, batchPath) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cache := cacheDiary{failing: 1}
				cluster, app, s := syncApp(t, &cache)
				fault(cluster)
				must(t, s.EnqueueLater(order(1), order(2)))
				harness.Until(t, "they are dirty", func() bool { return s.Dirty() == 2 })
				harness.Until(t, "they are invalidated in the end", func() bool { return len(cache.read()) >= 2 })
				if queue, dirty := counter(t, app, "sync_queue"), counter(t, app, "sync_dirty"); queue != 2 || dirty != 2 {
					t.Errorf("the counters say that %d wait and %d are dirty", queue, dirty)
				}
				cluster.ClearFaults()
				harness.Until(t, "they are taken", func() bool { return s.Waiting() == 0 && s.Dirty() == 0 })
				if n := len(cluster.Events()); n != 2 {
					t.Errorf("%d events", n)
				}
				if got := cache.read(); !slices.Equal(got, []string{"order:1 order:2", "order:1 order:2"}) {
					t.Errorf("invalidated %q", got)
				}
			})
		})
	}
}

func TestSync_EnqueueInvalidatesFirstAndKeepsWhatIsNotTaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var cache cacheDiary
		cluster, _, s := syncApp(t, &cache)
		tokens, err := s.Enqueue(within(t, 10*time.Second), order(1), order(2))
		if err != nil || len(tokens) != 2 || tokens[1].Token <= tokens[0].Token {
			t.Fatalf("%v, %v", tokens, err)
		}
		if _, err := s.Enqueue(t.Context(), client.Change{Mapping: "nowhere", PK: 1}); !errors.Is(err, client.ErrMappingNotFound) || errors.Is(err, client.ErrKept) {
			t.Errorf("a mapping that is not there: %v", err)
		}
		cluster.FailNext(1, api.CodeOutboxFull, batchPath)
		if _, err := s.Enqueue(t.Context(), order(3)); !errors.Is(err, client.ErrKept) || !errors.Is(err, client.ErrOutboxFull) {
			t.Errorf("a full outbox: %v", err)
		}
		harness.Until(t, "it is taken later", func() bool { return s.Waiting() == 0 && len(cluster.Events()) == 3 })
		if got := cache.read(); !slices.Equal(got, []string{"order:1 order:2", "order:3"}) {
			t.Errorf("invalidated %q", got)
		}
	})
}

func TestSync_OneRefusedEventIsNotTheOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LameDuck(1))
		must(t, cluster.PutMapping("orders"))
		s, changes := app.Sync(nil), []client.Change{}
		for i := range 20 {
			changes = append(changes, order(i))
		}
		changes[13].Mapping = "nowhere"
		must(t, s.EnqueueLater(changes...))
		harness.Until(t, "all are settled", func() bool { return s.Waiting() == 0 })
		if len(cluster.Events()) != 19 || s.Refused() != 1 {
			t.Errorf("%d events, %d refused", len(cluster.Events()), s.Refused())
		}
		app.Shutdown(t.Context())
		if notes := lastLeftovers(t, cluster, id).Notes; strings.Count(fmt.Sprint(notes), "sync: refused") != 1 {
			t.Errorf("the cluster was told %q", notes)
		}
	})
}

func TestSync_FlushWaitsForWhatIsDirty(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, app, s := syncApp(t, nil, client.Signals(signals), client.Grace(patient), client.LameDuck(1))
		cluster.FailNext(1_000, api.CodeOutboxFull, batchPath)
		must(t, s.EnqueueLater(order(1), order(2)))
		began := make(chan struct{})
		must(t, app.On(client.PhaseFlush, "told", func(context.Context) error {
			close(began)
			return nil
		}))
		code := run(app)
		signals.SendSIGTERM()
		<-began
		cluster.ClearFaults()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		if n := len(cluster.Events()); n != 2 {
			t.Errorf("%d events", n)
		}
	})
}

func TestSync_WhatIsLeftAfterTheFlushIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, app, id, code := readyApp(t, client.Signals(signals), client.LameDuck(1), client.PhaseLimit(client.PhaseFlush, 300*time.Millisecond))
		must(t, cluster.PutMapping("orders"))
		s := app.Sync(nil)
		cluster.FailNext(1_000, api.CodeOutboxFull, batchPath)
		must(t, s.EnqueueLater(order(1), order(2)))
		must(t, app.On(client.PhaseClose, "late", func(context.Context) error { return s.EnqueueLater(order(3)) }))
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
		if last := lastLeftovers(t, cluster, id); len(last.Keys) != 3 || len(last.Notes) != 1 || !strings.Contains(last.Notes[0], "flush: sync: 2 left") {
			t.Errorf("the last word: %+v", last)
		}
	})
}

func TestSync_ADrainThatIsUndoneLeavesNothingReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LameDuck(1), client.Grace(client.GraceMax))
		must(t, cluster.PutMapping("orders"))
		s := app.Sync(nil)
		cluster.FailNext(1_000_000, api.CodeOutboxFull, batchPath)
		must(t, s.EnqueueLater(order(1), order(2)))
		must(t, cluster.Drain(id))
		harness.Until(t, "what waits is reported", func() bool { return cluster.Status(id).Leftovers == 2 })
		must(t, cluster.Undo(id))
		harness.Until(t, "it serves again", func() bool { return serving(app) })
		must(t, s.EnqueueLater(order(3)))
		cluster.ClearFaults()
		harness.Until(t, "all were taken", func() bool { return s.Waiting() == 0 && len(cluster.Events()) == 3 })
		if got := app.Shutdown(t.Context()); got != client.ExitClean {
			t.Errorf("exit code %d: what the first drain reported is left over in the second", got)
		}
	})
}

func TestSync_UseFromManyGoroutinesLosesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, _, s := syncApp(t, nil)
		cluster.FailNext(3, api.CodeOutboxFull, batchPath)
		var all sync.WaitGroup
		for g := range 8 {
			all.Go(func() {
				for i := range 200 {
					if err := s.EnqueueLater(order(g*1_000 + i)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		harness.Until(t, "all were taken", func() bool { return s.Waiting() == 0 })
		seen := map[string]bool{}
		for _, e := range cluster.Events() {
			seen[e.PK] = true
		}
		if len(seen) != 8*200 || s.Dirty() != 0 {
			t.Errorf("%d rows, %d dirty", len(seen), s.Dirty())
		}
	})
}

func TestWaitEvent_TellsWhatBecameOfIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, s := syncApp(t, nil)
		tokens, err := s.Enqueue(within(t, 10*time.Second), order(1))
		must(t, err)
		short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if err := s.Wait(short, "orders", 1, tokens[0]); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("pending: %v", err)
		}
		done := make(chan error, 1)
		go func() { done <- s.Wait(within(t, 20*time.Second), "orders", 1, tokens[0]) }()
		harness.Until(t, "it waits", func() bool { return len(cluster.Requests("/v1/outbox/wait")) > 1 })
		must(t, cluster.Deliver("orders", "1"))
		must(t, <-done)
		if err := app.Client().WaitEvent(t.Context(), "orders", 1, client.EventToken{Token: tokens[0].Token + 1_000}); !errors.Is(err, client.ErrEventUnknown) {
			t.Errorf("a token that nobody has: %v", err)
		}
		must(t, s.Wait(t.Context(), "orders", 1, client.EventToken{}))
	})
}
