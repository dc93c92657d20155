package fsm

import (
	"fmt"
	"strings"
	"testing"
)

func fresh(t testing.TB, commands ...Command) *State {
	s := New()
	for _, c := range append([]Command{TermStart{Node: "n1"}}, commands...) {
		if r := do(s, c); r.Refused() {
			t.Fatalf("%+v: %+v", c, r)
		}
	}
	return s
}

func do(s *State, c Command) Result {
	results, _ := s.Apply(s.Term()|1, Entry{Now: s.Now(), Ops: []Op{{Command: c}}})
	return results[0]
}

func letters(n int) string { return strings.Repeat("x", n) }

// want returns the wants for exclusive locks with these names.
func want(names ...string) []LockWant {
	out := make([]LockWant, len(names))
	for i, name := range names {
		out[i].Name = name
	}
	return out
}

func names(n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprint("name", i))
	}
	return out
}

func manyWants(n int) []LockWant {
	out := make([]LockWant, n)
	for i := range out {
		out[i].Name = fmt.Sprint(i)
	}
	return out
}

func manyHeld(n int) []HeldLock {
	out := make([]HeldLock, n)
	for i := range out {
		out[i] = HeldLock{Name: fmt.Sprint(i), Token: uint64(i + 1)}
	}
	return out
}

func permits(name string, n, limit uint64) []LockWant {
	return []LockWant{{Name: name, Mode: Permits, Permits: n, Limit: limit}}
}

func rows(n int) []RowRef {
	out := make([]RowRef, n)
	for i := range out {
		out[i] = RowRef{Mapping: "m", PK: fmt.Sprint(i)}
	}
	return out
}

