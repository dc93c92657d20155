package store

import (
	"sync"
	"time"
)

// Timings is a histogram of durations. The zero value is empty, and its methods may be called concurrently.
type Timings struct {
	mu     sync.Mutex
	counts [timingBounds + 1]uint64 // the last one has no bound
	sum    time.Duration
}

// The bounds double from timingFirst to about 8 s.
const (
	timingFirst  = 250 * time.Microsecond
	timingBounds = 16
)

// Add counts one duration.
func (t *Timings) Add(d time.Duration) {
	i := 0
	for i < timingBounds && d > timingFirst<<i {
		i++
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[i]++
	t.sum += d
}

// Seconds returns the number and sum of all durations, and for each bound the number of those that are at most as long.
func (t *Timings) Seconds() (count uint64, sum float64, upTo map[float64]uint64) {
	upTo = make(map[float64]uint64, timingBounds)
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, n := range t.counts[:timingBounds] {
		count += n
		upTo[(timingFirst << i).Seconds()] = count
	}
	return count + t.counts[timingBounds], t.sum.Seconds(), upTo
}

// Appends returns how long the appends to the log have taken, each with its sync.
func (s *Stores) Appends() *Timings { return &s.appends }
