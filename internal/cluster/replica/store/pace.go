package store

import (
	"sync"
	"time"
)

// A disk counts as slow when the appends of the last seconds have mostly been slow. A single long sync, as during a
// snapshot, does not count.
const (
	slowAppend   = 100 * time.Millisecond
	slowAppends  = 2               // at least so many
	slowFor      = 3 * time.Second // which take at least so long together
	quickAppends = 3               // in a row end a slow period
	paceMean     = 4               // about so many appends make the mean
	paceValidFor = time.Minute     // after the last append
)

// pace follows how long the latest appends to the log have taken.
type pace struct {
	mu      sync.Mutex
	running time.Time // when the present append began; zero if there is none
	ended   time.Time
	mean    time.Duration

	slowCount int
	slowTotal time.Duration
	quickRun  int
}

func (p *pace) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = time.Now()
}

func (p *pace) end(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = time.Time{}
	p.ended = time.Now()
	p.mean += (took - p.mean) / paceMean
	if took >= slowAppend {
		p.slowCount++
		p.slowTotal += took
		p.quickRun = 0
		return
	}
	p.quickRun++
	if p.quickRun >= quickAppends {
		p.slowCount = 0
		p.slowTotal = 0
	}
}

// Pace returns how long an append to the log takes at present, or 0 if there has been none lately. slow reports whether that has
// been too long for a while.
func (s *Stores) Pace() (perAppend time.Duration, slow bool) {
	p := &s.pace
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case time.Since(p.ended) > paceValidFor:
		return 0, false
	case p.slowCount >= slowAppends && p.slowTotal >= slowFor && p.mean >= slowAppend:
		return p.slowTotal / time.Duration(p.slowCount), true
	case !p.running.IsZero():
		return max(p.mean, time.Since(p.running)), false
	}
	return p.mean, false
}