// Each command is accepted at its limit. One beyond the limit, it is refused and changes nothing.
func TestLimits_OfOneCommand(t *testing.T) {
	t.Parallel()
	session := OpenSession{ID: "s", TTLMs: 1000}
	mapping := PutMapping{Name: "m", Source: "s"}
	instance := RegisterInstance{ID: "i", Session: "is", Service: "svc", Name: "a", TTLMs: 1000}
	reconciliation := StartReconciliation{Mapping: "m", ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}}
	keysReconciliation := StartReconciliation{Mapping: "m", ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite, Orphans: true}}
	options := func(change func(*ReconciliationOptions)) StartReconciliation {
		c := reconciliation
		change(&c.ReconciliationOptions)
		return c
	}
	planned := func(change func(*PutSchedule)) PutSchedule {
		c := PutSchedule{Mapping: "m", ReconciliationOptions: reconciliation.ReconciliationOptions, Cron: "@daily"}
		change(&c)
		return c
	}
	counters := func(n int) []Counter {
		out := make([]Counter, n)
		for i := range out {
			out[i].Name = fmt.Sprint("c", i)
		}
		return out
	}
	registration := func(change func(*RegisterInstance)) RegisterInstance {
		c := RegisterInstance{ID: "j", Session: "js", Service: "svc", Name: "b", TTLMs: 1000}
		change(&c)
		return c
	}
	labels := func(n int) (out []Label) {
		for i := range n {
			out = append(out, Label{Key: fmt.Sprint(i), Value: letters(NameBytesMax)})
		}
		return out
	}
	connections := func(sources, n int) (out []Connections) {
		for i := range sources {
			out = append(out, Connections{Source: fmt.Sprint(i), IDs: make([]uint64, n)})
		}
		return out
	}
	ptr := func(ms uint64) *uint64 { return &ms }
	tests := []struct {
		name    string
		before  []Command
		at      Command
		beyond  Command
		another Code // the expected code, if it is not the one for invalid commands
	}{
		{name: "session id", at: OpenSession{ID: letters(IDBytesMax), TTLMs: 1000}, beyond: OpenSession{ID: letters(IDBytesMax + 1), TTLMs: 1000}},
		{name: "session name", at: OpenSession{ID: "a", Name: letters(NameBytesMax), TTLMs: 1000}, beyond: OpenSession{ID: "a", Name: letters(NameBytesMax + 1), TTLMs: 1000}},
		{name: "shortest TTL", at: OpenSession{ID: "a", TTLMs: SessionTTLMinMs}, beyond: OpenSession{ID: "a", TTLMs: SessionTTLMinMs - 1}},
		{name: "longest TTL", at: OpenSession{ID: "a", TTLMs: SessionTTLMaxMs}, beyond: OpenSession{ID: "a", TTLMs: SessionTTLMaxMs + 1}},
		{name: "lock name", before: []Command{session}, at: AcquireLock{Session: "s", Wants: want(letters(NameBytesMax))}, beyond: AcquireLock{Session: "s", Wants: want(letters(NameBytesMax + 1))}},
		{name: "wait", before: []Command{session}, at: AcquireLock{Session: "s", Wants: want("x"), WaitMs: WaitMaxMs}, beyond: AcquireLock{Session: "s", Wants: want("y"), WaitMs: WaitMaxMs + 1}},
		{name: "names", before: []Command{session}, at: AcquireLock{Session: "s", Wants: manyWants(WantsMax)}, beyond: AcquireLock{Session: "s", Wants: manyWants(WantsMax + 1)}},
		{name: "claim", before: []Command{session}, at: AcquireLock{Session: "s", Wants: want("x"), ClaimMs: WaitMaxMs}, beyond: AcquireLock{Session: "s", Wants: want("y"), ClaimMs: WaitMaxMs + 1}},
		{name: "owner", before: []Command{session}, at: AcquireLock{Session: "s", Wants: want("x"), Owner: letters(NameBytesMax)}, beyond: AcquireLock{Session: "s", Wants: want("y"), Owner: letters(NameBytesMax + 1)}},
		{name: "value", before: []Command{session}, at: AcquireLock{Session: "s", Wants: want("x"), Value: letters(ValueBytesMax)}, beyond: AcquireLock{Session: "s", Wants: want("y"), Value: letters(ValueBytesMax + 1)}},
		{name: "new value", before: []Command{session, AcquireLock{Session: "s", Wants: want("x")}}, at: SetLockValue{Session: "s", Name: "x", Token: 1, Value: letters(ValueBytesMax)}, beyond: SetLockValue{Session: "s", Name: "x", Token: 1, Value: letters(ValueBytesMax + 1)}},
		{name: "lock-delay", before: []Command{session}, at: AcquireLock{Session: "s", Wants: want("x"), DelayMs: LockDelayMaxMs}, beyond: AcquireLock{Session: "s", Wants: want("y"), DelayMs: LockDelayMaxMs + 1}},
		{name: "limit of permits", before: []Command{session}, at: AcquireLock{Session: "s", Wants: permits("x", 1, PermitsMax)}, beyond: AcquireLock{Session: "s", Wants: permits("y", 1, PermitsMax+1)}},
		{name: "permits", before: []Command{session}, at: AcquireLock{Session: "s", Wants: permits("x", 3, 3)}, beyond: AcquireLock{Session: "s", Wants: permits("y", 4, 3)}},
		{name: "names of a release", before: []Command{session, AcquireLock{Session: "s", Wants: manyWants(WantsMax)}}, at: ReleaseLock{Session: "s", Locks: manyHeld(WantsMax)}, beyond: ReleaseLock{Session: "s", Locks: manyHeld(WantsMax + 1)}},
		{name: "time to revoke", before: []Command{session, AcquireLock{Session: "s", Wants: want("x")}}, at: RevokeLock{Name: "x", WithinMs: RevokeMaxMs, Reason: "r"}, beyond: RevokeLock{Name: "x", WithinMs: RevokeMaxMs + 1, Reason: "r"}},
		{name: "reason of a force", before: []Command{session, AcquireLock{Session: "s", Wants: want("x")}}, at: ForceReleaseLock{Name: "x", Reason: letters(ReasonBytesMax)}, beyond: ForceReleaseLock{Name: "x", Reason: letters(ReasonBytesMax + 1)}},
		{name: "reason of a cancellation", before: []Command{session, OpenSession{ID: "b", TTLMs: 1000}, AcquireLock{Session: "s", Wants: want("x")}, AcquireLock{Session: "b", Wants: want("x"), WaitMs: 9}}, at: CancelTicket{ID: 2, Reason: letters(ReasonBytesMax)}, beyond: CancelTicket{ID: 2, Reason: letters(ReasonBytesMax + 1)}},
		{name: "reason", before: []Command{instance}, at: DrainInstance{ID: "i", Intent: "remove", Reason: letters(ReasonBytesMax)}, beyond: DrainInstance{ID: "i", Intent: "remove", Reason: letters(ReasonBytesMax + 1)}},
		{name: "address", at: RegisterInstance{ID: "j", Session: "js", Service: "svc", Name: "b", Address: letters(AddressBytesMax), TTLMs: 1000},
			beyond: RegisterInstance{ID: "k", Session: "ks", Service: "svc", Name: "c", Address: letters(AddressBytesMax + 1), TTLMs: 1000}},
		{name: "counters", before: []Command{instance, DrainInstance{ID: "i", Intent: "remove"}}, at: ReportPhase{ID: "i", Incarnation: 1, Phase: "reject", Seq: 1, Counters: counters(CountersMax)},
			beyond: ReportPhase{ID: "i", Incarnation: 1, Phase: "reject", Seq: 2, Counters: counters(CountersMax + 1)}},
		{name: "labels", at: registration(func(c *RegisterInstance) { c.Labels = labels(LabelsMax) }), beyond: registration(func(c *RegisterInstance) { c.ID, c.Session, c.Labels = "k", "ks", labels(LabelsMax+1) })},
		{name: "grace", at: registration(func(c *RegisterInstance) { c.GraceMs = GraceMaxMs }), beyond: registration(func(c *RegisterInstance) { c.ID, c.Session, c.GraceMs = "k", "ks", GraceMaxMs+1 })},
		{name: "phases", at: registration(func(c *RegisterInstance) { c.Phases = []PhaseLimit{{Phase: "reject", LimitMs: GraceMaxMs}} }),
			beyond: registration(func(c *RegisterInstance) {
				c.ID, c.Session, c.Phases = "k", "ks", []PhaseLimit{{Phase: "reject", LimitMs: GraceMaxMs}, {Phase: "flush", LimitMs: 1}}
			})},
		{name: "time to the kill", before: []Command{instance}, at: DrainInstance{ID: "i", Intent: "remove", KillInMs: GraceMaxMs}, beyond: DrainInstance{ID: "i", Intent: "remove", KillInMs: GraceMaxMs + 1}},
		{name: "leftovers", before: []Command{instance, DrainInstance{ID: "i", Intent: "remove"}}, at: ReportPhase{ID: "i", Incarnation: 1, Phase: "flush", Seq: 1, Unfinished: true, Keys: rows(LeftoversMax)},
			beyond: ReportPhase{ID: "i", Incarnation: 1, Phase: "flush", Seq: 2, Unfinished: true, Keys: rows(LeftoversMax + 1)}},
		{name: "notes", before: []Command{instance, DrainInstance{ID: "i", Intent: "remove"}}, at: ReportPhase{ID: "i", Incarnation: 1, Phase: "flush", Seq: 1, Unfinished: true, Notes: make([]string, NotesMax)},
			beyond: ReportPhase{ID: "i", Incarnation: 1, Phase: "flush", Seq: 2, Unfinished: true, Notes: make([]string, NotesMax+1)}},
		{name: "connections", before: []Command{instance}, at: ReportConnections{ID: "i", Incarnation: 1, Connections: connections(SourcesShownMax, ConnectionsMax)},
			beyond: ReportConnections{ID: "i", Incarnation: 1, Connections: connections(1, ConnectionsMax+1)}},
		{name: "sources of connections", before: []Command{instance}, at: ReportConnections{ID: "i", Incarnation: 1, Connections: connections(SourcesShownMax, 1)},
			beyond: ReportConnections{ID: "i", Incarnation: 1, Connections: connections(SourcesShownMax+1, 1)}},
		{name: "dependencies", at: PutService{Name: "a", DependsOn: names(DependsOnMax)}, beyond: PutService{Name: "b", DependsOn: names(DependsOnMax + 1)}},
		{name: "replicas", at: PutService{Name: "a", Replicas: ReplicasMax}, beyond: PutService{Name: "b", Replicas: ReplicasMax + 1}},
		{name: "percentage", at: PutService{Name: "a", MinAvailablePercent: 100}, beyond: PutService{Name: "b", MinAvailablePercent: 101}},
		{name: "time to settle", at: PutService{Name: "a", MinReadyMs: ptr(ReplacementWaitMaxMs)}, beyond: PutService{Name: "b", MinReadyMs: ptr(ReplacementWaitMaxMs + 1)}},
		{name: "patterns", at: NewCleanup{Target: "t", Patterns: names(CleanupPatternsMax)}, beyond: NewCleanup{Target: "t", Patterns: names(CleanupPatternsMax + 1)}},
		{name: "pattern", at: NewCleanup{Target: "t", Patterns: []string{letters(PatternBytesMax)}}, beyond: NewCleanup{Target: "t", Patterns: []string{letters(PatternBytesMax + 1)}}},
		{name: "literal of a pattern", at: NewCleanup{Target: "t", Patterns: []string{letters(PatternLiteralMin) + "*"}}, beyond: NewCleanup{Target: "t", Patterns: []string{letters(PatternLiteralMin-1) + "*"}}},
		{name: "canary", before: []Command{PutService{Name: "a"}}, at: RolloutOf(RolloutRules{Intent: RolloutRestart, Services: []string{"a"}, Canary: RolloutTargetsMax}),
			beyond: RolloutOf(RolloutRules{Intent: RolloutRestart, Services: []string{"a"}, Canary: RolloutTargetsMax + 1})},
		{name: "specification", at: PutMapping{Name: "m", Spec: make([]byte, SpecBytesMax)}, beyond: PutMapping{Name: "m", Spec: make([]byte, SpecBytesMax+1)}},
		{name: "events of a batch", before: []Command{mapping}, at: EnqueueEvents{Events: rows(EventsBatchMax)}, beyond: EnqueueEvents{Events: rows(EventsBatchMax + 1)}},
		{name: "row key", before: []Command{mapping}, at: EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: letters(PKBytesMax)}}}, beyond: EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: letters(PKBytesMax + 1)}}}},
		{name: "time of prepared events", before: []Command{mapping}, at: PrepareEvents{Source: "s", Events: rows(1), TTLMs: PreparedTTLMaxMs}, beyond: PrepareEvents{Source: "s", Events: rows(1), TTLMs: PreparedTTLMaxMs + 1}},
		{name: "short time of prepared events", before: []Command{mapping}, at: PrepareEvents{Source: "s", Events: rows(1), TTLMs: PreparedTTLMinMs}, beyond: PrepareEvents{Source: "s", Events: rows(1), TTLMs: PreparedTTLMinMs - 1}},
		{name: "prepared events", before: []Command{mapping}, at: PrepareEvents{Source: "s", Events: rows(EventsBatchMax), TTLMs: 1000}, beyond: PrepareEvents{Source: "s", Events: rows(EventsBatchMax + 1), TTLMs: 1000}},
		{name: "spans", before: []Command{mapping}, at: EnqueueEvents{Spans: make([]byte, EventsBatchMax)}, beyond: EnqueueEvents{Spans: make([]byte, EventsBatchMax+1)}},
		{name: "position in a binary log", at: EnqueueEvents{Read: &LogRead{Source: "s", To: letters(PositionBytesMax)}},
			beyond: EnqueueEvents{Read: &LogRead{Source: "t", To: letters(PositionBytesMax + 1)}}},
		{name: "source of a binary log", at: EnqueueEvents{Read: &LogRead{Source: letters(NameBytesMax), To: "a"}},
			beyond: EnqueueEvents{Read: &LogRead{Source: letters(NameBytesMax + 1), To: "a"}}},
		{name: "events of a binary log", before: []Command{mapping}, at: EnqueueEvents{Events: rows(EventsBatchMax), Read: &LogRead{Source: "s", To: "a"}},
			beyond: EnqueueEvents{Events: rows(EventsBatchMax + 1), Read: &LogRead{Source: "s", From: "a", To: "b"}}},
		{name: "prepared XA transactions", at: CaptureChanges{Read: LogRead{Source: "s", To: "a"}, Held: make([]Held, HeldMax)},
			beyond: CaptureChanges{Read: LogRead{Source: "t", To: "a"}, Held: make([]Held, HeldMax+1)}},
		{name: "rows of XA transactions", at: CaptureChanges{Read: LogRead{Source: "s", To: "a"}, Held: []Held{{Rows: rows(HeldRowsMax)}}},
			beyond: CaptureChanges{Read: LogRead{Source: "t", To: "a"}, Held: []Held{{Rows: rows(HeldRowsMax)}, {Rows: rows(1)}}}},
		{name: "XID", at: CaptureChanges{Read: LogRead{Source: "s", To: "a"}, Held: []Held{{XID: letters(XIDBytesMax)}}},
			beyond: CaptureChanges{Read: LogRead{Source: "t", To: "a"}, Held: []Held{{XID: letters(XIDBytesMax + 1)}}}},
		{name: "reason to forget a position", at: ForgetPosition{Source: "s", Reason: letters(ReasonBytesMax)}, beyond: ForgetPosition{Source: "s", Reason: letters(ReasonBytesMax + 1)}},
		{name: "probes", at: ProbePrepared{Probes: make([]Probe, ProbesBatchMax)}, beyond: ProbePrepared{Probes: make([]Probe, ProbesBatchMax+1)}},
		{name: "replay", at: ReplayEvents{Rows: rows(ReplayBatchMax)}, beyond: ReplayEvents{Rows: rows(ReplayBatchMax + 1)}},
		{name: "time of a replay", at: ReplayEvents{Rows: rows(1), DelayMs: WaitMaxMs}, beyond: ReplayEvents{Rows: rows(1), DelayMs: WaitMaxMs + 1}},
		{name: "discard", at: DiscardEvents{Rows: rows(ReplayBatchMax)}, beyond: DiscardEvents{Rows: rows(ReplayBatchMax + 1)}},
		{name: "reason of a pause", at: PauseOutbox{Scope: PauseAll, Reason: letters(ReasonBytesMax)}, beyond: PauseOutbox{Scope: PauseAll, Reason: letters(ReasonBytesMax + 1)}},
		{name: "cause of a need", at: ObserveServer{Kind: ServerTarget, Name: "t", Identity: "a", Cause: Cause(letters(ErrorBytesMax))},
			beyond: ObserveServer{Kind: ServerTarget, Name: "t", Before: "a", Identity: "b", Cause: Cause(letters(ErrorBytesMax + 1))}},
		{name: "repairs", before: []Command{mapping, reconciliation}, at: CheckpointReconciliation{ID: 2, Cursor: "1", Repairs: rows(RepairsBatchMax)}, beyond: CheckpointReconciliation{ID: 2, From: "1", Cursor: "2", Repairs: rows(RepairsBatchMax + 1)}},
		{name: "orphan keys", before: []Command{mapping, keysReconciliation, AskForApproval{ID: 2, ApprovalFor: ApproveOrphans}, ApproveReconciliation{ID: 2, Limit: RepairsBatchMax + 1}},
			at:     CheckpointKeys{ID: 2, Scan: KeyCursor{Life: "a", Cursor: 1}, Orphans: rows(RepairsBatchMax)},
			beyond: CheckpointKeys{ID: 2, From: KeyCursor{Life: "a", Cursor: 1}, Scan: KeyCursor{Life: "a", Cursor: 2}, Orphans: rows(RepairsBatchMax + 1)}},
		{name: "approved removals", before: []Command{mapping, keysReconciliation, AskForApproval{ID: 2, ApprovalFor: ApproveOrphans}, ApproveReconciliation{ID: 2, Limit: 3}},
			at:     CheckpointKeys{ID: 2, Scan: KeyCursor{Life: "a", Cursor: 1}, Counts: KeyCounts{Removed: 3}, Orphans: rows(3)},
			beyond: CheckpointKeys{ID: 2, From: KeyCursor{Life: "a", Cursor: 1}, Scan: KeyCursor{Life: "a", Cursor: 2}, Counts: KeyCounts{Removed: 4}, Orphans: rows(1)}},
		{name: "life of a target", before: []Command{mapping, keysReconciliation}, at: CheckpointKeys{ID: 2, Scan: KeyCursor{Life: letters(IDBytesMax)}},
			beyond: CheckpointKeys{ID: 2, From: KeyCursor{Life: letters(IDBytesMax)}, Scan: KeyCursor{Life: letters(IDBytesMax + 1)}}},
		{name: "approved repairs", before: []Command{mapping, PutMapping{Name: "n"}, reconciliation, StartReconciliation{Mapping: "n", ReconciliationOptions: reconciliation.ReconciliationOptions}, AskForApproval{ID: 3, ApprovalFor: ApproveCap}, AskForApproval{ID: 4, ApprovalFor: ApproveCap}},
			at: ApproveReconciliation{ID: 3, Limit: TokenMax}, beyond: ApproveReconciliation{ID: 4, Limit: TokenMax + 1}},
		{name: "confirmation of a reconciliation", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.ConfirmMs = WaitMaxMs }), beyond: options(func(o *ReconciliationOptions) { o.ConfirmMs = WaitMaxMs + 1 })},
		{name: "cap", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.Cap = TokenMax }), beyond: options(func(o *ReconciliationOptions) { o.Cap = TokenMax + 1 })},
		{name: "share of a cap", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.CapPercent = 100 }), beyond: options(func(o *ReconciliationOptions) { o.CapPercent = 101 })},
		{name: "beginning of a range", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.From = letters(PKBytesMax) }), beyond: options(func(o *ReconciliationOptions) { o.From = letters(PKBytesMax + 1) })},
		{name: "end of a range", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.To = letters(PKBytesMax) }), beyond: options(func(o *ReconciliationOptions) { o.To = letters(PKBytesMax + 1) })},
		{name: "sample", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.SamplePPM = 1_000_000 }), beyond: options(func(o *ReconciliationOptions) { o.SamplePPM = 1_000_001 })},
		{name: "rate", before: []Command{mapping}, at: options(func(o *ReconciliationOptions) { o.RateMax = TokenMax }), beyond: options(func(o *ReconciliationOptions) { o.RateMax = TokenMax + 1 })},
		{name: "cron expression", before: []Command{mapping}, at: planned(func(c *PutSchedule) { c.Cron = letters(NameBytesMax) }), beyond: planned(func(c *PutSchedule) { c.Cron = letters(NameBytesMax + 1) })},
		{name: "zone", before: []Command{mapping}, at: planned(func(c *PutSchedule) { c.Zone = letters(NameBytesMax) }), beyond: planned(func(c *PutSchedule) { c.Zone = letters(NameBytesMax + 1) })},
		{name: "jitter", before: []Command{mapping}, at: planned(func(c *PutSchedule) { c.JitterMs = WaitMaxMs }), beyond: planned(func(c *PutSchedule) { c.JitterMs = WaitMaxMs + 1 })},
		{name: "window", before: []Command{mapping}, at: planned(func(c *PutSchedule) { c.WindowFrom, c.WindowTo = "22:00", "05:00" }), beyond: planned(func(c *PutSchedule) { c.WindowFrom = "022:00" })},
		{name: "end of a window", before: []Command{mapping}, at: planned(func(c *PutSchedule) { c.WindowTo = "05:00" }), beyond: planned(func(c *PutSchedule) { c.WindowTo = "005:00" })},
		{name: "wall clock", before: []Command{mapping}, at: planned(func(c *PutSchedule) { c.WallMs = TokenMax }), beyond: planned(func(c *PutSchedule) { c.WallMs = TokenMax + 1 })},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s := fresh(t, test.before...)
			if r := do(s, test.at); r.Refused() {
				t.Fatalf("at the limit: %+v", r)
			}
			before := s.Digest()
			if r := do(s, test.beyond); r.Code != CodeInvalid {
				t.Errorf("beyond the limit: %+v", r)
			}
			if s.Digest() != before {
				t.Error("the refused command changed something")
			}
			throughSnapshot(t, s)
		})
	}
}

