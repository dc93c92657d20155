package alert

import (
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Caches says whether caches are right. It is implemented by health.Task.
type Caches interface {
	// Status returns the cache of one mapping, or for "" those of all.
	Status(mapping string) []api.Cache
}

// outOfStep has the time at which each cache was first seen not to be in step, by mapping.
type outOfStep map[string]time.Time

// observe adds a condition to found for each cache that is not in step, and returns the times for the next call.
//
// A cache that has only direct events is left out, because nothing could ever end its condition. The notice has the
// code of the reason and not its sentence, which may quote the key of a row.
func (before outOfStep) observe(caches []api.Cache, found map[subject]Notice) outOfStep {
	now := outOfStep{}
	for _, c := range caches {
		if c.State == api.CacheInStep || c.Reason == api.CacheDirectEvents {
			continue
		}
		began, known := before[c.Name]
		if !known {
			began = time.Now()
		}
		now[c.Name] = began
		lagMs := uint64(time.Since(began).Milliseconds())
		found[subject{Cache, c.Name}] = Notice{Kind: Cache, State: Firing, Mapping: c.Name, Reason: c.Reason, LagMs: lagMs, Incident: c.Incident}

		// A hook may have asked only for lags.
		if lag, late := found[subject{Lag, c.Name}]; late {
			lag.Incident = c.Incident
			found[subject{Lag, c.Name}] = lag
		}
	}
	return now
}
