package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

var repeatedRow = RowRef{Mapping: "m", PK: `["1"]`}

// playRepeats applies one command for each word of a story, 100 ms apart, and returns how many events were delivered.
func playRepeats(t *testing.T, s *State, story string) (delivered int) {
	t.Helper()
	steps := map[string]RepeatStep{"early": RepeatEarly, "overdue": RepeatOverdue, "soon": RepeatSoon, "last": RepeatLast}
	for word := range strings.FieldsSeq(story) {
		m, _ := s.Mapping("m")
		e, pending := s.Event(repeatedRow)
		settlement := Settlement{Row: repeatedRow, Revision: m.Revision, Token: e.Token}
		var c Command = RepeatEvents{Mapping: "m", Step: steps[word], Before: s.Now() + 1}
		switch word {
		case "change", "repair":
			c = EnqueueEvents{Events: []RowRef{repeatedRow}, Drop: word == "repair"}
		case "deliver", "deliver-once":
			c = SettleEvents{Events: []Settlement{settlement}, Repeat: word == "deliver"}
			if pending {
				delivered++
			}
		case "fail":
			c = FailEvents{Events: []Failure{{Event: settlement}}}
		case "deliver-some":
			c = FailEvents{Events: []Failure{{Event: settlement}}, DeliveredBefore: s.Now()}
		case "bury":
			c = BuryEvents{Events: []Failure{{Event: settlement}}}
		case "delete":
			c = DeleteMapping{Name: "m", Force: true}
		}
		if r := apply(t, s, 1, Entry{Now: s.Now() + 100, Ops: []Op{{Command: c}}})[0]; r.Refused() {
			t.Fatalf("%s: %s: got %+v, want the command to be accepted", story, word, r)
		}
	}
	return delivered
}

func TestFailEvents_EventIsAsOldAsItsOldestUndeliveredChange(t *testing.T) {
	t.Parallel()
	for story, ageMs := range map[string]uint64{"change change change fail": 300, "change change change deliver-some": 100} {
		s := fresh(t, PutMapping{Name: "m"})
		playRepeats(t, s, story)
		if e, pending := s.Event(repeatedRow); !pending || s.Now()-e.EnqueuedAt != ageMs {
			t.Errorf("%s: at %d the event is %+v, want one that is %d ms old", story, s.Now(), e, ageMs)
		}
	}
}

func TestRepeat_EndsOnlyWhenTheLastStepOfTheLastChangeIsDelivered(t *testing.T) {
	t.Parallel()
	for story, want := range map[string]string{
		"change deliver":                                        "1 delivered, at step 0",
		"change deliver-once":                                   "1 delivered, over",
		"change deliver soon deliver":                           "2 delivered, at step 3",
		"change deliver soon deliver soon early deliver":        "2 delivered, at step 3",
		"change deliver soon deliver last":                      "2 delivered, at step 4",
		"change deliver soon deliver last deliver":              "3 delivered, over",
		"change deliver early soon last deliver":                "2 delivered, over",
		"change deliver soon deliver change deliver":            "3 delivered, at step 0",
		"change deliver last change deliver":                    "2 delivered, at step 0",
		"change deliver change last deliver":                    "2 delivered, at step 0",
		"change deliver last change deliver-some":               "1 delivered, at step 0",
		"change deliver last change fail":                       "1 delivered, at step 4",
		"change deliver soon last deliver-some":                 "1 delivered, at step 4",
		"repair deliver":                                        "1 delivered, over",
		"repair change deliver":                                 "1 delivered, at step 0",
		"change deliver soon deliver repair deliver":            "3 delivered, at step 3",
		"change deliver repair last deliver":                    "2 delivered, over",
		"change deliver last bury":                              "1 delivered, over",
		"change deliver soon deliver-once":                      "2 delivered, over",
		"change deliver delete":                                 "1 delivered, over",
		"change deliver early deliver overdue deliver soon":     "3 delivered, at step 3",
		"change deliver early deliver early overdue overdue":    "2 delivered, at step 2",
		"change deliver last deliver last soon early deliver":   "2 delivered, over",
		"change deliver last deliver change deliver last early": "3 delivered, at step 4",
	} {
		s := fresh(t, PutMapping{Name: "m"})
		got := fmt.Sprint(playRepeats(t, s, story), " delivered, over")
		if r, waits := s.Repeat(repeatedRow); waits {
			got = strings.Replace(got, "over", fmt.Sprint("at step ", r.Step), 1)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", story, got, want)
		}
	}
}

