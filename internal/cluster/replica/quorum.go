package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// stragglerWait is how long healthy waits for further voters when enough have answered.
const stragglerWait = 200 * time.Millisecond

func quorumOf(voters int) int { return voters/2 + 1 }

// healthy returns the voters, except one, that answer within healthTimeout, the one with the longest log first. It does not wait
// that long for a frozen voter if enough others have answered.
func (r *Replica) healthy(ctx context.Context, except string, enough int) []raft.Server {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var (
		calls sync.WaitGroup
		mu    sync.Mutex
		out   []raft.Server
		last  = map[raft.ServerID]uint64{}
	)
	for _, v := range r.voters() {
		if string(v.ID) == except {
			continue
		}
		calls.Go(func() {
			st, err := statusAnswer{LastIndex: r.raft.LastIndex()}, error(nil)
			if string(v.ID) != r.cfg.NodeID {
				st, err = r.askStatus(ctx, r.locate(v), healthTimeout)
			}
			if err != nil {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			out = append(out, v)
			last[v.ID] = st.LastIndex
			if len(out) == enough {
				time.AfterFunc(stragglerWait, cancel)
			}
		})
	}
	calls.Wait()

	slices.SortStableFunc(out, func(a, b raft.Server) int { return cmp.Compare(last[b.ID], last[a.ID]) })
	return out
}

// standing is how much the quorum depends on this node.
type standing int

const (
	dispensable standing = iota // the other nodes go on without this one
	needed                      // the cluster has a quorum only with this node
	quorumLost                  // the cluster has no quorum even with this node
)

// standing asks the voters, and returns the standing of this node. It also returns the members and expected nodes that are not
// healthy voters.
func (r *Replica) standing(ctx context.Context, stopOnly bool) (_ standing, absent []string) {
	voters := len(r.voters())
	enough := quorumOf(voters)
	own, member := r.server(r.cfg.NodeID)
	votes := member && own.Suffrage == raft.Voter
	if votes && !stopOnly && voters > r.cfg.MinVoters { // its removal makes the quorum smaller
		enough = quorumOf(voters - 1)
	}
	healthy := r.healthy(ctx, r.cfg.NodeID, enough)
	for _, id := range r.otherNodes() {
		if !contains(healthy, raft.Server{ID: raft.ServerID(id)}) {
			absent = append(absent, id)
		}
	}
	switch {
	case len(healthy) >= enough:
		return dispensable, absent
	case votes && len(healthy)+1 >= quorumOf(voters):
		return needed, absent
	}
	return quorumLost, absent
}

// otherNodes returns the names of the other members and expected nodes.
func (r *Replica) otherNodes() (ids []string) {
	for _, s := range r.configuration().Servers {
		ids = append(ids, string(s.ID))
	}
	for _, p := range r.cfg.Expect {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == r.cfg.NodeID })
}

// awaitRelief keeps a needed node serving until an absent node is back, for at most QuorumWait. It does not wait for nodes that
// stop too.
func (r *Replica) awaitRelief(ctx context.Context, cfg DepartConfig, absent []string) standing {
	if cfg.QuorumWait == 0 || len(absent) == 0 {
		return needed
	}
	r.log.Warn("stopping now would leave the cluster without a quorum, so this node serves on until another one is back; a second signal ends it at once",
		"waiting_for", strings.Join(absent, " or "), "limit", cfg.QuorumWait)
	ctx, cancel := context.WithTimeout(ctx, cfg.QuorumWait)
	defer cancel()
	for sleep(ctx, joinEvery) == nil && r.stopping(r.cfg.NodeID) == 0 {
		now, _ := r.standing(ctx, cfg.StopOnly)
		if now != needed && ctx.Err() == nil {
			return now
		}
	}
	return needed
}

// missingLeader returns what a node waits for when neither it nor the greeted nodes know a leader. The node with the latest log knows
// best who votes, because a node may not have learned of its own removal.
func (r *Replica) missingLeader(greetings []greeting) string {
	voters, latest := r.voterIDs(), r.lastEntry()
	answering := []string{r.cfg.NodeID}
	for _, g := range greetings {
		if g.err != nil {
			continue
		}
		answering = append(answering, g.answer.ID)
		last := g.answer.Last
		isLater := cmp.Or(cmp.Compare(last.Term, latest.Term), cmp.Compare(last.Index, latest.Index)) > 0
		if isLater && len(g.answer.Voters) > 0 {
			voters, latest = g.answer.Voters, last
		}
	}

	silent := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return slices.Contains(answering, id) })
	if len(silent) == 0 || len(voters)-len(silent) >= quorumOf(len(voters)) {
		return "a leader"
	}

	text := fmt.Sprintf("a leader, whose election needs %d of the voters %s", quorumOf(len(voters)), strings.Join(voters, ", "))
	if !slices.Contains(voters, r.cfg.NodeID) {
		text += " (this node has left the cluster, and only a leader can give its vote back)"
	}
	return text + ". Start " + strings.Join(silent, " and ") + ", or check the network. If that is impossible, read: quiesce-node recover -h"
}

func (r *Replica) voterIDs() (ids []string) {
	for _, v := range r.voters() {
		ids = append(ids, string(v.ID))
	}
	slices.Sort(ids)
	return ids
}