// few is a capacity that tests can reach. All numbers differ, so that tests notice a table with the limit of another
// one.
var few = capacity{sessions: 20, locks: 11, tickets: 12, keys: 2_000, auditEntries: 13, instances: 14, pending: 17, prepared: 15}

func fewFresh(t testing.TB, commands ...Command) *State {
	s := fresh(t, commands...)
	s.capacity = few
	return s
}

func TestLimits_CapacityOfACluster(t *testing.T) {
	t.Parallel()
	want := capacity{sessions: 100_000, locks: 1_000_000, tickets: 200_000, keys: 100_000, auditEntries: 10_000, instances: 50_000, pending: 1_000_000, prepared: 100_000}
	if got := New().capacity; got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := throughSnapshot(t, fresh(t)).capacity; got != want {
		t.Errorf("after a restart: %+v, want %+v", got, want)
	}
}

// Each collection accepts its maximum, and refuses the next item with its code.
func TestLimits_OfCollections(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		max    int
		before []Command
		add    func(i int) Command
		code   Code
	}{
		{"sessions", few.sessions, nil, func(i int) Command { return OpenSession{ID: fmt.Sprint(i), TTLMs: 1000} }, CodeSessionsFull},
		{"holds of a reentrant owner", ReentrancyMax, []Command{OpenSession{ID: "a", TTLMs: 1000}},
			func(i int) Command { return AcquireLock{Session: "a", Wants: want("x"), Reentrant: true} }, CodeReentrancyLimit},
		{"tickets", few.tickets, []Command{OpenSession{ID: "a", TTLMs: 1000}, OpenSession{ID: "b", TTLMs: 1000}, AcquireLock{Session: "a", Wants: want("x")}},
			func(i int) Command {
				return AcquireLock{Session: "b", Owner: fmt.Sprint(i), Wants: want("x"), WaitMs: 1000}
			}, CodeTicketsFull},
		{"nodes", NodesMax, nil, func(i int) Command { return PutNode{Node: Node{ID: fmt.Sprint(i)}} }, CodeNodesFull},
		{"services", ServicesMax, nil, func(i int) Command { return PutService{Name: fmt.Sprint(i), MaxUnavailable: 1} }, CodeServicesFull},
		{"cleanups", CleanupsMax, nil, func(i int) Command { return NewCleanup{Target: "t", Patterns: []string{"key:*"}, DelayMs: 1000} }, CodeCleanupsFull},
		{"pauses", PausesMax, nil, func(i int) Command { return PauseOutbox{Scope: PauseTarget, Name: fmt.Sprint(i)} }, CodePausesFull},
		{"positions", ServersMax, nil, func(i int) Command { return EnqueueEvents{Read: &LogRead{Source: fmt.Sprint(i), To: "a"}} }, CodeServersFull},
		{"servers", ServersMax, nil, func(i int) Command { return ObserveServer{Kind: ServerTarget, Name: fmt.Sprint(i), Identity: "x"} }, CodeServersFull},
		{"prepares", few.prepared, []Command{PutMapping{Name: "m", Source: "s"}},
			func(i int) Command {
				return PrepareEvents{Source: "s", Events: []RowRef{{Mapping: "m", PK: "1"}}, TTLMs: 1000}
			}, CodeOutboxFull},
		{"mappings", MappingsMax, nil, func(i int) Command { return PutMapping{Name: fmt.Sprint(i)} }, CodeMappingsFull},
		{"instances", few.instances, nil, func(i int) Command {
			return RegisterInstance{ID: fmt.Sprint(i), Session: fmt.Sprint("s", i), Service: "svc", Name: fmt.Sprint(i % 7), TTLMs: 1000}
		}, CodeInstancesFull},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s := fewFresh(t, test.before...)
			for i := range test.max {
				if r := do(s, test.add(i)); r.Refused() {
					t.Fatalf("number %d: %+v", i+1, r)
				}
			}
			if r := do(s, test.add(test.max)); r.Code != test.code {
				t.Errorf("number %d: %+v, want %s", test.max+1, r, test.code)
			}
			throughSnapshot(t, s)
		})
	}
}

