package fsm

import (
	"fmt"
	"testing"
)

// sharers returns a state with small limits, and two callers that are held to their shares.
func sharers(t *testing.T, commands ...Command) (s *State, greedy, modest Caller) {
	t.Helper()
	s = fewFresh(t, commands...)
	greedy, modest = newCaller(t, s, TokenIDMin, "greedy"), newCaller(t, s, TokenIDMin+1, "modest")
	greedy.Shares, modest.Shares = true, true
	return s, greedy, modest
}

func restarted(t *testing.T, s *State) *State {
	t.Helper()
	s = throughSnapshot(t, s)
	s.capacity = few
	return s
}

func startRewrite(s *State, i int) Command {
	do(s, PutMapping{Name: fmt.Sprint(i), Source: "s"})
	return StartReconciliation{Mapping: fmt.Sprint(i), ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}}
}

func prepareRow(i int) Command {
	return PrepareEvents{Source: "s", TTLMs: PreparedTTLMinMs, Events: []RowRef{{Mapping: "m", PK: fmt.Sprint(i)}}}
}

func TestShare_OneTokenGetsHalfOfEachLimit(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		limit int
		add   func(s *State, by Caller, i int) Result
	}{
		"services": {ServicesMax, func(s *State, by Caller, i int) Result { return as(s, by, PutService{Name: fmt.Sprint(i)}) }},
		"mappings": {MappingsMax, func(s *State, by Caller, i int) Result { return as(s, by, PutMapping{Name: fmt.Sprint(i)}) }},
		"pauses": {PausesMax, func(s *State, by Caller, i int) Result {
			return as(s, by, PauseOutbox{Scope: PauseTarget, Name: fmt.Sprint(i)})
		}},
		"cleanups": {CleanupsMax, func(s *State, by Caller, _ int) Result {
			return as(s, by, NewCleanup{Target: "t", Patterns: []string{"key:*"}})
		}},
		"ended instances": {few.instances, func(s *State, by Caller, i int) Result {
			return as(s, by, RegisterInstance{ID: fmt.Sprint(i), Session: fmt.Sprint(i), Service: "v", Name: "same", TTLMs: 1000})
		}},
		"ended tickets": {few.tickets, func(s *State, by Caller, _ int) Result {
			as(s, by, OpenSession{ID: "brief", TTLMs: 1000})
			defer as(s, by, CloseSession{ID: "brief"})
			return as(s, by, AcquireLock{Session: "brief", Wants: want("held"), WaitMs: 1000})
		}},
		"prepared transactions": {few.prepared, func(s *State, by Caller, i int) Result { return as(s, by, prepareRow(i)) }},
		"events that were never submitted": {few.pending, func(s *State, by Caller, i int) Result {
			r := as(s, by, prepareRow(i))
			do(s, ProbePrepared{Probes: []Probe{{ID: s.Token(), Verdict: VerdictCommitted}}})
			return r
		}},
		"running reconciliations": {ReconciliationsRunningMax, func(s *State, by Caller, i int) Result { return as(s, by, startRewrite(s, i)) }},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			for shares, want := range map[bool]Code{true: CodeTokenShare, false: ""} { // entries of level 0 have no such rule
				s, greedy, modest := sharers(t, PutMapping{Name: "m", Source: "s"}, OpenSession{ID: "other", TTLMs: 1000},
					AcquireLock{Session: "other", Wants: []LockWant{{Name: "held"}}})
				greedy.Shares = shares
				for i := range c.limit / 2 {
					refusedWith(t, "", c.add(s, greedy, i))
				}
				s = restarted(t, s)
				refusedWith(t, want, c.add(s, greedy, c.limit))
				refusedWith(t, "", c.add(s, modest, c.limit+1))
			}
		})
	}
}

