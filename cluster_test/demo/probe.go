package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	probeWriteEvery = 20 * time.Millisecond
	probeWriteLimit = 700 * time.Millisecond // of one attempt
	probeSessionTTL = 2 * time.Minute        // longer than the probe runs, so that its session needs no keepalive
	pageRows        = 1_000
)

// gapProbe writes continuously through each of some nodes. It stores when writes were acknowledged, and what they
// created: locks that are never released.
type gapProbe struct {
	cluster *harness.Cluster
	session string

	stop   context.CancelFunc
	ending chan struct{}
	joined sync.WaitGroup

	mu     sync.Mutex
	times  []time.Time
	tokens map[string]uint64 // lock to token, as acknowledged
	failed error
}

// startProbe opens a session, and begins to write through the given nodes.
func (d *demo) startProbe(through []*harness.Node) *gapProbe {
	var opened api.Session
	d.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions",
		Body: api.OpenSession{Name: "demo probe", TTLMs: uint64(probeSessionTTL.Milliseconds())}}, &opened)
	p := &gapProbe{cluster: d.cluster, session: opened.ID, ending: make(chan struct{}), tokens: map[string]uint64{}}
	ctx, stop := context.WithCancel(d.Context())
	p.stop = stop
	for _, n := range through {
		p.joined.Go(func() { p.write(ctx, n) })
	}
	return p
}

// write acquires one lock after another. It repeats a request without an answer under the same idempotency key until it
// has one.
func (p *gapProbe) write(ctx context.Context, n *harness.Node) {
	ticker := time.NewTicker(probeWriteEvery)
	defer ticker.Stop()
	for seq := uint64(1); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		token, err := p.acquire(ctx, n, seq)
		if err != nil {
			p.fail(err)
			continue
		}
		p.acknowledge(p.lock(n, seq), token)
		seq++
		select {
		case <-p.ending:
			return
		default:
		}
	}
}

func (p *gapProbe) prefix() string { return "demo/probe/" + p.session + "/" }
func (p *gapProbe) lock(n *harness.Node, seq uint64) string {
	return p.prefix() + n.ID + "/" + strconv.FormatUint(seq, 10)
}

func (p *gapProbe) acquire(ctx context.Context, n *harness.Node, seq uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, probeWriteLimit)
	defer cancel()
	number := strconv.FormatUint(seq, 10)
	answer, err := p.cluster.Send(ctx, n, harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire",
		Key: "demo-probe-" + p.session + "-" + n.ID + "/" + number, Header: map[string]string{api.HeaderIdempotencyAcked: number},
		Body: api.AcquireLocks{Session: p.session, Locks: []api.LockWanted{{Name: p.lock(n, seq)}}}})
	if err != nil {
		return 0, err
	}
	var got api.Acquired
	if err := answer.Into(&got); err != nil {
		return 0, err
	}
	if len(got.Grants) != 1 {
		return 0, fmt.Errorf("a free lock was answered with %d grants", len(got.Grants))
	}
	return got.Grants[0].Token, nil
}

func (p *gapProbe) acknowledge(lock string, token uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.times = append(p.times, time.Now())
	p.tokens[lock] = token
}

func (p *gapProbe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = err
}

func (p *gapProbe) lastFailure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

// count returns the number of acknowledged writes so far.
func (p *gapProbe) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.times)
}

// finish waits until each writer has completed its last write, for at most limit. It returns the longest time between
// two acknowledgements.
func (p *gapProbe) finish(limit time.Duration) (time.Duration, error) {
	close(p.ending)
	force := time.AfterFunc(limit, p.stop)
	p.joined.Wait()
	if !force.Stop() {
		return 0, fmt.Errorf("the probe's last write had no success in %v: %w", limit, p.failed)
	}
	return longestGap(p.times), nil
}

func longestGap(times []time.Time) (longest time.Duration) {
	times = slices.SortedFunc(slices.Values(times), time.Time.Compare)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// close ends the writers at once. It may be called after finish.
func (p *gapProbe) close() {
	p.stop()
	p.joined.Wait()
}

// lost reads all locks of the probe, and returns how many acknowledged ones are missing or differ. Then it ends the
// session.
func (p *gapProbe) lost(d *demo) (lost int) {
	present := map[string]api.Lock{}
	for query := (url.Values{"prefix": {p.prefix()}, "limit": {strconv.Itoa(pageRows)}}); ; {
		var page api.Locks
		d.get("/v1/locks?"+query.Encode(), &page)
		for _, l := range page.Locks {
			present[l.Name] = l
		}
		if page.Cursor == "" {
			break
		}
		query.Set("cursor", page.Cursor)
	}
	for name, token := range p.tokens {
		if held := present[name].Holders; len(held) != 1 || held[0].Token != token || held[0].Session != p.session {
			lost++
		}
	}
	d.cluster.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/sessions/" + p.session}, nil)
	return lost
}
