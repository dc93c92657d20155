package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/pacing"
)

// Behind a load balancer, a keepalive without a response may have reached a frozen node, or the balancer may be busy. The first calls for
// many resends, and the second for patience. A renewal has both: it resends, and takes the first response to any of its attempts.

// urgentAfter is how long a renewal leaves the pace of its resends to the balancer. Less than a third of the TTL may remain then.
const urgentAfter = 4 // TTL / urgentAfter

// renewal holds the state that all attempts of one keepalive share.
type renewal struct {
	urgentAt time.Time
	late     chan lateResponse  // holds the first one
	stop     context.CancelFunc // ends the attempts
}

// lateResponse has arrived after the end of its attempt. It is as valid as any other, because leases count from the sending.
type lateResponse struct {
	reply  reply
	leases api.SessionLeases
}

// renewSessions sends a keepalive for sessions, whose shortest TTL is ttl.
func (c *Client) renewSessions(ids []string, ttl time.Duration, leases *api.SessionLeases) (reply, error) {
	keepalive := c.keepaliveCall("/v1/sessions/keepalive", ttl, api.KeepaliveSessions{IDs: ids}, leases)
	getsLateResponses := c.transport != nil // not with the application's own HTTP client
	if !getsLateResponses || !c.nodes.isBalanced() {
		return c.do(c.life, keepalive)
	}

	ctx, stop := context.WithCancel(c.life)
	defer stop()
	keepalive.renewal = &renewal{urgentAt: time.Now().Add(ttl / urgentAfter), late: make(chan lateResponse, 1), stop: stop}
	keepalive.retryFor = min(c.retryFor, ttl/2) // together with the first attempt, that is the rest of the lease

	rep, err := c.do(ctx, keepalive)
	if err == nil {
		return rep, nil
	}

	select {
	case late := <-keepalive.renewal.late:
		c.noteAttempt(keepalive, late.reply, nil, keepalive.timeout)
		*leases = late.leases
		return late.reply, nil
	default:
		return rep, err
	}
}

// isUrgent is false for a call that is no renewal.
func (r *renewal) isUrgent() bool {
	return r != nil && time.Now().After(r.urgentAt)
}

// acceptLate returns the context for an attempt, whose late success ends the renewal.
func (r *renewal) acceptLate(ctx context.Context, sent time.Time) context.Context {
	return pacing.OnLate(ctx, func(response *http.Response) {
		if response.StatusCode != http.StatusOK {
			return
		}

		late := lateResponse{reply: reply{status: response.StatusCode, sent: sent}}
		body := io.LimitReader(response.Body, answerBytesMax)
		if err := json.NewDecoder(body).Decode(&late.leases); err != nil {
			return
		}

		select {
		case r.late <- late:
			r.stop()
		default:
		}
	})
}
