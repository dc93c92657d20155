package failover

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// lifeSuffix names the record that has a source's life: see markersSuffix.
const lifeSuffix = "/life"

// sourceWatch observes one source.
type sourceWatch struct {
	task   *Task
	name   string
	source Source
	last   *mysql.Position
	asked  time.Time // for last
}

func (w *sourceWatch) look(ctx context.Context) {
	asked := time.Now()
	call, cancel := context.WithTimeout(ctx, 2*w.task.config.CallTimeout)
	defer cancel()
	now, err := w.source.Position(call)
	if err != nil {
		return
	}
	known, used := w.task.named(fsm.ServerSource, w.name)
	life, _ := w.task.named(fsm.ServerSource, w.name+lifeSuffix)
	if !used {
		return
	}
	replaced := known.Identity != "" && known.Identity != now.Server || life.Identity != "" && life.Identity != now.Life
	cause, ok := w.compare(call, replaced, now)
	if !ok {
		return
	}
	// The history is that of the last look. Rows that were read since then may be of commits that this server lacks.
	if replaced && cause == "" && !w.task.repeat(ctx, w.asked, func(m fsm.Mapping) bool { return m.Source == w.name }) {
		cause = "the MySQL server was restarted or replaced, and may lack the last commits that were delivered"
	}
	if !w.task.observe(ctx, known, now.Server, cause) || !w.task.observe(ctx, life, now.Life, "") {
		return
	}
	if cause != "" {
		w.task.Logger.Warn("the source may have lost commits; its mappings need reconciliation", "source", w.name, "reason", cause)
	}
	w.last, w.asked = &now, asked
	w.task.saw(fsm.ServerSource, w.name, Sighting{At: asked})
}

// compare returns why the source's mappings need reconciliation. ok is false if the server did not answer.
func (w *sourceWatch) compare(ctx context.Context, replaced bool, now mysql.Position) (cause string, ok bool) {
	switch {
	case w.last == nil && replaced:
		return "the MySQL server was restarted or replaced, and this leader did not see the one before", true
	case w.last == nil:
		return "", true
	}
	holds, comparable, err := w.source.Holds(ctx, now, *w.last)
	switch {
	case err != nil:
		return "", false
	case comparable && !holds:
		return "the MySQL server lacks commits that were there", true
	case !comparable && replaced:
		return "the MySQL server was restarted or replaced, and without GTIDs it is unknown which commits it lacks", true
	}
	return "", true
}
