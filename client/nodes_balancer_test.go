package client

import (
	"context"
	"errors"
	"net/http/httptrace"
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
			ctx, stop := n.withResendTimer(t.Context(), c.parks, 3*time.Second)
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
