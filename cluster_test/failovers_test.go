package cluster_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// envFailovers is the variable with the number of failovers. The default is small, so that checks stay short.
const envFailovers = "QUIESCE_FAILOVERS"

const (
	failovers      = 12 // make failovers sets 50
	killEvery      = 3  // one failover in killEvery is a crash, the others are transfers
	tokensPerRound = 5
	ledAtLeast     = time.Second // between failovers, because a lease only runs out while there is a leader
	failoverTTL    = 8 * time.Second
)

// Leaders are killed and transfer leadership again and again, within less than a TTL. No fencing token is given twice.
// Live sessions keep their locks, and dead ones lose them: a new leader must not treat them as live.
func TestFailovers_InARowKeepTheLiveAndEndTheDead(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	rounds := failovers
	if text := os.Getenv(envFailovers); text != "" {
		var err error
		if rounds, err = strconv.Atoi(text); err != nil || rounds < 1 {
			t.Fatalf("%s=%q is no number of failovers", envFailovers, text)
		}
	}
	c := harness.Start(t, harness.Options{Prompt: true})
	tokens := &ledger{}
	ctx, cancel := context.WithCancel(t.Context())
	var drawers sync.WaitGroup
	t.Cleanup(func() { cancel(); drawers.Wait() })
	for _, n := range c.Nodes {
		session := openSession(c, longSession)
		drawers.Go(func() { tokens.draw(ctx, c, n, session) })
	}
	live := keepAlive(t, c, tokens, failoverTTL)
	victim := newMourned(t, c, tokens)
	begun := time.Now()
	kills := 0
	for round := range rounds {
		before := tokens.count()
		if round%killEvery == killEvery-1 {
			kills++
			crash(c)
		} else {
			handOver(t, c)
		}
		led := time.Now()
		harness.Eventually(t, loadRetry, "tokens after a failover", func() error {
			return errors.Join(enough(tokens.count()-before, tokensPerRound), enough(int(time.Since(led)), int(ledAtLeast)))
		})
		victim.look()
		live.check()
	}
	t.Logf("%d failovers in %s, %d of them crashes", rounds, time.Since(begun).Round(time.Millisecond), kills)
	victim.end()
	t.Logf("%d dead holders lost their locks", victim.ended)
	live.end()
	cancel()
	drawers.Wait()
	tokens.check(t)
	c.AwaitReady()
	c.AwaitWhole()
	c.AwaitSameState()
}

func enough(got, want int) error {
	if got < want {
		return errNotEnough{got, want}
	}
	return nil
}

type errNotEnough struct{ got, want int }

func (e errNotEnough) Error() string { return strconv.Itoa(e.got) + " of " + strconv.Itoa(e.want) }

// crash kills the leader, waits for the next one, and starts the killed node again.
func crash(c *harness.Cluster) {
	leader := c.Leader()
	leader.Kill()
	c.Leader()
	leader.Start()
	c.AwaitReady(leader)
}

// handOver transfers leadership, which begins a new term. It repeats a transfer that failed, because the other voter
// may have been behind.
func handOver(t *testing.T, c *harness.Cluster) {
	t.Helper()
	before, err := c.Status()
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, loadRetry, "a transfer of the leadership", func() error {
		if _, err := c.Send(t.Context(), c.Leader(), harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"}); err != nil {
			return err
		}
		now, err := c.Status()
		if err == nil && now.Term <= before.Term {
			err = enough(0, 1)
		}
		return err
	})
}

// mourned keeps one dead holder at a time. When it has lost its lock, another one replaces it.
type mourned struct {
	t          *testing.T
	c          *harness.Cluster
	tokens     *ledger
	dead       *dead
	leaderless time.Duration // its value when the holder died
	ended      int
}

func newMourned(t *testing.T, c *harness.Cluster, tokens *ledger) *mourned {
	t.Helper()
	m := &mourned{t: t, c: c, tokens: tokens}
	m.next()
	return m
}

func (m *mourned) next() {
	m.t.Helper()
	m.leaderless = m.tokens.leaderless()
	m.dead = leaveDead(m.t, m.c, m.tokens, failoverTTL)
}

// look replaces the dead holder if it has lost its lock, and fails the test if that is overdue.
func (m *mourned) look() {
	m.t.Helper()
	overdue := time.Since(m.dead.after) > 2*m.dead.ttl+m.since()+lateBy
	if overdue || m.dead.heir.granted() {
		m.end()
		m.next()
	}
}

func (m *mourned) since() time.Duration { return m.tokens.leaderless() - m.leaderless }

func (m *mourned) end() {
	m.t.Helper()
	m.dead.awaitEnd(m.since())
	m.ended++
}
