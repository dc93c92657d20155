package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (s *Server) openSession() operation[api.OpenSession, api.Session] {
	return operation[api.OpenSession, api.Session]{s: s, name: api.OpOpenSession,
		command: func(_ context.Context, c call[api.OpenSession]) (fsm.Command, error) {
			if c.body.Name != "" {
				if p := checkNewName("body.name", c.body.Name); p != nil {
					return nil, p
				}
			}
			return fsm.OpenSession{ID: randomID(), Name: c.body.Name, TTLMs: c.body.TTLMs}, nil
		},
		answer: func(r fsm.Result) (api.Session, int) {
			return api.Session{ID: r.Session.ID, TTLMs: r.Session.TTLMs, EndsWithinMs: endsWithin(r.Session.TTLMs)}, http.StatusOK
		},
	}
}

func (s *Server) closeSession() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpCloseSession,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.CloseSession{ID: c.subject}, nil
		},
	}
}

// keepaliveSessions renews sessions in the leader's memory, once a majority has confirmed the leader. Nothing is
// written to the log.
func (s *Server) keepaliveSessions(ctx context.Context, in *api.KeepaliveSessions) (*answer[api.SessionLeases], error) {
	for _, id := range in.IDs {
		if p := checkID("body.ids", id); p != nil {
			return nil, p
		}
	}
	leases, err := s.rep.Keepalive(ctx, s.own(ctx, in.IDs))
	s.takeTurn()
	if err != nil {
		return nil, outcomeOf(err)
	}
	out := &answer[api.SessionLeases]{Status: http.StatusOK, Index: s.revision()}
	for i, l := range leases {
		out.Body.Sessions = append(out.Body.Sessions, api.SessionLease{ID: in.IDs[i], Gone: l.Gone, TTLMs: l.TTLMs, RemainingMs: l.RemainingMs})
	}
	s.addLocks(out.Body.Sessions)
	return out, nil
}

// own returns the ids, with "" in place of sessions that belong to another access token. For the caller they do not
// exist.
func (s *Server) own(ctx context.Context, ids []string) []string {
	who, out := exchangeOf(ctx).who(), slices.Clone(ids)
	s.rep.View(func(st *fsm.State) {
		for i, id := range ids {
			if have, ok := st.Session(id); ok && have.Token != who.Token {
				out[i] = ""
			}
		}
	})
	return out
}

// endsWithin returns the guaranteed time after which a session has ended: G5 in docs/guarantees.md.
func endsWithin(ttlMs uint64) uint64 { return 2 * ttlMs }

// heldTokensMax limits the tokens in the answer to one keepalive, and so its size to less than 2 MiB.
const heldTokensMax = 100_000

// addLocks adds to each session the locks that it holds, and those that it is asked to release.
func (s *Server) addLocks(leases []api.SessionLease) {
	room := heldTokensMax
	s.view(func(v view) {
		for i := range leases {
			l := &leases[i]
			if l.Gone { // it may exist, but belong to another access token
				continue
			}
			l.Revoked, l.Held = revokedOf(v, l.ID), heldOf(v, l.ID, room)
			if l.Held != nil {
				room -= len(l.Held.Tokens)
			}
		}
	})
}

// heldOf returns the grants of a session, or nil if it has more than room.
func heldOf(v view, session string, room int) *api.Held {
	if v.HoldingsOf(session) > room {
		return nil
	}
	return &api.Held{Tokens: v.TokensOf(session), UpTo: v.Token()}
}

func revokedOf(v view, session string) (out []api.Revocation) {
	v.Revoked(session, func(g fsm.Grant) bool {
		out = append(out, api.Revocation{Name: g.Name, Token: g.Token, TakenInMs: v.until(g.RevokeAt), Reason: g.RevokeReason})
		return len(out) < api.QueueShownMax
	})
	return out
}

func (s *Server) findSession(v view, id string) (api.Session, uint64, fsm.Code) {
	have, ok := v.Session(id)
	if !ok {
		return api.Session{}, 0, fsm.CodeSessionNotFound
	}
	return s.sessionOf(v, have), 0, ""
}

type sessionListing struct{ Named }

func (q *sessionListing) concerns(v view, id string) bool {
	have, ok := v.Session(id)
	return !ok || strings.HasPrefix(have.Name, q.Prefix)
}

func (s *Server) listSessions(v view, q *sessionListing, p *page) api.Sessions {
	out := api.Sessions{Sessions: []api.Session{}}
	v.Sessions(p.after, func(have fsm.Session) bool {
		take, further := p.row(have.ID, strings.HasPrefix(have.Name, q.Prefix))
		if take {
			out.Sessions = append(out.Sessions, sized(p, s.sessionOf(v, have)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func (s *Server) sessionOf(v view, have fsm.Session) api.Session {
	out := api.Session{ID: have.ID, Name: v.sessionName(have.ID), TTLMs: have.TTLMs,
		EndsWithinMs: endsWithin(have.TTLMs), Instance: have.Instance,
		Locks: v.HoldingsOf(have.ID), Waits: v.WaitsOf(have.ID)}
	out.RemainingMs, _ = s.rep.LeaseRemaining(have.ID)
	return out
}

func (s *Server) revision() uint64 {
	var n uint64
	s.rep.View(func(st *fsm.State) { n = st.Revision() })
	return n
}

// checkNewName is checkName for new names. It also refuses invisible characters, so that no name looks like another
// one. A lock that already has such a name can still be released.
func checkNewName(field, name string) *refusal {
	if p := checkName(field, name); p != nil {
		return p
	}
	if unseen := text.Unseen(name); unseen != "" {
		return invalid(field, unseen)
	}
	return nil
}

// checkName checks a name of a lock, session or instance. The schema limits the number of characters, checkName the
// number of bytes.
func checkName(field, name string) *refusal {
	if name == "" || len(name) > api.NameBytesMax || !utf8.ValidString(name) {
		return invalid(field, "must have 1 to 256 bytes of valid UTF-8")
	}
	for _, r := range name {
		if unicode.IsControl(r) {
			return invalid(field, fmt.Sprintf("contains the control character %U", r))
		}
	}
	return nil
}
