package health

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestReadiness_LastsUntilAnotherCauseComes(t *testing.T) {
	t.Parallel()
	b, r := newBench(t, mapping.WriteThrough), &Repairer{}
	truncate := func() { b.do(captured(fsm.OfTruncation, "")(b.state, b.record())) }
	decide := func() (readiness, bool) {
		need, _ := b.state.NeedOf("t")
		ready, isReady := r.readinessOf(b.state, "t", fsm.StartReconciliation{Need: true, ReconciliationOptions: b.facts().optionsFor(need)})
		r.ready = map[string]readiness{"t": ready}
		return ready, isReady
	}

	truncate()
	first, _ := decide()
	truncate()
	second, isReady := decide()
	if !isReady || second.of == first.of {
		t.Errorf("after a second cause, the repair is ready: %t, with %+v; want another version than %+v", isReady, second.of, first.of)
	}

	b.beginRepair()
	if begun, isReady := decide(); !isReady || begun != second {
		t.Errorf("when it has begun, the repair is ready: %t, with %+v; want %+v", isReady, begun, second)
	}

	b.do(needed(fsm.CauseFlushed)(b.state, b.record()))
	if _, isReady := decide(); isReady {
		t.Error("a repair that fills its cache takes an earlier pass")
	}
}

// A repair ends each gap from before its start, so it must not rely on a pass that may be older than the gap.
func TestReadiness_EndsWithAGap(t *testing.T) {
	t.Parallel()
	b := newBench(t, mapping.WriteThrough)
	r := &Repairer{}
	decide := func() bool {
		need, _ := b.state.NeedOf("t")
		ready, isReady := r.readinessOf(b.state, "t", fsm.StartReconciliation{Need: true, ReconciliationOptions: b.facts().optionsFor(need)})
		r.ready = map[string]readiness{"t": ready}
		return isReady
	}

	b.do(captured(fsm.OfTruncation, "")(b.state, b.record()))
	if !decide() {
		t.Fatal("a queued repair without a gap takes no earlier pass")
	}

	b.do(fsm.ObserveTable{Mapping: "t", Index: b.record().Index, Miss: "the table was truncated", MissDamage: fsm.DamageMissed | fsm.DamageOrphans})
	if r.ready["t"].of == needVersionOf(b.state, "t") {
		t.Error("a pass from before the gap counts until the next step")
	}
	if decide() {
		t.Error("the repair takes a pass that a second gap of the same kind may follow unnoticed")
	}
}
