package fsm

import "slices"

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
}

// Need marks a mapping whose cache may be stale until a reconciliation of the whole table has ended.
type Need struct {
	Mapping        string `cbor:"1,keyasint"`
	Cause          Cause  `cbor:"2,keyasint"`
	Since          uint64 `cbor:"3,keyasint"`           // cluster time
	Reconciliation uint64 `cbor:"4,keyasint,omitempty"` // the one that was begun for this need
	Index          uint64 `cbor:"5,keyasint"`

	// Routine means that every cause is an ordinary write, such as a cascade. The keys of the rows that these have deleted
	// are removed without a person's approval.
	Routine bool `cbor:"6,keyasint,omitempty" json:",omitempty"`

	// Fill is the revision at which somebody asked for the cache to be filled, or 0. Such a reconciliation begins only
	// when the table's changes arrive, and also writes keys that may be absent.
	Fill        uint64      `cbor:"7,keyasint,omitempty" json:",omitempty"`
	FillOptions FillOptions `cbor:"8,keyasint,omitempty" json:",omitzero"`

	// These cluster times are only set for a mapping whose keys readers fill. Its last reconciliation has to begin after the
	// transactions that were open at the latest cause.
	Latest uint64 `cbor:"9,keyasint,omitempty" json:",omitempty"`  // of a cause that came after Since
	Early  uint64 `cbor:"10,keyasint,omitempty" json:",omitempty"` // of the last reconciliation that could not wait for them

	// Shards has the ids of the only shards whose rows may differ, or is empty. OnlyNewShards means that these have only
	// appeared, so that no key has lost its row.
	Shards        string `cbor:"11,keyasint,omitempty" json:",omitempty"`
	OnlyNewShards bool   `cbor:"12,keyasint,omitempty" json:",omitempty"`

	// Dropped means that the whole database was dropped. Its former rows are certainly gone, so the need stays Routine through
	// the migrations that build it again.
	Dropped bool `cbor:"13,keyasint,omitempty" json:",omitempty"`

	// Surplus means that no change was missed. The values may only have a column that their table no longer has.
	Surplus bool `cbor:"14,keyasint,omitempty" json:",omitempty"`

	// KeepsRows means that values may have changed, but that no cause has removed a row or given it other keys.
	KeepsRows bool `cbor:"15,keyasint,omitempty" json:",omitempty"`

	// DeletedParents has a line for each parent row whose deletion has cascaded to unknown rows. Package orphan has the format.
	DeletedParents string `cbor:"16,keyasint,omitempty" json:",omitempty"`
}

// LostNoRow reports whether the causes of the need cannot have left a key without its row.
func (n Need) LostNoRow() bool {
	return n.KeepsRows || n.Surplus || n.OnlyNewShards || n.FillOptions.RowsOnly
}

// withRowsKept adds a cause to the need of a mapping. The need has KeepsRows only if that is true of this cause and of all earlier ones.
func (s *cachesync) withRowsKept(mapping string, keepsRows bool, addCause func()) {
	old, wasNeeded := s.needs.get(mapping)
	addCause()

	next, isNeeded := s.needs.get(mapping)
	if keepsRows && isNeeded && (!wasNeeded || old.LostNoRow()) {
		next.KeepsRows = true
		s.needs.set(mapping, next)
	} else if keepsRows && isNeeded && old.Cause.Code() == CauseReactivated {
		next.Cause = old.Cause
		s.needs.set(mapping, next)
	}
}

// withFillOf returns a need for a new cause that keeps the request for a fill, if the former need had one.
func (n Need) withFillOf(former Need) Need {
	n.Fill, n.FillOptions = former.Fill, former.FillOptions
	n.FillOptions.RowsOnly = false
	return n
}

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
	s.servers.set(key, Server{Kind: c.Kind, Name: c.Name, Identity: c.Identity, Since: s.counters.Now, Index: s.nextRevision()})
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
		old, _ := s.needs.get(name)
		s.needs.set(name, Need{Mapping: name, Cause: c.Cause, Since: s.counters.Now, Index: s.nextRevision()}.withFillOf(old))
	}
	return Result{}
}

// need marks a mapping for reconciliation, if there is a cause. If no reconciliation has begun yet, the one that is needed
// already will cover this cause, too. A cause that is not routine stays until the need is settled.
func (s *cachesync) need(mapping string, cause Cause, routine bool) {
	old, needed := s.needs.get(mapping)
	next := Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Routine: routine || old.Dropped, Dropped: old.Dropped}.withFillOf(old)
	next.DeletedParents = old.DeletedParents
	needed = needed && !old.Surplus // any other cause is more urgent
	if cause.Code() == CauseReactivated && old.LostNoRow() {
		needed = false
	}
	if needed && !old.Routine && routine {
		next.Cause, next.Routine = old.Cause, false
	}
	covered := needed && old.Reconciliation == 0 && old.Routine == next.Routine && !old.FillOptions.RowsOnly && old.Shards == ""
	switch m, _ := s.mappings.get(mapping); {
	case cause == "":
	case !covered:
		next.Index = s.nextRevision()
		s.needs.set(mapping, next)
	case m.Matched || m.Adopted || cause.Code() == CauseRepeatsFull || old.KeepsRows: // no earlier release has any of these
		old.Latest = s.counters.Now
		old.KeepsRows = false
		s.needs.set(mapping, old)
	}
}

// needComparison marks a mapping for a reconciliation that removes no key unchecked. Any later cause replaces that need.
func (s *cachesync) needComparison(mapping string, cause Cause) {
	if _, needed := s.needs.get(mapping); !needed && cause != "" {
		s.needs.set(mapping, Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Index: s.nextRevision(), FillOptions: FillOptions{RowsOnly: true}})
	}
}

// needForSurplus marks a mapping for a reconciliation that removes values with a dropped column. See [Need].Surplus.
func (s *cachesync) needForSurplus(mapping string, cause Cause) {
	old, needed := s.needs.get(mapping)
	if needed && !old.Surplus {
		s.need(mapping, cause, true)
		return
	}
	s.needs.set(mapping, Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Index: s.nextRevision(), Surplus: true})
}

func (s *cachesync) noteDropped(mapping string) {
	if need, needed := s.needs.get(mapping); needed {
		need.Dropped = true
		need.Routine = true
		s.needs.set(mapping, need)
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
