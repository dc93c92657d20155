package sdk_test

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// inEachOutage runs a test for each way in which a cluster can be away.
func inEachOutage(t *testing.T, test func(t *testing.T, cluster *quiescetest.Cluster, begin, end func())) {
	t.Parallel()
	type act = func(*quiescetest.Cluster)
	for name, outage := range map[string][2]act{
		"it hangs":          {(*quiescetest.Cluster).Hang, (*quiescetest.Cluster).Resume},
		"it has no leader":  {(*quiescetest.Cluster).LoseLeader, (*quiescetest.Cluster).ElectLeader},
		"connections break": {func(c *quiescetest.Cluster) { c.DropNext(math.MaxInt) }, (*quiescetest.Cluster).ClearFaults},
		"answers are lost":  {func(c *quiescetest.Cluster) { c.CutNext(math.MaxInt) }, (*quiescetest.Cluster).ClearFaults},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster := start(t)
				t.Cleanup(cluster.Close)
				must(t, cluster.PutMapping("orders"))
				test(t, cluster, func() { outage[0](cluster) }, func() { outage[1](cluster) })
			})
		})
	}
}

func tellsOutage(err error) bool {
	return !errors.Is(err, client.ErrLockBusy) && (errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown))
}

func errOf[T any](_ T, err error) error { return err }

func TestOutage_EveryCandidateLeadsInItsTurnAfterwards(t *testing.T) {
	tier.Full(t)
	inEachOutage(t, func(t *testing.T, cluster *quiescetest.Cluster, begin, end func()) {
		elected := make(chan *client.Leadership, 4)
		campaign := func(app *client.App, options ...client.LockOption) {
			leadership, err := app.Election("jobs").Campaign(t.Context(), "value", options...)
			if err != nil {
				t.Error(err)
			}
			elected <- leadership
		}
		app := join(t, cluster)
		campaign(app)
		first := <-elected
		go campaign(app)
		synctest.Wait()
		begin()
		go campaign(app)
		go campaign(app, client.Owner("named"))
		go campaign(join(t, cluster, client.Name("late")))
		time.Sleep(10 * time.Minute)
		if first.Err() == nil || len(elected) > 0 {
			t.Fatalf("during the outage the first leader has %v, and %d campaigns have ended", first.Err(), len(elected))
		}
		end()
		for range 4 {
			harness.Until(t, "a leader", func() bool { return len(elected) > 0 })
			time.Sleep(time.Minute)
			if len(elected) != 1 {
				t.Fatalf("%d campaigns have ended", len(elected))
			}
			must(t, (<-elected).Resign(t.Context()))
		}
		harness.Until(t, "a free lock", func() bool { return cluster.LockState("jobs").HoldersTotal == 0 })
	})
}

func TestOutage_ShortCallsAnswerAtOnceAndLeaveNoLock(t *testing.T) {
	inEachOutage(t, func(t *testing.T, cluster *quiescetest.Cluster, begin, end func()) {
		ctx, app := t.Context(), join(t, cluster, client.LeaseTTL(5*time.Minute))
		held, err := app.Lock(ctx, "held")
		must(t, err)
		check := func(what string, limit time.Duration, call func() error) {
			began := time.Now()
			if err := call(); !tellsOutage(err) || time.Since(began) > limit {
				t.Errorf("%s returned after %v: %v", what, time.Since(began), err)
			}
		}
		tryLock := func() error { return errOf(app.TryLock(ctx, "try")) }
		waitBriefly := func() error { return errOf(app.Lock(ctx, "short", client.WaitAtMost(time.Second/2))) }
		begin()
		check("the first short wait", 2*time.Second, waitBriefly)
		check("the first TryLock", 8*time.Second, tryLock)
		for range 30 {
			const atOnce = 100 * time.Millisecond
			check("TryLock", atOnce, tryLock)
			check("a short wait", atOnce, waitBriefly)
			check("Unlock", atOnce, func() error { return held.Unlock(ctx) })
			check("Enqueue", atOnce, func() error { return errOf(app.Enqueue(ctx, "orders", 1)) })
			check("Leader", atOnce, func() error { return errOf(app.Election("jobs").Leader(ctx)) })
			time.Sleep(time.Second)
		}
		end()
		must(t, errOf(app.Enqueue(ctx, "orders", 1)))
		must(t, errOf(app.Lock(within(t, 3*time.Minute), "held")))
		must(t, tryLock())
		must(t, waitBriefly())
	})
}

func TestOutage_AWaitInTheQueueEndsAtItsLimitAndIsNotBusy(t *testing.T) {
	inEachOutage(t, func(t *testing.T, cluster *quiescetest.Cluster, begin, end func()) {
		const limit = 40 * time.Second
		app := join(t, cluster, client.LeaseTTL(5*time.Minute))
		must(t, errOf(app.Lock(t.Context(), "a")))
		began, results := time.Now(), make(chan error)
		go func() { results <- errOf(app.Lock(t.Context(), "a", client.WaitAtMost(limit))) }()
		go func() { results <- errOf(app.Lock(within(t, limit), "a")) }()
		time.Sleep(time.Second)
		begin()
		defer end()
		for range 2 {
			err := <-results
			if late := time.Since(began) - limit; !tellsOutage(err) || late < 0 || late > 100*time.Millisecond {
				t.Errorf("%v after its limit: %v", late, err)
			}
		}
	})
}

