package evidence

import (
	"cmp"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/spot"
)

// lookedWithin is how long a cache stays in step while its spot checks cannot look.
const lookedWithin = time.Minute

func showSpotChecks(out *api.Cache, r spot.Report) {
	out.Unseen = cmp.Or(r.Off, r.Unseen)
	if r.Example != nil {
		out.Example = &api.WrongKey{Key: r.Example.Key, Class: r.Example.Class}
	}
	if r.Off != "" {
		return
	}
	out.SpotChecks = &api.SpotChecks{Rows: r.Hour.Rows, Different: r.Hour.Different, AllRowsEveryMs: uint64(r.Within.Milliseconds())}
	if !r.Looked.IsZero() {
		out.SpotChecks.AgeMs = new(uint64(time.Since(r.Looked).Milliseconds()))
	}
}

// spotted returns the difference that a spot check has found.
func spotted(v view, m fsm.Mapping, way string, r spot.Report) *finding {
	const why = "a spot check has found keys that differ from the table"
	switch {
	case !r.Wrong:
		return nil
	case r.Repairing:
		return &finding{state: api.CacheRepairing, reason: api.CacheKeysDiffer, why: why + "; the leader is repairing them"}
	case onlyForeign(m, r):
		why := "a spot check has found keys without a row under this cache's key template; " + notOwned
		return reconciling(v, m, different(api.CacheKeysDiffer, why, claimAndRepair(m, way)))
	}
	return reconciling(v, m, different(api.CacheKeysDiffer, why, repair(m)))
}

// onlyForeign reports whether all that the spot checks have found are keys without a row that may be another program's.
func onlyForeign(m fsm.Mapping, r spot.Report) bool {
	return r.Example != nil && r.Example.Class == "orphan" && !mapping.SpecOf(m.Spec).OwnsPrefix
}

// unspotted returns why the spot checks are no evidence.
func unspotted(v view, m fsm.Mapping, r spot.Report) *finding {
	comparedLately := m.Compared != nil && v.now-m.Compared.FinishedAt < uint64(lookedWithin.Milliseconds())
	switch {
	case r.Off != "":
	case r.NotComparable != "":
		return unknown(api.CacheRowsNotComparable, "a spot check has found a row that cannot be cached: "+r.NotComparable, repair(m))
	case comparedLately:
	case r.Hindrance != "" && time.Since(r.Looked) > lookedWithin:
		return unknown(api.CacheNotSpotChecked, "spot checks cannot run, because "+r.Hindrance, "quiesce cache wait "+m.Name)
	case r.Looked.IsZero():
		return unknown(api.CacheNotSpotChecked, "the current leader has not made a spot check yet", "quiesce cache wait "+m.Name)
	}
	return nil
}
