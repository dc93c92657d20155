package fsm

import (
	"strings"
	"testing"
)

func TestVeryLongKey_NeedsItsField(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	do(s, PutMapping{Name: "m", Target: "cache"})

	for bytes, accepted := range map[int]bool{VeryLongPKBytesMax: true, VeryLongPKBytesMax + 1: false} {
		rows := []RowRef{{Mapping: "m", PK: strings.Repeat("x", bytes)}}
		command := EnqueueEvents{Events: rows, LongKeys: true, VeryLongKeys: HasVeryLongKeys(rows)}
		if result := do(s, command); result.Refused() == accepted {
			t.Errorf("%d bytes: the code is %q", bytes, result.Code)
		}
	}
}

func TestLongKey_IsAcceptedOnlyInACommandThatSaysSo(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	do(s, PutMapping{Name: "m", Target: "cache"})

	for _, c := range []struct {
		bytes              int
		longKeys, accepted bool
	}{{PKBytesMax + 1, false, false}, {LongPKBytesMax, true, true}, {LongPKBytesMax + 1, true, false}} {
		command := EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: strings.Repeat("x", c.bytes)}}, LongKeys: c.longKeys}
		if result := do(s, command); result.Refused() == c.accepted {
			t.Errorf("%+v: the code is %q", c, result.Code)
		}
	}
}
