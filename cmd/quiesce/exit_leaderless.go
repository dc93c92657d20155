package main

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/explain"
)

// lookMax limits the look at the nodes after a command has failed. A node waits half a second for the others.
const lookMax = 2 * time.Second

// leaderless is an error whose cause is a cluster without a leader.
type leaderless struct {
	error
	why api.Why
}

func (e *leaderless) Unwrap() error { return e.error }

func (e *leaderless) Error() string {
	parts := []string{e.why.Text}
	for _, cause := range e.why.Children {
		parts = append(parts, cause.Text)
	}
	return strings.TrimSuffix(strings.Join(parts, " "), ".")
}

// withoutLeader explains an error by the number of nodes that answer, if none of them knows a leader.
func (c *cli) withoutLeader(err error) error {
	// At the first start, a node with another key makes the access token look like that of another cluster.
	isOtherCluster := errors.Is(err, token.ErrOtherCluster) && exitCodeOf(err) == exitForbidden
	isUnavailable := errors.Is(err, client.ErrUnavailable) && exitCodeOf(err) == exitUnavailable
	if !(isUnavailable || isOtherCluster) || err.Error() == "" {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), lookMax)
	defer cancel()
	seen := make([]api.Cluster, len(c.addrs))
	var calls sync.WaitGroup
	for i, addr := range c.addrs {
		calls.Go(func() {
			one := &cli{getenv: c.getenv, addrs: []string{addr}, key: c.key, timeout: lookMax}
			if cl, err := one.clientTrying(time.Millisecond); err == nil {
				defer cl.Close()
				_ = cl.Call(ctx, http.MethodGet, "/v1/cluster?consistency="+api.Stale, nil, &seen[i]) // no answer leaves it empty
			}
		})
	}
	calls.Wait()

	var best *api.Why
	for _, cluster := range seen {
		if cluster.Leader != "" {
			return err
		}
		if why := explain.Cluster(cluster); len(cluster.Nodes) > 0 && (best == nil || len(why.Children) < len(best.Children)) {
			best = &why
		}
	}

	if best == nil || isOtherCluster {
		return whileForming(err, seen)
	}
	return advise(&leaderless{err, *best}, "%s", strings.ToLower(best.Next[:1])+best.Next[1:])
}

// whileForming explains an error by the nodes for which the first start waits, if a node has named them.
func whileForming(err error, seen []api.Cluster) error {
	at := slices.IndexFunc(seen, func(cluster api.Cluster) bool { return cluster.Forming != nil })
	if at < 0 {
		return err
	}
	return advise(&leaderless{client.ErrUnavailable, explain.Cluster(seen[at])}, "quiesce why says what to do")
}
