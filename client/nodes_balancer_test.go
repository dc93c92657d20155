package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBalancer_ResendsEarlyOnlyWhileOtherRequestsAreQuick(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const usual = 3 * time.Second
		n, _ := newNodes([]string{"balancer:80"}, false)
		n.startProbe = func(*node) {}
		want := func(when string, timeout time.Duration) {
			if got := n.resendAfter(usual); got != timeout {
				t.Errorf("%s, the timeout is %v, want %v", when, got, timeout)
			}
		}

		want("before any response", usual)
		n.learn("http://n1:7400")
		want("behind a balancer", resendAfterMin)

		n.noteLatency(resendAfterMin, false)
		time.Sleep(resendFor + time.Millisecond)
		want("after a long silence", usual)
		n.noteLatency(400*time.Millisecond, true)
		want("after one slow response", resendAfterMin)
		n.noteLatency(1300*time.Millisecond, true)
		want("after a slower one", 1600*time.Millisecond)

		n.heard("http://n1:7400")
		n.learn("http://n1:7400")
		want("with a direct connection to the leader", usual)
	})
}

func TestBalancer_SlowHandshakeDelaysTheResend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, _ := newNodes([]string{"balancer:80"}, false)
		n.startProbe = func(*node) {}
		n.learn("http://n1:7400")

		const ms = time.Millisecond
		for _, c := range []struct{ handshake, parks, want time.Duration }{
			{0, 0, 500 * ms},
			{10 * ms, time.Second, 1510 * ms},
			{200 * ms, 0, 1800 * ms},
		} {
			began := time.Now()
			ctx, stop := n.withResendTimer(t.Context(), c.parks, 3*time.Second, false)
			time.Sleep(c.handshake)
			httptrace.ContextClientTrace(ctx).GotConn(httptrace.GotConnInfo{})
			<-ctx.Done()
			stop()

			if took, cause := time.Since(began), context.Cause(ctx); took != c.want || !errors.Is(cause, errPresumedLost) {
				t.Errorf("after a handshake of %v, the attempt ends after %v with %q, want a resend after %v", c.handshake, took, cause, c.want)
			}
		}
	})
}

// frozenNode takes each request on a ready connection, and records how long its caller waits.
type frozenNode struct{ waits []time.Duration }

func (f *frozenNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return nil, errors.New("probes do not reach the leader")
	}

	began := time.Now()
	if gotConn := httptrace.ContextClientTrace(r.Context()).GotConn; gotConn != nil {
		gotConn(httptrace.GotConnInfo{})
	}
	<-r.Context().Done()
	f.waits = append(f.waits, time.Since(began))
	return nil, r.Context().Err() // as over HTTP/2
}

func TestBalancer_KeepaliveGetsItsFullTimeoutOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		node := &frozenNode{}
		c, err := New(Config{Addrs: []string{"balancer:80"}, HTTPClient: &http.Client{Transport: node}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.nodes.learn("http://n1:7400")

		_, err = c.do(t.Context(), c.keepaliveCall("/v1/sessions/keepalive", 12*time.Second, nil, nil))
		if err == nil || strings.Contains(err.Error(), context.Canceled.Error()) {
			t.Errorf("got %v, want a timeout", err)
		}

		want := []time.Duration{2 * time.Second, resendAfterMin, resendAfterMin}
		if len(node.waits) < len(want) || !slices.Equal(node.waits[:len(want)], want) {
			t.Errorf("the attempts took %v, want them to begin with %v", node.waits, want)
		}
	})
}