func TestLimits_LocksFullRefusesTheNextName(t *testing.T) {
	t.Parallel()
	s := fewFresh(t, OpenSession{ID: "a", TTLMs: 1000}, AcquireLock{Session: "a", Wants: manyWants(few.locks - 1)})
	if r := do(s, AcquireLock{Session: "a", Wants: want("x", "y")}); r.Code != CodeLocksFull {
		t.Fatalf("one too many: %+v", r)
	}
	if r := do(s, AcquireLock{Session: "a", Wants: want("x")}); r.Refused() {
		t.Fatalf("the last one: %+v", r)
	}
	if r := do(s, AcquireLock{Session: "a", Wants: want("y")}); r.Code != CodeLocksFull {
		t.Fatalf("beyond: %+v", r)
	}
}

func TestLimits_OutboxFullRefusesWholeBatchesAndStillFolds(t *testing.T) {
	t.Parallel()
	s := fewFresh(t, PutMapping{Name: "m"}, EnqueueEvents{Events: rows(few.pending - 1)})
	if r := do(s, EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: "0"}, {Mapping: "m", PK: "a"}, {Mapping: "m", PK: "b"}}}); r.Code != CodeOutboxFull {
		t.Fatalf("one too many: %+v", r)
	}
	if r := do(s, EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: "0"}, {Mapping: "m", PK: "a"}}}); r.Refused() {
		t.Fatalf("the last one: %+v", r)
	}
	if r := do(s, EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: "0"}, {Mapping: "m", PK: "a"}}}); r.Refused() || !r.Outbox.Tokens[0].Coalesced {
		t.Fatalf("a full outbox folds events of rows that are pending: %+v", r)
	}
}

