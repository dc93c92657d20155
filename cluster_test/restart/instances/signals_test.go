package instances

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/fence"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

const (
	crowd         = 5
	crowdGrace    = 6 * time.Second
	exitTolerance = 500 * time.Millisecond // for a process to end
	cutGrace      = 4 * time.Second
	briefly       = 600 * time.Millisecond
)

// member is one of several instances that are signalled at the same time.
type member struct {
	*rolling.App
	id     string
	took   time.Duration // from the signal to the exit
	queued time.Duration // from the signal until it was seen in the queue; 0 if it was not
}

func (m *member) String() string { return m.Name }

// A machine shuts down: all instances of a service get SIGTERM at the same time. They stop one after the other, in the
// order in which they asked, as long as the time allows. Then the others go over budget, but no earlier than they must.
// All have ended before the machine would kill them.
func TestShutdown_AllAtOnceGoInOrderAndInTime(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	if err := declare(c, "crowd", 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	b, dir := watchInstances(t, c), t.TempDir()
	members := make([]*member, crowd)
	for i := range members {
		members[i] = &member{App: rolling.BeginApp(t, rolling.AppProgram, dir, fmt.Sprintf("crowd-%d", i+1),
			append(rolling.Environment(c, crowdGrace), "APP_SERVICE=crowd", "QUIESCE_INTENT=remove", "QUIESCE_LAME_DUCK=300ms")...)}
	}
	for _, m := range members {
		m.id = registeredAs(t, m.App)
	}
	if err := b.await("all to be available", seenWithin, func(all map[string]api.Instance) bool {
		settled := 0
		for _, v := range all {
			if v.Available {
				settled++
			}
		}
		return settled == crowd
	}); err != nil {
		t.Fatal(err)
	}
	late, signalled := harness.Lateness(t), time.Now()
	for _, m := range members {
		if err := m.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	together(t, members, func(m *member) error {
		seen, err := b.awaitOne(m.id, "to be signalled", seenWithin, func(v api.Instance) bool { return v.State != api.StateReady })
		if err != nil {
			return err
		}
		if seen.State == api.StateQueued {
			m.queued = time.Since(signalled)
		}
		err = harness.Poll(seenWithin, "its end", func() bool { return !m.Running() })
		m.took = time.Since(signalled)
		return err
	})
	for _, m := range members {
		if code := m.Wait(t, time.Second); code != client.ExitClean && code != client.ExitLeftovers || m.took > crowdGrace+exitTolerance+late() {
			t.Errorf("%s: exit code %d after %s", m.Name, code, m.took)
		}
	}
	judgeCrowd(t, c, members)
}

// judgeCrowd checks in the log when and why each instance got its grant.
func judgeCrowd(t *testing.T, c *harness.Cluster, members []*member) {
	t.Helper()
	lives, err := rolling.Lives(c, "crowd")
	if err != nil {
		t.Fatal(err)
	}
	var s api.Service
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/crowd"}, &s)
	granted, wrong := rolling.Overspent(lives, s)
	for _, why := range wrong {
		t.Error(why)
	}
	if granted == 0 || int(s.Drains.OverBudget)+granted != crowd || s.Drains.Lost+s.Drains.Forced != 0 {
		t.Errorf("%d grants within the budget; the record is %+v", granted, s.Drains)
	}
	for _, v := range lives {
		for _, w := range lives {
			if !v.OverBudget && !w.OverBudget && v.Ticket < w.Ticket && v.Grant > w.Grant {
				t.Errorf("%s asked before %s and was granted after it", v.Name, w.Name)
			}
		}
		if !v.OverBudget {
			continue
		}
		// The wait is as long as possible: a ticket may use the time that the platform allows, minus the time until the
		// ticket was issued.
		least := crowdGrace - crowdGrace/25 // package client keeps this part in reserve
		for _, p := range v.Phases {
			least -= time.Duration(p.LimitMs) * time.Millisecond
		}
		for _, m := range members {
			if m.id == v.ID {
				least -= m.queued
				if m.queued == 0 { // it was not seen in the queue, so the time before its ticket is unknown
					least = 0
				}
			}
		}
		if waited := time.Duration(v.Waited()) * time.Millisecond; waited < least-10*time.Millisecond {
			t.Errorf("%s overdrew the budget after %s, and could have waited %s", v.Name, waited, least)
		}
	}
}

// A process is stopped until its lease has expired, during a request that holds a lock. It is lost, and another client
// gets the lock and writes. When the process continues, its write is refused, and its exit code reports leftovers. A
// process that is stopped only briefly continues as before.
func TestShutdown_StoppedProcessIsFenced(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Require(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	db := services.Open(t, pair.MySQLDSN)
	for _, statement := range []string{"CREATE TABLE guarded (id INT PRIMARY KEY, writes INT NOT NULL, " + fence.ColumnSchema + ")", "INSERT INTO guarded VALUES (1, 0, 0)"} {
		services.Exec(t, db, statement)
	}
	b, dir := watchInstances(t, c), t.TempDir()
	long, longID := startApp(t, c, dir, "stopped", "long", crowdGrace, "APP_DSN="+pair.MySQLDSN, "QUIESCE_LEASE_TTL=10s", client.EnvExitWhenLost+"=1")
	brief, briefID := startApp(t, c, dir, "stopped", "brief", crowdGrace, "QUIESCE_LEASE_TTL=10s")
	for _, id := range []string{longID, briefID} {
		if _, err := b.awaitOne(id, "to be ready", seenWithin, inState(api.StateReady)); err != nil {
			t.Fatal(err)
		}
	}
	go func() { _, _ = postTo(t.Context(), long.Base+"/late?lock=guarded&after=5s") }() // ends with the process
	if err := harness.Poll(seenWithin, "the lock to be taken", func() bool { return long.Line("locked", nil) }); err != nil {
		t.Fatal(err)
	}
	stop(t, long)
	stop(t, brief)
	rest(t.Context(), briefly)
	if err := brief.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}

	if _, err := b.awaitOne(longID, "to be lost", seenWithin, inState(api.StateLost)); err != nil {
		t.Fatal(err)
	}
	var session api.Session
	var got api.Acquired
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{Name: "next", TTLMs: uint64(longSession.Milliseconds())}}, &session)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: "guarded"}}}}, &got)
	guarded, err := fence.NewTable(fence.Spec{Table: "guarded"})
	if err != nil {
		t.Fatal(err)
	}
	if err := guarded.Row(1).Do(t.Context(), db, got.Grants[0].Token, nil); err != nil {
		t.Fatal(err)
	}
	if err := long.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if code := long.Wait(t, seenWithin); code != client.ExitLeftovers {
		t.Errorf("the one that was lost exits with %d", code)
	}
	var late struct{ Outcome string }
	var writes int
	if err := db.QueryRowContext(t.Context(), "SELECT writes FROM guarded").Scan(&writes); err != nil {
		t.Fatal(err)
	}
	if !long.Line("late write", &late) || !strings.Contains(late.Outcome, "fence") || writes != 0 {
		t.Errorf("the late write ended with %q, %d writes are there", late.Outcome, writes)
	}

	if status, err := postTo(t.Context(), brief.Base+"/orders"); err != nil || status != http.StatusCreated {
		t.Errorf("the one that was stopped for a moment answers %d, %v", status, err)
	}
	if now, err := b.awaitOne(briefID, "to be ready", 0, inState(api.StateReady)); err != nil {
		t.Errorf("%v: %+v", err, now)
	}
	if err := brief.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := brief.Wait(t, seenWithin); code != client.ExitClean {
		t.Errorf("the one that was stopped for a moment exits with %d", code)
	}
}

