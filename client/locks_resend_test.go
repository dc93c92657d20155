package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/pacing"
)

const balancedTTL = 10 * time.Second

// lossyPath leads to the nodes in simulated time. The suite platforms has the real load balancer.
type lossyPath struct {
	handshake, latency time.Duration
	loses              int64 // how many of the first keepalives get no response
	status             int
	keepalives         atomic.Int64
}

func (p *lossyPath) dial(_ context.Context, _, addr string) (net.Conn, error) {
	if addr != "balancer:80" {
		return nil, net.ErrClosed
	}

	time.Sleep(p.handshake)
	near, far := net.Pipe()
	go p.serve(far)
	return near, nil
}

func (p *lossyPath) serve(conn net.Conn) {
	const body = `{"sessions": [{"id": "s", "remaining_ms": 10000}]}`
	respond := func() {
		_, _ = fmt.Fprintf(conn, "HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s", p.status, len(body), body)
	}

	for in := bufio.NewReader(conn); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}

		_, _ = io.Copy(io.Discard, r.Body)
		if p.keepalives.Add(1) > p.loses {
			time.AfterFunc(p.latency, respond)
		}
	}
}

// renewOnce renews a lease at the latest time at which the keeper would. It returns how much the lease has gained when it would have ended.
func (p *lossyPath) renewOnce(t *testing.T) time.Duration {
	base := &http.Transport{DialContext: p.dial}
	transport := pacing.New(base, base)
	c, err := New(Config{Addrs: []string{"balancer:80"}, HTTPClient: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	defer time.Sleep(time.Minute) // for the dials under way
	defer c.Close()
	c.transport = transport
	c.now = time.Now
	c.nodes.learn("http://n1:7400")

	l := newLease(time.Now, "s", balancedTTL, time.Now())
	defer l.end(ErrClosed)
	end := l.until
	time.Sleep(balancedTTL / keepalivesPerTTL)
	c.joined.Go(func() { c.keeper.renew([]*kept{{lease: l}}) })
	time.Sleep(time.Until(end))

	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until.Sub(end)
}

func TestKeeper_LeaseOutlivesManyLostKeepalivesBehindABalancer(t *testing.T) {
	t.Parallel()
	for handshake, loses := range map[time.Duration]int64{5 * time.Millisecond: 8, 150 * time.Millisecond: 6} {
		synctest.Test(t, func(t *testing.T) {
			path := &lossyPath{handshake: handshake, loses: loses, status: http.StatusOK}
			if path.renewOnce(t) == 0 {
				t.Errorf("with handshakes of %v, the lease ends after %d keepalives, want it to outlive the loss of %d", handshake, path.keepalives.Load(), loses)
			}
		})
	}
}

func TestKeeper_LateResponseRenewsTheLeaseFromItsOwnRequest(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]time.Duration{http.StatusOK: balancedTTL / keepalivesPerTTL, http.StatusServiceUnavailable: 0} {
		synctest.Test(t, func(t *testing.T) {
			path := &lossyPath{latency: 2 * time.Second, status: status}
			if gained := path.renewOnce(t); gained != want {
				t.Errorf("after late responses with status %d, the lease has gained %v, want %v", status, gained, want)
			}
			if sent := path.keepalives.Load(); want > 0 && sent != 2 {
				t.Errorf("%d keepalives were sent, want only the 2 before the first response", sent)
			}
		})
	}
}
