package replica

import (
	"context"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/transport"
)

// votersRows returns the rows of the voters that have published themselves, and the cluster time.
func (r *Replica) votersRows() (rows []fsm.Node, now uint64) {
	voters := r.voters()
	r.View(func(s *fsm.State) {
		now = s.Now()
		for _, v := range voters {
			if n, known := s.Node(string(v.ID)); known {
				rows = append(rows, n)
			}
		}
	})
	return rows, now
}

// Ports returns the HTTP addresses of the voters.
func (r *Replica) Ports() map[string]string {
	rows, _ := r.votersRows()
	ports := map[string]string{}
	for _, n := range rows {
		ports[n.ID] = n.HTTPAddr
	}
	return ports
}

// PortWithin returns how long a node's HTTP port may take to answer before it counts as unreachable. An operator who has
// raised the election timeout expects slow machines or a slow network.
func (r *Replica) PortWithin() time.Duration { return max(time.Second, r.cfg.ElectionTimeout) }

// Survey asks all voters what they reach, in parallel. It works on any node, and without a leader.
func (r *Replica) Survey(ctx context.Context, q reach.Question) reach.Survey {
	ctx, cancel := context.WithTimeout(ctx, q.Within+statusTimeout)
	defer cancel()

	var (
		calls  sync.WaitGroup
		mu     sync.Mutex
		survey = reach.Survey{}
	)
	rows, now := r.votersRows()
	for _, n := range rows {
		calls.Go(func() {
			report, answered := r.askProbe(ctx, n, q)
			if !answered {
				return
			}
			report.Resting = report.Resting || n.LeavingUntil > now
			mu.Lock()
			defer mu.Unlock()
			survey[n.ID] = report
		})
	}

	calls.Wait()
	return survey
}

func (r *Replica) askProbe(ctx context.Context, n fsm.Node, q reach.Question) (report reach.Report, answered bool) {
	var err error
	if n.ID == r.cfg.NodeID {
		report, err = r.answerProbe(ctx, r.self(), q)
	} else {
		report, err = ask[reach.Report](ctx, r.transport, Peer{ID: n.ID, Addr: r.addresses.locate(n.ID, n.PeerAddr)}, callProbe, q)
	}
	return report, err == nil
}

func (r *Replica) answerProbe(ctx context.Context, _ transport.Peer, q reach.Question) (reach.Report, error) {
	if r.cfg.Probe == nil {
		return reach.Report{}, &RefusedError{Code: "unsupported", Detail: "this node does not probe"}
	}
	report := r.cfg.Probe(ctx, q)
	report.Append, _ = r.Pace()
	return report, nil
}
