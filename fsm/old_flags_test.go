package fsm

import (
	"bytes"
	"testing"
)

var usualDamages = []Damage{OfUnknownChanges, OfDeletions, OfUpdates, OfMigration, OfDroppedColumn, OfDroppedDatabase}

// levelOfFlags is the last level whose logs have flags in place of a damage.
const levelOfFlags = 12

// withCache returns a state with the cache t, and a function that applies a command as a cluster at some level logs it.
func withCache(t *testing.T) (*State, func(level int, c Command)) {
	s := New()
	do := func(level int, c Command) {
		t.Helper()
		if captured, isCapture := c.(CaptureChanges); isCapture && level == levelOfFlags {
			captured.Tables[0] = captured.Tables[0].withOldFlags()
		}
		if results, _ := s.Apply(1, Entry{Now: s.Now() + 1, Ops: []Op{{Command: c}}}); results[0].Refused() {
			t.Fatalf("%T at level %d: %+v", c, level, results[0])
		}
	}
	do(levelOfFlags, PutMapping{Name: "t", Source: "main", Target: "cache"})
	return s, do
}

func capturedWith(s *State, damage Damage) Command {
	m, _ := s.Mapping("t")
	at := s.LogPosition("main")
	return CaptureChanges{Read: LogRead{Source: "main", From: at, To: at + "x"},
		Tables: []CapturedTable{{Mapping: "t", Revision: m.Revision, Need: "a statement", Damage: damage}}}
}

func TestDamage_OfACauseFromBeforeTheUpgradeJoinsThatOfALaterOne(t *testing.T) {
	for _, first := range usualDamages {
		for _, second := range usualDamages {
			s, do := withCache(t)
			do(levelOfFlags, capturedWith(s, first))
			if need, _ := s.NeedOf("t"); need.Joined != 0 || need.Damage() != first {
				t.Fatalf("during an upgrade, %b is stored as %+v, want only flags with the same damage", first, need)
			}

			do(Level, JoinCauses{})
			do(Level, capturedWith(s, second))
			if need, _ := s.NeedOf("t"); need.Damage() != first|second || s.check() != nil {
				t.Errorf("%b and %b give %+v (%v), want their union", first, second, need, s.check())
			}
		}
	}
}

// Logs of level 13 have such a command if an older node had just joined.
func TestDamage_OfAReducedCommandIsTheSame(t *testing.T) {
	for _, damage := range usualDamages {
		s, do := withCache(t)
		do(Level, JoinCauses{})
		do(levelOfFlags, capturedWith(s, damage))
		if need, _ := s.NeedOf("t"); need.Joined != damage {
			t.Errorf("got the damage %b, want %b", need.Joined, damage)
		}
	}
}

func TestJoinCauses_OutlastsASnapshot(t *testing.T) {
	s, do := withCache(t)
	do(Level, JoinCauses{})
	do(Level, capturedWith(s, OfMigration))

	var snapshot bytes.Buffer
	if err := s.Clone().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	read, err := ReadSnapshot(&snapshot)
	if err != nil {
		t.Fatal(err)
	}

	next := Entry{Now: s.Now() + 1, Ops: []Op{{Command: capturedWith(s, OfDeletions)}}}
	s.Apply(1, next)
	read.Apply(1, next)
	if need, _ := read.NeedOf("t"); need.Joined != OfMigration|OfDeletions || read.Digest() != s.Digest() {
		t.Errorf("after a snapshot, got the need %+v, want both causes and the digest of the original", need)
	}
}
