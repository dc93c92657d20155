package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func wait(session, owner string, names ...string) AcquireLock {
	return AcquireLock{Session: session, Owner: owner, Wants: want(names...), WaitMs: WaitMaxMs}
}

func TestDeadlock_ClosingWaitIsToldItsCircle(t *testing.T) {
	t.Parallel()
	open := []Command{OpenSession{ID: "a", TTLMs: 1000}, OpenSession{ID: "b", TTLMs: 1000}, OpenSession{ID: "c", TTLMs: 1000}}
	tests := []struct {
		name   string
		before []Command
		last   AcquireLock
		want   string
	}{
		{"two holders that want each other's", []Command{wait("a", "", "x"), wait("b", "", "y"), wait("a", "", "y")}, wait("b", "", "x"),
			"[b wants x, in the way a][a wants y, in the way b]"},
		{"three in a round", []Command{wait("a", "", "x"), wait("b", "", "y"), wait("c", "", "z"), wait("a", "", "y"), wait("b", "", "z")}, wait("c", "", "x"),
			"[c wants x, in the way a][a wants y, in the way b][b wants z, in the way c]"},
		{"by the turn of a wait for two", []Command{wait("b", "", "y"), wait("a", "", "x", "y")}, wait("b", "", "x"),
			"[b wants x, before it a][a wants y, in the way b]"},
		{"a line is no circle", []Command{wait("a", "", "x"), wait("b", "", "y"), wait("b", "", "x")}, wait("c", "", "y"), ""},
		{"owners of one session are strangers", []Command{wait("a", "1", "x"), wait("b", "1", "y"), wait("a", "1", "y")}, wait("b", "2", "x"), ""},
		{"two of one session", []Command{wait("a", "1", "x"), wait("a", "2", "y"), wait("a", "1", "y")}, wait("a", "2", "x"),
			"[a wants x, in the way a][a wants y, in the way a]"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s := fresh(t, append(open, test.before...)...)
			if cycles, _ := s.Deadlocks(); len(cycles) != 0 {
				t.Fatalf("a circle before the last wait: %+v", cycles)
			}
			r := do(s, test.last)
			if got := tell(s.Cycle(r.Lock.Ticket)); got != test.want {
				t.Errorf("the circle is %s, want %s", got, test.want)
			}
			cycles, cut := s.Deadlocks()
			if cut || (len(cycles) == 1) != (test.want != "") {
				t.Errorf("all circles: %+v, cut %v", cycles, cut)
			}
			if test.want == "" {
				return
			}
			do(s, CancelTicket{ID: r.Lock.Ticket, Reason: "deadlock"})
			if cycles, _ := s.Deadlocks(); len(cycles) != 0 {
				t.Errorf("cancelled, and still %+v", cycles)
			}
		})
	}
}

func tell(cycle []WaitFor) string {
	out := ""
	for _, w := range cycle {
		how := "in the way"
		if w.ByTurn {
			how = "before it"
		}
		out += fmt.Sprintf("[%s wants %s, %s %s]", w.Session, w.Name, how, w.BlockedBy)
	}
	return out
}

// The test compares the search with a simulation: there is a cycle exactly if a session still waits after all others
// have released what they hold.
func TestDeadlock_FoundExactlyWhenNobodyCanGoOn(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seedOf(t), 5))
	found := 0
	for range 400 {
		s := fresh(t)
		for i := range 4 {
			do(s, OpenSession{ID: fmt.Sprint("s", i), TTLMs: 1000})
		}
		for range 8 + r.IntN(12) {
			session := fmt.Sprint("s", r.IntN(4))
			if s.WaitsOf(session) == 0 { // a session that waits does nothing else, so that the simulation is exact
				names := []string{"l0", "l1", "l2", "l3"}
				r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				do(s, wait(session, "", names[:1+r.IntN(2)]...))
			}
		}
		cycles, cut := s.Deadlocks()
		if cut {
			t.Fatal("so small a state was cut")
		}
		if stuck := playOn(s); stuck != (len(cycles) > 0) {
			t.Fatalf("stuck %v, circles %+v", stuck, cycles)
		}
		if len(cycles) > 0 {
			found++
		}
	}
	if found < 20 || found > 380 {
		t.Errorf("%d of 400 had a circle: that tests little", found)
	}
}

// playOn makes every session that does not wait release all its locks, until nothing changes. It reports whether any
// session still waits.
func playOn(s *State) bool {
	for again := true; again; {
		again = false
		for i := range 4 {
			session := fmt.Sprint("s", i)
			if s.WaitsOf(session) > 0 {
				continue
			}
			var held []Grant
			s.Holdings(session, func(g Grant) bool { held = append(held, g); return true })
			for _, g := range held {
				again = true
				do(s, ReleaseLock{Session: session, Locks: []HeldLock{{g.Name, g.Token}}})
			}
		}
	}
	return slices.ContainsFunc([]string{"s0", "s1", "s2", "s3"}, func(id string) bool { return s.WaitsOf(id) > 0 })
}

