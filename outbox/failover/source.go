package failover

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/explain"
)

// lifeSuffix names the record that has a source's life: see markersSuffix.
const lifeSuffix = "/life"

// needsPerEntry bounds the size of a log entry.
const needsPerEntry = 50

// sourceWatch observes one source.
type sourceWatch struct {
	task   *Task
	name   string
	source Source
	last   *mysql.Position
	asked  time.Time // for last

	lifeSeen time.Time // when the server first answered after its last start
	captured bool      // its binary log has been read since then
	pausedAt time.Time // when capture was last seen paused; zero once it has caught up

	upstream upstreamWatch
}

func (w *sourceWatch) look(ctx context.Context) {
	// Ask capture before the server. Otherwise its progress after a restart could count as a position from before that restart.
	captured := w.task.CapturedSince(w.name, w.lifeSeen)
	caughtUp := w.notePause()

	asked := time.Now()
	call, cancel := context.WithTimeout(ctx, 2*w.task.config.CallTimeout)
	defer cancel()
	now, err := w.source.Position(call)
	w.task.Incidents.Note(incident.Attempt{Kind: fsm.ServerSource, Server: w.name, Activity: incident.Probing}, err)
	if err != nil {
		return
	}

	known, used := w.task.named(fsm.ServerSource, w.name)
	life, _ := w.task.named(fsm.ServerSource, w.name+lifeSuffix)
	if !used {
		return
	}

	isOtherServer := known.Identity != "" && known.Identity != now.Server
	isOtherLife := life.Identity != "" && life.Identity != now.Life
	replaced := isOtherServer || isOtherLife
	restarted := replaced && known.Identity == now.Server
	cause, byCapture, ok := w.compare(call, replaced, restarted, now)
	if !ok {
		return
	}

	// The history is that of the last look. Rows that were read since then may be of commits that this server lacks.
	// After a bulk change, too many rows were delivered to remember them. That is no evidence of a loss if capture judges the restart.
	if replaced && cause == "" {
		repeated := w.task.repeat(ctx, w.asked, func(m fsm.Mapping) bool { return m.Uses(w.name) })
		if !repeated && !byCapture {
			cause = "the MySQL server was restarted or replaced, and may lack the last commits that were delivered"
		}
	}

	// GTIDs show only the loss of commits that somebody has seen. Neither does a clean shutdown prove anything after a pause: the server
	// may have run in between, and then have been restored from a snapshot of that shutdown.
	if restarted && cause == "" && !w.pausedAt.IsZero() {
		cause = "the MySQL server was restarted while its binary log was not being read, so it is unknown which commits it lacks"
	}
	if restarted && cause == "" && !w.doubtHistory(ctx) {
		return
	}

	// Store the new identity only with the needs or after them. If this leader dies earlier, the next one notices the change again.
	if !w.task.observe(ctx, known, now.Server, cause) || !w.task.observe(ctx, life, now.Life, "") {
		return
	}
	if cause != "" {
		w.task.Logger.Warn("the source may have lost commits; its caches need reconciliation", "source", w.name, "reason", explain.Cause(cause))
	}

	w.captured = w.captured || captured
	if caughtUp {
		w.pausedAt = time.Time{}
	}
	if replaced || w.last == nil {
		w.lifeSeen = time.Now()
		w.captured = false
	}

	// Replace the history only after a loss is logged, or a retry would compare the server with itself and find nothing missing.
	w.last, w.asked = &now, asked

	// Barriers wait for this report, so it comes last. Otherwise one could pass before the lost commits have caused a repair.
	if seen, ok := w.sighting(call, now.Server, asked); ok {
		w.task.saw(fsm.ServerSource, w.name, seen)
	}
}

// notePause records whether the source is paused, and reports whether capture has read everything from before its last pause ended.
func (w *sourceWatch) notePause() (caughtUp bool) {
	w.task.Log.View(func(s *fsm.State) {
		if s.RelayPaused(w.name) && s.LogPosition(w.name) != "" {
			w.pausedAt = time.Now()
		}
	})
	return w.task.CapturedSince(w.name, w.pausedAt)
}

// doubtHistory makes mappings need reconciliation after a restart. A server that was restored from a copy keeps its id and gives
// out the same GTIDs again, so they do not show what it lacks. Capture does see that in the binary log, so its mappings are left
// out. It returns false if the log did not take the needs.
func (w *sourceWatch) doubtHistory(ctx context.Context) bool {
	const cause = "the MySQL server was restarted, and only its binary log would show whether it has lost commits"
	var needs []fsm.Command
	for _, m := range w.task.mappings(func(m fsm.Mapping) bool { return m.Uses(w.name) && m.CapturedAt(w.name) == "" }) {
		needs = append(needs, observe.RepairNeeded(m.Name, cause))
	}

	for some := range slices.Chunk(needs, needsPerEntry) {
		if _, err := w.task.propose(ctx, some...); err != nil {
			return false
		}
	}

	if len(needs) > 0 {
		w.task.Logger.Warn("the source may have lost commits; its caches need reconciliation", "source", w.name, "reason", explain.Cause(cause))
	}
	return true
}

// compare returns why the source's mappings need reconciliation. byCapture means that capture will find any loss.
// ok is false if the server did not answer.
func (w *sourceWatch) compare(ctx context.Context, replaced, restarted bool, now mysql.Position) (cause fsm.Cause, byCapture, ok bool) {
	var position string
	w.task.Log.View(func(s *fsm.State) { position = s.LogPosition(w.name) })

	switch {
	case w.last == nil && restarted && binlog.ShowsCrashes(position):
		// The position of capture has outlived the former leader, and the log from there on shows how the server has stopped.
		return "", true, true
	case w.last == nil && replaced:
		return "the MySQL server was restarted or replaced, and this leader did not see the one before", false, true
	case w.last == nil:
		return "", false, true
	}

	holds, comparable, err := w.source.Holds(ctx, now, *w.last)
	switch {
	case err != nil:
		return "", false, false
	case comparable && !holds:
		return "the MySQL server lacks commits that were there", false, true
	case !comparable && w.captured && now.Server == w.last.Server:
		// Capture has a position from before a restart, so it sees whether the server was shut down cleanly and its log continues.
		return "", true, true
	case !comparable && replaced:
		return "the MySQL server was restarted or replaced, and without GTIDs it is unknown which commits it lacks", false, true
	}
	return "", false, true
}
