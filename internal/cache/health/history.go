package health

import (
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	sampleEvery = 10 * time.Second
	samplesMax  = int(time.Hour / sampleEvery)
)

// history has the last hour of each cache in this term.
type history struct {
	mu      sync.Mutex
	sampled time.Time
	samples map[string][]sample // by mapping, the oldest first
}

type sample struct {
	at        time.Time
	delivered uint64 // so far
	delayMs   *uint64
}

func (h *history) forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = nil
}

// sampleIfDue adds a sample to each cache, and forgets the caches that are gone. Only Run calls it.
func (t *Task) sampleIfDue() {
	h := &t.history
	if time.Since(h.sampled) < sampleEvery {
		return
	}
	h.sampled = time.Now()
	caches := t.Status("")

	h.mu.Lock()
	defer h.mu.Unlock()
	all := make(map[string][]sample, len(caches))
	for _, c := range caches {
		kept := h.samples[c.Name]
		kept = kept[max(0, len(kept)-samplesMax):]
		all[c.Name] = append(kept, sample{at: h.sampled, delivered: t.Delivered(c.Name), delayMs: c.CurrentAgeMs})
	}
	h.samples = all
}

// History returns the samples of a cache, the oldest first.
func (t *Task) History(mapping string) (out []api.CacheSample) {
	t.history.mu.Lock()
	defer t.history.mu.Unlock()

	samples := t.history.samples[mapping]
	for i := 1; i < len(samples); i++ {
		before := samples[i-1]
		now := samples[i]
		changes := now.delivered - min(before.delivered, now.delivered) // a cache that was added again counts anew
		if changes == 0 && now.delayMs != nil && *now.delayMs <= uint64(inStepWithin.Milliseconds()) {
			now.delayMs = new(uint64) // it is only the time since the leader's last look
		}
		out = append(out, api.CacheSample{AgeMs: uint64(time.Since(now.at).Milliseconds()), DelayMs: now.delayMs,
			ChangesPerSecond: float64(changes) / now.at.Sub(before.at).Seconds()})
	}
	return out
}
