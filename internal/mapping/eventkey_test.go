package mapping

import (
	"strings"
	"testing"
)

// Until an upgrade is finished, the last release may have to deliver each event.
func TestWhyNoEvent_KeepsFromLevel9WhatItCannotRead(t *testing.T) {
	t.Parallel()
	token, day := NewColumn("token", "varchar(512)", false), NewColumn("day", "date", false)
	token.Collation, token.KeyPart, day.KeyPart = "utf8mb4_bin", 1, 2
	m, err := Compile(Spec{Source: "main", Target: "cache", Table: "t", PrimaryKey: []string{"token", "day"}, Key: "t:{day}:{token}", Mode: Invalidate},
		1, []Column{token, day})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		characters    int
		day           string
		hasKey, isOld bool
	}{{255, "2024-02-29", true, true}, {256, "2024-02-29", true, false}, {1, zeroDate, true, false}, {513, "2024-02-29", false, false}} {
		tuple, why := m.RowKey([]Cell{{Bytes: []byte(strings.Repeat("t", c.characters))}, {Bytes: []byte(c.day)}})
		if (tuple != nil) != c.hasKey {
			t.Errorf("%+v: got %q, %s", c, tuple, why)
		}
		if tuple == nil {
			continue
		}

		before, after := m.WhyNoEvent(m.EventKey(tuple), level9KeyBytesMax), m.WhyNoEvent(m.EventKey(tuple), longKeyBytesMax)
		if (before == "") != c.isOld || after != "" {
			t.Errorf("%+v: level 9 says %q, and level 10 says %q", c, before, after)
		}
	}
}
