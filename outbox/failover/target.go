package failover

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// markersSuffix names the record that has the keys of a target's markers. It is apart from the target's identity, which
// nodes of earlier versions compare.
const markersSuffix = "/markers"

// targetWatch observes one target.
type targetWatch struct {
	task   *Task
	name   string
	target Target
	judge
	watermarks

	requeueAt time.Time // no attempt begins earlier

	// Any goroutine may read these.
	isServing atomic.Bool
	coveredAt atomic.Pointer[time.Time] // when the last look began that advanced the markers, or the last attempt to do without them
}

func newTargetWatch(t *Task, name string) *targetWatch {
	w := &targetWatch{task: t, name: name, target: t.Targets[name], judge: judge{run: rand.Text(), began: time.Now(), last: map[string]stamp{}},
		watermarks: watermarks{texts: map[string]string{}}}
	t.Log.View(func(s *fsm.State) { w.inherited = requiredRevision(s, name) })
	return w
}

// serve looks at the target and publishes its watermarks, until ctx ends.
func (w *targetWatch) serve(ctx context.Context) {
	ticker := time.NewTicker(w.task.config.Every)
	defer ticker.Stop()
	nodes, stop := w.task.Log.Watch("nodes", "")
	defer stop()
	w.isServing.Store(true)
	defer w.isServing.Store(false)

	w.lookOrRequeue(ctx)
	for ctx.Err() == nil {
		select {
		case <-ticker.C:
			ticker.Reset(w.lookEvery())
			w.lookOrRequeue(ctx)
		case <-nodes:
			ticker.Reset(w.lookEvery())
			w.lookOrRequeue(ctx)
		case <-w.task.nudges[serverName{fsm.ServerTarget, w.name}]:
			w.lookOrRequeue(ctx)
		case caches := <-w.task.Offers[w.name]:
			w.awaitTarget(ctx, func() { w.publish(ctx, caches) })
		case <-ctx.Done():
		}
	}
	w.markLast(ctx)
}

// look reads the markers, logs what follows from them, and only then writes new ones. So a leader that dies in between
// leaves the evidence to the next one.
func (w *targetWatch) look(ctx context.Context) {
	asked := time.Now()
	w.markers = nil // nothing is published after a look that has failed
	known, used := w.task.named(fsm.ServerTarget, w.name)
	markerRecord, _ := w.task.named(fsm.ServerTarget, w.name+markersSuffix)
	// Make the stamp before asking Redis. A later stamp could cover writes that Redis has lost after its response.
	now := w.stampAt(asked)

	call, cancel := context.WithTimeout(ctx, 2*w.task.config.CallTimeout)
	defer cancel()
	id, err := w.target.Identity(call)
	w.noteIncident(call, id, err)

	isReadyPrimary := err == nil && id.Life != "" && id.Role == rediscache.RolePrimary && !id.Loading
	needsWatching := used || markerRecord.Identity != ""
	if !isReadyPrimary || !needsWatching {
		return
	}

	seen := observation{was: known.Identity, id: id, expected: strings.Fields(markerRecord.Identity)}
	seen.markers, err = w.target.Markers(call, w.task.Log.ClusterID(), seen.expected)
	if moving, is := errors.AsType[*rediscache.SlotMovingError](err); is {
		last := w.task.Seen(fsm.ServerTarget, w.name)
		last.Silent = moving.Error() + "; if that migration was interrupted, redis-cli --cluster fix ends it"
		w.task.saw(fsm.ServerTarget, w.name, last)
	}

	// Without the markers a flush would go unnoticed, so a failed read must not count as a response that lets barriers pass.
	if err != nil && !errors.Is(err, rediscache.ErrDenied) {
		return
	}

	if !used {
		w.unpublish(call, seen)
		w.unmark(call, seen, markerRecord)
		return
	}

	w.task.noteHeadroom(w.name, id)
	lost := w.lossOf(seen)
	// Stop unless the loss is logged. New markers would erase its evidence, and barriers would pass over the stale keys.
	if !w.repair(ctx, known, id, lost) {
		return
	}
	w.noteClocks(asked, id, lost.why != "")
	w.previous, w.lookedAt = id, asked

	keys, unwritten := w.mark(ctx, seen, now)
	if !w.task.observe(ctx, markerRecord, strings.Join(keys, " "), "") {
		return
	}

	sighting := observe.Server{At: asked}
	if err = cmp.Or(err, unwritten); err != nil {
		sighting.Unmarked = "it would go unnoticed if Redis lost its data: " + err.Error()
	}
	if errors.Is(err, rediscache.ErrDenied) {
		sighting.Next = onEachPrimary(id, w.target.MarkerGrant())
	}
	w.task.saw(fsm.ServerTarget, w.name, sighting)
}

