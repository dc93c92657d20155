package client

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"time"
)

// A load balancer sends some requests to a frozen node until its checks notice that. The client cannot avoid that node, and a
// probe would reach another one. It treats such a request as TCP treats a lost packet: if the response takes much longer than
// recent ones did, it sends the request again. A cluster that is slow as a whole gets the full timeouts.
//
// Each resend needs a new connection, so resends could overload the balancer, and then cause further ones. The time that a request has
// waited for its connection shows how busy the balancer is, and delays its resend, unless a lease is about to end (see renewal).

const (
	resendAfterMin      = 500 * time.Millisecond
	resendUrgentAfter   = 250 * time.Millisecond
	resendLatencyFactor = 4
	resendConnectFactor = 8 // the balancer may need a handshake of its own before it sends the request on
	// resendFor is how long requests are resent early while none gets a response. A third of them may be lost, so in a fleet
	// some clients lose five in a row.
	resendFor = 6 * time.Second
	// balancedParksMax replaces shortParksMax behind a load balancer, where only its own response shows that a wait is alive. With
	// more waits, each lasts longer in proportion.
	balancedParksMax = 512
)

// errPresumedLost ends an attempt before its timeout, so that it can be resent.
var errPresumedLost = fmt.Errorf("the response is overdue: %w", context.DeadlineExceeded)

// balancer is what the client knows about a load balancer. nodes.mu guards its fields.
type balancer struct {
	hidesLeader bool          // a response has named a leader that is none of the configured addresses
	latency     time.Duration // a moving average, so that a single slow response does not delay the resends
	silentSince time.Time     // the first timeout after the last response, or zero
}

func (n *nodes) isBalanced() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isBalancedLocked()
}

// isBalancedLocked reports whether requests seem to go through a load balancer.
func (n *nodes) isBalancedLocked() bool {
	return n.balancer.hidesLeader && n.leader == "" && !n.areDirectLocked()
}

// resendAfter returns the timeout for an attempt at a call that nodes answer from memory.
func (n *nodes) resendAfter(usual time.Duration) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()

	b := &n.balancer
	allAreSlow := !b.silentSince.IsZero() && time.Since(b.silentSince) > resendFor
	if !n.isBalancedLocked() || allAreSlow {
		return usual
	}
	return min(usual, max(resendAfterMin, resendLatencyFactor*b.latency))
}

// withResendTimer returns the context for such an attempt, which ends with errPresumedLost when a resend is due. An urgent
// attempt does not wait longer for a slow balancer, so its caller must accept late responses.
func (n *nodes) withResendTimer(ctx context.Context, parks, usual time.Duration, isUrgent bool) (_ context.Context, stop func()) {
	after := n.resendAfter(usual)
	if after >= usual {
		return ctx, func() {}
	}

	began := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	startTimer := func(httptrace.GotConnInfo) {
		patience := max(after, resendConnectFactor*time.Since(began))
		if isUrgent {
			patience = resendUrgentAfter
		}

		timer := time.AfterFunc(parks+patience, func() { cancel(errPresumedLost) })
		context.AfterFunc(ctx, func() { timer.Stop() })
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: startTimer}), func() { cancel(nil) }
}

// noteLatency records the result of such an attempt. took does not include the time that the request may wait at the node.
func (n *nodes) noteLatency(took time.Duration, responded bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	b := &n.balancer
	switch {
	case responded:
		b.latency += (took - b.latency) / 4
		b.silentSince = time.Time{}
	case b.silentSince.IsZero():
		b.silentSince = time.Now()
	}
}
