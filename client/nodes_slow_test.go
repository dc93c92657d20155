package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"time"
)

func TestCall_UsesAConnectionThatTookLongerThanAnAttempt(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte("{}"))
	}))
	defer node.Close()
	const attempt = 50 * time.Millisecond
	slow := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(10 * attempt):
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	}}
	defer slow.CloseIdleConnections()
	c, err := New(Config{Addrs: []string{node.URL}, HTTPClient: &http.Client{Transport: slow}, RequestTimeout: attempt, RetryFor: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 60 {
		if _, err = c.do(t.Context(), call{method: http.MethodGet, path: "/healthz"}); err == nil {
			return
		}
	}
	t.Errorf("no call has got through: %v", err)
}

func TestCall_TimeoutOfTheCallerCostsNoConnection(t *testing.T) {
	t.Parallel()
	ctx, giveUp := context.WithCancel(t.Context())
	returned, idle := make(chan struct{}), make(chan struct{})
	var connections atomic.Int64
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		giveUp()
		<-returned
	}))
	node.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		connections.Add(1)
		return ctx
	}
	node.Start()
	defer node.Close()
	c, err := New(Config{Addrs: []string{node.URL}, RequestTimeout: time.Minute})
	must(t, err)
	defer c.Close()
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{PutIdleConn: func(error) { close(idle) }})
	if err := c.Call(traced, http.MethodGet, "/v1/locks", nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("the call returns %v", err)
	}
	close(returned)
	select {
	case <-idle:
	case <-time.After(time.Minute):
	}
	if err := c.Call(t.Context(), http.MethodGet, "/v1/locks", nil, nil); err != nil || connections.Load() != 1 {
		t.Errorf("the next call returns %v, after %d connections", err, connections.Load())
	}
}

// net/http repeats a request with an idempotency key by itself, and then reports only that its new dial was refused.
func TestCall_ThatANodeReceivedBeforeItDiedHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	node := httptest.NewUnstartedServer(nil)
	node.Config.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			_ = node.Listener.Close()
			panic(http.ErrAbortHandler)
		}
	})
	node.Start()
	defer node.Close()
	c, err := New(Config{Addrs: []string{node.URL}, RequestTimeout: time.Minute, RetryFor: noRetry})
	must(t, err)
	defer c.Close()
	must(t, c.Call(t.Context(), http.MethodGet, "/healthz", nil, nil))
	if err := c.Call(t.Context(), http.MethodPost, "/v1/sessions", struct{}{}, nil); !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("the call returns %v", err)
	}
}

// idleCloser counts how often the idle connections are closed.
type idleCloser struct {
	http.RoundTripper
	closed int
}

func (i *idleCloser) CloseIdleConnections() { i.closed++ }

func TestCall_TimeoutsCloseIdleConnectionsOnlyToALoadBalancer(t *testing.T) {
	t.Parallel()
	for want, addrs := range [][]string{{"n1:1", "n2:1", "n3:1"}, {"balancer:1"}} {
		transport := &idleCloser{}
		c, err := New(Config{Addrs: addrs, HTTPClient: &http.Client{Transport: transport}})
		must(t, err)
		for range 3 {
			c.unanswered("http://"+addrs[0], context.DeadlineExceeded)
		}
		if transport.closed != want {
			t.Errorf("the connections to %v were closed %d times", addrs, transport.closed)
		}
		c.Close()
	}
}