// The search takes a limited number of steps, even in a long queue.
func TestDeadlock_SearchIsBounded(t *testing.T) {
	t.Parallel()
	s := fresh(t, OpenSession{ID: "a", TTLMs: 1000}, wait("a", "h", "y"), wait("a", "0", "x"))
	for i := range 3 * cycleStepsMax {
		do(s, wait("a", fmt.Sprint("w", i), "x"))
	}
	r := do(s, wait("a", "h", "x"))
	if c := s.Cycle(r.Lock.Ticket); c != nil {
		t.Errorf("%+v", c)
	}
	if cycles, cut := s.Deadlocks(); len(cycles) != 0 || cut {
		t.Errorf("%+v, cut %v", cycles, cut)
	}
}

// The search allocates for each wait that it visits, so allocations count its steps.
func TestDeadlock_QueueOfHoldersIsNotSearched(t *testing.T) {
	allocations := func(waiters int) float64 {
		s := fresh(t, OpenSession{ID: "a", TTLMs: 1000}, wait("a", "idle", "y"), wait("a", "holder", "x"), wait("a", "holder", "y"))
		var last uint64
		for i := range waiters {
			owner := fmt.Sprint("w", i)
			do(s, wait("a", owner, owner))
			last = do(s, wait("a", owner, "x")).Lock.Ticket
		}
		return testing.AllocsPerRun(100, func() { s.Cycle(last) })
	}
	if short, long := allocations(1), allocations(200); long > short {
		t.Errorf("the check of a new wait allocates %v times behind 199 others, and %v times alone", long, short)
	}
}

func TestDeadlock_ShortcutAgreesWithTheSearch(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seedOf(t), 6))
	cycles, shortcuts := 0, 0
	for range 300 {
		s := fresh(t, OpenSession{ID: "a", TTLMs: 1000})
		for range 6 + r.IntN(14) {
			names := []string{"l0", "l1", "l2", "l3", "l4"}
			r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			c := wait("a", fmt.Sprint("o", r.IntN(6)), names[:1+r.IntN(8)/7]...)
			c.Wants[0].Mode = []LockMode{Exclusive, Shared}[r.IntN(2)]
			do(s, c)
		}

		s.tickets.ascend(0, func(id uint64, ticket Ticket) bool {
			if ticket.State != TicketWaiting || s.holding[ticket.Acquire.party()] == 0 {
				return true
			}
			want := s.searchCycle(ticket)
			if got := s.Cycle(id); !slices.Equal(got, want) {
				t.Fatalf("the cycle of ticket %d is %s, want %s", id, tell(got), tell(want))
			}
			cycles += min(len(want), 1)
			if left := holderStepsMax; s.endsAtIdleHolders(ticket.Acquire.Wants[0].Name, &left) {
				shortcuts++
			}
			return true
		})
	}
	if cycles < 20 || shortcuts < 20 {
		t.Errorf("%d cycles and %d shortcuts are too few for a comparison", cycles, shortcuts)
	}
}

func TestDeadlock_ThroughALongQueueIsNotListedForEachWait(t *testing.T) {
	t.Parallel()
	s := fresh(t, OpenSession{ID: "a", TTLMs: 1000}, wait("a", "holder", "x"))
	const waiters = 2 * deadlocksMax
	for i := range waiters {
		owner := fmt.Sprint("w", i)
		do(s, wait("a", owner, owner))
		do(s, wait("a", owner, "x"))
	}
	do(s, wait("a", "holder", fmt.Sprint("w", waiters-1)))
	if cycles, cut := s.Deadlocks(); len(cycles) != 2 || len(cycles[0]) != 2 || cut {
		t.Errorf("%d cycles, cut %v; want one of two waits, and one through the whole queue", len(cycles), cut)
	}
}

// Cancelling the youngest wait of one cycle leaves the other, so both must be listed.
func TestDeadlock_TwoThatShareTheirOldestWaitAreBothListed(t *testing.T) {
	t.Parallel()
	s := fresh(t, OpenSession{ID: "a", TTLMs: 1000}, wait("a", "1", "v", "w"), wait("a", "2", "x"), wait("a", "3", "y"),
		wait("a", "1", "x", "y"), wait("a", "2", "v"), wait("a", "3", "w"))
	if cycles, cut := s.Deadlocks(); len(cycles) != 2 || cut {
		t.Errorf("the cycles are %+v, cut %v; want two", cycles, cut)
	}
}
