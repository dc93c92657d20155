package fsm

import (
	"fmt"
	"strings"
	"testing"
)

// withBacklog returns a state in which mapping m has events, a repeat, a dead letter and a prepared event, and a function that applies
// one command to it.
func withBacklog(t *testing.T) (*State, func(Command) Result) {
	t.Helper()
	s := fresh(t, PutMapping{Name: "m", Source: "main"})
	do := func(c Command) Result { return apply(t, s, 1, Entry{Now: s.Now() + 100, Ops: []Op{{Command: c}}})[0] }
	m, _ := s.Mapping("m")
	enqueue := func(key string) Settlement {
		row := RowRef{Mapping: "m", PK: key}
		return Settlement{Row: row, Revision: m.Revision, Token: do(EnqueueEvents{Events: []RowRef{row}}).Outbox.Tokens[0].Token}
	}
	enqueue(`["a","1"]`)
	enqueue(`["b,\"é","1"]`)
	enqueue(`["narrow"]`)
	do(SettleEvents{Events: []Settlement{enqueue(`["a","2"]`), enqueue(`["b","2"]`)}, Repeat: true})
	do(BuryEvents{Events: []Failure{{Event: enqueue(`["a","3"]`)}}})
	do(PrepareEvents{Source: "main", TTLMs: PreparedTTLMinMs, Events: []RowRef{{Mapping: "m", PK: `["a","4"]`}}})
	return s, do
}

func backlogText(s *State) string {
	var parts []string
	add := func(kind, key string) bool {
		parts = append(parts, kind+" "+strings.ReplaceAll(key, noValue, "-"))
		return true
	}
	s.Events(RowRef{}, func(e Event) bool { return add("event", e.PK) })
	s.repeats.ascend("", func(_ string, r Repeat) bool { return add("repeat", r.PK) })
	s.DeadLetters(RowRef{}, func(d DeadLetter) bool { return add("dead", d.PK) })
	s.AllPrepared(0, func(p Prepared) bool { return add("prepared", p.Events[0].PK) })
	s.Needs(func(n Need) bool { return add("need", string(n.Cause)) })
	if m, _ := s.Mapping("m"); m.Miss != nil {
		add("miss", string(m.Miss.Cause))
	}
	return strings.Join(parts, "; ")
}

func revise(b Backlog) PutMapping {
	return PutMapping{Name: "m", Source: "main", Spec: []byte("{}"), Succession: &Succession{Backlog: b}}
}

func TestBacklog_KeepsItsMeaningOrIsReplaced(t *testing.T) {
	t.Parallel()
	const events = `event ["a","1"]; event ["b,\"é","1"]; event ["narrow"]; `
	for want, b := range map[string]Backlog{
		`event ["1",-]; event ["3",-]; event [-,-]; repeat ["2",-]; prepared ["4",-]`: {KeyParts: []int{1, -1}},

		events + `prepared []; need other keys`: {Unreadable: true, Need: "other keys"},

		events + `repeat ["a","2"]; repeat ["b","2"]; dead ["a","3"]; prepared ["a","4"]; miss wrong`: {Miss: &InheritedMiss{Cause: "wrong"}},
	} {
		s, do := withBacklog(t)
		m, _ := s.Mapping("m")
		b.Of = m.Revision
		do(revise(b))
		if got := backlogText(s); got != want {
			t.Errorf("%+v leaves\n%s, want\n%s", b, got, want)
		}
	}
}

func TestBacklog_TranslatesOnlyThoseLongKeysThatNoReleaseHasLogged(t *testing.T) {
	t.Parallel()
	for part, isTranslated := range map[string]bool{
		strings.Repeat("x", 256): true, strings.Repeat("я", 3072): true,
		strings.Repeat("x", 255): false, strings.Repeat("я", 255): false, strings.Repeat("ab", 200): false, "\x7f" + strings.Repeat("x", 300): false,
	} {
		wantRemoved, wantAdded := UnknownRow, UnknownRow
		if isTranslated {
			wantRemoved, wantAdded = `["7"]`, `["7","`+part+`",`+noValue+`]`
		}

		row := RowRef{Mapping: "m", PK: `["7","` + part + `"]`}
		removed, added := Backlog{KeyParts: []int{0}}.translate(row), Backlog{KeyParts: []int{0, 1, -1}}.translate(row)
		if removed.PK != wantRemoved || added.PK != wantAdded {
			t.Errorf("%.10q of %d bytes: got %.20q and %.20q, want %.20q and %.20q", part, len(part), removed.PK, added.PK, wantRemoved, wantAdded)
		}
	}
}

func TestBacklog_IsNotTranslatedByGuessing(t *testing.T) {
	t.Parallel()
	b := Backlog{KeyParts: []int{0}, Of: TokenMax}
	if _, do := withBacklog(t); do(revise(b)).Code != CodeVersionMismatch {
		t.Error("keys are translated from the columns of another revision")
	}
	for _, key := range []string{fmt.Sprintf(`["%0*d"]`, translatedBytesMax, 0), "7", UnknownRow} {
		if got := b.translate(RowRef{PK: key}).PK; got != UnknownRow {
			t.Errorf("%.20s becomes %.20s", key, got)
		}
	}
}
