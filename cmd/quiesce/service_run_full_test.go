package main

import (
	"math"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestRun_StartsItsCommandWhileTheStateIsFull(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster := quiescetest.New()
	t.Cleanup(cluster.Close)
	cluster.FailNext(math.MaxInt32, api.CodeStateFull, "/v1/instances")
	r := startRun(t, cluster, cluster.Listen(), serveScript)
	r.file("self")
	cluster.ClearFaults()
	harness.Until(t, "the instance is registered and ready", func() bool {
		all := cluster.Instances()
		return len(all) == 1 && all[0].State == api.StateReady
	})
	if err := r.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	r.wantCode(7)
}