// Prepared events count as pending from their announcement on, so that a submit never finds the outbox full.
func TestPrepared_SubmitHasItsRoom(t *testing.T) {
	t.Parallel()
	s := fewFresh(t, PutMapping{Name: "m", Source: "s"}, EnqueueEvents{Events: rows(few.pending - 3)})
	two := []RowRef{{Mapping: "m", PK: "a"}, {Mapping: "m", PK: "b"}}
	prepared := do(s, PrepareEvents{Source: "s", Events: two, TTLMs: 1000})
	if prepared.Refused() {
		t.Fatalf("%+v", prepared)
	}
	if r := do(s, PrepareEvents{Source: "s", Events: two, TTLMs: 1000}); r.Code != CodeOutboxFull {
		t.Fatalf("a second one: %+v", r)
	}
	if r := do(s, EnqueueEvents{Events: two}); r.Code != CodeOutboxFull {
		t.Fatalf("events that take the room of prepared ones: %+v", r)
	}
	if r := do(s, EnqueueEvents{Events: []RowRef{{Mapping: "m", PK: "c"}}}); r.Refused() {
		t.Fatalf("the last free place: %+v", r)
	}
	if r := do(s, SubmitPrepared{ID: prepared.Prepared.ID}); r.Refused() || len(r.Prepared.Tokens) != 2 || s.PendingCount() != few.pending {
		t.Fatalf("%+v, %d pending", r, s.PendingCount())
	}
}

