package httpapi

import (
	"context"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// releaseWithinMs is the time that a holder has by default to release a lock, once it has heard of the revocation.
const releaseWithinMs = 30_000

func (s *Server) revokeLock() operation[api.RevokeLock, api.Taken] {
	return operation[api.RevokeLock, api.Taken]{s: s, name: api.OpRevoke, answer: s.revoked,
		command: func(_ context.Context, c call[api.RevokeLock]) (fsm.Command, error) {
			b := c.body
			revoke := fsm.RevokeLock{Name: b.Name, Token: b.Token, WithinMs: b.WithinMs, Reason: b.Reason, By: b.By, WallMs: wallMs()}

			// Within one TTL, a holder either gets the response to a keepalive, which names the revocation, or its lease ends.
			if revoke.WithinMs == 0 {
				revoke.WithinMs = s.longestTTLMs(b.Name, b.Token) + releaseWithinMs
			}
			return revoke, named("body.name", b.Name)
		},
	}
}

// longestTTLMs returns the longest TTL among the holders of a lock, or that of the holder with a fencing token other than 0.
func (s *Server) longestTTLMs(name string, token uint64) (longest uint64) {
	s.view(func(v view) {
		v.Grants(name, func(g fsm.Grant) bool {
			if session, _ := v.Session(g.Session); token == 0 || g.Token == token {
				longest = max(longest, session.TTLMs)
			}
			return true
		})
	})
	return longest
}

// revoked returns the response to a revocation, with a warning if a holder may not hear of it in time.
func (s *Server) revoked(r fsm.Result) (api.Taken, int) {
	out, status := taken(r)
	s.view(func(v view) {
		for _, asked := range out.Grants {
			var leftMs uint64
			v.Revoked(asked.Session, func(g fsm.Grant) bool {
				if g.Token == asked.Token {
					leftMs = v.until(g.RevokeAt)
				}
				return true
			})

			// A very short deadline has passed by now, and with 0 the response would lack the field.
			out.TakenInMs = max(out.TakenInMs, leftMs, 1)
			if session, _ := v.Session(asked.Session); leftMs < session.TTLMs {
				out.Warning = fmt.Sprintf("a holder may need up to %s to hear of the revocation, so it may still be working when the lock passes on",
					time.Duration(session.TTLMs)*time.Millisecond)
			}
		}
	})
	return out, status
}
