package replica

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quiescehq/quiesce/fsm"
)

// duties are what a node does as leader, and the servers with which it does that. They may change while it runs.
type duties struct {
	unpublished atomic.Bool // the cluster may still have other servers for this node

	mu               sync.Mutex
	tasks            []Task
	sources, targets []fsm.NodeServer
	stop             func() // ends the tasks that were started last, and waits for them; nil before the first term
}

func (d *duties) add(tasks []Task) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tasks = slices.Concat(d.tasks, tasks)
}

func (d *duties) servers() (sources, targets []fsm.NodeServer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sources, d.targets
}

// Assign replaces the leader's tasks, and the sources and targets that this node publishes. When it returns, the former
// tasks have ended. If this node leads, the new ones then start within the same term.
func (r *Replica) Assign(tasks []Task, sources, targets []fsm.NodeServer) {
	d := &r.duties
	d.mu.Lock()
	d.tasks, d.sources, d.targets = tasks, sources, targets
	stop := d.stop
	d.mu.Unlock()
	d.unpublished.Store(true)
	if stop != nil {
		stop()
	}
}

// runTasks runs the tasks, and after each Assign the new ones, until ctx ends.
func (r *Replica) runTasks(ctx context.Context, l *leadership) error {
	r.awaitLevelMin(ctx, l)
	for d := &r.duties; ctx.Err() == nil; {
		assigned, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		d.mu.Lock()
		for _, task := range d.tasks {
			running.Go(func() { _ = r.keepRunning(assigned, task) })
		}
		d.stop = func() { cancel(); running.Wait() }
		d.mu.Unlock()
		<-assigned.Done()
		running.Wait()
	}
	return nil
}

// republish tells the cluster of this node's servers. The node stays ready meanwhile.
func (r *Replica) republish(ctx context.Context) {
	r.duties.unpublished.Store(false)
	own, stale := r.node(), false
	r.View(func(s *fsm.State) {
		s.Nodes(func(n fsm.Node) bool {
			// A node that leaves must not join again.
			stale = n.ID == own.ID && n.LeavingUntil == 0 && !(slices.Equal(n.Sources, own.Sources) && slices.Equal(n.Targets, own.Targets))
			return !stale
		})
	})
	if stale && !r.publish(ctx, own) {
		r.duties.unpublished.Store(true)
	}
}

// publish reports whether the leader has stored this node's information.
func (r *Replica) publish(ctx context.Context, own fsm.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if l := r.leading.Load(); l != nil && l.ready.Load() {
		end, err := r.beginChange(ctx)
		if err != nil {
			return false
		}
		defer end()
		return r.putNode(ctx, l, own) == nil
	}
	h, found := r.findLeader(ctx)
	if !found {
		return false
	}
	_, err := ask[joinAnswer](ctx, r.transport, Peer{ID: h.LeaderID, Addr: h.LeaderAddr}, callJoin,
		joinRequest{Node: own, Run: r.run, Cluster: r.cfg.Cluster, WasVoter: r.wasVoter})
	return err == nil
}