// noteIncident reports the result of asking for the identity. A server can respond and still refuse writes, so it tries one if the
// identity gives a reason. A healthy server gets no further command.
func (w *targetWatch) noteIncident(ctx context.Context, id rediscache.Identity, err error) {
	if err == nil && id.MayRefuseWrites() {
		err = w.target.CheckWrites(ctx)
	}
	if err == nil && id.Role != rediscache.RolePrimary { // a replica may be writable
		err = rediscache.ErrNotPrimary
	}
	w.task.Incidents.Note(incident.Attempt{Kind: fsm.ServerTarget, Server: w.name, Activity: incident.Probing}, err)
}

// onEachPrimary returns the shell command that sends a command to each primary of a target.
func onEachPrimary(id rediscache.Identity, words []string) string {
	var commands []string
	for _, server := range id.Servers {
		host, port, _ := net.SplitHostPort(server.Addr) // the node has connected to it
		command := "redis-cli"
		for _, word := range append([]string{"-h", host, "-p", port}, words...) {
			command += " " + text.Shell(word)
		}
		commands = append(commands, command)
	}
	return strings.Join(commands, " && ")
}

// stampAt returns a stamp for the deliveries that have ended by now, which is the given time.
func (w *targetWatch) stampAt(now time.Time) stamp {
	made := stamp{run: w.run, after: now.Sub(w.began)}
	w.task.Log.View(func(s *fsm.State) { made.revision = max(lastDelivery(s), requiredRevision(s, w.name)) })
	return made
}

// repair logs the consequences of a loss and the target's identity. It returns false if the log did not take them.
func (w *targetWatch) repair(ctx context.Context, known fsm.Server, id rediscache.Identity, lost loss) bool {
	log := w.task.Logger.With("target", w.name, "reason", explain.Cause(lost.why))
	repeated := !lost.since.IsZero() && w.task.repeat(ctx, lost.since, func(m fsm.Mapping) bool { return m.Target == w.name })
	switch {
	case lost.why == "":
	case repeated && !lost.emptied:
		log.Warn("the target may have lost writes; they are repeated", "since", time.Since(lost.since).Round(time.Millisecond))
	case lost.emptied && (repeated || lost.since.IsZero()):
		for _, m := range w.task.mappings(func(m fsm.Mapping) bool { return m.Target == w.name && mapping.SpecOf(m.Spec).Fills() }) {
			if _, err := w.task.propose(ctx, observe.RepairNeeded(m.Name, lost.why)); err != nil {
				return false
			}
		}
		log.Warn("Redis has lost keys; its write-through caches need reconciliation")
	default:
		log.Warn("the target may have lost writes that are too old to replay; its caches need reconciliation")
		return w.task.observe(ctx, known, describe(id), lost.why)
	}
	return w.task.observe(ctx, known, describe(id), "")
}

// mark brings the markers up to date, and returns the keys of those that exist. The error is why one does not. While
// nothing is delivered, nothing is written.
func (w *targetWatch) mark(ctx context.Context, seen observation, now stamp) (keys []string, missing error) {
	ctx, cancel := context.WithTimeout(ctx, w.task.config.CallTimeout)
	defer cancel()

	clear(w.last)
	for _, m := range seen.markers {
		has, exists := parseStamp(m.Value)
		server, _ := seen.id.At(m.Addr)
		now.slots = server.Slots
		hasOtherOrigin := has.run != now.run || has.slots != now.slots
		outdated := has.revision < now.revision || (has.revision == now.revision && hasOtherOrigin)
		if !exists || outdated || !slices.Contains(seen.expected, m.Key) {
			swapped, err := w.target.SwapMarker(ctx, seen.id, m, now.String())
			if swapped {
				has, exists = now, true
				m.Value = now.String()
			} else if !exists {
				missing = cmp.Or(err, errors.New("the marker is not written yet"))
			}
		}

		if exists {
			keys = append(keys, m.Key)
			w.last[m.Key] = has
			w.markers = append(w.markers, m)
		}
	}

	if missing != nil { // readers would not learn of the primary without a marker
		w.markers = nil
	}
	return keys, missing
}

// unmark removes the markers of a target that no mapping uses any more.
func (w *targetWatch) unmark(ctx context.Context, seen observation, markerRecord fsm.Server) {
	if !w.task.observe(ctx, markerRecord, "", "") {
		return
	}
	for _, m := range seen.markers {
		_, _ = w.target.SwapMarker(ctx, seen.id, m, "") // one that stays does no harm
	}
}
