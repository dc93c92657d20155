package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// A replica without read_only passes for a primary. It counts as having answered only up to the last look whose received
// changes it has applied, so its lag becomes that of its caches.
//
// A promoted replica often keeps its stopped channel, and then looks like one whose replication has broken. So a stopped channel
// counts only if the server was seen to replicate while it was the source. The log keeps that for the next leader.

// replicaSuffix names the record of the server that was seen to replicate: see markersSuffix.
const replicaSuffix = "/replica"

// upstreamLook is the replication of a source at one look.
type upstreamLook struct {
	mysql.Upstream
	asked time.Time
}

// upstreamWatch belongs to the goroutine of its source.
type upstreamWatch struct {
	waiting *upstreamLook // the oldest look whose changes are not applied yet
	applied time.Time     // of the last look whose changes are
}

// sighting returns the sighting of a source that has answered at a time. ok is false if it, or the log, did not answer.
func (w *sourceWatch) sighting(ctx context.Context, server string, asked time.Time) (s Sighting, ok bool) {
	if w.task.Upstream == nil {
		return Sighting{At: asked}, true
	}
	now, err := w.task.Upstream(ctx, w.name)
	if err != nil {
		return s, false
	}
	known, _ := w.task.named(fsm.ServerSource, w.name+replicaSuffix)
	replica := ""
	if now.Active() || known.Identity == server && !now.Absent() {
		replica = server
	}
	if !w.task.observe(ctx, known, replica, "") {
		return s, false
	}
	if replica == "" {
		w.upstream = upstreamWatch{applied: asked}
		return Sighting{At: asked}, true
	}
	return w.upstream.follow(w.name, upstreamLook{now, asked}), true
}

func (w *upstreamWatch) follow(source string, now upstreamLook) Sighting {
	if now.Hidden {
		return Sighting{At: now.asked, Next: "GRANT SLAVE MONITOR ON *.* TO the account of the source",
			Unverified: "source " + source + " replicates from another server, or did so, and its account may not see how far it has come"}
	}
	if why := now.Stopped(); why != "" {
		w.waiting = nil
		const text = "%s has stopped (%s); start it again or, if this server is the primary now, run STOP REPLICA and RESET REPLICA ALL there"
		return Sighting{At: w.applied, Replicates: true, Silent: fmt.Sprintf(text, now.Name(), why)}
	}
	switch {
	case now.HasApplied(now.Upstream):
		w.applied = now.asked
		w.waiting = nil
	case w.waiting == nil:
		w.waiting = &now
	case now.HasApplied(w.waiting.Upstream):
		w.applied = w.waiting.asked
		w.waiting = &now
	}
	s := Sighting{At: w.applied, Replicates: true}
	if w.waiting != nil {
		s.Silent = fmt.Sprintf("%s is at least %v behind", now.Name(), now.asked.Sub(w.waiting.asked).Truncate(time.Second))
	}
	return s
}
