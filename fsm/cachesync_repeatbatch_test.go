package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func keysOfRows(rows []RowRef) (keys []string) {
	for _, row := range rows {
		keys = append(keys, row.PK)
	}
	return keys
}

func FuzzRowPack_ReturnsItsKeysAndSurvivesAnyBytes(f *testing.F) {
	f.Add(`["1042"] ["1041"] ["é"] ["è"] ["1041"] ["10"]`)
	f.Add("\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff \x00\x7f")
	f.Fuzz(func(t *testing.T, text string) {
		RowPack{Rows: 3, Keys: []byte(text)}.unpack()
		keys := strings.Fields(text[:min(len(text), PKBytesMax)])
		var got []string
		for _, pack := range PackRows("m", keys) {
			got = append(got, keysOfRows(pack.unpack())...)
		}
		if want := slices.Compact(keys); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func removedRows(s *State, keys ...string) CaptureChanges {
	return CaptureChanges{Read: LogRead{Source: "main", From: s.LogPosition("main"), To: "here"}, Removed: PackRows("m", keys)}
}

func TestRepeatBatch_FollowsEachRevisionOfItsMapping(t *testing.T) {
	t.Parallel()
	s, do := withBacklog(t)
	do(removedRows(s, `["a","9"]`))
	first, _ := s.Mapping("m")
	for _, parts := range [][]int{{1, 0, -1}, {2, 0}} {
		m, _ := s.Mapping("m")
		put := revise(Backlog{KeyParts: parts, Of: m.Revision})
		put.Spec = append(slices.Clone(m.Spec), ' ')
		do(put)
	}
	do(EndRepeatBatches{Mapping: "m", Revision: first.Revision, Token: TokenMax})
	var keys []string
	s.RepeatBatches("m", 0, func(b RepeatBatch) bool {
		keys = keysOfRows(b.Rows())
		return true
	})
	if want := "[" + noValue + `,"9"]`; !slices.Equal(keys, []string{want}) {
		t.Errorf("the batch has %s, want %s", keys, want)
	}
}

func TestRepeatBatch_GivesWayToSingleRowsWhenItsMemoryIsUsedUp(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"})
	s.capacity.pending = 2 * batchOverheadBytes / repeatBytesPerSlot
	for range 100 {
		apply(t, s, 1, Entry{Now: s.Now() + 100, Ops: []Op{{Command: removedRows(s, repeatedRow.PK)}}})
	}
	single, _ := s.Repeat(repeatedRow)
	if _, needed := s.NeedOf("m"); needed || s.batches.len() != 2 || single.At != s.Now() {
		t.Errorf("there are %d batches and the repeat %+v; a reconciliation is needed: %t", s.batches.len(), single, needed)
	}
}

func TestRepeatBatch_TakesTheRowsOfEventsBeyondTheRoomForSingleOnes(t *testing.T) {
	t.Parallel()
	const rounds, rowsAtOnce = 10, 1_000
	for _, packs := range []bool{true, false} {
		s := fresh(t, PutMapping{Name: "m"})
		s.capacity.pending = 4 * 2 * rowsAtOnce // which leaves room for two rounds of single rows
		m, _ := s.Mapping("m")

		for round := range rounds {
			enqueue, settle := EnqueueEvents{}, SettleEvents{Repeat: true, Packs: packs}
			for i := range rowsAtOnce {
				row := RowRef{Mapping: "m", PK: fmt.Sprintf(`["%d"]`, round*rowsAtOnce+i)}
				enqueue.Events = append(enqueue.Events, row)
				settle.Events = append(settle.Events, Settlement{Row: row, Revision: m.Revision, Token: TokenMax})
			}
			apply(t, s, 1, Entry{Now: s.Now() + 100, Ops: []Op{{Command: enqueue}, {Command: settle}}})
		}

		rows, _ := s.Repeats("m")
		_, isNeeded := s.NeedOf("m")
		if hasAll := rows == rounds*rowsAtOnce; hasAll != packs || isNeeded == packs {
			t.Errorf("with packs %t, %d rows wait for their repeats, and a repair is needed: %t", packs, rows, isNeeded)
		}
	}
}
