package instances

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

const (
	victimTTL   = 10 * time.Second
	victimGrace = 120 * time.Second // 20 s of it are for phase announce
	lostWithin  = 2*victimTTL + 2*time.Second
	forceAfter  = time.Second     // a signal that comes so long after the first one forces the end
	forcedExit  = 2 * time.Second // 1 s is promised
	lostWaitMs  = 300
	keptPlaceMs = 600_000
)

// stallable has the phases in which the test application can hang, each at its beginning.
var stallable = []string{"announce", "lameduck", "reject", "consumers", "transactions", "flush", "locks", "close"}

var errOther = errors.New("it is not as it should be")

// victim is an instance that hangs in one phase of its drain.
type victim struct {
	*rolling.App
	phase, service, id string
	peer               *actor // another instance of the service, whose budget is one instance
}

func (v *victim) String() string { return v.phase }

// newVictims starts an instance for each phase. Each has a lock, and has reported a row that it has not finished.
func newVictims(t *testing.T, c *harness.Cluster, prefix string) []*victim {
	t.Helper()
	dir := t.TempDir()
	victims := make([]*victim, len(stallable))
	for i, phase := range stallable {
		v := &victim{phase: phase, service: prefix + "-" + phase}
		v.declare(t, c)
		lameDuck := "3s"
		if phase == "lameduck" {
			lameDuck = "20s" // time to see it
		}
		v.App = rolling.BeginApp(t, rolling.AppProgram, dir, v.service, append(rolling.Environment(c, victimGrace), "APP_SERVICE="+v.service,
			"QUIESCE_LEASE_TTL="+victimTTL.String(), "APP_HANG="+phase, "APP_LOCKS="+v.service,
			"QUIESCE_LAME_DUCK="+lameDuck, fmt.Sprintf("APP_LEFTOVER=%s,%d", mappingJSON, i))...)
		victims[i] = v
	}
	for _, v := range victims {
		v.id = registeredAs(t, v.App)
	}
	return victims
}

// declare creates the service. This must happen before the instance is ready, because that is when its min_ready_ms is
// applied.
func (v *victim) declare(t *testing.T, c *harness.Cluster) {
	t.Helper()
	if err := declare(c, v.service, 1, 0, keptPlaceMs, lostWaitMs); err != nil {
		t.Fatal(err)
	}
}

// enterPhase signals the instance, and returns when the log shows that it is in its phase.
func (v *victim) enterPhase(ctx context.Context, c *harness.Cluster, b *board) (now api.Instance, err error) {
	if err := v.prepare(ctx, c, b); err != nil {
		return now, err
	}
	if err := v.Signal(syscall.SIGTERM); err != nil {
		return now, err
	}
	return b.awaitOne(v.id, "in phase "+v.phase, seenWithin, func(now api.Instance) bool { return now.Phase == v.phase })
}

// prepare makes sure that the phase does not end at once.
func (v *victim) prepare(ctx context.Context, c *harness.Cluster, b *board) error {
	if _, err := b.awaitOne(v.id, "to be ready", seenWithin, inState(api.StateReady)); err != nil {
		return err
	}
	peer, err := enter(c, v.service, "peer", longSession)
	if err != nil {
		return err
	}
	v.peer = peer
	switch v.phase {
	case "announce": // the peer uses up the budget
		return peer.drain(api.IntentRestart)
	case "reject": // a request that does not end by itself
		return v.hold(ctx)
	}
	return nil
}

// hold sends a request that lasts until the instance ends it, and returns when the request is being served.
func (v *victim) hold(ctx context.Context) error {
	var addr struct{ Addr string }
	if !v.Line("listening", &addr) {
		return errUnseen
	}
	before := strings.Count(v.Output(), `"msg":"holding"`)
	go func() { // ends with the process, or ctx
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr.Addr+"/hang", nil)
		if err != nil {
			return
		}
		if answer, err := http.DefaultTransport.RoundTrip(request); err == nil {
			_ = answer.Body.Close()
		}
	}()
	return harness.Poll(seenWithin, "the request to be served", func() bool { return strings.Count(v.Output(), `"msg":"holding"`) > before })
}

