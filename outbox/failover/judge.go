package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// stamp is the value of a marker. A server that has it has every delivery that had ended before it was made.
type stamp struct {
	revision uint64        // see requiredRevision
	run      string        // of the task that made it
	after    time.Duration // since that run began
	slots    string        // that its server had; see rediscache.Server
}

func (s stamp) String() string {
	return strings.TrimSpace(fmt.Sprintf("%d %s %d %s", s.revision, s.run, s.after, s.slots))
}

func parseStamp(text string) (s stamp, ok bool) {
	n, _ := fmt.Sscanf(text, "%d %s %d %s", &s.revision, &s.run, &s.after, &s.slots)
	return s, n >= 3 // only the server of a cluster has slots
}

// describe returns the lives of a target's servers, for the log.
func describe(id rediscache.Identity) string {
	var b strings.Builder
	for _, s := range id.Servers {
		b.WriteString(s.Addr + "=" + s.Life() + "\n")
	}
	return b.String()
}

// observation is one answer of a target, with what the state expects of it.
type observation struct {
	id       rediscache.Identity
	markers  []rediscache.Marker // none if the account may not read them
	was      string              // the stored identity; "" if there is none
	expected []string            // keys of the markers that were written
}

// loss describes which writes a target may have lost.
type loss struct {
	why     fsm.Cause // "" if none
	since   time.Time // all earlier writes are there; zero if that is unknown
	emptied bool      // keys are gone, but no old values are back
}

// judge has what one run of the task remembers of a target.
type judge struct {
	run      string
	began    time.Time
	last     map[string]stamp // by the keys of markers
	previous rediscache.Identity
	lookedAt time.Time // when previous was asked

	inherited uint64 // the revision that the writes of earlier runs require
}

func (j *judge) lossOf(seen observation) (out loss) {
	replaced, why := j.replaced(seen), fsm.Cause("Redis has gone back to older data")
	if replaced {
		why = "the Redis server was restarted or replaced"
	}
	if replaced && (len(seen.markers) == 0 || len(seen.expected) < strings.Count(seen.was, "\n")) {
		return loss{why: why + ", and no marker says what it has kept"}
	}
	gone, restartedEmpty := false, false
	for _, m := range seen.markers {
		has, exists := parseStamp(m.Value)
		server, _ := seen.id.At(m.Addr)
		last, remembered := j.last[m.Key]
		otherSlots := has.slots != "" && has.slots != server.Slots
		switch {
		case !slices.Contains(seen.expected, m.Key):
		case !exists && j.restartedEmpty(server):
			restartedEmpty = true
		case !exists:
			gone = true
		case !replaced && has.revision >= last.revision && (!remembered || has.slots == last.slots):
		case otherSlots: // keys that came with a slot were no deliveries, so they cannot be repeated
			return loss{why: why + " after slots had moved"}
		case has.run != j.run && has.revision < j.inherited:
			return loss{why: why + ", and may lack writes of an earlier leader"}
		case out.why == "" || j.timeOf(has).Before(out.since):
			out = loss{why: why, since: j.timeOf(has)}
		}
	}
	switch {
	case gone && (replaced || out.why != ""):
		return loss{why: why + ", and has lost its data"}
	case gone:
		return loss{why: fsm.CauseFlushed.Cause(), emptied: true}
	case j.restartedUnseen(seen):
		return loss{why: "a new Redis server may have been restarted after it got its slots"}
	case restartedEmpty:
		// If the address has moved to a new server, the former one may have taken the last deliveries.
		if out.why == "" || j.lookedAt.Before(out.since) {
			out.since = j.lookedAt
		}
		return loss{why: why + ", and has lost its data", since: out.since, emptied: true}
	}
	return out
}

// timeOf returns the time before which a server with a stamp has all deliveries of this run.
func (j *judge) timeOf(has stamp) time.Time {
	if has.run != j.run {
		return j.began
	}
	return j.began.Add(has.after)
}

// restartedEmpty reports whether a server has started since the last look, and without keys. It then has only what readers and
// deliveries have stored since, as after a flush.
func (j *judge) restartedEmpty(server rediscache.Server) bool {
	const uptimeRounding = time.Second
	former, known := j.previous.At(server.Addr)
	restarted := known && former.RunID != server.RunID && server.Uptime <= time.Since(j.lookedAt)+uptimeRounding
	return restarted && server.StartedEmpty
}

// restartedUnseen reports whether a cluster has a new primary that has no marker yet, and that may have started after it got
// its keys.
func (j *judge) restartedUnseen(seen observation) bool {
	for _, m := range seen.markers {
		server, _ := seen.id.At(m.Addr)
		isNew := seen.was != "" && server.Slots != "" && !strings.Contains("\n"+seen.was, "\n"+m.Addr+"=")
		young := j.lookedAt.IsZero() || server.Uptime <= time.Since(j.lookedAt)+layoutAgeMax
		if isNew && young && !slices.Contains(seen.expected, m.Key) {
			return true
		}
	}
	return false
}

// layoutAgeMax is how long before a look the slots may have been asked for.
const layoutAgeMax = 5 * time.Second

// replaced reports whether one of the stored servers no longer answers as it did.
func (j *judge) replaced(seen observation) bool {
	for line := range strings.Lines(seen.was) {
		addr, life, _ := strings.Cut(strings.TrimSpace(line), "=")
		now, _ := seen.id.At(addr)
		old, remembered := j.previous.At(addr)
		// A server that has had no replicas for an hour changes the name of its replication stream.
		renamed := remembered && old.Life() == life && old.RunID == now.RunID && len(old.Replicas) == 0
		if now.Life() != life && !renamed {
			return true
		}
	}
	return false
}
