package fsm_test

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

func TestHoldAtLeast_BlocksTheLockFromItsGrantHoweverTheHolderEnds(t *testing.T) {
	t.Parallel()
	x := []fsm.LockWant{{Name: "x"}}
	release := fsm.ReleaseLock{Session: "a", Locks: []fsm.HeldLock{{Name: "x", Token: 1}}}
	force := fsm.ForceReleaseLock{Name: "x", Reason: "again"}
	for name, c := range map[string]struct {
		end  []fsm.Command
		held bool
	}{
		"released":              {[]fsm.Command{release}, true},
		"closed":                {[]fsm.Command{fsm.CloseSession{ID: "a"}}, true},
		"expired":               {[]fsm.Command{fsm.ExpireSession{ID: "a", Generation: 1}}, true},
		"forced":                {[]fsm.Command{force}, false},
		"released, then forced": {[]fsm.Command{release, force}, false},
		"revoked":               {[]fsm.Command{fsm.RevokeLock{Name: "x", Reason: "stop", WithinMs: 60_000}, release}, false},
		"granted to a waiter that left": {[]fsm.Command{fsm.OpenSession{ID: "c", TTLMs: 60_000},
			fsm.AcquireLock{Session: "c", Wants: x, WaitMs: 60_000, HoldMs: 3_600_000}, force, fsm.CloseSession{ID: "c"}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := solo.New("n1")
			log.Must(t, fsm.OpenSession{ID: "a", TTLMs: 60_000})
			log.Must(t, fsm.OpenSession{ID: "b", TTLMs: 60_000})
			log.Must(t, fsm.AcquireLock{Session: "a", Wants: x, HoldMs: 3_600_000})
			log.Advance(30 * time.Minute)
			for _, command := range c.end {
				log.Must(t, command)
			}
			refused := func() bool {
				results, err := log.Propose(t.Context(), fsm.Op{Command: fsm.AcquireLock{Session: "b", Wants: x}})
				if err != nil {
					t.Fatal(err)
				}
				return results[0].Refused()
			}
			if got := refused(); got != c.held {
				t.Fatalf("refused after half of the time: %t", got)
			}
			log.Advance(30 * time.Minute)
			if c.held && refused() {
				t.Error("refused after the whole time")
			}
		})
	}
}

func TestConfirm_OnlyAConfirmedAndUsedGrantBlocksItsName(t *testing.T) {
	t.Parallel()
	x, held := []fsm.LockWant{{Name: "x"}}, []fsm.HeldLock{{Name: "x", Token: 1}}
	hold := fsm.AcquireLock{Session: "a", Wants: x, HoldMs: 3_600_000, Confirm: true}
	delay := fsm.AcquireLock{Session: "a", Wants: x, DelayMs: 60_000, Confirm: true}
	reentrant := fsm.AcquireLock{Session: "a", Wants: x, HoldMs: 3_600_000, Confirm: true, Reentrant: true}
	reentry := fsm.AcquireLock{Session: "a", Wants: x, HoldMs: 3_600_000, Reentrant: true}
	confirm, expire := fsm.ConfirmLock{Session: "a", Locks: held}, fsm.ExpireSession{ID: "a", Generation: 1}
	release, unused := fsm.ReleaseLock{Session: "a", Locks: held}, fsm.ReleaseLock{Session: "a", Locks: held, Unused: true}
	for name, c := range map[string]struct {
		commands []fsm.Command
		blocked  bool
	}{
		"unconfirmed, still held":        {[]fsm.Command{hold}, true},
		"unconfirmed, released":          {[]fsm.Command{hold, release}, false},
		"unconfirmed, expired":           {[]fsm.Command{hold, expire}, false},
		"confirmed, released":            {[]fsm.Command{hold, confirm, release}, true},
		"confirmed twice, expired":       {[]fsm.Command{hold, confirm, confirm, expire}, true},
		"confirmed, unused":              {[]fsm.Command{hold, confirm, unused}, false},
		"delay, unconfirmed":             {[]fsm.Command{delay, expire}, false},
		"delay, confirmed":               {[]fsm.Command{delay, confirm, expire}, true},
		"entered again after confirming": {[]fsm.Command{reentrant, confirm, reentrant, release, unused}, true},
		"entered again without confirm":  {[]fsm.Command{reentrant, reentry, expire}, true},
		"in an old log":                  {[]fsm.Command{fsm.AcquireLock{Session: "a", Wants: x, HoldMs: 3_600_000}, release}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := solo.New("n1")
			log.Must(t, fsm.OpenSession{ID: "a", TTLMs: 60_000})
			log.Must(t, fsm.OpenSession{ID: "b", TTLMs: 60_000})
			for _, command := range c.commands {
				log.Must(t, command)
			}
			results, err := log.Propose(t.Context(), fsm.Op{Command: fsm.AcquireLock{Session: "b", Wants: x}})
			if err != nil || results[0].Refused() != c.blocked {
				t.Errorf("another session got %+v, %v", results, err)
			}
		})
	}
}
