package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/pacing"
)

// A machine that dies resets no connection, so a request that waits there looks like one that waits at a healthy node.
// The client therefore expects signs of life. Most waits bring their own: a parked request is short and is sent again,
// and a stream has a heartbeat. That also works through a load balancer. For all other waits, the client probes a node
// from which it has heard nothing for a while, and ends every wait there if the probe fails.

const (
	// parkShort is how long a request waits at a node. A longer wait is a series of such requests.
	parkShort = 1500 * time.Millisecond
	// parkLong takes its place while the client has shortParksMax waits, which bounds the requests of a busy client.
	parkLong      = 20 * time.Second
	shortParksMax = 64
	// quietMax is how long a node with waits may say nothing before it is probed.
	quietMax = 2 * time.Second
	// probeEvery is the shortest time between two probes of a node.
	probeEvery = time.Second
	// reconnectEvery is the shortest time between two closings of the idle connections. On an overloaded machine, every
	// attempt would otherwise need a handshake.
	reconnectEvery = 15 * time.Second
)

// errSilent ends the waits at a node that gives no sign of life.
var errSilent = errors.New("client: the node gives no sign of life")

// signLateMax returns how late a sign of life may be.
func (c *Client) signLateMax() time.Duration { return c.requestTimeout / 2 }

// wait is a parked request or a stream.
type wait struct {
	end   context.CancelCauseFunc
	check *time.Timer // nil if the wait causes no probes
}

// park returns how long the next request may wait at its node.
func (n *nodes) park() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isBalancedLocked() {
		stretched := parkShort * time.Duration(n.waits) / balancedParksMax
		return jittered(min(max(parkShort, stretched), parkLong))
	}
	if n.waits >= shortParksMax {
		return jittered(parkLong)
	}
	return jittered(parkShort)
}

// watch registers a wait until leave is called. It calls end if a probe of the node fails. With probes, it also has the
// node probed whenever that has been quiet for too long.
func (n *nodes) watch(addr string, probes bool, end context.CancelCauseFunc) (leave func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at, w := n.nodeLocked(addr), &wait{end: end}
	at.waits[w] = struct{}{}
	n.waits++
	if probes && n.hasOtherLocked(addr) {
		w.check = time.AfterFunc(quietMax, func() { n.check(at, w) })
	}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(at.waits, w)
		n.waits--
		if w.check != nil {
			w.check.Stop()
		}
	}
}

// check probes the node of a wait if it has been quiet for too long, and sets the time of the next check.
func (n *nodes) check(at *node, w *wait) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, waiting := at.waits[w]; !waiting {
		return
	}
	next := quietMax - time.Since(at.heard)
	if next <= 0 {
		n.probeLocked(at, probeEvery)
		next = probeEvery
	}
	w.check.Reset(next)
}

// probeLocked starts a probe, unless one is under way or the last one ended less than gap ago.
func (n *nodes) probeLocked(at *node, gap time.Duration) {
	if n.closed || at.probing || time.Since(at.probed) < gap {
		return
	}
	at.probing = true
	n.startProbe(at)
}

// probe asks a node for a sign of life. Nodes of all releases answer this request by themselves.
func (c *Client) probe(at *node) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.life, c.signLateMax())
	defer cancel()
	alive := false
	defer func() { c.nodes.probeEnded(at, began, alive) }()
	ctx = pacing.With(ctx, pacing.Options{KeepFor: lateAnswerMax})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.addr+"/healthz", nil)
	if err != nil {
		return
	}
	response, err := c.http.Do(req)
	if err != nil {
		return
	}
	closeBody(response.Body)
	alive = response.StatusCode < http.StatusInternalServerError // a proxy may answer for a dead node
	if alive {
		c.nodes.heard(at.addr)
		c.nodes.learn(response.Header.Get(api.HeaderLeader))
	}
}

// probeEnded ends the waits at a node that has answered neither the probe nor anything else since the probe began.
func (n *nodes) probeEnded(at *node, began time.Time, alive bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at.probing, at.probed = false, time.Now()
	if alive || at.heard.After(began) || n.closed {
		return
	}
	at.suspect = true
	n.leaveLocked(at.addr)
	for w := range at.waits {
		w.end(errSilent)
	}
}

// unanswered notes that a connection to a node failed. After silence it also closes the idle connections, because a
// load balancer may have connected them to the same dead node. A node that the client calls directly may only be slow, so
// its silence costs no connection until the whole cluster counts as away.
func (c *Client) unanswered(addr string, err error) {
	undialed := errors.Is(err, pacing.ErrNoConnection)
	if undialed && c.nodes.justHeard(addr) { // the request has only waited behind the other dials of this client
		return
	}
	away := c.outage.present().Err() != nil
	idleMayBeDead := away || !c.nodes.areDirect()
	silent := timedOut(err) && !undialed
	c.nodes.suspect(addr)
	if silent && idleMayBeDead && c.nodes.mayReconnect() {
		c.http.CloseIdleConnections()
	}
}

func (n *nodes) justHeard(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.nodeLocked(addr).heard) < justHeard
}

// areDirect reports whether the configured addresses seem to be nodes, and not load balancers.
func (n *nodes) areDirect() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.areDirectLocked()
}

func (n *nodes) areDirectLocked() bool {
	const smallestCluster = 3
	return n.direct || len(n.addrs) >= smallestCluster
}

// mayReconnect reports whether the idle connections may be closed now, and counts it if so.
func (n *nodes) mayReconnect() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.reconnected) < reconnectEvery {
		return false
	}
	n.reconnected = time.Now()
	return true
}

func timedOut(err error) bool {
	var failed net.Error
	return errors.Is(err, errSilent) || errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &failed) && failed.Timeout())
}
