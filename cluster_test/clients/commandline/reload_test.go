package commandline

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestHangup_NodeReloadsAndServesOn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	n := c.Nodes[0]
	n.Signal(syscall.SIGHUP)
	n.AwaitOutput("reloaded", time.Minute)
	hangUp(c, map[string]string{"backup": "{keep: 7}"}, "backup: has no dir") // a start with this file is refused
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks"}, nil)
	n.Term()
	if code := n.Wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}
