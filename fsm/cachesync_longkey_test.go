package fsm

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/feature"
)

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
		if got, want := (Op{Command: command}).Level(), levelIf(c.longKeys, feature.Level7); got != want {
			t.Errorf("%+v: the level is %d, want %d", c, got, want)
		}
	}
}
