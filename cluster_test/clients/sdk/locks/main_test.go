package locks_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newClient returns a client of a cluster that listens on loopback.
func newClient(t *testing.T, addrs ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: addrs, Logger: harness.Logger(t), RequestTimeout: 2 * time.Second, RetryFor: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// within returns a context for calls that must not hang.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// opsOf returns the operations of one kind that were sent in batches, in order. An operation that was sent again is
// returned again.
func opsOf(t *testing.T, cluster *quiescetest.Cluster, name string) []api.BatchOp {
	t.Helper()
	var found []api.BatchOp
	for _, r := range cluster.Requests(batchPath) {
		var batch api.Batch
		if err := json.Unmarshal(r.Body, &batch); err != nil {
			t.Fatal(err)
		}
		for _, o := range batch.Ops {
			if o.Op == name {
				found = append(found, o)
			}
		}
	}
	return found
}
