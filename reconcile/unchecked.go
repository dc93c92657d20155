package reconcile

import (
	"context"
	"hash/maphash"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// This file has the rules for a cache of mode invalidate, whose values an application writes. A reconciliation either compares
// those that can be read and leaves the others alone, or it takes every key for stale that it cannot prove to be right.

// suspectsAll reports whether a reconciliation takes keys for stale that it cannot compare. It does so after missed changes in
// any mode, because its end declares those changes repaired.
func suspectsAll(p fsm.Reconciliation, record fsm.Mapping) bool {
	return p.Mode == fsm.ReconciliationInvalidate || record.Miss != nil
}

// readablePart returns the mapping by which values are compared: the readable part of one of mode invalidate, or else m itself.
func readablePart(m *mapping.Mapping) *mapping.Mapping {
	if part := m.Compared(); part != nil {
		return part
	}
	return m
}

// unverified returns the result for a key that readers fill. It is stale unless it is absent or provably right.
func (x examiner) unverified(key string, row *mapping.Row, actual mapping.Actual) mapping.Examined {
	switch {
	case actual.Type == mapping.TypeNone, x.mapping.Removes() != "" && actual.Type != x.mapping.Removes():
		return mapping.Examined{Verdict: mapping.NotCached}
	case x.readable != nil && x.readable.Right(key, row, actual):
		return mapping.Examined{Verdict: mapping.Equal}
	}
	return mapping.Examined{Verdict: mapping.Stale}
}

// withForms returns an examiner that reads values in the forms of other programs.
func (x examiner) withForms(rules forms.Rules) examiner {
	switch part := x.mapping.Compared(); {
	case x.mapping.NeedsRow():
		x.readable = forms.NewExaminer(x.mapping, rules)
		x.comparer, x.others = x.readable, true
	case part != nil:
		x.readable = forms.NewExaminer(part, rules)
	}
	return x
}

// claims has the hashes of the keys that earlier rows have had removed, so that a key that many rows share is removed and
// counted once.
type claims struct {
	seed maphash.Seed
	keys map[uint64]struct{}
}

// claimUnchecked returns how many of a row's keys are taken for stale and are not claimed by another row. It makes those that
// are claimed look absent.
func (p *reconciliation) claimUnchecked(row *mapping.Row, keys []string, actuals []mapping.Actual) (claimed uint64) {
	shared := p.mapping.Loose() || !p.mapping.KeyIsPrimary()
	if p.claims.keys == nil {
		p.claims = claims{seed: maphash.MakeSeed(), keys: map[uint64]struct{}{}}
	}
	for i, key := range keys {
		if p.examiner.unverified(key, row, actuals[i]).Verdict != mapping.Stale {
			continue
		}
		if readable := p.examiner.readable; readable != nil && readable.Verdict(key, row, actuals[i]) == mapping.Stale {
			continue // it is a real difference
		}
		hash := maphash.String(p.claims.seed, key)
		if _, taken := p.claims.keys[hash]; taken {
			actuals[i] = mapping.Actual{Type: mapping.TypeNone}
			continue
		}
		if claimed++; shared && len(p.claims.keys) < strayKeysMax {
			p.claims.keys[hash] = struct{}{}
		}
	}
	return claimed
}

// removeTableKeys removes the keys that stand for the whole table. No row would name them if the table is empty.
func (p *reconciliation) removeTableKeys(ctx context.Context) error {
	tuple := p.mapping.TableTuple()
	if tuple == nil || p.logged.Mode == fsm.ReconciliationDryRun {
		return nil
	}
	row := fsm.RowRef{Mapping: p.logged.Mapping, PK: mapping.EncodeKey(tuple)}
	_, err := p.propose(ctx, fsm.EnqueueEvents{Events: []fsm.RowRef{row}, Reconciliation: p.logged.ID, Drop: true})
	return err
}

// awaitsRepeat reports whether a row's last change will be delivered again, which explains a stale value.
func (p *reconciliation) awaitsRepeat(s *fsm.State, row fsm.RowRef) bool {
	_, waits := s.Repeat(row)
	return waits && p.mapping.NeedsRow()
}
