package libraries

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	frozenFor = 45 * time.Second
	calmFor   = 5 * time.Second
	deadline  = 800 * time.Millisecond // of the shop's class
)

// traffic is one kind of request, with its results.
type traffic struct {
	method, path string
	clients      int

	mu           sync.Mutex
	sent, failed int
	slowest      time.Duration
	lastErr      error
}

func (l *traffic) run(ctx context.Context, to *service) {
	for ctx.Err() == nil {
		began := time.Now()
		_, err := to.send(l.method, l.path+strconv.Itoa(1+rand.N(products)))
		l.mu.Lock()
		l.sent++
		l.slowest = max(l.slowest, time.Since(began))
		if err != nil {
			l.failed++
			l.lastErr = err
		}
		l.mu.Unlock()
		time.Sleep(20 * time.Millisecond)
	}
}

// It does not run in parallel, because its requests have a deadline in real time.
func TestShop_ServesWhileRedisAndThenAllNodesAreFrozen(t *testing.T) {
	w := newWorld(t)
	nodes := w.startNodes(3)
	nodes.Shell().Must(t, "quiesce cache adopt products --key 'product:{id}'")
	shops := []*service{w.startShop(nodes.Env()...), w.startShop(append(nodes.Env(), "PREPARE=1")...)}
	reads := &traffic{method: http.MethodGet, path: "/products/", clients: 8}
	writes := &traffic{method: http.MethodPost, path: "/products/", clients: 2}
	locked := &traffic{method: http.MethodPost, path: "/reservations/", clients: 1}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, l := range []*traffic{reads, writes, locked} {
		for i := range l.clients {
			clients.Go(func() { l.run(ctx, shops[i%len(shops)]) })
		}
	}

	time.Sleep(calmFor)
	w.server.Freeze()
	time.Sleep(frozenFor)
	w.server.Thaw()
	time.Sleep(calmFor)
	for _, n := range nodes.Nodes {
		n.Pause()
	}
	time.Sleep(frozenFor)
	if n := leaders(shops); n != 0 {
		t.Errorf("%d instances lead without a lease", n)
	}
	for _, n := range nodes.Nodes {
		n.Resume()
	}
	time.Sleep(2 * calmFor)
	stop()
	clients.Wait()

	for _, l := range []*traffic{reads, writes, locked} {
		t.Logf("%s %s: %d requests, %d failed, the slowest took %v", l.method, l.path, l.sent, l.failed, l.slowest.Round(time.Millisecond))
		if l != locked && (l.failed > 0 || l.slowest > deadline) {
			t.Errorf("%s %s failed, or missed its deadline: %v", l.method, l.path, l.lastErr)
		}
	}
	harness.Eventually(t, patient, "one leader, and free locks", func() error {
		if n := leaders(shops); n != 1 {
			return fmt.Errorf("%d instances lead", n)
		}
		_, err := shops[1].send(http.MethodPost, "/reservations/1")
		return err
	})
	must(t, nodes.WaitCache("products", patient))
	for id := 1; id <= products; id++ {
		served, err := shops[0].send(http.MethodGet, fmt.Sprint("/products/", id))
		if stock := w.number("SELECT stock FROM products WHERE id = ?", id); served != strconv.Itoa(stock) {
			t.Errorf("product %d has the stock %d, and is served with %q: %v", id, stock, served, err)
		}
	}
	if len(w.redis.Keys(t.Context(), "product:*").Val()) == 0 {
		t.Error("the cache is not in use again")
	}
	for _, shop := range shops {
		shop.stop(client.ExitClean)
	}
	if saved, want := w.number("SELECT COUNT(*) FROM views"), reads.sent-reads.failed+products; saved != want {
		t.Errorf("%d of %d views were saved", saved, want)
	}
}

func leaders(shops []*service) (n int) {
	for _, shop := range shops {
		leads, err := shop.send(http.MethodGet, "/leads")
		must(shop.t, err)
		if leads == "true" {
			n++
		}
	}
	return n
}
