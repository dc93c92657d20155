package redisquiesce

import (
	"sync/atomic"
	"time"
)

// fallback is a slower way of working that a cache takes when it has met a reason for it. It lapses unless that reason comes back, so no
// passing event changes a cache for good.
type fallback struct{ since, until atomic.Pointer[time.Time] }

// begin makes the fallback apply for some time. It reports whether this is the first call since the last end.
func (f *fallback) begin(d time.Duration) bool {
	now := time.Now()
	until := now.Add(d)
	f.until.Store(&until)
	return f.since.CompareAndSwap(nil, &now)
}

// end is called when the reason seems to be gone, and reports whether that ends the fallback. It does not in the second after the fallback
// has lapsed, because another server may still have the reason.
func (f *fallback) end() bool {
	return f.since.Load() != nil && time.Since(*f.until.Load()) > time.Second && f.since.Swap(nil) != nil
}

func (f *fallback) applies() bool {
	return f.since.Load() != nil && time.Now().Before(*f.until.Load())
}

// age returns the time since the fallback began, or 0.
func (f *fallback) age() time.Duration {
	if since := f.since.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}
