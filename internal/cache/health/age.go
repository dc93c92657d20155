package health

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// The age of a cache is the time since it was last current. Unlike CURRENT AS OF, it promises nothing about the keys, so it is never
// withdrawn, and an alert can rely on it. A new leader must not begin at zero, because that would end the alert. So the leader stores
// when each late cache was last current. While all caches are current, it writes nothing.

const (
	// agesRecord names a record among those of the servers, which earlier releases keep and ignore. It has " REVISION=MS" for each late
	// cache: the revision of its mapping, and a cluster time.
	agesRecord = "/ages"

	ageStoredAfter = 10 * time.Second
)

// lastCurrentMs returns the cluster time at which a cache was last current, or at which a leader began to follow it.
func (all *barriers) lastCurrentMs(v view) uint64 {
	if all.currentMs != 0 {
		return all.currentMs
	}

	all.currentMs = v.now
	record, _ := v.Server(fsm.ServerTarget, agesRecord)
	_, entry, _ := strings.Cut(record.Identity, fmt.Sprintf(" %d=", all.revision))
	entry, _, _ = strings.Cut(entry, " ")
	if stored, err := strconv.ParseUint(entry, 10, 64); err == nil {
		all.currentMs = stored
	}
	return all.currentMs
}

// ageMs returns the age of a cache. It returns nil if no barrier of the cache is expected to pass. The caller holds mu.
func (t *Task) ageMs(v view, m fsm.Mapping) *uint64 {
	if m.IsBeingRemoved() || t.Tables.Way(m).Name == api.WayDirect {
		return nil
	}
	return new(v.now - min(v.now, t.barriersOf(m).lastCurrentMs(v)))
}

// storeAges brings the record of the late caches up to date.
func (t *Task) storeAges(ctx context.Context) {
	var stored fsm.Server
	var entries strings.Builder
	t.locked(func(v view) {
		stored, _ = v.Server(fsm.ServerTarget, agesRecord)
		v.Mappings("", func(m fsm.Mapping) bool {
			if age := t.ageMs(v, m); age != nil && *age >= uint64(ageStoredAfter.Milliseconds()) {
				fmt.Fprintf(&entries, " %d=%d", m.Revision, v.now-*age)
			}
			const entryBytesMax = 42
			return entries.Len()+entryBytesMax <= fsm.SpecBytesMax
		})
	})
	if entries.String() == stored.Identity {
		return
	}

	command := fsm.ObserveServer{Kind: fsm.ServerTarget, Name: agesRecord, Before: stored.Identity, Identity: entries.String()}
	_, _ = leader.Propose(ctx, t.Log, t.repairs.Policy.ProposeTimeout, command) // after a failure, the next call finds the same difference
}
