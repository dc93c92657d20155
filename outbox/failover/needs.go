package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/repair"
)

const (
	// A mapping gets startsFree reconciliations at once within startsWindow. Each further one waits twice as long as the
	// one before, so that an application that flushes Redis each minute does not cause endless scans.
	startsFree   = 3
	startsWindow = time.Hour

	// When a person adds a cache again, its triggers may be replaced after the fill has begun. The leader then sees them go
	// and come back, and the person should not wait for either.
	startsAfterFill = 2

	// A target's memory is looked at once a second, and a key is written some seconds after its row was read. So a
	// reconciliation takes at least fillSecondsMin to use up what is free.
	fillSecondsMin   = 30
	rowBytesAssumed  = 340
	rowsPerSecondMin = 50

	// How many keys that may be another program's a fill overwrites before it asks for approval.
	fillCap, fillCapPercent = 1_000, 1

	// While a new cache waits for its changes to arrive, the task looks at it this often, for at most eagerFor.
	eagerEvery = 50 * time.Millisecond
	eagerFor   = 5 * time.Second

	failureTargetFull = "target_full"
	shortOfMemory     = "Redis has used 90 % of its maxmemory, so it is not filled further: give it more memory"
)

// needs starts the reconciliations that mappings need.
type needs struct {
	task  *Task
	tried map[string]attempt // by mapping

	awaited uint64    // the newest fill that has waited for its changes to arrive
	eager   time.Time // until when it is looked at more often
}

// attempt has the recent starts of reconciliations.
type attempt struct {
	at     time.Time
	index  uint64 // of the mapping's record
	fill   uint64 // of the need
	id     uint64 // of the last reconciliation
	starts []time.Time
	spare  int // further starts that need no pause
}

func (d *needs) look(ctx context.Context) {
	for d.lookOnce(ctx) && time.Now().Before(d.eager) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(eagerEvery):
		}
	}
}

// lookOnce takes the next step for each need. It reports whether a fill waits for its changes to arrive.
func (d *needs) lookOnce(ctx context.Context) (waiting bool) {
	var commands []fsm.Command
	maps.DeleteFunc(d.tried, func(_ string, a attempt) bool { return time.Since(a.at) > startsWindow })
	d.task.Log.View(func(s *fsm.State) {
		room := fsm.ReconciliationsRunningMax
		s.Reconciliations(0, func(p fsm.Reconciliation) bool {
			if p.State == fsm.ReconciliationRunning {
				room--
			}
			if d.overfills(s, p) {
				commands = append(commands, endForMemory(p))
			}
			return true
		})
		s.Needs(func(x fsm.Need) bool {
			if d.awaitsChanges(s, x) {
				waiting = true
				return true
			}
			command, why := d.decide(s, x)
			if why == "" {
				d.task.postponed.Delete(x.Mapping)
			} else {
				d.task.postponed.Store(x.Mapping, postponement{why, x.Fill})
			}
			if _, starts := command.(fsm.StartReconciliation); starts {
				if room <= 0 {
					return true
				}
				room--
			}
			if command != nil {
				commands = append(commands, command)
			}
			return true
		})
	})
	for _, command := range commands {
		results, err := d.task.propose(ctx, command) // after an error, the next look decides again
		if start, ok := command.(fsm.StartReconciliation); ok {
			d.started(start.Mapping, results, err)
		}
	}
	return waiting
}

// awaitsChanges reports whether a fill must not begin yet. A row that changed between its reading and the moment from which
// changes arrive would stay stale.
func (d *needs) awaitsChanges(s *fsm.State, x fsm.Need) bool {
	m, _ := s.Mapping(x.Mapping)
	if x.Fill == 0 || x.Reconciliation != 0 || d.task.Follows == nil || d.task.Follows(m) {
		return false
	}
	if x.Fill > d.awaited {
		d.awaited, d.eager = x.Fill, time.Now().Add(eagerFor)
	}
	return true
}

func endForMemory(p fsm.Reconciliation) fsm.Command {
	return fsm.FinishReconciliation{ID: p.ID, Reason: failureTargetFull + ": " + shortOfMemory}
}

// overfills reports whether a fill, or a scheduled repair, adds keys to a target that has no room for them.
func (d *needs) overfills(s *fsm.State, p fsm.Reconciliation) bool {
	if p.State != fsm.ReconciliationRunning || p.Mode != fsm.ReconciliationRewrite || !p.Fill && p.Slot == 0 || p.Counts.Missing == 0 {
		return false
	}
	m, _ := s.Mapping(p.Mapping)
	room, limited := d.task.room.Load(m.Target)
	return limited && room.(int64) == 0
}

