package fsm

import "slices"

// The state holds no values of rows or keys, because its backups are copied to other places. Earlier releases stored both values of each
// example of a difference.

// WithoutValues returns a difference as the log may have it.
func (d Difference) WithoutValues() Difference {
	return Difference{PK: d.PK, Key: d.Key, Class: d.Class}
}

func (d Difference) hasValues() bool { return d != d.WithoutValues() }

// DropValues removes the values that earlier releases have stored. The leader logs it when the upgrade is finished.
type DropValues struct{}

func (DropValues) kind() Kind { return kindDropValues }

func (DropValues) apply(s *cachesync) Result {
	for _, p := range s.reconciliationsWithValues() {
		p.Samples = slices.Clone(p.Samples)
		for i, d := range p.Samples {
			p.Samples[i] = d.WithoutValues()
		}
		s.reconciliations.set(p.ID, p)
	}
	return Result{}
}

// HasValues reports whether [DropValues] would change the state.
func (s *cachesync) HasValues() bool { return len(s.reconciliationsWithValues()) > 0 }

func (s *cachesync) reconciliationsWithValues() (all []Reconciliation) {
	s.Reconciliations(0, func(p Reconciliation) bool {
		if slices.ContainsFunc(p.Samples, Difference.hasValues) {
			all = append(all, p)
		}
		return true
	})
	return all
}