func TestShare_OneTokenPushesOutOnlyItsOwnHistory(t *testing.T) {
	t.Parallel()
	for table, c := range map[string]struct {
		limit int
		add   func(s *State, by Caller)
	}{
		"audit": {few.auditEntries, func(s *State, by Caller) { as(s, by, RecordAudit{Action: "rows.read"}) }},
		"rollouts": {RolloutsMax, func(s *State, by Caller) {
			as(s, by, RolloutOf(RolloutRules{Intent: RolloutRestart, Services: []string{"v"}}))
		}},
		"cleanups": {CleanupsMax, func(s *State, by Caller) {
			do(s, CancelCleanup{ID: as(s, by, NewCleanup{Target: "t", Patterns: []string{"key:*"}}).Cleanup.ID})
		}},
		"reconciliations": {ReconciliationsMax, func(s *State, by Caller) {
			do(s, CancelReconciliation{ID: as(s, by, startRewrite(s, 0)).Reconciliation.ID})
		}},
	} {
		s, greedy, modest := sharers(t, PutService{Name: "v"})
		c.add(s, modest)
		others := s.Rows(table)
		for range c.limit/2 + 3 {
			c.add(s, greedy)
		}
		if got := s.Rows(table); got != others+c.limit/2 {
			t.Errorf("%s has %d rows, want %d of others and %d", table, got, others, c.limit/2)
		}
	}
}

func TestShare_OneTokenLosesOnlyItsOwnOldestResults(t *testing.T) {
	t.Parallel()
	s, greedy, modest := sharers(t)
	send := func(by Caller, key int) {
		e, err := DecodeEntry(EncodeEntry(Entry{Ops: []Op{{Command: Tick{}, By: by, Key: &Key{ID: fmt.Sprint(key), Ops: 2}}, {Command: Tick{}}}}))
		if err != nil {
			t.Fatal(err)
		}
		s.Apply(1, e)
	}
	send(modest, 0)
	last := few.keys * 6 / 10
	for i := range last {
		if send(greedy, i); i == last-100 {
			s = restarted(t, s)
		}
	}
	if !s.HasResult(Key{ID: "0"}, modest) {
		t.Error("the result of the other token is gone")
	}
	for i := range last {
		if kept := s.HasResult(Key{ID: fmt.Sprint(i)}, greedy); kept != (i >= last-few.keys/4) {
			t.Fatalf("request %d of %d is kept: %v", i, last, kept)
		}
	}
}

func TestShare_EventStaysPendingIfItsTokenHasHalfOfTheDeadLetters(t *testing.T) {
	t.Parallel()
	s, greedy, modest := sharers(t, PutMapping{Name: "m"})
	s.take(greedy.Token, quotaDead, DeadMax/2-1)
	m, _ := s.Mapping("m")
	for i, by := range []Caller{greedy, greedy, modest} {
		row := RowRef{Mapping: "m", PK: fmt.Sprint(i)}
		as(s, by, EnqueueEvents{Events: []RowRef{row}})
		do(s, BuryEvents{Shares: true, Events: []Failure{{Event: Settlement{Row: row, Revision: m.Revision, Token: s.Token()}}}})
		if pending := s.events.has(row.key()); pending != (i == 1) {
			t.Errorf("event %d is pending: %v", i, pending)
		}
	}
}

func TestPrepared_StateChecksTheOwner(t *testing.T) {
	t.Parallel()
	s, thief, owner := sharers(t, PutMapping{Name: "m", Source: "s"})
	id := as(s, owner, prepareRow(1)).Prepared.ID
	refusedWith(t, CodeForbidden, as(s, thief, CancelPrepared{ID: id, OwnOnly: true}))
	refusedWith(t, CodeForbidden, as(s, thief, SubmitPrepared{ID: id, OwnOnly: true}))
	for _, ends := range []bool{true, false} {
		if r := as(s, owner, SubmitPrepared{ID: id, OwnOnly: true}); r.Refused() || r.Prepared.Ended != ends {
			t.Errorf("%+v, want ended: %v", r, ends)
		}
	}
}
