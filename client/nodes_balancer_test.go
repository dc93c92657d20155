package client

import (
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