func stop(t *testing.T, a *rolling.App) {
	t.Helper()
	if err := a.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
}

func postTo(ctx context.Context, url string) (int, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return 0, err
	}
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

// An instance cannot reach the cluster any more, or has not reached it yet. It still ends in time, and the cluster does
// not keep it as a live instance.
func TestShutdown_WithoutTheClusterEndsInTime(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	between, dir := newRelay(t, c.Nodes[0].HTTPAddr), t.TempDir()
	b := watchInstances(t, c)
	environment := append(rolling.Environment(c, cutGrace), "QUIESCE_ADDRS="+between.addr, "APP_SERVICE=cut", "QUIESCE_LEASE_TTL=10s")
	serves := rolling.StartApp(t, rolling.AppProgram, dir, "serves", environment...)
	id := registeredAs(t, serves)
	if _, err := b.awaitOne(id, "to be ready", seenWithin, inState(api.StateReady)); err != nil {
		t.Fatal(err)
	}
	between.cut()
	ended := []*member{
		{App: serves},
		{App: rolling.BeginApp(t, rolling.AppProgram, dir, "starts", environment...)}, // waits in Join for an answer
	}
	if err := harness.Poll(seenWithin, "the second to start", func() bool { return ended[1].Line("starting", nil) }); err != nil {
		t.Fatal(err)
	}
	rest(t.Context(), briefly) // its registration is under way, and arrives after it has ended
	late, signalled := harness.Lateness(t), time.Now()
	together(t, ended, func(m *member) error {
		if err := m.Signal(syscall.SIGTERM); err != nil {
			return err
		}
		err := harness.Poll(seenWithin, "its end", func() bool { return !m.Running() })
		m.took = time.Since(signalled)
		return err
	})
	if code := serves.Wait(t, time.Second); code != client.ExitClean && code != client.ExitLeftovers || ended[0].took > cutGrace+exitTolerance+late() {
		t.Errorf("the instance that was cut off exits with %d after %s", code, ended[0].took)
	}
	if ended[1].took > cutGrace+exitTolerance+late() {
		t.Errorf("the instance that had no answer yet ends after %s", ended[1].took)
	}
	between.heal()
	if err := b.await("nobody to be left", seenWithin, func(all map[string]api.Instance) bool {
		for _, v := range all {
			if v.State != api.StateLost && v.State != api.StateLeft && v.State != api.StateForced { // forced if only the start of the drain has arrived
				return false
			}
		}
		return len(all) > 0
	}); err != nil {
		t.Error(err)
	}
	rest(t.Context(), 2*time.Second) // everything that was under way has arrived by then
	var s api.Service
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/cut"}, &s)
	for state, n := range s.Live {
		if n > 0 {
			t.Errorf("%d instances are %s", n, state)
		}
	}
}
