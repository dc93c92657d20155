package sdk_test

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestEnqueue_ManyRowsGoInFullRequests(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	cluster.PutMapping("orders")
	c := newClient(t, addr)
	pks := make([]any, 2*api.EventsMax+1)
	for i := range pks {
		pks[i] = i
	}
	tokens, err := c.Enqueue(within(t, 20*time.Second), "orders", pks...)
	if err != nil || len(tokens) != len(pks) {
		t.Fatalf("%d tokens, %v", len(tokens), err)
	}
	for i, e := range cluster.Events() {
		if e.PK != strconv.Itoa(i) || e.Token != tokens[i].Token {
			t.Fatalf("event %d is %+v, its token was told as %d", i, e, tokens[i].Token)
		}
	}
	if n := len(cluster.Requests(batchPath)); n != 3 {
		t.Errorf("%d requests for %d events", n, len(pks))
	}
}

func TestEnqueue_ConcurrentCallsShareARequest(t *testing.T) {
	pool.Parallel(t)
	const callers = 100
	cluster := enqueueTogether(t, slices.Repeat([]string{"orders"}, callers), func(_ string, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	if n := len(cluster.Requests(batchPath)); n != 2 {
		t.Errorf("%d requests, want the one in flight and one for all who came meanwhile", n)
	}
	if n := len(cluster.Events()); n != callers {
		t.Errorf("%d events of %d callers", n, callers)
	}
}

// enqueueTogether blocks the first call at the cluster, starts the other calls, and then lets the cluster answer.
func enqueueTogether(t *testing.T, mappings []string, check func(mapping string, err error)) (cluster *quiescetest.Cluster) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster = quiescetest.New()
		must(t, cluster.PutMapping("orders"))
		c, err := client.New(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: cluster.HTTPClient()})
		must(t, err)
		defer c.Close()
		cluster.Hang()
		var callers sync.WaitGroup
		call := func(i int) {
			callers.Go(func() {
				_, err := c.Enqueue(t.Context(), mappings[i], i)
				check(mappings[i], err)
			})
		}
		call(0)
		synctest.Wait()
		for i := 1; i < len(mappings); i++ {
			call(i)
		}
		synctest.Wait()
		cluster.Resume()
		callers.Wait()
	})
	return cluster
}

func TestEnqueue_OneCallersMistakeIsNotTheOthers(t *testing.T) {
	pool.Parallel(t)
	cluster := enqueueTogether(t, []string{"orders", "orders", "nowhere", "orders"}, func(mapping string, err error) {
		if (mapping == "nowhere") != errors.Is(err, client.ErrMappingNotFound) {
			t.Errorf("%s: %v", mapping, err)
		}
	})
	if n := len(cluster.Events()); n != 3 {
		t.Errorf("%d events, want 3", n)
	}
}

func TestEnqueue_AfterCloseIsRefused(t *testing.T) {
	pool.Parallel(t)
	_, addr := quiescetest.Start(t)
	c := newClient(t, addr)
	c.Close()
	if _, err := c.Enqueue(t.Context(), "orders", 1); !errors.Is(err, client.ErrClosed) {
		t.Errorf("got %v", err)
	}
}
