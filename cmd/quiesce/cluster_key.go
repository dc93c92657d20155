package main

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

// heldKeys lists which node has which cluster keys. Keys are identified by the beginning of their pins.
type heldKeys struct {
	Nodes []nodeKeys `json:"nodes"`
	ToDo  []string   `json:"to_do"`
}

type nodeKeys struct {
	ID   string   `json:"id"`
	Keys []string `json:"keys"`
}

func (c *cli) nodeKeys() *cobra.Command {
	return &cobra.Command{
		Use:   "keys",
		Short: "Show the cluster keys of each node, and the next step of a key rotation",
		Long: `Show which node has which cluster keys, and what is still to be done. Keys are named by the beginning of their
pin, in the order of the lines in the node's file.

To replace the cluster key, add the new one as the last line to the file of every node. Give clients such as curl
and Python the pins or the authority of both keys. Then move the new line up, renew all tokens, and remove the old
line from every file. The nodes read their files again by themselves.`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var cluster api.Cluster
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/cluster", nil, &cluster); err != nil {
				return err
			}
			held := keysOf(cluster.Nodes)
			held.ToDo = append(held.ToDo, c.tokensByKey(cmd.Context(), held.Nodes)...)
			return c.show(held, func(w io.Writer) {
				t := &table{head: []string{"NODE", "CLUSTER KEYS"}}
				for _, n := range held.Nodes {
					t.add(n.ID, strings.Join(n.Keys, "  "))
				}
				t.write(w)
				for _, do := range held.ToDo {
					fmt.Fprintf(w, "\n%s\n", plain(do))
				}
			})
		},
	}
}

func keysOf(nodes []api.Node) heldKeys {
	held := heldKeys{Nodes: []nodeKeys{}, ToDo: []string{}}
	var all, silent []string
	for _, n := range nodes {
		switch {
		case n.Suffrage == "":
			continue // it has left
		case n.Status == "failed":
			silent = append(silent, n.ID)
		}
		held.Nodes = append(held.Nodes, nodeKeys{n.ID, append([]string{}, n.ClusterKeys...)})
		for _, key := range n.ClusterKeys {
			if !slices.Contains(all, key) {
				all = append(all, key)
			}
		}
	}
	if len(silent) > 0 {
		held.ToDo = append(held.ToDo, fmt.Sprintf("%s cannot be asked: look at the file there", strings.Join(silent, ", ")))
	}
	missing := false
	for _, key := range all {
		var without []string
		for _, n := range held.Nodes {
			if !slices.Contains(n.Keys, key) && !slices.Contains(silent, n.ID) {
				without = append(without, n.ID)
			}
		}
		if len(without) > 0 {
			missing = true
			held.ToDo = append(held.ToDo, fmt.Sprintf("key %s is not on %s: add its line to the file there, or remove it everywhere", key, strings.Join(without, ", ")))
		}
	}
	switch {
	case len(all) == 0 && len(silent) < len(held.Nodes):
		held.ToDo = append(held.ToDo, "the cluster has no key: make one with quiesce-node key new, and set cluster_key on every node")
	case len(all) > 1 && !missing:
		held.ToDo = append(held.ToDo, "there is more than one key: hand out the new pin and authority, make the new key the first line, renew the tokens that were made with the old one, and remove its line from every file")
	}
	return held
}
