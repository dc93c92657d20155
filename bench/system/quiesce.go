package system

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	alive = "alive"
	voter = "voter"

	profileEnv = "QUIESCE_BENCH_CPU_PROFILE"
)

// profiler is a file more for package main of the node, for profiles only: the product has no such door.
//
//go:embed profile.go.txt
var profiler []byte

// ErrNotWhole means that a cluster lacks a leader or a member.
var ErrNotWhole = errors.New("system: the cluster is not whole")

// BuildNode builds the node from the sources in root. With profiled, it can write CPU profiles: see Quiesce.Profiles.
func BuildNode(t harness.T, root string, profiled bool) string {
	t.Helper()
	if !profiled {
		return harness.Build(t, root, "cmd/node")
	}
	root, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	source, overlay := filepath.Join(dir, "profile.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(root, "cmd", "node", "bench_profile.go"): source}})
	if err := errors.Join(err, os.WriteFile(source, profiler, 0o600), os.WriteFile(overlay, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return harness.Build(t, root, "cmd/node", "-overlay", overlay)
}

// Quiesce is a cluster that is measured. Its nodes are named by their index.
type Quiesce struct {
	*harness.Cluster

	t harness.T
}

// StartQuiesce starts nodes, with their defaults but for the log, and waits until all are ready. Clients of this process find the token, if
// the cluster has a key, in the environment.
func StartQuiesce(t harness.T, o harness.Options) *Quiesce {
	t.Helper()
	settings := map[string]string{"log_level": "warn"}
	for name, value := range o.Settings {
		settings[name] = value
	}
	o.Prompt, o.Settings = true, settings
	q := &Quiesce{harness.New(t, o), t}
	for _, n := range q.Nodes {
		n.Env = []string{profileEnv + "=" + profileOf(n)}
		n.Start()
	}
	q.AwaitReady()
	for _, variable := range q.Env() {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			t.Fatal(err)
		}
	}
	return q
}

// PID of a node.
func (q *Quiesce) PID(node int) int { return q.Nodes[node].PID() }

// PIDs of all nodes.
func (q *Quiesce) PIDs() (out []int) {
	for _, n := range q.Nodes {
		out = append(out, n.PID())
	}
	return out
}

// StatusBy is the cluster as a node sees it, without asking the others.
func (q *Quiesce) StatusBy(ctx context.Context, node int) (status api.Cluster, err error) {
	answer, err := q.get(ctx, node, "/v1/cluster?consistency=stale")
	if err == nil {
		err = answer.Into(&status)
	}
	return status, err
}

func (q *Quiesce) get(ctx context.Context, node int, path string) (harness.Answer, error) {
	return q.Send(ctx, q.Nodes[node], harness.Request{Method: http.MethodGet, Path: path})
}

// Leader waits for a leader, and returns the one that the first node names.
func (q *Quiesce) Leader() (leader int) {
	q.t.Helper()
	q.Await("a leader", func() error {
		var errs []error
		for node := range q.Nodes {
			status, err := q.StatusBy(q.t.Context(), node)
			for i, n := range q.Nodes {
				if err == nil && status.Leader == n.ID {
					leader = i
					return nil
				}
			}
			errs = append(errs, err, fmt.Errorf("%s names %q as its leader", q.Nodes[node].ID, status.Leader))
		}
		return errors.Join(errs...)
	})
	return leader
}

// Restart starts a node that is gone again, as it was, and waits until all are voters and ready.
func (q *Quiesce) Restart(node int) {
	q.t.Helper()
	q.Nodes[node].Start()
	q.AwaitReady()
	q.Await("the cluster to be whole", q.whole)
}

// whole looks at the members as each node knows them: all name one leader, and all members are live voters with its state.
func (q *Quiesce) whole() error {
	var leader string
	for node, n := range q.Nodes {
		status, err := q.StatusBy(q.t.Context(), node)
		if err != nil {
			return err
		}
		voters := 0
		for _, n := range status.Nodes {
			if n.Status == alive && n.Suffrage == voter {
				voters++
			}
		}
		if node == 0 {
			leader = status.Leader
		}
		if voters != len(q.Nodes) || status.Leader != leader || leader == "" {
			return fmt.Errorf("%w: by %s, %d of %d nodes are live voters, and %q leads", ErrNotWhole, n.ID, voters, len(q.Nodes), status.Leader)
		}
	}
	return nil
}

// Metric is a figure that a node shows under a name, with its labels if it has any.
func (q *Quiesce) Metric(ctx context.Context, node int, name string) (float64, error) {
	answer, err := q.get(ctx, node, "/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.SplitSeq(string(answer.Body), "\n") {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			var v float64
			_, err := fmt.Sscan(value, &v)
			return v, err
		}
	}
	return 0, fmt.Errorf("the node shows no %s", name)
}
