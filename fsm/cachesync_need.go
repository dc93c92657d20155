package fsm

import (
	"slices"
	"strings"
)

// ServerKind distinguishes sources from targets.
type ServerKind string

const (
	ServerSource ServerKind = "source"
	ServerTarget ServerKind = "target"
)

// Server identifies the MySQL or Redis server that the leader last saw. Another identity means a restart or a failover,
// in which acknowledged writes may have been lost.
type Server struct {
	Kind     ServerKind `cbor:"1,keyasint"`
	Name     string     `cbor:"2,keyasint"`
	Identity string     `cbor:"3,keyasint"`
	Since    uint64     `cbor:"4,keyasint"` // cluster time
	Index    uint64     `cbor:"5,keyasint"`

	// Written is the revision that the markers of a target must have, or 0 before the first [NoteWrites].
	Written uint64 `cbor:"6,keyasint,omitempty" json:",omitempty"`
}

// Need marks a mapping whose cache may be stale until a reconciliation of the whole table has ended.
//
// These invariants hold once the state joins causes:
//
//	N1 Its damage is the union of that of all its causes. It never shrinks, and ends only with the need.
//	N2 Reconciliation is 0, or began after its latest cause. Only that reconciliation settles it.
//	N3 Shards is empty if any cause has concerned the whole cache, and otherwise has the shard of each cause.
//	N4 Cause is one of its causes, and is only shown.
//	N5 It has none of the flags of earlier releases beside Joined.
type Need struct {
	Mapping        string `cbor:"1,keyasint"`
	Cause          Cause  `cbor:"2,keyasint"`
	Since          uint64 `cbor:"3,keyasint"`           // cluster time at which it last asked for more than was under way
	Reconciliation uint64 `cbor:"4,keyasint,omitempty"` // the one that was begun for this need
	Index          uint64 `cbor:"5,keyasint"`

	// Fill is the revision at which somebody asked for the cache to be filled, or 0. Such a reconciliation begins only
	// when the table's changes arrive, and also writes keys that may be absent.
	Fill        uint64      `cbor:"7,keyasint,omitempty" json:",omitempty"`
	FillOptions FillOptions `cbor:"8,keyasint,omitempty" json:",omitzero"`

	// If readers fill the keys, the last reconciliation has to begin after the transactions that were open at the latest cause.
	Latest uint64 `cbor:"9,keyasint,omitempty" json:",omitempty"`  // cluster time of a cause that came after Since
	Early  uint64 `cbor:"10,keyasint,omitempty" json:",omitempty"` // that of the last reconciliation that could not wait for them

	// Shards has the ids of the only shards whose rows may differ, or is empty.
	Shards string `cbor:"11,keyasint,omitempty" json:",omitempty"`

	// DeletedParents has a line for each parent row whose deletion has cascaded to unknown rows. Package orphan has the format.
	DeletedParents string `cbor:"16,keyasint,omitempty" json:",omitempty"`

	Joined Damage `cbor:"17,keyasint,omitempty" json:",omitempty"` // read it with [Need.Damage]
	oldNeedFlags
}

// Damage returns what may be wrong with the keys. It is empty for the zero value.
func (n Need) Damage() Damage {
	if n.Joined != 0 {
		return n.Joined
	}
	return n.oldDamage()
}

// IsForNewShards reports whether all that has happened is that some shards have appeared.
func (n Need) IsForNewShards() bool { return n.Shards != "" && n.Damage() == OfNewShard }

func serverKey(kind ServerKind, name string) string { return string(kind) + "\x00" + name }

// ObserveServer logs the identity of a server. With a cause, all mappings of the server need reconciliation from now
// on. Without one, the leader has enqueued every row whose last write may be lost, in the same entry.
type ObserveServer struct {
	Kind     ServerKind `cbor:"1,keyasint"`
	Name     string     `cbor:"2,keyasint"`
	Before   string     `cbor:"3,keyasint,omitempty"` // identity that the observer knew; if the state has another one, the command changes nothing
	Identity string     `cbor:"4,keyasint"`
	Cause    Cause      `cbor:"5,keyasint,omitempty"`
}

