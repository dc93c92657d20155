package client

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/pacing"
	"github.com/quiescehq/quiesce/client/token"
)

const (
	requestTimeoutDefault = 3 * time.Second
	retryForDefault       = 15 * time.Second
	clientIDBytes         = 12 // random; part of every operation, so it is as short as safe uniqueness allows

	connsPerNode = 64 // idle connections that are kept
	idleTimeout  = 90 * time.Second
	dialTimeout  = 2 * time.Second
)

// ErrConfig means that a Config cannot work.
var ErrConfig = errors.New("client: configuration")

// Config describes where the cluster is and how long calls are retried. Only Addrs is required.
type Config struct {
	Addrs          []string      // host:port or base URL of some nodes; the client finds the leader from any of them
	ClientID       string        // identifies this process in idempotency keys; by default random. Two processes must never share it
	Token          string        // access token; by default that of QUIESCE_TOKEN or of the file at QUIESCE_TOKEN_FILE
	HTTPClient     *http.Client  // nil: a client with connections of its own. Its Timeout should be 0, because attempts have their own. It does not send Token, and its dials are not paced
	Logger         *slog.Logger  // nil: silent
	RequestTimeout time.Duration // of the first attempt, 0 for 3 s; it doubles after each attempt that got no answer in time. A request that waits at a node has its waiting time and half of this
	RetryFor       time.Duration // how long a call is retried after its first failed attempt; 0 for 15 s, or about 5 s for short calls such as TryLock and Enqueue
}

// Client calls a Quiesce cluster. It is safe for concurrent use. End it with Close.
type Client struct {
	id             string
	http           *http.Client
	transport      *pacing.Transport // nil if the application has supplied the HTTP client
	nodes          *nodes
	tokenless      bool // requests carry no access token
	keys           *keys
	outage         *outage
	log            *slog.Logger
	silent         bool             // it has no logger, so only an error can tell of a refusal
	now            func() time.Time // leaseNow outside tests
	requestTimeout time.Duration
	retryFor       time.Duration
	batches        *batches // of locks and sessions
	events         *batches // separate, so that a backlog of events does not delay locks
	later          *batches // of events that a Sync keeps: the Sync sends them again, so each request is retried only briefly
	nudges         *nudger
	barriers       *barrierQueues
	keeper         *keeper
	candidacies    candidacies
	local          *localLocks   // nil unless Join has found no cluster in development
	owners         atomic.Uint64 // last one drawn
	reclaims       chan struct{} // limits the goroutines of reclaim

	life   context.Context
	end    context.CancelCauseFunc
	joined sync.WaitGroup
}

// New returns a client. It does not connect before the first call.
func New(c Config) (*Client, error) {
	access, err := c.access()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	nodes, err := newNodes(c.Addrs, access.Pinned())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if c.ClientID == "" {
		c.ClientID = randomID()
	}
	if len(c.ClientID) > api.IdempotencyClients || strings.ContainsFunc(c.ClientID, notInClientID) {
		return nil, fmt.Errorf("%w: ClientID must be at most %d visible ASCII characters but slash, quote and backslash", ErrConfig, api.IdempotencyClients)
	}
	if c.RequestTimeout < 0 || c.RetryFor < 0 {
		return nil, fmt.Errorf("%w: RequestTimeout and RetryFor must not be negative", ErrConfig)
	}
	cl := &Client{
		id: c.ClientID, http: c.HTTPClient, nodes: nodes, tokenless: c.HTTPClient == nil && access == nil, keys: newKeys(), log: c.Logger, now: leaseNow,
		requestTimeout: orDefault(c.RequestTimeout, requestTimeoutDefault), retryFor: orDefault(c.RetryFor, retryForDefault),
	}
	cl.outage = newOutage(c)
	if cl.http == nil {
		cl.transport = newTransport(access)
		cl.http = &http.Client{Transport: cl.transport, CheckRedirect: refuseRedirect}
	}
	if cl.log == nil {
		cl.log = slog.New(slog.DiscardHandler)
		cl.silent = true
	}
	cl.life, cl.end = context.WithCancelCause(context.Background())
	nodes.startProbe = func(at *node) { cl.joined.Go(func() { cl.probe(at) }) }
	cl.batches = &batches{client: cl, retryFor: cl.retryFor}
	cl.events = &batches{client: cl, retryFor: cl.retryFor}
	cl.later = &batches{client: cl, retryFor: patience}
	cl.nudges = &nudger{client: cl, sources: map[string]*nudges{}}
	cl.barriers = &barrierQueues{client: cl, queues: map[barrierKind]*barrierQueue{}}
	cl.reclaims = make(chan struct{}, reclaimsMax)
	cl.keeper = newKeeper(cl)
	return cl, nil
}

// access returns the source of the client's token, or nil if it has none.
func (c Config) access() (*token.Source, error) {
	switch {
	case c.HTTPClient != nil:
		return nil, nil
	case c.Token == "":
		return token.FromEnv()
	}
	t, err := token.Parse(c.Token)
	if err != nil {
		return nil, fmt.Errorf("Token: %w", err)
	}
	return token.Fixed(t), nil
}

// ErrClosed is the cause of calls that Close has ended.
var ErrClosed = errors.New("client: closed")

// Close ends the calls that run in the background and waits for them. Close sessions and leave before it.
func (c *Client) Close() {
	c.batches.close()
	c.events.close()
	c.later.close()
	c.nudges.close()
	c.barriers.close()
	c.keeper.close()
	c.nodes.close()
	c.outage.close()
	c.end(ErrClosed)
	c.joined.Wait()
	if c.transport != nil {
		c.transport.Close()
	}
	c.http.CloseIdleConnections()
}

func orDefault(d, other time.Duration) time.Duration {
	if d == 0 {
		return other
	}
	return d
}

func notInClientID(r rune) bool { return r <= ' ' || r > '~' || r == '/' || r == '"' || r == '\\' }

// nextOwner returns a new owner for each attempt to take a lock. Callers of one session then wait for each other, and
// the cluster can find deadlocks between them.
func (c *Client) nextOwner() string { return strconv.FormatUint(c.owners.Add(1), 36) }

func randomID() string {
	var id [clientIDBytes]byte
	_, _ = rand.Read(id[:]) // never fails: the runtime ends the process if the system has no randomness
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// newTransport returns a transport that keeps more idle connections per node than the default of two, with which nearly
// each concurrent call would open and close one.
func newTransport(access *token.Source) *pacing.Transport {
	base := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		DialTLSContext:      new(tls.Dialer).DialContext, // so that the handshake is part of the paced dial; a token replaces it
		DisableCompression:  true,                        // answers are small, and compression would cost time
		MaxIdleConns:        4 * connsPerNode,
		MaxIdleConnsPerHost: connsPerNode,
		IdleConnTimeout:     idleTimeout,
	}
	return pacing.New(base, access.Transport(base))
}

// refuseRedirect follows no redirect: nodes forward requests by themselves, so a redirect would not come from a node.
func refuseRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
