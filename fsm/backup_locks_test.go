package fsm

import "testing"

// restoredFrom returns the state after the restore of a backup.
func restoredFrom(t *testing.T, backup, present *State) *State {
	t.Helper()
	s := throughSnapshot(t, backup)
	if err := s.Succeed(present, AuditEntry{Action: "restore"}); err != nil {
		t.Fatal(err)
	}
	return throughSnapshot(t, s)
}

func TestSucceed_DelaysALockUntilAHolderThatTheBackupLacksHasStopped(t *testing.T) {
	t.Parallel()
	const backupAt, restoreAt, ttl, hour = 1_000, 90_000, 5_000, 3_600_000
	exclusive := []LockWant{{Name: "x"}}
	shared := []LockWant{{Name: "x", Mode: Shared}}
	permit := []LockWant{{Name: "x", Mode: Permits, Permits: 1, Limit: 3}}
	byOld := AcquireLock{Session: "old", Wants: exclusive}
	byNew := AcquireLock{Session: "new", Wants: exclusive}
	forAnHour := AcquireLock{Session: "new", Wants: exclusive, HoldMs: hour}

	for name, c := range map[string]struct {
		before, after []Command  // the backup
		next          []LockWant // what another client gets when the delay has ended; nil if the lock stays held
		delayMs       uint64
		isHeldOn      bool
	}{
		"never taken":              {next: exclusive},
		"taken and freed since":    {after: []Command{byNew, CloseSession{ID: "new"}}, next: exclusive},
		"held since before":        {before: []Command{byOld}},
		"shared since before":      {before: []Command{AcquireLock{Session: "old", Wants: shared}}, next: shared},
		"taken by a newer session": {after: []Command{byNew}, next: exclusive, delayMs: ttl},
		"taken by an old session":  {after: []Command{byOld}, next: exclusive, delayMs: 2 * ttl},
		"with a lock-delay":        {after: []Command{AcquireLock{Session: "new", Wants: exclusive, DelayMs: 700}}, next: exclusive, delayMs: ttl + 700},
		"shared by two": {after: []Command{AcquireLock{Session: "old", Wants: shared}, AcquireLock{Session: "new", Wants: shared}},
			next: exclusive, delayMs: 2 * ttl},
		"a further permit": {before: []Command{AcquireLock{Session: "old", Wants: permit}}, after: []Command{AcquireLock{Session: "new", Wants: permit}},
			next: permit, delayMs: ttl},
		"with a least hold":         {after: []Command{forAnHour}, next: exclusive, delayMs: hour, isHeldOn: true},
		"freed within a least hold": {after: []Command{forAnHour, CloseSession{ID: "new"}}, next: exclusive, delayMs: hour, isHeldOn: true},
		"with a short least hold":   {after: []Command{AcquireLock{Session: "new", Wants: exclusive, HoldMs: 100}}, next: exclusive, delayMs: ttl},
		"with an unconfirmed hold": {after: []Command{AcquireLock{Session: "new", Wants: exclusive, HoldMs: hour, Confirm: true}},
			next: exclusive, delayMs: ttl},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play := func(s *State, now uint64, commands ...Command) {
				t.Helper()
				for _, command := range commands {
					if r := apply(t, s, 1, Entry{Now: now, Ops: []Op{{Command: command}}})[0]; r.Refused() {
						t.Fatalf("%T was refused at %d: %s", command, now, r.Detail)
					}
				}
			}

			present := New()
			play(present, backupAt, TermStart{Node: "n1"}, OpenSession{ID: "old", TTLMs: 2 * ttl}, OpenSession{ID: "next", TTLMs: ttl})
			play(present, backupAt, c.before...)
			backup := throughSnapshot(t, present)
			play(present, restoreAt, OpenSession{ID: "new", TTLMs: ttl})
			play(present, restoreAt, c.after...)

			// A second restore must neither end the delay nor extend it.
			s := restoredFrom(t, backup, restoredFrom(t, backup, present))
			if got := max(s.DelayedUntil("x"), restoreAt) - restoreAt; got != c.delayMs || s.HeldOn("x") != c.isHeldOn {
				t.Fatalf("got a delay of %d ms with a least hold: %t, want %d ms and %t", got, s.HeldOn("x"), c.delayMs, c.isHeldOn)
			}
			if c.next == nil {
				return
			}

			next := AcquireLock{Session: "next", Wants: c.next}
			end := restoreAt + c.delayMs
			if c.delayMs > 0 {
				if due, _ := s.NextWaitDeadline(); due != end {
					t.Errorf("the leader's next deadline is %d, want %d", due, end)
				}
				if r := apply(t, s, 1, Entry{Now: end - 1, Ops: []Op{{Command: next}}})[0]; r.Code != CodeLockHeld {
					t.Errorf("just before the end of the delay: got %+v, want a refusal", r)
				}
			}
			play(s, end, next)
		})
	}
}

