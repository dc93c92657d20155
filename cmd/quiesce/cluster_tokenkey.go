package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// A token works as long as the nodes have the key of its pin. The cluster never sees a pin, so this program tells it the
// name of that key, for the day on which the key is replaced.

// keyOfToken returns the name of the key that a token needs.
func keyOfToken(t token.Token) string {
	if t.Pin == (token.Pin{}) {
		return api.NoClusterKey
	}
	return clusterkey.Short(t.Pin)
}

// pinWarning returns what to know about a new token while a key is being replaced, or "".
func (c *cli) pinWarning(ctx context.Context, name string, t token.Token) string {
	var cluster api.Cluster
	if t.Pin == (token.Pin{}) || c.call(ctx, http.MethodGet, "/v1/cluster", nil, &cluster) != nil {
		return "" // the token exists, and must be printed
	}
	key, warning := keyOfToken(t), ""
	for _, n := range cluster.Nodes {
		switch {
		case len(n.ClusterKeys) > 0 && n.ClusterKeys[0] != key:
			return fmt.Sprintf("the token stops working when key %s is removed, and node %s has key %s first: "+
				"quiesce --key FILE token renew %s prints a token for the first key in FILE", key, n.ID, n.ClusterKeys[0], argument(name))
		case len(n.ClusterKeys) > 1:
			warning = fmt.Sprintf("the nodes have several keys, and the token stops working when key %s is removed", key)
		}
	}
	return warning
}

// keysOfSecrets returns the keys that the secrets of a token need, with ? for one that was not recorded.
func keysOfSecrets(t api.Token) (keys []string) {
	for _, secret := range t.Secrets {
		if secret.ClusterKey == "" {
			secret.ClusterKey = "?"
		}
		keys = append(keys, secret.ClusterKey)
	}
	return slices.Compact(keys)
}

// tokensByKey says which tokens end with which key, while a node has several. It says nothing to a caller that may not
// list tokens.
func (c *cli) tokensByKey(ctx context.Context, nodes []nodeKeys) (lines []string) {
	at := slices.IndexFunc(nodes, func(n nodeKeys) bool { return len(n.Keys) > 1 })
	if at < 0 {
		return nil
	}
	list, _, err := collect(ctx, c, "/v1/tokens", url.Values{}, true, func(l *api.Tokens) (*api.Page, *[]api.Token) { return &l.Page, &l.Tokens })
	if err != nil {
		return nil
	}

	names := map[string][]string{}
	for _, t := range list.Tokens {
		for _, key := range keysOfSecrets(t) {
			names[key] = append(names[key], t.Name)
		}
	}

	for _, key := range nodes[at].Keys {
		if len(names[key]) > 0 {
			lines = append(lines, fmt.Sprintf("removing key %s would end secrets of these tokens: %s", key, strings.Join(names[key], ", ")))
		}
	}
	if len(names["?"]) > 0 {
		lines = append(lines, "the key of these tokens was not recorded, so renew them too: "+strings.Join(names["?"], ", "))
	}
	return lines
}
