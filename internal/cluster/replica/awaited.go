package replica

import (
	"errors"
	"net"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/transport"
)

// absentNode describes an expected node that has not answered a call.
func absentNode(p Peer, err error) api.AwaitedNode {
	node := api.AwaitedNode{ID: p.ID, PeerAddr: p.Addr, Reason: api.AwaitedUnreachable}
	if errors.Is(err, clusterkey.ErrNoSharedKey) {
		node.Reason = api.AwaitedOtherKey
		return node
	}

	if refused, isRefusal := errors.AsType[*transport.RefusedError](err); isRefusal {
		node.Reason = api.AwaitedRefuses
		node.Detail = refused.Error()
		return node
	}

	node.Detail = err.Error()
	if network, isNetwork := errors.AsType[*net.OpError](err); isNetwork {
		node.Detail = network.Err.Error() // without the address
	}
	return node
}

// differingNode describes an expected node that would form another cluster than this one.
func (r *Replica) differingNode(p Peer, h helloAnswer) api.AwaitedNode {
	if h.Cluster != r.cfg.Cluster {
		return api.AwaitedNode{ID: p.ID, PeerAddr: p.Addr, Reason: api.AwaitedOtherName, Detail: h.Cluster}
	}

	var members []string
	for _, member := range h.Expect {
		members = append(members, member.ID+" at "+member.Addr)
	}
	return api.AwaitedNode{ID: p.ID, PeerAddr: p.Addr, Reason: api.AwaitedOtherMembers, Detail: strings.Join(members, ", ")}
}

// formingStatus returns what keeps this node from being in a cluster, or nil once it has been in one.
func (r *Replica) formingStatus(st Status) *api.Forming {
	var awaited []api.AwaitedNode
	if known := r.awaited.Load(); known != nil {
		awaited = *known
	}

	// A founder has the id of its cluster before the other nodes have accepted it.
	isFounding := len(awaited) > 0 && st.Leader.ID == "" && st.Revision == 0
	if st.ClusterID != "" && !isFounding {
		return nil
	}

	forming := &api.Forming{Awaited: awaited}
	if reason := r.waiting.Load(); reason != nil && len(awaited) == 0 {
		forming.Waiting = *reason
	}
	return forming
}
