package mapping

import (
	"strings"
	"testing"
)

func TestWhyNoEvent_AcceptsLongTextsAndZeroDates(t *testing.T) {
	t.Parallel()
	token, day := NewColumn("token", "varchar(512)", false), NewColumn("day", "date", false)
	token.Collation, token.KeyPart, day.KeyPart = "utf8mb4_bin", 1, 2
	m, err := Compile(Spec{Source: "main", Target: "cache", Table: "t", PrimaryKey: []string{"token", "day"}, Key: "t:{day}:{token}", Mode: Invalidate},
		1, []Column{token, day})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		characters int
		day        string
		hasKey     bool
	}{{255, "2024-02-29", true}, {256, "2024-02-29", true}, {1, zeroDate, true}, {513, "2024-02-29", false}} {
		tuple, why := m.RowKey([]Cell{{Bytes: []byte(strings.Repeat("t", c.characters))}, {Bytes: []byte(c.day)}})
		if (tuple != nil) != c.hasKey {
			t.Errorf("%+v: got %q, %s", c, tuple, why)
		}
		if tuple == nil {
			continue
		}

		key := m.EventKey(tuple)
		if fits, tooLong := m.WhyNoEvent(key, len(key)), m.WhyNoEvent(key, len(key)-1); fits != "" || tooLong == "" {
			t.Errorf("%+v: got %q at the limit and %q above it, want a reason only above it", c, fits, tooLong)
		}
	}
}
