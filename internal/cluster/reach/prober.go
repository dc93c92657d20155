package reach

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	dialMax        = 5 * time.Second
	idleMax        = 10 * time.Second
	answerBytesMax = 4 << 10

	restMin    = 30 * time.Second
	restMax    = 16 * time.Minute
	restForget = time.Hour // without a transfer of the leadership, after which the next rest is the shortest again
)

// Prober answers questions for one node. Its methods may be called concurrently.
type Prober struct {
	// Identify returns a text that all nodes get from the same server, whatever their addresses for it. It is set before the
	// first use, and may be nil.
	Identify func(context.Context, Server) (string, error)
	// ConfigFile is the path of the node's configuration, for advice. It is set before the first use, and may be empty.
	ConfigFile string
	// Accounts returns [Report.Accounts]. It is set before the first use, and may be nil.
	Accounts func() map[string][]string

	others  atomic.Pointer[map[Server][]string] // see OtherServer
	lacking atomic.Pointer[[]LackingAccount]

	node string
	ping func(context.Context, Server) error
	http *http.Transport

	mu         sync.Mutex
	handedOver time.Time
	rest       time.Duration
}

// NewProber returns the prober of a node. dial connects to another node's HTTP port, with TLS if that needs it, and ping
// asks a server for a sign of life.
func NewProber(node string, dial func(context.Context, string) (net.Conn, error), ping func(context.Context, Server) error) *Prober {
	dialPort := func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialMax) // net/http lets a dial outlive its request
		defer cancel()
		return dial(ctx, addr)
	}
	return &Prober{node: node, ping: ping, http: &http.Transport{DialContext: dialPort, IdleConnTimeout: idleMax}}
}

// Close closes the connections to other nodes.
func (p *Prober) Close() { p.http.CloseIdleConnections() }

// Probe tries everything in the question at once.
func (p *Prober) Probe(ctx context.Context, q Question) Report {
	ctx, cancel := context.WithTimeout(ctx, q.Within)
	defer cancel()

	report := Report{Ports: map[string]bool{}, Identities: map[string]string{}, Resting: p.resting(), ConfigFile: p.ConfigFile}
	if p.Accounts != nil {
		report.Accounts = p.Accounts()
	}
	var (
		probes sync.WaitGroup
		mu     sync.Mutex
	)

	for node, addr := range q.Ports {
		if node == p.node {
			continue
		}
		probes.Go(func() {
			answers := p.portAnswers(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			report.Ports[node] = answers
		})
	}

	for _, server := range q.Servers {
		probes.Go(func() {
			if p.ping(ctx, server) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			report.Servers = append(report.Servers, server)
		})
	}

	for _, server := range q.Identify {
		probes.Go(func() {
			if identity := p.identity(ctx, server); identity != "" {
				mu.Lock()
				defer mu.Unlock()
				report.Identities[server.String()] = identity
			}
		})
	}

	probes.Wait()
	return report
}

// portAnswers sends a whole request, because the system accepts connections also for a process that does not answer.
func (p *Prober) portAnswers(ctx context.Context, addr string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/healthz", nil)
	if err != nil {
		return false
	}
	request.Header.Set(api.HeaderForwarded, p.node)
	answer, err := p.http.RoundTrip(request)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(answer.Body, answerBytesMax)) // so that the connection is used again
	return answer.StatusCode < http.StatusInternalServerError               // a proxy answers 502 for a node that it cannot reach
}

// beginRest notes that this node hands over, and returns how long it will not be chosen.
func (p *Prober) beginRest() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.handedOver) > restForget {
		p.rest = 0
	}
	p.handedOver, p.rest = time.Now(), min(max(2*p.rest, restMin), restMax)
	return p.rest
}

func (p *Prober) resting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.handedOver) < p.rest
}