func (ObserveServer) kind() Kind { return kindObserveServer }

func (c ObserveServer) apply(s *cachesync) Result {
	if c.Kind != ServerSource && c.Kind != ServerTarget || c.Name == "" || len(c.Name) > NameBytesMax || len(c.Identity) > SpecBytesMax || len(c.Cause) > ErrorBytesMax {
		return refuse(CodeInvalid, "server, identity or cause out of bounds")
	}
	key := serverKey(c.Kind, c.Name)
	old, known := s.servers.get(key)
	switch {
	case old.Identity != c.Before:
		return refuse(CodeVersionMismatch, "the source or target was observed again in the meantime")
	case !known && s.servers.len() >= ServersMax:
		return refuse(CodeServersFull, "the cluster has its maximum of sources and targets")
	case old.Identity == c.Identity && known && c.Cause == "":
		return Result{}
	}
	s.servers.set(key, Server{Kind: c.Kind, Name: c.Name, Identity: c.Identity, Since: s.counters.Now, Index: s.nextRevision(), Written: old.Written})
	if c.Cause == "" {
		return Result{}
	}
	var struck []string
	s.mappings.ascend("", func(name string, m Mapping) bool {
		if c.Kind == ServerTarget && m.Target == c.Name || c.Kind == ServerSource && m.Uses(c.Name) {
			struck = append(struck, name)
		}
		return true
	})
	for _, name := range struck {
		if s.JoinsCauses() {
			s.need(name, c.harm())
		} else {
			s.oldServerNeed(name, c.Cause)
		}
	}
	return Result{}
}

// NoteWrites sets [Server].Written. It accompanies each entry that may rely on writes to a target, so that a later leader can tell
// whether the target still has them.
type NoteWrites struct {
	Target   string `cbor:"1,keyasint"`
	Revision uint64 `cbor:"2,keyasint"`

	// Replaces is 0 for a command that can only raise the value. Otherwise the command lowers it, unless it has changed from this one.
	Replaces uint64 `cbor:"3,keyasint,omitempty"`
}

func (NoteWrites) kind() Kind { return kindNoteWrites }

func (c NoteWrites) apply(s *cachesync) Result {
	key := serverKey(ServerTarget, c.Target)
	target, known := s.servers.get(key)

	raises := c.Replaces == 0 && c.Revision > target.Written
	lowers := c.Replaces != 0 && c.Replaces == target.Written
	if known && (raises || lowers) {
		target.Written = c.Revision
		s.servers.set(key, target)
	}
	return Result{}
}

// harm returns what the loss of a server's writes does to its caches. Another Redis can bring back keys, but cannot hide rows.
func (c ObserveServer) harm() Harm {
	lost := OfUnknownChanges
	if c.Kind == ServerSource {
		lost = OfOtherServer
	}
	return c.Cause.AsNeed().Add(c.Cause.Does(lost))
}

// need adds a cause that concerns the whole cache to the need of a mapping.
func (s *cachesync) need(mapping string, added Harm) {
	if s.JoinsCauses() {
		s.needIn(mapping, "", added)
	} else {
		s.oldNeed(mapping, added.Cause, added.Damage.IsRoutine())
	}
}

// needIn adds a cause that concerns the shard with an id, or with "" the whole cache. It does nothing without a cause.
func (s *cachesync) needIn(mapping, shard string, added Harm) {
	if added.Cause == "" {
		return
	}
	old, wasNeeded := s.needs.get(mapping)
	present := Harm{Cause: old.Cause, Damage: old.Damage()}

	// A repair that has begun may have passed the keys that this cause concerns. So another one follows, which is for this cause.
	hasBegun := old.Reconciliation != 0
	both := present.Add(added)
	if hasBegun {
		both = added.Add(present)
	}

	n := Need{Mapping: mapping, Cause: both.Cause, Joined: both.Damage, Fill: old.Fill, DeletedParents: old.DeletedParents,
		FillOptions: FillOptions{RowBytes: old.FillOptions.RowBytes, Capped: old.FillOptions.Capped}}
	if !wasNeeded || old.Shards != "" {
		n.Shards = withShard(old.Shards, shard)
	}

	// A cause that the coming repair covers must not restart its waits, or frequent ones could put it off for good.
	isCovered := wasNeeded && !hasBegun && both.Damage == present.Damage && n.Shards == old.Shards
	if isCovered {
		n.Since, n.Index, n.Early = old.Since, old.Index, old.Early
		n.Latest = s.counters.Now
	} else {
		n.Since, n.Index = s.counters.Now, s.nextRevision()
	}
	s.needs.set(mapping, n)
}

