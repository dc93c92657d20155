package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
)

// A replica without read_only passes for a primary. It counts as having answered only up to the last look whose received
// changes it has applied, so its lag becomes that of its caches.
//
// A promoted replica often keeps its stopped channel, and then looks like one whose replication has broken. So a stopped channel
// counts only if the server was seen to replicate while it was the source. The log keeps that for the next leader.
//
// Of two servers that replicate from each other, the source is taken for the primary. The channel from its peer counts only while
// it runs. A peer that is down cannot be recognized, so the log keeps its address, too. If the configuration says that the source
// is the primary, all its channels count in this way.

// replicaSuffix names the record of the server that was seen to replicate: see markersSuffix and replicaRecord.
const replicaSuffix = "/replica"

// oneWayLooksMax is the number of looks at which a peer must have sent changes without replicating from the source, before the source
// counts as its replica. One look is not enough, because a peer that shuts down still returns the source's last changes.
const oneWayLooksMax = 5

// replicaRecord is what the log knows of a source's replication. It is zero unless the server was seen to replicate.
type replicaRecord struct {
	server string
	peers  []string // addresses, sorted
}

// String returns the record as the log has it. A release that knows no peers takes one with peers for that of another server, and
// so does not wait for a stopped channel either.
func (r replicaRecord) String() string {
	return strings.Join(append([]string{r.server}, r.peers...), " ")
}

func parseReplicaRecord(text string) replicaRecord {
	words := strings.Split(text, " ")
	return replicaRecord{server: words[0], peers: words[1:]}
}

// upstreamLook is the replication of a source at one look.
type upstreamLook struct {
	mysql.Upstream
	asked time.Time
}

// upstreamWatch belongs to the goroutine of its source.
type upstreamWatch struct {
	waiting *upstreamLook // the oldest look whose changes are not applied yet
	applied time.Time     // of the last look whose changes are

	last        mysql.Upstream
	oneWayLooks map[string]int // by the address of a peer: see oneWayLooksMax
}

// sighting returns the sighting of a source that has answered at a time. ok is false if it, or the log, did not answer.
func (w *sourceWatch) sighting(ctx context.Context, server string, asked time.Time) (s observe.Server, ok bool) {
	now, err := w.source.Upstream(ctx)
	if err != nil {
		return s, false
	}

	known, _ := w.task.named(fsm.ServerSource, w.name+replicaSuffix)
	record := w.upstream.update(parseReplicaRecord(known.Identity), server, now)
	// Log that the server replicates before a barrier relies on it, or the next leader could take a broken replica for a promoted one.
	if !w.task.observe(ctx, known, record.String(), "") {
		return s, false
	}

	counted := now.WithoutStopped(record.peers)
	if now.Primary {
		counted = now.WithoutStopped(now.Addresses())
	}
	if record.server == "" || counted.Absent() || (now.Primary && now.Hidden) {
		w.upstream.waiting = nil
		w.upstream.applied = asked
		return observe.Server{At: asked}, true
	}
	return w.upstream.follow(w.name, upstreamLook{counted, asked}), true
}

// update returns the record after a look at a server.
func (w *upstreamWatch) update(record replicaRecord, server string, now mysql.Upstream) replicaRecord {
	oneWay := now.OneWay(w.last)
	w.last = now

	if record.server != server {
		record = replicaRecord{}
	}
	switch {
	case now.Absent(), record.server == "" && !now.Active():
		return replicaRecord{}
	case now.Hidden:
		return replicaRecord{server: server, peers: record.peers}
	}

	looks := map[string]int{}
	for _, peer := range record.peers {
		count := w.oneWayLooks[peer]
		if slices.Contains(oneWay, peer) {
			count++
		}
		if count < oneWayLooksMax && slices.Contains(now.Addresses(), peer) {
			looks[peer] = count
		}
	}

	for _, peer := range now.Peers() {
		looks[peer] = 0
	}

	w.oneWayLooks = looks
	return replicaRecord{server: server, peers: slices.Sorted(maps.Keys(looks))}
}

func (w *upstreamWatch) follow(source string, now upstreamLook) observe.Server {
	if now.Hidden {
		const text = "source %s replicates from another server, or did so, and its account may not see how far it has come; " +
			"%s, and otherwise grant the privilege"
		return observe.Server{At: now.asked, Next: now.Grant(), Unverified: fmt.Sprintf(text, source, mysql.PrimaryAdvice(source))}
	}

	if why, remedy := now.Stopped(); why != "" {
		w.waiting = nil
		const text = "%s has stopped (%s); %s, and otherwise %s"
		return observe.Server{At: w.applied, Replicates: true, Silent: fmt.Sprintf(text, now.Name(), why, mysql.PrimaryAdvice(source), remedy)}
	}

	switch {
	case now.HasApplied(now.Upstream):
		w.applied = now.asked
		w.waiting = nil
	case w.waiting == nil:
		w.waiting = &now
	case now.HasApplied(w.waiting.Upstream):
		// Only the changes of the earlier look are applied. With the present time, a barrier would pass changes that are still in the relay log.
		w.applied = w.waiting.asked
		w.waiting = &now
	}

	s := observe.Server{At: w.applied, Replicates: true}
	if w.waiting != nil {
		s.Silent = fmt.Sprintf("%s is at least %v behind", now.Name(), now.asked.Sub(w.waiting.asked).Truncate(time.Second))
	}
	return s
}
