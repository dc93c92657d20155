package quiescetest

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/httpapi"
)

// closeMax is how long Close waits for requests that are being served.
const closeMax = 5 * time.Second

// Cluster is a cluster in memory. Its zero value is not usable; see New and Start.
type Cluster struct {
	node   *node
	edge   *httpapi.Server
	faults *faults
	record record
	relays *relays
	server *httptest.Server // nil before Listen
}

// Option configures New and Start.
type Option func(*options)

type options struct{ manual bool }

// ManualClock stops cluster time, except for Advance: no lease and no wait ends by itself.
func ManualClock() Option { return func(o *options) { o.manual = true } }

// New returns a cluster that does not listen. It is an http.Handler, and HTTPClient calls it directly. It need not be
// closed.
func New(opts ...Option) *Cluster {
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	c := &Cluster{node: newNode(o.manual), faults: newFaults(), relays: &relays{}}
	var err error
	c.edge, err = httpapi.New(httpapi.Config{Access: httpapi.Access{Open: true, Hosts: []string{"*"}}, Node: nodeID, Version: "test",
		Replica: c.node, Status: c.node.Status, Mappings: anyMapping{}, Relays: c.relays, Caches: caches{c.node},
		Servers: noServers{}, Outbox: noServers{}, Reconciliations: noServers{}, Transactions: noServers{}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err) // an error in the routes, which no caller can cause
	}
	c.edge.SetReady(true, "")
	c.node.lead()
	return c
}

// Start starts a cluster that listens on loopback until t ends, and returns its address.
func Start(t testing.TB, opts ...Option) (*Cluster, string) {
	t.Helper()
	c := New(opts...)
	addr := c.Listen()
	t.Cleanup(c.Close)
	return c, addr
}

// Listen listens on a loopback port until Close, and returns the address, such as http://127.0.0.1:1234. Call it once.
func (c *Cluster) Listen() string {
	c.server = httptest.NewServer(c)
	c.node.listensAt(c.server.Listener.Addr().String())
	return c.server.URL
}

// Close ends all waiting requests, and the server if there is one. Nothing of the cluster runs any more when it
// returns.
func (c *Cluster) Close() {
	c.faults.close()
	ctx, cancel := context.WithTimeout(context.Background(), closeMax)
	defer cancel()
	_ = c.edge.Drain(ctx) // requests that are still running are then canceled
	if c.server != nil {
		c.server.CloseClientConnections()
		c.server.Close()
	}
	c.node.close()
}

// ServeHTTP records the request, applies faults, and serves it.
func (c *Cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.record.note(r)
	c.faults.serve(c.edge.Handler(), w, r)
}