func TestIdempotency_WindowsAreBounded(t *testing.T) {
	t.Parallel()
	s := fewFresh(t)
	keyed := func(k Key) Result {
		results, _ := s.Apply(1, Entry{Now: s.Now(), Ops: []Op{{Command: Tick{}, Key: &k}}})
		return results[0]
	}
	for i := range uint64(KeyOutstandingMax) {
		if r := keyed(Key{Client: "c", Seq: i}); r.Refused() {
			t.Fatalf("result %d of a client: %+v", i+1, r)
		}
	}
	if r := keyed(Key{Client: "c", Seq: KeyOutstandingMax}); r.Code != CodeKeysOutstanding {
		t.Fatalf("one too many: %+v", r)
	}
	if r := keyed(Key{Client: "c", Seq: KeyOutstandingMax, Acked: 1}); r.Refused() {
		t.Fatalf("after an acknowledgement: %+v", r)
	}
	if r := keyed(Key{Client: "c", Seq: 0}); r.Code != CodeKeyAcknowledged {
		t.Fatalf("a late copy of an acknowledged request ran again: %+v", r)
	}
	for i := range few.keys {
		keyed(Key{ID: fmt.Sprint(i)})
	}
	if w := s.KeyWindow(); w.Count != few.keys {
		t.Errorf("%d results are kept", w.Count)
	}
	if has(s, Key{Client: "c", Seq: KeyOutstandingMax}) {
		t.Error("the oldest results must go first")
	}
	if !has(s, Key{ID: fmt.Sprint(few.keys - 1)}) {
		t.Error("the newest result is gone")
	}
}