func TestOutage_AChangeOfLeaderGoesUnnoticed(t *testing.T) {
	inEachOutage(t, func(t *testing.T, cluster *quiescetest.Cluster, begin, end func()) {
		app := join(t, cluster)
		for range 3 {
			begin()
			time.AfterFunc(4*time.Second, end)
			lock, err := app.TryLock(t.Context(), "a")
			must(t, err)
			must(t, lock.Unlock(t.Context()))
		}
	})
}

func TestUnlock_WithAnEndedContextSucceeds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		ctx, cancel := context.WithCancel(t.Context())
		lock, err := join(t, cluster).Lock(ctx, "a")
		cancel()
		must(t, err)
		must(t, lock.Unlock(ctx))
		if holder, _ := cluster.Holder("a"); holder != "" {
			t.Error("the lock is still held")
		}
	})
}

func TestInTx_WithoutTheClusterUsesTheOutboxTable(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	w.cluster.FailNext(math.MaxInt, api.CodeNoLeader)
	must(t, errOf(w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, w.insert(1))))
	failure := errors.New("on purpose")
	if _, err := w.app.InTx(t.Context(), w.db, []client.Change{order(2)}, func(*sql.Tx) error { return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v, want %v", err, failure)
	}
	if got := w.outbox(); w.rows("TRUE") != 1 || !slices.Equal(got, []string{`orders ["1"] - -`}) {
		t.Errorf("the outbox has %q", got)
	}
}

func TestEnqueueTx_WithoutItsTableNamesTheCommand(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t)
	must(t, w.cluster.PutMapping("orders"))
	for _, err := range []error{
		w.db.Tx(t.Context(), func(tx *sql.Tx) error { return errOf(w.app.EnqueueTx(t.Context(), tx, "main", order(1))) }),
		errOf(w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, nil)),
	} {
		if err == nil || !strings.Contains(err.Error(), "quiesce-node add --outbox") {
			t.Errorf("got %v", err)
		}
	}
}

func TestDev_LocksAndElectionsWorkWithoutACluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := within(t, time.Minute)
		app, err := client.Join("orders", client.Dev(), client.Signals(nil), client.With(client.Config{HTTPClient: &http.Client{Transport: nobody{}}}))
		must(t, err)
		defer app.Close()
		election := app.Election("jobs")
		if _, err := election.Campaign(within(t, 0), "too late"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("with an ended context: %v", err)
		}
		first, err := election.Campaign(ctx, "first")
		must(t, err)
		go election.Campaign(ctx, "second")
		var seen []string
		for leader, err := range election.Observe(ctx) {
			must(t, err)
			seen = append(seen, leader.Value)
			if leader.Value == "second" {
				break
			}
			if leader.Value == "first" {
				must(t, first.Proclaim(ctx, "renamed"))
			} else {
				must(t, first.Resign(ctx))
			}
			synctest.Wait()
		}
		if !slices.Equal(seen, []string{"first", "renamed", "second"}) {
			t.Errorf("the leaders were %q", seen)
		}
		for want, request := range map[int][]client.Want{1: client.Exclusive("a"), 2: client.Permits("b", 2, 5), 3: client.Shared("c")} {
			granted := 0
			for range 3 {
				if _, err := app.LockMany(ctx, request, client.NoWait()); !errors.Is(err, client.ErrLockBusy) {
					granted++
				}
			}
			if granted != want {
				t.Errorf("%v was granted %d times, want %d", request, granted, want)
			}
		}
	})
}

func TestDev_WithAnAddressGrantsNoLockByItself(t *testing.T) {
	bubble(t, func(t *testing.T) {
		if _, err := join(t, nil, client.Dev()).TryLock(t.Context(), "a"); !errors.Is(err, client.ErrNotRegistered) {
			t.Errorf("got %v", err)
		}
	})
}

func TestOutage_IsNoticedByAClientWhoseDeadlinesAreAllShort(t *testing.T) {
	inEachOutage(t, func(t *testing.T, cluster *quiescetest.Cluster, begin, end func()) {
		c, err := client.New(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: cluster.HTTPClient()})
		must(t, err)
		defer c.Close()
		begin()
		for i := range 20 {
			began := time.Now()
			_, err := c.Leader(within(t, 800*time.Millisecond), "jobs")
			if took := time.Since(began); !tellsOutage(err) || i > 10 && took > 100*time.Millisecond {
				t.Fatalf("call %d returned after %v: %v", i, took, err)
			}
		}
		end()
		must(t, errOf(c.Leader(t.Context(), "jobs")))
	})
}
