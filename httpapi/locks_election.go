package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// An election is an exclusive lock with a value. These handlers convert between the two.

func asAcquire(b *api.Campaign) (*api.AcquireLocks, error) {
	out := &api.AcquireLocks{Session: b.Session, Owner: b.Owner, WaitMs: b.WaitMs, ClaimMs: b.ClaimMs, LockDelayMs: b.LockDelayMs, Value: b.Value, Ticket: b.Ticket}
	if b.Name == "" && b.Ticket != 0 {
		return out, nil
	}
	if p := checkNewName("body.name", b.Name); p != nil {
		return nil, p
	}
	out.Locks = []api.LockWanted{{Name: b.Name}}
	return out, nil
}

func (s *Server) campaign(ctx context.Context, b *api.Campaign) (*answer[api.Acquired], error) {
	ask, err := asAcquire(b)
	if err != nil {
		return nil, err
	}
	return s.acquire(ctx, ask)
}

func (s *Server) campaignOp() operation[api.Campaign, api.Acquired] {
	return operation[api.Campaign, api.Acquired]{s: s, name: api.OpCampaign, answer: s.acquired,
		command: func(_ context.Context, c call[api.Campaign]) (fsm.Command, error) {
			if c.body.Ticket != 0 {
				return nil, invalid("body.ticket", "a batch cannot resume a candidacy: send the ticket to /v1/elections/campaign")
			}
			ask, err := asAcquire(c.body)
			if err != nil {
				return nil, err
			}
			return acquireCommand(ask)
		},
	}
}

func (s *Server) proclaim() operation[api.Proclaim, nothing] {
	return operation[api.Proclaim, nothing]{s: s, name: api.OpProclaim,
		command: func(_ context.Context, c call[api.Proclaim]) (fsm.Command, error) {
			if p := checkOwnerAndValue("", c.body.Value); p != nil {
				return nil, p
			}
			return fsm.SetLockValue{Session: c.body.Session, Name: c.body.Name, Token: c.body.Token, Value: c.body.Value}, named("body.name", c.body.Name)
		},
	}
}

func (s *Server) resign() operation[api.Resign, nothing] {
	return operation[api.Resign, nothing]{s: s, name: api.OpResign,
		command: func(_ context.Context, c call[api.Resign]) (fsm.Command, error) {
			b := c.body
			if b.To != "" {
				return fsm.HandOffLock{Session: b.Session, Name: b.Name, Token: b.Token, To: b.To}, named("body.name", b.Name)
			}
			return fsm.ReleaseLock{Session: b.Session, Locks: []fsm.HeldLock{{Name: b.Name, Token: b.Token}}}, named("body.name", b.Name)
		},
	}
}

type electionQuery struct {
	Polled
	Name string `query:"name" required:"true" minLength:"1" maxLength:"256"`
}

func (s *Server) getElection(ctx context.Context, in *electionQuery) (*answer[api.Election], error) {
	if p := checkName("query.name", in.Name); p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Read, in.Name); err != nil {
		return nil, err
	}
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	out := &answer[api.Election]{Status: http.StatusOK}
	err := s.poll(ctx, &in.Polled, reading{from: sourcesOf("locks", in.Name), show: func(v view) []string {
		out.Body = v.election(in.Name)
		return []string{in.Name}
	}})
	if err != nil {
		return nil, err
	}
	if leader := out.Body.Leader; leader != nil {
		leader.LeaseRemainingMs, _ = s.rep.LeaseRemaining(leader.Session)
	}
	out.Index = out.Body.Index
	return out, nil
}

// election returns the present state of an election.
func (v view) election(name string) api.Election {
	e := api.Election{Index: v.Revision(), Name: name, Candidates: v.Waiting(name)}
	v.Grants(name, func(g fsm.Grant) bool {
		e.Leader = &api.Leader{Session: g.Session, SessionName: v.sessionName(g.Session), Owner: g.Owner, Token: g.Token, Value: g.Value}
		return false
	})
	return e
}

const observePath = "/v1/elections/observe"

// observeSpec describes the stream of leaders, whose answer is not JSON.
func (s *Server) observeSpec() *huma.Operation {
	op := s.spec(http.MethodGet, observePath, "elections.observe")
	one, longest := 1, api.NameBytesMax
	op.Parameters = []*huma.Param{
		{Name: "name", In: "query", Required: true, Schema: &huma.Schema{Type: huma.TypeString, MinLength: &one, MaxLength: &longest}},
		{Name: "consistency", In: "query", Description: "stale: from the state of whichever node is asked",
			Schema: &huma.Schema{Type: huma.TypeString, Enum: []any{api.Linearizable, api.Stale}}},
	}
	op.Responses["200"] = &huma.Response{
		Description: "Events named leader, each an election, with the index as id: the present one first, then each change. " +
			"A comment follows every second, so a stream that is silent for several seconds is dead.",
		Content: map[string]*huma.MediaType{"text/event-stream": {Schema: s.schemas().Schema(reflect.TypeFor[api.Election](), true, "Election")}},
	}
	return &op
}

// observe streams the leader of an election. The stream ends when this node stops or no longer leads, and the client
// continues with the last id at the next node. The client may miss changes, but not the last one.
func (s *Server) observe(c *gin.Context) {
	name, stale := c.Query("name"), isStale(c.Request)
	if p := checkName("query.name", name); p != nil {
		p.write(c)
		return
	}
	if p := (exchange{c}).who().permit(access.Read, name); p != nil {
		p.write(c)
		return
	}
	var lost <-chan struct{} // never closed if the client accepts a stale state
	if !stale {
		if err := s.fresh(c.Request.Context(), api.Linearizable); err != nil {
			err.(*refusal).write(c)
			return
		}
		var leave func()
		lost, leave = s.leading.await()
		defer leave()
	}
	seen := ""
	s.stream(c, sourcesOf("locks", name), lost, func(out events, beat bool) bool {
		if who, p := s.identify(c.Request); p != nil || who.permit(access.Read, name) != nil {
			return false // its rights have changed
		}
		var e api.Election
		s.view(func(v view) { e = v.election(name) })
		if now := leaderKey(e); now != seen {
			seen = now
			return out.send("leader", e.Index, e)
		}
		return !beat || out.write(": alive\n\n")
	})
}

// leaderKey returns a text that differs for two states of an election if observers must be informed of the difference.
func leaderKey(e api.Election) string {
	if e.Leader == nil {
		return "nobody"
	}
	return fmt.Sprintf("%d %s", e.Leader.Token, e.Leader.Value)
}

// leading wakes all waiting requests when this node no longer leads. It polls only while a request waits.
type leading struct {
	leads func() bool

	mu      sync.Mutex
	waiting int
	lost    chan struct{}
	stop    chan struct{}
}

// await returns a channel that is closed within leadRecheck of this node not leading. leave must be called.
func (l *leading) await() (lost <-chan struct{}, leave func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting++; l.waiting == 1 {
		l.lost, l.stop = make(chan struct{}), make(chan struct{})
		go l.look(l.stop)
	}
	return l.lost, l.leave
}

func (l *leading) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting--; l.waiting == 0 {
		close(l.stop)
	}
}

// look polls until nobody waits any more.
func (l *leading) look(stop chan struct{}) {
	every := time.NewTicker(leadRecheck)
	defer every.Stop()
	for {
		select {
		case <-every.C:
		case <-stop:
			return
		}
		if l.leads() {
			continue
		}
		l.mu.Lock()
		if l.stop == stop {
			close(l.lost)
			l.lost = make(chan struct{})
		}
		l.mu.Unlock()
	}
}
