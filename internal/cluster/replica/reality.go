package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/transport"
)

// reality describes how the cluster differs from this node's configuration.
type reality struct {
	changed chan struct{} // has room for one wake-up of the leader

	mu       sync.Mutex
	compared bool
	warnings []string
	divided  string // why this node's cluster must not serve; empty if it may
}

const (
	compareAtFirst = time.Second // time between two questions to each expected node that is not a member
	compareEvery   = 10 * time.Second
	sayEvery       = time.Minute
	sayAfter       = 10 * time.Second // nodes that start together need some time to find each other
)

func (x *reality) get() (warnings []string, divided string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.warnings), x.divided
}

func (x *reality) set(warnings []string, divided string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.compared, x.warnings, x.divided = true, warnings, divided
	select {
	case x.changed <- struct{}{}:
	default: // a wake-up is already waiting
	}
}

func (x *reality) known() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.compared
}

// compareExpectations finds differences between the configuration and the cluster, and logs them each minute.
func (r *Replica) compareExpectations(ctx context.Context) error {
	var said time.Time
	for {
		if r.stores.Identity().ClusterID != "" { // otherwise the node reports what it waits for
			r.compareOnce(ctx)
			if warnings, _ := r.reality.get(); len(warnings) > 0 && time.Since(said) > sayEvery && time.Since(r.started) > sayAfter {
				said = time.Now()
				for _, w := range warnings {
					r.log.Warn("configuration and cluster disagree", "problem", w)
				}
			}
		}
		every := compareEvery
		if time.Since(r.started) < sayAfter {
			every = compareAtFirst
		}
		if sleep(ctx, every) != nil {
			return nil
		}
	}
}

func byID(a, b Peer) int { return cmp.Compare(a.ID, b.ID) }

func (r *Replica) compareOnce(ctx context.Context) {
	members := map[string]string{}
	for _, s := range r.configuration().Servers {
		members[string(s.ID)] = string(s.Address)
	}
	var warnings, foreign []string
	var missing []Peer
	here := 0
	for _, p := range r.expected() {
		addr, in := members[p.ID]
		switch {
		case in && addr != p.Addr && p.ID != r.cfg.NodeID:
			warnings = append(warnings, fmt.Sprintf("expect has node %s at %s, and it is at %s", p.ID, p.Addr, addr))
			here++
		case in || p.ID == r.cfg.NodeID:
			here++
		default:
			missing = append(missing, p)
		}
		delete(members, p.ID)
	}
	for id, addr := range members {
		warnings = append(warnings, fmt.Sprintf("node %s (%s) is a member, and expect does not name it: add it there, or remove it with: quiesce node rm %s", id, addr, id))
	}
	slices.Sort(warnings)
	for _, g := range r.greetAll(ctx, missing) {
		var refused *transport.RefusedError
		switch {
		case errors.As(g.err, &refused) && refused.Reason == transport.ReasonCluster:
			foreign = append(foreign, fmt.Sprintf("%s at %s", g.peer.ID, g.peer.Addr))
		case g.err != nil && r.hasRowOf(g.peer.ID):
			warnings = append(warnings, fmt.Sprintf("node %s has not returned to %s; start it again, or take it out of expect", g.peer.ID, g.peer.Addr))
		case g.err != nil:
			warnings = append(warnings, fmt.Sprintf("expect names node %s, which is no member and does not answer at %s", g.peer.ID, g.peer.Addr))
		}
	}
	divided := ""
	if len(foreign) > 0 {
		text := fmt.Sprintf("expect names nodes that belong to another cluster: %s. Stop the nodes of the cluster that you do not need, move their data folders away and start them again; "+
			"or correct expect", strings.Join(foreign, ", "))
		warnings = append(warnings, text)
		if here*2 <= len(r.cfg.Expect) { // at most one cluster has more than half of the expected nodes
			divided = text
		}
	}
	r.reality.set(warnings, divided)
}

// hasRowOf reports whether a node has ever been a member.
func (r *Replica) hasRowOf(id string) (has bool) {
	r.View(func(s *fsm.State) { _, has = s.Node(id) })
	return has
}
