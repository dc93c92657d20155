package health

import (
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// unended returns the finding for prepared events whose transaction has not ended.
func (f *Facts) unended(p fsm.Prepared) *finding {
	why := "the transaction of the prepared event " + fsm.PreparedID(p.ID) + " has not ended yet"
	if f.since(p.CreatedAt) < stuckAfter {
		found := behind(api.CacheTransactionOpen, why, "")
		found.brief = true
		return found
	}

	why += ". If it hangs, `quiesce transaction ls` lists it once it is long, and `quiesce transaction kill ID --reason TEXT` ends it if the account has CONNECTION_ADMIN"
	if p.Probes == 0 {
		why += ". The leader checks its fence when its TTL has passed, which `quiesce outbox prepared` shows"
	}
	return behind(api.CacheTransactionOpen, why, "quiesce transaction ls")
}

// unresolvable returns why the leader cannot resolve the cache's abandoned prepared events, or nil.
func (f *Facts) unresolvable() (found *finding) {
	if f.FenceFault.Why == "" {
		return nil
	}

	// The fault belongs to the whole source, but holds up only the caches whose events await a probe.
	f.State.DuePrepared(f.Mapping.Source, f.NowMs, func(p fsm.Prepared) bool {
		if f.hasEventsIn(p) {
			why := "prepared events were neither submitted nor cancelled, and cannot be resolved in source " + p.Source + ": " + f.FenceFault.Why
			found = behind(api.CacheTransactionOpen, why, f.FenceFault.Next)
		}
		return found == nil
	})
	return found
}

// hasEventsIn reports whether a transaction has prepared events of the cache.
func (f *Facts) hasEventsIn(p fsm.Prepared) bool {
	return slices.ContainsFunc(p.Events, func(row fsm.RowRef) bool { return row.Mapping == f.Mapping.Name })
}
