package fsm

// A cache can wait for a person because of what a reconciliation has found, or could not do. Only another reconciliation shows that
// this cause is gone. A recheck is such a dry run, which the leader begins by itself. It gives way to any other reconciliation, and
// its result counts only if it is clean, so it never adds to what a person has to do.

// dropRechecks deletes the rechecks of a mapping, so that they neither hold up other reconciliations nor fill the history.
func (s *cachesync) dropRechecks(mapping string) {
	var ids []uint64
	s.reconciliations.ascend(0, func(id uint64, p Reconciliation) bool {
		if p.Mapping == mapping && p.Recheck {
			ids = append(ids, id)
		}
		return true
	})

	for _, id := range ids {
		s.reconciliations.delete(id)
	}
}

// foundNothing reports whether a reconciliation has met no difference, and no key without a row. Rows in flight have their events.
func (p Reconciliation) foundNothing() bool {
	return p.Counts.Differences()+p.AllOrphans()+p.Decided.Kept+p.Keys.InFlight == 0
}