func TestAudit_IsBoundedOldestOut(t *testing.T) {
	t.Parallel()
	s := fewFresh(t, OpenSession{ID: "a", TTLMs: 1000})
	for range few.auditEntries + 3 {
		do(s, AcquireLock{Session: "a", Wants: want("x")})
		do(s, ForceReleaseLock{Name: "x", Reason: "r"})
	}
	n, first := 0, uint64(0)
	s.AuditEntries(0, func(a AuditEntry) bool {
		if n++; n == 1 {
			first = a.ID
		}
		return true
	})
	if n != few.auditEntries || first != s.Token() {
		t.Errorf("%d audit entries are kept, the newest is %d, want %d and %d", n, first, few.auditEntries, s.Token())
	}
}

func TestReconciliation_HistoryIsBoundedOldestOut(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"})
	first := uint64(0)
	for range ReconciliationsMax + 3 {
		r := do(s, StartReconciliation{Mapping: "m", ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationDryRun}})
		if r.Refused() {
			t.Fatalf("%+v", r)
		}
		if first == 0 {
			first = r.Reconciliation.ID
		}
		do(s, FinishReconciliation{ID: r.Reconciliation.ID})
	}
	if s.reconciliations.len() != ReconciliationsMax {
		t.Errorf("%d reconciliations are kept", s.reconciliations.len())
	}
	if _, ok := s.Reconciliation(first); ok {
		t.Error("the oldest reconciliation must go first")
	}
}