func TestRepeat_TakesOnlyRowsThatWereSettledWithinItsTimes(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"})
	playRepeats(t, s, "change deliver")
	rows, at := s.Repeats("m")
	if rows != 1 || at != s.Now() {
		t.Fatalf("%d rows, the oldest of %d, at %d", rows, at, s.Now())
	}
	for c, want := range map[RepeatEvents]bool{{Before: at}: false, {Before: at + 1}: true, {From: at, Before: at + 1}: true,
		{From: at + 1, Before: at + 9}: false} {
		if c.Mapping, c.Step = "m", RepeatSoon; s.RepeatsDue(c) != want {
			t.Errorf("%+v is due: %t", c, !want)
		}
	}
}

func TestRepeat_WithoutRoomAsksForAReconciliationAndHoldsNoEventBack(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"})
	s.capacity.pending = 8
	m, _ := s.Mapping("m")
	for i := range 4 {
		row := RowRef{Mapping: "m", PK: fmt.Sprint(i)}
		token := do(s, EnqueueEvents{Events: []RowRef{row}}).Outbox.Tokens[0].Token
		settle := SettleEvents{Events: []Settlement{{Row: row, Revision: m.Revision, Token: token}}, Repeat: true}
		apply(t, s, 1, Entry{Now: s.Now() + 100, Ops: []Op{{Command: settle}}})
	}
	need, _ := s.NeedOf("m")
	if rows, _ := s.Repeats("m"); rows != 2 || s.Pending("m") != 0 || need.Cause.Code() != CauseRepeatsFull || need.Latest != s.Now() {
		t.Errorf("%d repeats, %d pending, and the need %+v at %d", rows, s.Pending("m"), need, s.Now())
	}
}

// An earlier release refuses a snapshot with a table that it does not know, even an empty one.
func TestRepeat_IsInASnapshotOnlyWhileThereAreAny(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"})
	if bytes.Contains(snapshotOf(t, s), []byte("repeats")) {
		t.Error("the empty table is in the snapshot")
	}
	playRepeats(t, s, "change deliver")
	restored, err := ReadSnapshot(bytes.NewReader(snapshotOf(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	if n := playRepeats(t, restored, "last deliver"); n != 1 {
		t.Errorf("after a restore, %d events were repeated", n)
	}
}

func TestNeed_OutlastsAnEarlyReconciliationAndNotesLaterCauses(t *testing.T) {
	t.Parallel()
	for _, matched := range []bool{true, false} {
		s := fresh(t, PutMapping{Name: "m"}, ObserveTable{Mapping: "m", Matched: &matched, Need: "first"})
		later := func(c Command) Result { return apply(t, s, 1, Entry{Now: s.Now() + 100, Ops: []Op{{Command: c}}})[0] }
		first := s.Now()
		options := ReconciliationOptions{Mode: ReconciliationInvalidate}
		id := later(StartReconciliation{Mapping: "m", ReconciliationOptions: options, Need: true, Early: true}).Reconciliation.ID
		later(ObserveTable{Mapping: "m", Need: "second"})
		later(FinishReconciliation{ID: id})
		need, needed := s.NeedOf("m")
		if !needed || need.Reconciliation != 0 || need.Since != first || need.Early != first+100 || (need.Latest == first+200) != matched {
			t.Errorf("matched %t: the need is %+v, and the first cause was at %d", matched, need, first)
		}
	}
}

func TestPutCache_KeepsAMissedChange(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"}, ObserveTable{Mapping: "m", Miss: "refused"}, PutCache{Mapping: PutMapping{Name: "m", Spec: []byte("{}")}})
	if m, _ := s.Mapping("m"); m.Miss == nil {
		t.Error("a new template without a fill has made the cache forget a missed change")
	}
}
