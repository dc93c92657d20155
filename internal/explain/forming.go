package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// forming says why a node belongs to no cluster yet. It never advises a recovery, because there is nothing to recover.
func forming(node string, f api.Forming) api.Why {
	if len(f.Awaited) == 0 {
		why := api.Why{Text: fmt.Sprintf("No leader: %s belongs to no cluster yet.", node), Next: "If this lasts, look at the log of " + node + "."}
		if f.Waiting != "" {
			why.Children = []api.Why{{Text: sentence("It is waiting for " + f.Waiting)}}
		}
		return why
	}

	why := api.Why{
		Text: fmt.Sprintf("No leader: the cluster has not formed yet, as far as %s can tell. Its first start needs every expected node.", node),
		Next: "The cluster forms by itself when all of them take part.",
	}
	for _, awaited := range f.Awaited {
		why.Children = append(why.Children, awaitedNode(node, awaited))
	}
	return why
}

func awaitedNode(asking string, n api.AwaitedNode) api.Why {
	name := n.ID + " at " + n.PeerAddr
	switch n.Reason {
	case api.AwaitedUnreachable:
		return api.Why{Text: fmt.Sprintf("%s is unreachable (%s).", name, n.Detail),
			Next: fmt.Sprintf("Start %s, or let %s reach that port through the firewall.", n.ID, asking)}
	case api.AwaitedOtherKey:
		return api.Why{Text: fmt.Sprintf("%s has another cluster key than %s.", name, asking),
			Next: "Copy the same file cluster.key to every node."}
	case api.AwaitedOtherMembers:
		return api.Why{Text: fmt.Sprintf("%s has another list of members than %s: %s.", name, asking, n.Detail),
			Next: "Give every node the same list under expect, and restart those that you have changed."}
	case api.AwaitedOtherName:
		return api.Why{Text: fmt.Sprintf("%s has another name for the cluster than %s: %q.", name, asking, n.Detail),
			Next: "Give every node the same name for the cluster, and restart those that you have changed."}
	}
	return api.Why{Text: fmt.Sprintf("%s does not take part (%s).", name, n.Detail),
		Next: "Check that this is its peer_addr, and that all nodes have the same version."}
}
