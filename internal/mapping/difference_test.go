package mapping

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// at returns the text before the position of a difference, and the rest.
func at(s string, character int) (before, after string) {
	r := []rune(s)
	if character == 0 {
		return "", ""
	}
	return string(r[:character-1]), string(r[character-1:])
}

func TestShowDifference_PointsAtTheFirstDifferenceThatCounts(t *testing.T) {
	t.Parallel()
	name, card, id := ColumnSpec{Name: "name"}, ColumnSpec{Name: "card", Mask: true}, ColumnSpec{Name: "id"}
	long := strings.Repeat("<é>", 400)
	row := func(cells ...string) *Row { return rowOf(1, cells...) }
	for what, c := range map[string]struct {
		m                   *Mapping
		row                 *Row
		held                Actual
		member              string
		expected, actual    string // the text after the position
		inMember, heldValue string
	}{
		"after escapes": {shown(t, JSON, id, name), row("1", "<b>x"), heldText(`{"id":1,"name":"\u003cb\u003ey"}`), "name", `x"}`, `y"}`, `"<b>x"`, `"\u003cb\u003ey"`},
		"another order": {shown(t, JSON, id, name), row("1", "a"), heldText(`{ "name": "b", "id": 1 }`), "name", `a"}`, `b", "id": 1 }`, `"a"`, `"b"`},
		"a number":      {shown(t, JSON, id, name), row("12", "a"), heldText(`{"id":13,"name":"a"}`), "id", `12,"name":"a"}`, `13,"name":"a"}`, "12", "13"},
		"absent":        {shown(t, JSON, id, name), row("1", "a"), heldText(`{"id":1}`), "name", `"a"}`, `}`, `"a"`, ""},
		"not known":     {shown(t, JSON, id), row("1"), heldText(`{"id":1,"x":2}`), "x", `}`, `2}`, "", "2"},
		"far away":      {shown(t, JSON, name), row(long + "1"), heldText(`{"name":"` + strings.ReplaceAll(long, "<", `\u003c`) + `2"}`), "name", `1"}`, `2"}`, "", ""},
		"masked":        {shown(t, JSON, name, card), row("a", cardNumber), heldText(`{"name":"a","card":"x"}`), "card", `"***"}`, `"***"}`, `"***"`, `"***"`},
		"a hash": {shown(t, Hash, name, id), row("abc", "1"), Actual{Type: TypeHash, Fields: []Field{{Name: "x", Value: []byte("1")}, {Name: "name", Value: []byte("abd")}, {Name: "id", Value: []byte("1")}}}, "name",
			"c", "d x=1", "abc", "abd"},
		"a text":     {shown(t, String, name), row("abc"), heldText("abd"), "", "c", "d", "", ""},
		"not JSON":   {shown(t, JSON, name), row("a"), heldText(`{"name`), "", `":"a"}`, "", "", ""},
		"in another": {shown(t, JSON, id, name), row("1", "a"), heldText(`s:19:"{"id":1,"name":"b"}";`), "", "", "", "", ""},
	} {
		x := NewExaminer(c.m)
		member := x.Differing(c.row, c.held)
		if what != "in another" && member != c.member {
			t.Errorf("%s: %q differs, want %q", what, member, c.member)
		}
		if what == "in another" {
			member, c.expected, c.actual, c.inMember, c.heldValue = "name", `a"}`, `b"}";`, `"a"`, `"b"`
		}
		got := c.m.ShowDifference(c.row, c.held, member, 200)
		_, expected := at(got.Expected, got.ExpectedAt)
		_, actual := at(got.Actual, got.ActualAt)
		if expected != c.expected || actual != c.actual {
			t.Errorf("%s: points at %q and %q, want %q and %q, of\n%s\n%s", what, expected, actual, c.expected, c.actual, got.Expected, got.Actual)
		}
		if what != "far away" && (got.ExpectedMember != c.inMember || got.ActualMember != c.heldValue) {
			t.Errorf("%s: values %q and %q", what, got.ExpectedMember, got.ActualMember)
		}
		for _, s := range []string{got.Expected, got.Actual, got.ExpectedMember, got.ActualMember} {
			if len(s) > 256 || !utf8.ValidString(s) || strings.Contains(s, cardNumber) {
				t.Errorf("%s: %d bytes: %q", what, len(s), s)
			}
		}
	}
}

func heldText(value string) Actual { return Actual{Type: TypeString, Value: []byte(value)} }