func TestSucceed_DelayCountsFromTheClockOfALaterBackup(t *testing.T) {
	t.Parallel()
	backup, present := New(), New()
	apply(t, backup, 1, Entry{Now: 500_000, Ops: []Op{{Command: TermStart{Node: "n1"}}}})
	apply(t, present, 1, Entry{Now: 1_000, Ops: []Op{{Command: TermStart{Node: "n1"}}, {Command: OpenSession{ID: "a", TTLMs: 5_000}},
		{Command: AcquireLock{Session: "a", Wants: want("x")}}}})

	if got := restoredFrom(t, backup, present).DelayedUntil("x"); got != 505_000 {
		t.Errorf("the lock is delayed until %d, want 505000", got)
	}
}

func TestForceRelease_EndsTheDelayAfterARestore(t *testing.T) {
	t.Parallel()
	shared := []LockWant{{Name: "x", Mode: Shared}}
	force := ForceReleaseLock{Name: "x", Reason: "its holder has ended", EndDelay: true}
	for name, c := range map[string]struct {
		isHeld  bool // by a session of the backup
		force   ForceReleaseLock
		code    Code
		isEnded bool
	}{
		"without a holder": {force: force, isEnded: true},
		"beside a holder":  {isHeld: true, force: force, isEnded: true},
		"for one holder":   {isHeld: true, force: ForceReleaseLock{Name: "x", Token: 1, Reason: "r", EndDelay: true}},
		"for a lost token": {force: ForceReleaseLock{Name: "x", Token: 1, Reason: "r", EndDelay: true}, code: CodeNotHolder},
		"without a reason": {force: ForceReleaseLock{Name: "x", EndDelay: true}, code: CodeInvalid},
		"in an old log":    {force: ForceReleaseLock{Name: "x", Reason: "r"}, code: CodeNotHolder},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			present := New()
			must(t, present, TermStart{Node: "n1"})
			for _, id := range []string{"old", "new", "next"} {
				must(t, present, OpenSession{ID: id, TTLMs: 600_000})
			}
			if c.isHeld {
				must(t, present, AcquireLock{Session: "old", Wants: shared})
			}
			backup := throughSnapshot(t, present)
			must(t, present, AcquireLock{Session: "new", Wants: shared})

			s := restoredFrom(t, backup, present)
			must(t, s, AcquireLock{Session: "next", Wants: want("x"), WaitMs: 60_000})
			if got := do(s, c.force).Code; got != c.code {
				t.Errorf("got the code %q, want %q", got, c.code)
			}
			if isEnded, isGranted := s.DelayedUntil("x") == 0, s.Waiting("x") == 0; isEnded != c.isEnded || isGranted != c.isEnded {
				t.Errorf("the delay has ended: %t, and the waiter has the lock: %t, want %t", isEnded, isGranted, c.isEnded)
			}
		})
	}
}