// decide returns the next step for a need, if there is one, and why its reconciliation is put off.
func (d *needs) decide(s *fsm.State, x fsm.Need) (step fsm.Command, postponed string) {
	m, _ := s.Mapping(x.Mapping)
	p, unfinished := s.Unfinished(x.Mapping)
	own := unfinished && p.ID == x.Reconciliation
	room, limited := d.task.roomFor(m, x)
	short := limited && room == 0
	switch {
	case short && unfinished && p.Cause != "" && p.State == fsm.ReconciliationRunning && p.Counts.Missing > 0:
		return endForMemory(p), shortOfMemory
	case unfinished && p.Routine && !x.Routine && p.Removals > 0 && p.State == fsm.ReconciliationRunning:
		return fsm.CancelReconciliation{ID: p.ID}, "" // it may find keys now whose removal a person has to approve
	case p.State == fsm.ReconciliationAwaitingApproval && !p.AwaitsPerson() && x.Routine:
		// This holds even if the cause has come again since. Otherwise frequent cascades would keep every scan from
		// removing what it has found.
		return fsm.ApproveReconciliation{ID: p.ID, Limit: fsm.TokenMax, WallMs: uint64(time.Now().UnixMilli())}, ""
	case own, m.Changed != "": // with a changed table, a reconciliation would fail at once
		return nil, ""
	case unfinished && p.Cause != "" && p.State == fsm.ReconciliationRunning: // its end shows whether the next one must wait
		return nil, ""
	}
	if s.Crowded(x.Mapping) { // its repairs would find no room, and further changes may be left out
		return nil, ""
	}
	begin, early := true, false
	if d.task.MayRepair != nil {
		begin, early = d.task.MayRepair(m, x)
	}
	if !begin {
		return nil, ""
	}
	last := d.tried[x.Mapping]
	// Somebody who has compared the table since, changed the mapping or asked for a fill should not wait for the verdict.
	comparedSince := m.Compared != nil && m.Compared.FinishedAt >= x.Since && m.Compared.Reconciliation > last.id
	asked := comparedSince || last.index != m.Index || x.Fill > last.fill
	failed, _ := s.Reconciliation(last.id)
	if short && failed.FailureCode() == failureTargetFull && !asked {
		return nil, shortOfMemory
	}
	if left := d.pause(last, failed) - time.Since(last.at); left > 0 && !asked {
		why := "that happens often"
		if failed.Reason != "" {
			why = "the last reconciliation ended early: " + failed.Reason
		}
		return nil, fmt.Sprintf("%s, so the next one begins in %s", why, left.Round(time.Second))
	}
	switch {
	case unfinished && p.Slot != 0 && p.State != fsm.ReconciliationPaused: // it is paced, and may take hours
		return fsm.CancelReconciliation{ID: p.ID}, ""
	case unfinished && (p.Cause == "" || p.State != fsm.ReconciliationAwaitingApproval):
		return nil, ""
	}
	options := d.task.options(m)
	options.Fill = x.Fill != 0 && mapping.SpecOf(m.Spec).Mode == mapping.WriteThrough
	options.Orphans = options.Orphans && !x.FillOptions.RowsOnly
	if x.FillOptions.RowsOnly {
		options.Mode = fsm.ReconciliationRewrite // in mode invalidate, it leaves the keys alone that it cannot compare
	}
	if x.FillOptions.Capped {
		options.Cap, options.CapPercent = fillCap, fillCapPercent
	}
	if limited {
		options.RateMax = max(rowsPerSecondMin, uint64(room)/fillSecondsMin/cmp.Or(x.FillOptions.RowBytes, rowBytesAssumed))
	}
	return fsm.StartReconciliation{Mapping: x.Mapping, ReconciliationOptions: options, Need: true, Early: early}, ""
}

// pause returns the time from the start of the last reconciliation to that of the next.
func (d *needs) pause(last attempt, p fsm.Reconciliation) time.Duration {
	switch n := len(last.starts) - startsFree; {
	case n >= 0 && last.spare == 0:
		return min(startsWindow, d.task.config.ReconciliationRetry<<min(n, 16))
	case p.State == fsm.ReconciliationDone, p.State == fsm.ReconciliationAwaitingApproval:
		return 0
	}
	return d.task.config.ReconciliationRetry
}

func (d *needs) started(name string, results []fsm.Result, err error) {
	if err != nil {
		d.task.Logger.Warn("a mapping needs reconciliation, but it could not be started; retrying", "mapping", name, "error", err)
		return
	}
	recent := slices.DeleteFunc(d.tried[name].starts, func(at time.Time) bool { return time.Since(at) > startsWindow })
	now := attempt{at: time.Now(), id: results[0].Reconciliation.ID, starts: append(recent, time.Now())}
	d.task.Log.View(func(s *fsm.State) {
		m, _ := s.Mapping(name)
		now.index = m.Index
		if x, _ := s.NeedOf(name); x.Reconciliation == now.id {
			now.fill = x.Fill
		}
	})
	if last := d.tried[name]; now.fill > last.fill && last.id != 0 {
		now.spare = startsAfterFill
	} else {
		now.spare = max(0, last.spare-1)
	}
	d.tried[name] = now
	d.task.Logger.Info("a mapping needs reconciliation; it was started", "mapping", name, "reconciliation", now.id)
}

// options returns the options for the reconciliation that a mapping needs. It repairs any number of rows without approval.
func (t *Task) options(m fsm.Mapping) fsm.ReconciliationOptions {
	out := repair.Options(m)
	out.Cap, out.ConfirmMs = fsm.TokenMax, t.config.ConfirmMs
	return out
}
