package harness_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestRun_CleansUpInReverseOrderWhateverEndsIt(t *testing.T) {
	t.Parallel()
	interrupted := errors.New("interrupted")
	cases := map[string]struct {
		end  func(harness.T, context.CancelCauseFunc)
		want string // text in the error; "" if only the cleanup fails
	}{
		"return": {func(harness.T, context.CancelCauseFunc) {}, ""},
		"error":  {func(t harness.T, _ context.CancelCauseFunc) { t.Errorf("odd %d", 7) }, "odd 7"},
		"fatal":  {func(t harness.T, _ context.CancelCauseFunc) { t.Fatal("no", "way") }, "noway"},
		"panic":  {func(harness.T, context.CancelCauseFunc) { panic("oops") }, "panic: oops"},
		"signal": {func(t harness.T, interrupt context.CancelCauseFunc) {
			harness.Eventually(t, time.Minute, "the end", func() error { interrupt(interrupted); return errors.New("not yet") })
		}, "interrupted"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, interrupt := context.WithCancelCause(t.Context())
			defer interrupt(nil)
			var order []string
			var dir string
			var log bytes.Buffer
			err := harness.Run(ctx, "example", &log, func(t harness.T) {
				dir = t.TempDir()
				t.Cleanup(func() { order = append(order, "first") })
				t.Cleanup(func() { t.Fatal("a cleanup failed") })
				t.Cleanup(func() {
					order = append(order, "last")
					harness.Eventually(t, time.Minute, "a wait in a cleanup", func() error { return t.Context().Err() })
				})
				t.Logf("begun %s", t.Name())
				c.end(t, interrupt)
				order = append(order, "returned")
			})
			want := []string{"last", "first"}
			if name == "return" || name == "error" {
				want = slices.Insert(want, 0, "returned")
			}
			if !slices.Equal(order, want) {
				t.Errorf("it did %v, want %v", order, want)
			}
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "a cleanup failed") {
				t.Errorf("it returned %v", err)
			}
			if _, err := os.Stat(filepath.Dir(dir)); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("its folder: %v", err)
			}
			if log.String() != "begun example\n" {
				t.Errorf("it logged %q", log.String())
			}
		})
	}
}

func TestRun_WithoutFailureReturnsNone(t *testing.T) {
	t.Parallel()
	if err := harness.Run(t.Context(), "example", t.Output(), func(t harness.T) { t.TempDir() }); err != nil {
		t.Error(err)
	}
}

// Between a stop and a start, operators change a node's address, data folder or settings. They also add nodes.
func TestNode_StartsByItsFieldsAndAnAddedOneJoins(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	n := c.Nodes[0]
	before := c.AwaitWhole()
	n.Kill()
	moved := filepath.Join(t.TempDir(), "moved")
	if err := os.Rename(n.Dir, moved); err != nil {
		t.Fatal(err)
	}
	n.Dir, n.HTTPAddr, n.Settings["log_format"] = moved, harness.FreeAddr(t), "json"
	n.Start()
	c.AwaitReady()
	n.AwaitOutput(`"level":"INFO"`, harness.ReadyWithin)
	added := c.Add("n9")
	added.Start()
	c.AwaitStatus("n9 to ask", func(s api.Cluster) bool { return len(s.Asking) > 0 })
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/nodes/n9/admit"}, nil)
	c.AwaitReady()
	after := c.AwaitWhole()
	if after.ID != before.ID || !slices.ContainsFunc(after.Nodes, func(m api.Node) bool { return m.ID == "n9" }) {
		t.Errorf("the cluster was %+v and is %+v", before, after)
	}
}
