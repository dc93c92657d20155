package node

import (
	"math"
	"testing"
)

type fakeRelay struct {
	begun, drained, absent, failed uint64
}

func (r *fakeRelay) Mark(string) uint64                 { return r.begun }
func (r *fakeRelay) Drained(_ string, mark uint64) bool { return r.drained > mark }
func (r *fakeRelay) Absent(_ string, mark uint64) bool  { return r.absent > mark }
func (r *fakeRelay) Failed(_ string, mark uint64) bool  { return r.failed > mark }

type fakeCapture struct {
	serves         bool
	begun, drained uint32
}

func (c *fakeCapture) Serves(string) bool { return c.serves }
func (c *fakeCapture) Mark(string) uint32 { return c.begun }
func (c *fakeCapture) Drained(_ string, mark uint32) bool {
	return !c.serves || int32(c.drained-mark) > 0
}

func TestMarks_NeedALaterReadingOfBothReadersAlsoAcrossTheWrap(t *testing.T) {
	t.Parallel()
	for _, start := range []uint64{0, math.MaxUint32 - 1, math.MaxUint32, 1 << 32, 5<<32 + math.MaxUint32} {
		r, c := &fakeRelay{begun: start, drained: start}, &fakeCapture{serves: true, begun: uint32(start), drained: uint32(start)}
		marks := jointMarks{Relay: r, Capture: c}
		mark := marks.Mark("main")
		r.begun, c.begun = start+3, uint32(start+3)
		for _, step := range []struct{ relay, capture uint64 }{{0, 0}, {1, 0}, {0, 1}, {1, 1}, {3, 3}} {
			r.drained, c.drained = start+step.relay, uint32(start+step.capture)
			if got := marks.Drained("main", mark); got != (step.relay > 0 && step.capture > 0) {
				t.Errorf("from %d, after the readings %+v: drained is %t", start, step, got)
			}
		}
	}
}

func TestMarks_MissingOutboxTableCountsOnlyWithCapture(t *testing.T) {
	t.Parallel()
	for _, serves := range []bool{false, true} {
		r, c := &fakeRelay{}, &fakeCapture{serves: serves}
		marks := jointMarks{Relay: r, Capture: c}
		mark := marks.Mark("main")
		r.begun, r.absent, c.drained = 1, 1, 1
		if got := marks.Drained("main", mark); got != serves {
			t.Errorf("with capture %t: drained is %t", serves, got)
		}
		if marks.forOutbox().Drained("main", mark) {
			t.Errorf("with capture %t: the barrier of a cache that needs the missing table passes", serves)
		}
	}
}

func TestMarks_OnlyTheBinaryLogsCachesIgnoreAFailingRelay(t *testing.T) {
	t.Parallel()
	r, c := &fakeRelay{begun: 1, failed: 1}, &fakeCapture{serves: true}
	marks := jointMarks{Relay: r, Capture: c}
	mark := marks.Mark("main")

	c.drained = 1
	if marks.forBinlog().Drained("main", mark) {
		t.Error("a cache that follows the binary log does not wait for a relay that has failed only before the mark")
	}

	r.begun, r.failed = 2, 2
	if outbox, binlog := marks.Drained("main", mark), marks.forBinlog().Drained("main", mark); outbox || !binlog {
		t.Errorf("with a failing relay, drained is %t for the outbox and %t for the binary log, want false and true", outbox, binlog)
	}

	c.drained = 0
	if marks.forBinlog().Drained("main", mark) {
		t.Error("a failing relay excuses an unread binary log")
	}
}
