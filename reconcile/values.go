package reconcile

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

const (
	// valuedReconciliationsMax is for how many reconciliations the two values of each difference are remembered.
	valuedReconciliationsMax = 200

	// storedValuesLookEvery is how soon the values in a restored backup are dropped.
	storedValuesLookEvery = 10 * time.Second
)

// values has the differences of recent reconciliations with both of their values, which the log must not get.
type values struct {
	mu sync.Mutex
	of map[uint64]map[fsm.Difference]fsm.Difference // by reconciliation, and by what the log has
}

// take remembers the values in a checkpoint, and returns the command without them.
func (v *values) take(command fsm.Command) fsm.Command {
	switch c := command.(type) {
	case fsm.CheckpointReconciliation:
		c.Samples = v.remember(c.ID, c.Samples)
		return c
	case fsm.CheckpointKeys:
		c.Samples = v.remember(c.ID, c.Samples)
		return c
	}
	return command
}

func (v *values) remember(id uint64, samples []fsm.Difference) (logged []fsm.Difference) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.of == nil {
		v.of = map[uint64]map[fsm.Difference]fsm.Difference{}
	}

	for _, d := range samples {
		if v.of[id] == nil {
			v.of[id] = map[fsm.Difference]fsm.Difference{}
		}
		if len(v.of[id]) < 2*fsm.SamplesMax { // a checkpoint that the log has refused may have had some
			v.of[id][d.WithoutValues()] = d
		}
		logged = append(logged, d.WithoutValues())
	}

	if len(v.of) > valuedReconciliationsMax {
		delete(v.of, slices.Min(slices.Collect(maps.Keys(v.of))))
	}
	return logged
}

// WithValues returns a reconciliation whose examples have the values that this node remembers, and reports whether it remembers all.
// It may be called within Log.View.
func (t *Task) WithValues(p fsm.Reconciliation) (_ fsm.Reconciliation, isWhole bool) {
	t.values.mu.Lock()
	defer t.values.mu.Unlock()

	p.Samples, isWhole = slices.Clone(p.Samples), true
	for i, logged := range p.Samples {
		if d, isRemembered := t.values.of[p.ID][logged]; isRemembered {
			p.Samples[i] = d
		} else {
			isWhole = false
		}
	}
	return p, isWhole
}

// dropStoredValues removes the values that earlier releases have stored, once the upgrade is finished. It returns when ctx ends.
func (t *Task) dropStoredValues(ctx context.Context) error {
	nodes, stop := t.Log.Watch("nodes", "") // their rows have the level
	defer stop()

	for ctx.Err() == nil {
		hasValues := false
		t.Log.View(func(s *fsm.State) { hasValues = s.HasValues() })
		if drop := (fsm.Op{Command: fsm.DropValues{}}); hasValues && t.Log.Level() >= drop.Level() {
			_, _ = t.Log.Propose(ctx, drop) // the next look tries again
		}

		select {
		case <-nodes:
		case <-time.After(storedValuesLookEvery):
		case <-ctx.Done():
		}
	}
	return nil
}
