package failover

import (
	"context"
	"encoding/json"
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

	// A target's memory is looked at once a second. At this rate, rows of up to a kilobyte take at most a tenth of its room
	// in that time.
	roomBytesPerRow  = 10 << 10
	rowsPerSecondMin = 50

	shortOfMemory = "Redis has used 90 % of its maxmemory, so it is not filled further: give it more memory"
)

// needs starts the reconciliations that mappings need.
type needs struct {
	task  *Task
	tried map[string]attempt // by mapping
}

// attempt has the recent starts of reconciliations.
type attempt struct {
	at     time.Time
	index  uint64 // of the mapping's record
	id     uint64 // of the last reconciliation
	starts []time.Time
}

func (d *needs) look(ctx context.Context) {
	var commands []fsm.Command
	maps.DeleteFunc(d.tried, func(_ string, a attempt) bool { return time.Since(a.at) > startsWindow })
	d.task.Log.View(func(s *fsm.State) {
		room := fsm.ReconciliationsRunningMax
		s.Reconciliations(0, func(p fsm.Reconciliation) bool {
			if p.State == fsm.ReconciliationRunning {
				room--
			}
			if d.overfills(s, p) {
				commands = append(commands, fsm.FinishReconciliation{ID: p.ID, Reason: shortOfMemory})
			}
			return true
		})
		s.Needs(func(x fsm.Need) bool {
			command, postponed := d.decide(s, x)
			if postponed == "" {
				d.task.postponed.Delete(x.Mapping)
			} else {
				d.task.postponed.Store(x.Mapping, postponed)
			}
			if _, starts := command.(fsm.StartReconciliation); starts {
				if room--; room < 0 {
					return true
				}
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
	room, limited := d.task.roomFor(m)
	short := limited && room == 0
	switch {
	case short && unfinished && p.Cause != "" && p.State == fsm.ReconciliationRunning && p.Counts.Missing > 0:
		return fsm.FinishReconciliation{ID: p.ID, Reason: shortOfMemory}, shortOfMemory
	case own && p.State == fsm.ReconciliationAwaitingApproval && !p.AwaitsPerson():
		return fsm.ApproveReconciliation{ID: p.ID, WallMs: uint64(time.Now().UnixMilli())}, ""
	case own, m.Changed != "": // with a changed table, a reconciliation would fail at once
		return nil, ""
	}
	if s.Crowded(x.Mapping) { // its repairs would find no room, and further changes may be left out
		return nil, ""
	}
	last := d.tried[x.Mapping]
	// Somebody has compared the table since, or has changed the mapping, and should not wait for the verdict.
	asked := m.Compared != nil && m.Compared.FinishedAt >= x.Since && m.Compared.Reconciliation > last.id || last.index != m.Index
	failed, _ := s.Reconciliation(last.id)
	if short && failed.Reason == shortOfMemory && !asked {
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
	if limited {
		options.RateMax = uint64(max(rowsPerSecondMin, room/roomBytesPerRow))
	}
	return fsm.StartReconciliation{Mapping: x.Mapping, ReconciliationOptions: options, Need: true}, ""
}

// pause returns the time from the start of the last reconciliation to that of the next.
func (d *needs) pause(last attempt, p fsm.Reconciliation) time.Duration {
	switch n := len(last.starts) - startsFree; {
	case n >= 0:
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
	d.task.Log.View(func(s *fsm.State) { m, _ := s.Mapping(name); now.index = m.Index })
	d.tried[name] = now
	d.task.Logger.Info("a mapping needs reconciliation; it was started", "mapping", name, "reconciliation", now.id)
}

// options returns the options for the reconciliation that a mapping needs. It repairs any number of rows without approval.
func (t *Task) options(m fsm.Mapping) fsm.ReconciliationOptions {
	out := repair.Options(m)
	out.Cap, out.ConfirmMs = fsm.TokenMax, t.config.ConfirmMs
	return out
}

func specOf(m fsm.Mapping) (spec mapping.Spec) {
	_ = json.Unmarshal(m.Spec, &spec) // if it cannot be read, the reconciliation fails with the reason
	return spec
}