// withShard adds an id to [Need].Shards. It returns "", which stands for the whole cache, without an id or with too many.
func withShard(shards, id string) string {
	ids := append(splitShards(shards), id)
	slices.Sort(ids)
	ids = slices.Compact(ids)

	if id == "" || len(ids) > NeedShardsMax {
		return ""
	}
	return strings.Join(ids, shardSeparator)
}

// withdrawAdvice rewords the need of a mapping whose table fits again, because its cause still advises changing the table back.
func (s *cachesync) withdrawAdvice(m Mapping) {
	if need, needed := s.needs.get(m.Name); needed && need.Cause == m.Changed {
		need.Cause = CauseTableChanged.With("it did not fit the cache for a time")
		s.needs.set(m.Name, need)
	}
}

// noteFill makes the needed reconciliation of a mapping a fill.
func (s *cachesync) noteFill(mapping string) {
	if need, needed := s.needs.get(mapping); needed && need.Fill == 0 {
		need.Fill = s.nextRevision()
		s.needs.set(mapping, need)
	}
}

// noteDeletedParents adds lines to [Need].DeletedParents if they fit. Without them, the repair only has to ask about more keys.
func (s *cachesync) noteDeletedParents(mapping, lines string) {
	need, needed := s.needs.get(mapping)
	if needed && lines != "" && len(need.DeletedParents)+len(lines) <= DeletedParentsBytesMax {
		need.DeletedParents += lines
		s.needs.set(mapping, need)
	}
}

// forgetDeletedParents is for a new revision of a mapping, which may name another table.
func (s *cachesync) forgetDeletedParents(mapping string) {
	if need, _ := s.needs.get(mapping); need.DeletedParents != "" {
		need.DeletedParents = ""
		s.needs.set(mapping, need)
	}
}

// settleNeed removes the need that the reconciliation was begun for, if the reconciliation covered every row.
func (s *cachesync) settleNeed(p Reconciliation) {
	d, ok := s.needs.get(p.Mapping)
	if ok && p.State == ReconciliationDone && d.Reconciliation == p.ID && p.vouches() {
		s.needs.delete(p.Mapping)
	}
}

// vouches reports whether the reconciliation left out no row and enqueued an event for each difference.
func (p Reconciliation) vouches() bool {
	return p.whole() && (p.Mode != ReconciliationDryRun || p.Counts.Differences()+p.Keys.Orphan == 0)
}

// NeedOf returns why a mapping needs reconciliation. The bool is false if it does not.
func (s *cachesync) NeedOf(mapping string) (Need, bool) { return s.needs.get(mapping) }

// Needs visits the mappings that need reconciliation.
func (s *cachesync) Needs(visit func(Need) bool) {
	s.needs.ascend("", func(_ string, d Need) bool { return visit(d) })
}

// Server returns the last known identity of a server.
func (s *cachesync) Server(kind ServerKind, name string) (Server, bool) {
	return s.servers.get(serverKey(kind, name))
}

// ServersOf lists the servers that mappings name, in order.
func (s *cachesync) ServersOf(kind ServerKind) []string {
	var names []string
	s.mappings.ascend("", func(_ string, m Mapping) bool {
		used := []string{m.Target}
		if kind == ServerSource {
			used = m.AllSources()
		}
		for _, name := range used {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return true
	})
	slices.Sort(names)
	return names
}
