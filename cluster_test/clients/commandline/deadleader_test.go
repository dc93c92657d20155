package commandline

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// goesOnWithin is how soon clients go on after the leader has fallen silent, with default settings everywhere.
const goesOnWithin = 5 * time.Second

// A stopped process and a stalled link reset no connection, like a machine that has died.
func TestDeadLeader_LocksElectionsAndObserversGoOn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, silence := range map[string]func(c *harness.Cluster, leader *harness.Node){
		"stopped": func(_ *harness.Cluster, leader *harness.Node) { leader.Pause() },
		"cut from the other nodes": func(c *harness.Cluster, leader *harness.Node) {
			for _, other := range c.Others(leader) {
				c.Links.Stall(leader.ID, other.ID)
				c.Links.Stall(other.ID, leader.ID)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Prompt: true, Links: name != "stopped"})
			o := &outage{t: t, cluster: c, cli: newCLI(t, c), began: make(chan struct{}), wentOn: map[string]time.Time{}}
			var cancel context.CancelFunc
			o.ctx, cancel = context.WithTimeout(t.Context(), 2*harness.ReadyWithin)
			defer o.running.Wait()
			defer cancel()
			o.contend()
			o.elect()
			observer := o.cli.start(t, "election", "observe", "election")
			waiter := o.cli.start(t, "lock", "run", "job", "--", "echo", "my turn")
			o.cli.awaitWaiting(t, "election", 1)
			o.cli.awaitWaiting(t, "job", 1)
			harness.Eventually(t, cliWithin, "the first leader is shown", printed(observer, "first"))

			leader, late := c.Leader(), harness.Lateness(t)
			silence(c, leader)
			began := time.Now()
			close(o.began)
			harness.Eventually(t, cliWithin, "all go on", func() error {
				for what, done := range map[string]func() error{
					"election observe": printed(observer, "second"),
					"lock run":         printed(waiter, "my turn"),
				} {
					if done() == nil {
						o.note(what)
					}
				}
				return o.await("a contended lock", "Campaign", "Observe", "election observe", "lock run")
			})
			cancel()
			o.running.Wait()
			for what, at := range o.wentOn {
				t.Logf("%s went on after %.1f s", what, at.Sub(began).Seconds())
				if at.Sub(began) > goesOnWithin+late() {
					t.Errorf("%s needed more than %s", what, goesOnWithin)
				}
			}
		})
	}
}

func printed(r *cliRun, text string) func() error {
	return func() error {
		if !strings.Contains(r.out.String(), text) {
			return fmt.Errorf("no %q in %q", text, r.out)
		}
		return nil
	}
}

// outage has the clients of one test, and the times at which they went on.
type outage struct {
	t       *testing.T
	ctx     context.Context
	cluster *harness.Cluster
	cli     *cli
	began   chan struct{} // closed when the leader has fallen silent
	running sync.WaitGroup

	mu     sync.Mutex
	wentOn map[string]time.Time
}

func (o *outage) note(what string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.wentOn[what].IsZero() {
		o.wentOn[what] = time.Now()
	}
}

func (o *outage) await(all ...string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, what := range all {
		if o.wentOn[what].IsZero() {
			return errors.New(what + " stands still")
		}
	}
	return nil
}

func (o *outage) client() *client.Client {
	c, err := client.New(o.cluster.Config())
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(c.Close)
	return c
}

func (o *outage) session() *client.Session {
	s, err := o.client().OpenSession(o.ctx, "", 0)
	if err != nil {
		o.t.Fatal(err)
	}
	return s
}

// contend has three clients take one lock in turn. It has gone on when each of them has had it since the outage began.
func (o *outage) contend() {
	var served sync.WaitGroup
	for range 3 {
		s := o.session()
		served.Add(1)
		done := sync.OnceFunc(served.Done)
		o.running.Go(func() {
			defer done()
			for o.ctx.Err() == nil {
				lock, err := s.Lock(o.ctx, "contended")
				if err != nil {
					continue
				}
				if o.hasBegun() && o.await("a release") == nil {
					done()
				}
				<-time.After(20 * time.Millisecond)
				if during := o.hasBegun(); lock.Unlock(o.ctx) == nil && during {
					o.note("a release")
				}
			}
		})
	}
	o.running.Go(func() {
		served.Wait()
		o.note("a contended lock")
	})
}

func (o *outage) hasBegun() bool {
	select {
	case <-o.began:
		return true
	default:
		return false
	}
}

// elect has a leader that resigns when the outage begins, a candidate and an observer. The leader also holds the lock job.
func (o *outage) elect() {
	first, second, observer := o.session(), o.session(), o.client()
	_, errLead := first.Election("election").Campaign(o.ctx, "first")
	_, errJob := first.Lock(o.ctx, "job")
	if err := errors.Join(errLead, errJob); err != nil {
		o.t.Fatal(err)
	}
	o.running.Go(func() {
		select {
		case <-o.began:
			_ = first.Close(o.ctx) // if it fails, the others are late
		case <-o.ctx.Done():
		}
	})
	o.running.Go(func() {
		if _, err := second.Election("election").Campaign(o.ctx, "second"); err == nil {
			o.note("Campaign")
		}
	})
	o.running.Go(func() {
		for leader := range observer.Observe(o.ctx, "election") {
			if leader.Value == "second" {
				o.note("Observe")
			}
		}
	})
}
