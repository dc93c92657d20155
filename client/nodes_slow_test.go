package client

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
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
