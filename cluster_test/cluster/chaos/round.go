package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/history"
)

const (
	ttl         = 1500 * time.Millisecond
	renewEvery  = ttl / 3
	renewWithin = ttl / 3
	lookWithin  = 20 * time.Second
	looks       = 2 // how often the locks are read during a round
	lookAfter   = 400 * time.Millisecond
)

// kind is the kind of work that a round does.
type kind struct {
	name    string
	clients int
	steps   int // at most, for each client
	names   int
	modes   []history.Mode
	counts  bool // reentrant locks, which count the acquires of each owner
	tickets bool // clients always wait, and use tickets
}

var kinds = []kind{
	{name: "exclusive", clients: 4, steps: 4, names: 1, modes: []history.Mode{history.Exclusive}},
	{name: "shared", clients: 4, steps: 4, names: 1, modes: []history.Mode{history.Exclusive, history.Shared, history.Shared}},
	{name: "permits", clients: 4, steps: 4, names: 1, modes: []history.Mode{history.Permits}},
	{name: "several names", clients: 4, steps: 3, names: 3, modes: []history.Mode{history.Exclusive, history.Exclusive, history.Shared}},
	{name: "reentrant", clients: 3, steps: 3, names: 1, modes: []history.Mode{history.Exclusive}, counts: true},
	{name: "queue", clients: 5, steps: 2, names: 1, modes: []history.Mode{history.Exclusive}, tickets: true},
}

// limit is the number of permits of a semaphore.
const limit = 3

// round is a few clients that compete for locks which no other round uses.
type round struct {
	run    *run
	kind   kind
	number uint64
	record *history.Recorder
	access *access
	names  []string

	mu       sync.Mutex
	live     []string // sessions that are kept alive
	sessions []string // all sessions of the round
}

func newRound(r *run, n uint64) *round {
	p := &round{run: r, kind: kinds[n%uint64(len(kinds))], number: n, record: history.NewRecorder(r.began)}
	for i := range p.kind.names {
		p.names = append(p.names, fmt.Sprintf("chaos/%d/%d/%c", r.o.Seed, n, 'a'+i))
	}
	return p
}

// chance returns the random numbers of one part of the round.
func (p *round) chance(part int) *rand.Rand {
	return rand.New(rand.NewPCG(p.run.o.Seed, p.number<<8|uint64(part)))
}

// play performs the round. It returns after all clients have finished, the final state was read, and the round's token
// was revoked.
func (p *round) play(ctx context.Context) {
	if p.access = newAccess(ctx, p.run, p.number); p.access == nil {
		return
	}
	keeping, stop := context.WithCancel(ctx)
	var keeper, clients sync.WaitGroup
	keeper.Go(func() { p.keep(keeping) })
	for i := range p.kind.clients {
		clients.Go(func() { newClient(p, i).live(ctx) })
	}
	observer := newClient(p, p.kind.clients)
	for range looks {
		rest(ctx, time.Duration(observer.rng.Int64N(int64(lookAfter))))
		observer.look(ctx)
		p.access.renew(ctx)
	}
	clients.Wait()
	stop()
	keeper.Wait()
	p.renew(ctx, observer.node(), p.silent()) // finds out which silent sessions have expired
	observer.look(ctx)
	p.access.revoke(ctx, p.record)
}

func (p *round) opened(session string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.live, p.sessions = append(p.live, session), append(p.sessions, session)
}

// silence stops the keepalives of a session.
func (p *round) silence(session string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.live = slices.DeleteFunc(p.live, func(s string) bool { return s == session })
}

func (p *round) alive() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.live)
}

// silent returns the sessions that their clients did not close.
func (p *round) silent() (out []string) {
	closed := map[string]bool{}
	for _, o := range p.record.History().Ops {
		closed[o.Session] = closed[o.Session] || o.Kind == history.Finish
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sessions {
		if !closed[s] {
			out = append(out, s)
		}
	}
	return out
}

// peer returns a random session of the round, for a hand-off.
func (p *round) peer(rng *rand.Rand) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sessions[rng.IntN(len(p.sessions))]
}

// keep renews the live sessions together. If a node does not answer, it asks the next one.
func (p *round) keep(ctx context.Context) {
	ticker := time.NewTicker(renewEvery)
	defer ticker.Stop()
	nodes := slices.Clone(p.run.c.Nodes)
	for at := int(p.number); ; {
		if ids := p.alive(); len(ids) > 0 && !p.renew(ctx, nodes[at%len(nodes)], ids) {
			at++
			rest(ctx, retryEvery)
			if ctx.Err() == nil {
				continue
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// renew sends one keepalive for several sessions. It returns false if the outcome is unknown.
func (p *round) renew(ctx context.Context, to *harness.Node, ids []string) bool {
	if len(ids) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, renewWithin)
	defer cancel()
	sent := p.record.Now()
	answer, err := p.access.by.Load().Send(ctx, to, harness.Request{Method: http.MethodPost, Path: "/v1/sessions/keepalive", Body: api.KeepaliveSessions{IDs: ids}})
	if err != nil {
		return false
	}
	var leases api.SessionLeases
	if answer.Into(&leases) != nil {
		return false
	}
	for _, l := range leases.Sessions {
		if l.Gone {
			p.silence(l.ID)
			p.record.Add(history.Op{Kind: history.Renew, Session: l.ID, Outcome: history.Gone, Call: sent})
		} else {
			p.record.Renewed(l.ID, time.Duration(l.TTLMs)*time.Millisecond, sent)
		}
	}
	return true
}