// A process is killed in each phase of its drain. The log shows in which phase it was lost, its lock becomes free, and
// it counts as unavailable until an operator accepts the lower number. The leader delivers the row that the process had
// reported as unfinished.
func TestShutdown_KillInEachPhaseLosesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Require(t)
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN, Redis: pair.RedisAddr})
	cacheItems(t, c, pair)
	db, cache := services.Open(t, pair.MySQLDSN), redis.NewClient(&redis.Options{Addr: pair.RedisAddr})
	defer cache.Close()
	for i := range stallable {
		services.Exec(t, db, "INSERT INTO items VALUES (?, 'fresh', 0)", i)
		if err := cache.Set(t.Context(), fmt.Sprint(pair.Prefix, i), "stale", 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	b := watchInstances(t, c)
	victims, late := newVictims(t, c, "kill"), harness.Lateness(t)
	together(t, victims, func(v *victim) error {
		if _, err := v.enterPhase(t.Context(), c, b); err != nil {
			return err
		}
		if err := v.Signal(syscall.SIGKILL); err != nil {
			return err
		}
		return v.judgeLoss(c, b, late)
	})
	harness.Eventually(t, settleMax, "the unfinished rows to be delivered", func() error {
		for i, v := range victims {
			var row struct{ Name string }
			if text := cache.Get(t.Context(), fmt.Sprint(pair.Prefix, i)).Val(); json.Unmarshal([]byte(text), &row) != nil || row.Name != "fresh" {
				return fmt.Errorf("%w: the key of %s holds %q", errOther, v.phase, text)
			}
		}
		return nil
	})
	for _, v := range victims {
		if _, err := b.awaitOne(v.id, "reaped to the end", seenWithin, func(now api.Instance) bool {
			return slices.ContainsFunc(now.Reaping, func(s api.ReapingStep) bool { return s.Step == "done" })
		}); err != nil {
			t.Errorf("%s: %v", v.phase, err)
		}
	}
	c.AwaitSameState()
}

// judgeLoss is called just after a kill, and checks what is promised for the loss of an instance.
func (v *victim) judgeLoss(c *harness.Cluster, b *board, late func() time.Duration) error {
	killed := time.Now()
	lost, err := b.awaitOne(v.id, "lost", seenWithin, inState(api.StateLost))
	if err != nil {
		return err
	}
	if took := time.Since(killed); took > lostWithin+late() {
		return fmt.Errorf("%w: lost %s after the kill", errOther, took)
	}
	if !v.wasIn(lost.Phase) {
		return fmt.Errorf("%w: lost in phase %q", errOther, lost.Phase)
	}
	successor := api.Session{}
	if err := request(c, http.MethodPost, "/v1/sessions", api.OpenSession{Name: v.service, TTLMs: uint64(longSession.Milliseconds())}, &successor); err != nil {
		return err
	}
	if err := request(c, http.MethodPost, "/v1/locks/acquire", api.AcquireLocks{Session: successor.ID, Locks: []api.LockWanted{{Name: v.service}}}, nil); err != nil {
		return fmt.Errorf("its lock: %w", err)
	}
	if v.phase == "announce" {
		return nil // the peer has its grant already
	}
	if err := v.peer.drain(api.IntentRemove); err != nil {
		return err
	}
	if _, err := b.awaitOne(v.peer.ID, "the peer to wait: it is the last one", seenWithin, inState(api.StateQueued)); err != nil {
		return err
	}
	if err := request(c, http.MethodPost, "/v1/services/"+v.service+"/accept", nil, nil); err != nil {
		return err
	}
	_, err = b.awaitOne(v.peer.ID, "the peer to be let go", seenWithin, inState(api.StateDraining))
	return err
}

// wasIn reports whether the process may have been killed in this phase: the one in which it hung, or a later one in its
// own log, if it continued before the kill.
func (v *victim) wasIn(phase string) bool {
	_, begun := phasesBegun(v.App)[phase]
	return phase == v.phase || begun && slices.Index(drainPhases, phase) > slices.Index(drainPhases, v.phase)
}

// A second signal ends the process in each phase. Its last report to the cluster has the phase that it had reached.
func TestShutdown_SecondSignalEndsItInEachPhase(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Require(t)
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN, Redis: pair.RedisAddr})
	cacheItems(t, c, pair)
	b := watchInstances(t, c)
	victims := newVictims(t, c, "twice")
	codes := map[os.Signal]int{syscall.SIGTERM: 143, syscall.SIGINT: 130, syscall.SIGHUP: 129}
	together(t, victims, func(v *victim) error {
		second := []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP}[slices.Index(stallable, v.phase)%3]
		before, err := v.enterPhase(t.Context(), c, b)
		if err != nil {
			return err
		}
		late, signalled := harness.Lateness(t), time.Now()
		if err := harness.Poll(seenWithin, "the end", func() bool { // the first signals may come too early to count
			_ = v.Signal(second)
			return !v.Running()
		}); err != nil {
			return err
		}
		took := time.Since(signalled)
		if code := v.Wait(t, time.Second); code != codes[second] || took > forceAfter+forcedExit+late() {
			return fmt.Errorf("%w: exit code %d after %s", errOther, code, took)
		}
		var last api.Instance
		if err := request(c, http.MethodGet, "/v1/instances/"+v.id, nil, &last); err != nil {
			return err
		}
		unsent := strings.Contains(v.Output(), "could not send the last report") // there is little time for it
		if last.Index == before.Index && !unsent || !v.wasIn(last.Phase) {
			return fmt.Errorf("%w: there was no last report, it is in phase %q", errOther, last.Phase)
		}
		return nil
	})
}