func TestInstance_HistoryKeepsFirstAndLast(t *testing.T) {
	t.Parallel()
	s := fresh(t, RegisterInstance{ID: "i", Session: "is", Service: "svc", Name: "a", TTLMs: 1000}, DrainInstance{ID: "i", Intent: "remove"})
	do(s, ReportPhase{ID: "i", Incarnation: 1, Phase: "reject", Seq: 1})
	v, _ := s.Instance("i")
	before := len(v.History)
	do(s, ReportPhase{ID: "i", Incarnation: 1, Phase: "reject", Seq: 2})
	if v, _ = s.Instance("i"); len(v.History) != before {
		t.Errorf("a report of the same phase is news: %+v", v.History)
	}
	for seq := range uint64(3 * InstanceHistoryMax) {
		do(s, ReportPhase{ID: "i", Incarnation: 1, Phase: Phases[2+seq%2], Seq: seq + 3})
	}
	v, _ = s.Instance("i")
	if len(v.History) != InstanceHistoryMax || v.History[0].State != InstanceRegistered {
		t.Errorf("%+v", v.History)
	}
}

func has(s *State, k Key) bool {
	row, _ := k.row(Caller{})
	return s.stored.has(row)
}

func TestRollout_HistoryIsBoundedAndThoseUnderWayStay(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	for i := range RolloutsMax {
		name := fmt.Sprint("svc", i)
		do(s, PutService{Name: name})
		do(s, RegisterInstance{ID: name, Session: "s" + name, Service: name, Name: "a", TTLMs: 1000}) // while this instance drains, its rollout keeps running
	}
	first := do(s, RolloutOf(RolloutRules{Intent: RolloutRestart, Services: []string{"svc0"}}))
	for i := range RolloutsMax {
		if r := do(s, started(RolloutRules{Intent: RolloutRestart, Services: []string{fmt.Sprint("svc", i)}})); r.Refused() {
			t.Fatalf("number %d: %+v", i+1, r)
		}
	}
	if _, kept := s.Rollout(first.Rollout.ID); kept || s.rollouts.len() != RolloutsMax {
		t.Errorf("%d rollouts are kept", s.rollouts.len())
	}
	if r := do(s, RolloutOf(RolloutRules{Intent: RolloutRestart, Services: []string{"svc0"}})); r.Code != CodeRolloutsFull {
		t.Errorf("%+v", r)
	}
}

func TestRollout_TooManyInstancesAreRefused(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	for i := range RolloutTargetsMax + 1 {
		do(s, RegisterInstance{ID: fmt.Sprint(i), Session: fmt.Sprint("s", i), Service: "svc", Name: fmt.Sprint(i), TTLMs: 1000})
	}
	if r := do(s, started(RolloutRules{Intent: RolloutRestart, Services: []string{"svc"}})); r.Code != CodeInvalid {
		t.Errorf("%+v", r)
	}
	do(s, FinishInstance{ID: "0", Incarnation: 1, Left: true})
	if r := do(s, started(RolloutRules{Intent: RolloutRestart, Services: []string{"svc"}})); r.Refused() {
		t.Errorf("%+v", r)
	}
}
