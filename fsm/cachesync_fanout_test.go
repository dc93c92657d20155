package fsm

import (
	"fmt"
	"testing"
)

// fanOutStory has the mapping m, whose binary log stays at one position.
type fanOutStory struct {
	*State
	t *testing.T
}

func newFanOutStory(t *testing.T) fanOutStory {
	return fanOutStory{fewFresh(t, PutMapping{Name: "m", Source: "s"}, EnqueueEvents{Read: &LogRead{Source: "s", To: "here"}}), t}
}

func (s fanOutStory) change(parent string) {
	s.t.Helper()
	c := CaptureChanges{Read: LogRead{Source: "s", From: "here", To: "here"}, Parents: []RowRef{{Mapping: "m", PK: parent}}}
	if r := do(s.State, c); r.Refused() {
		s.t.Fatalf("got %+v, want the parent's change to be accepted", r)
	}
}

// next returns the command for the next page of the first fan-out, as it is now.
func (s fanOutStory) next(to string) AdvanceFanOuts {
	m, _ := s.Mapping("m")
	f, _ := s.FanOutUpTo("m", s.Token())
	return AdvanceFanOuts{Mapping: "m", Revision: m.Revision, Pages: []FanOutPage{{Parent: f.Parent, Token: f.Token, From: f.Cursor, To: to}}}
}

func (s fanOutStory) wantWaiting(token uint64, want bool) {
	s.t.Helper()
	if f, waits := s.FanOutUpTo("m", token); waits != want {
		s.t.Errorf("the changes up to token %d wait: %t, with %+v", token, waits, f)
	}
}

func TestFanOut_ChangeDuringAPassGetsAWholePassOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, pagesBefore := range []int{0, 1} {
		s := newFanOutStory(t)
		s.change("p")
		first := s.Token()
		for range pagesBefore {
			do(s.State, s.next("a"))
		}
		read := s.next("b")
		s.change("p")
		do(s.State, read)
		s.wantWaiting(first, true)
		last := s.next("")
		do(s.State, last)
		s.wantWaiting(first, false)
		s.wantWaiting(s.Token(), true)
		do(s.State, s.next(""))
		s.wantWaiting(s.Token(), false)
	}
}

func TestFanOut_PageThatIsLoggedTwiceDoesNotEndALaterChange(t *testing.T) {
	t.Parallel()
	s := newFanOutStory(t)
	s.change("p")
	page := s.next("")
	do(s.State, page)
	s.change("p")
	do(s.State, page)
	s.wantWaiting(s.Token(), true)
}

func TestFanOut_BecomesAReconciliationIfItCannotGoOn(t *testing.T) {
	t.Parallel()
	for cause, end := range map[Cause]func(fanOutStory){
		CauseFanOutsRevised.Cause(): func(s fanOutStory) { do(s.State, PutMapping{Name: "m", Source: "s", Spec: []byte("{}")}) },
		CauseFanOutsFull.Cause(): func(s fanOutStory) {
			for i := range few.pending / pendingPerFanOut {
				s.change(fmt.Sprint(i))
			}
		},
		"no index": func(s fanOutStory) {
			c := s.next("a")
			c.Need = "no index"
			do(s.State, c)
		},
	} {
		s := newFanOutStory(t)
		s.change("p")
		end(s)
		if need, _ := s.NeedOf("m"); need.Cause != cause {
			t.Errorf("the cause is %q, want %q", need.Cause, cause)
		}
		do(s.State, DeleteMapping{Name: "m"})
		s.wantWaiting(s.Token(), false)
	}
}
