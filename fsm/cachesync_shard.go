package fsm

import (
	"slices"
	"strings"
)

// Shard is one table of a sharded mapping, as the reader of its binary log last saw it.
type Shard struct {
	Source   string `cbor:"1,keyasint"`
	Database string `cbor:"2,keyasint,omitempty"` // empty for the source's own, if the mapping names none
	Table    string `cbor:"3,keyasint"`
	Created  string `cbor:"4,keyasint,omitempty"` // a later time means that the table was replaced
	Shape    string `cbor:"5,keyasint,omitempty"` // equal for tables with the same columns; empty if the nodes may not see it

	// The state keeps these when the table changes.
	New      bool   `cbor:"6,keyasint,omitempty" json:",omitempty"` // it has appeared since somebody saw the plan of the cache
	Spelling string `cbor:"7,keyasint,omitempty" json:",omitempty"` // of its name in an application's keys, if that has another case
}

// SameTable reports whether two records describe the same table in the same state.
func (x Shard) SameTable(other Shard) bool {
	return x.ID() == other.ID() && x.Created == other.Created && x.Shape == other.Shape
}

// ID returns a text that identifies the shard within its mapping. The state keeps shards in this order.
func (x Shard) ID() string { return x.Source + ":" + x.Name() }

// Name returns the table's name as users write it.
func (x Shard) Name() string {
	if x.Database == "" {
		return x.Table
	}
	return x.Database + "." + x.Table
}

// Shown returns the name for people. It has the source only if the mapping has several.
func (x Shard) Shown(sources []string) string {
	if len(sources) > 1 {
		return x.Name() + " on " + x.Source
	}
	return x.Name()
}

// Misfit holds the reason why the shards of one shape do not fit their mapping.
type Misfit struct {
	Shape string `cbor:"1,keyasint"`
	Why   string `cbor:"2,keyasint"`
}

// Sharded reports whether the rows of the mapping are in the tables that [State.Shards] lists.
func (m Mapping) Sharded() bool { return len(m.Sources) > 0 }

// AllSources returns the sources that have rows of the mapping. The caller must not change the result.
func (m Mapping) AllSources() []string {
	if m.Sharded() {
		return m.Sources
	}
	return []string{m.Source}
}

// Uses reports whether a source has rows of the mapping.
func (m Mapping) Uses(source string) bool {
	return m.Source == source || slices.Contains(m.Sources, source)
}

// CapturedAt returns [Mapping].Captured for one of its sources. Until it is set, the shards of that source are unknown.
func (m Mapping) CapturedAt(source string) string {
	if !m.Sharded() {
		return m.Captured
	}
	if at := slices.Index(m.Sources, source); at >= 0 && at < len(m.SourcesCaptured) {
		return m.SourcesCaptured[at]
	}
	return ""
}

// WhyMisfit returns why the rows of a shard cannot be cached, or "".
func (m Mapping) WhyMisfit(x Shard) string {
	if x.Shape == "" {
		return "the account of source " + x.Source + " may not see it; grant it SELECT and REFERENCES"
	}
	for _, misfit := range m.Misfits {
		if misfit.Shape == x.Shape {
			return misfit.Why
		}
	}
	return ""
}

// ShardChange adds, replaces or removes a shard.
type ShardChange struct {
	Shard Shard `cbor:"1,keyasint"`
	Gone  bool  `cbor:"2,keyasint,omitempty"`

	Need   Cause  `cbor:"3,keyasint,omitempty"`                   // why the binary log does not say which of its rows have changed
	Damage Damage `cbor:"6,keyasint,omitempty" json:",omitempty"` // what Need does to the cache, unless the shard is new
	oldShardFlags
}

// ObserveShards logs changes of a mapping's shards. The reader of a binary log proposes it before the events of a new shard, so
// that their delivery finds the table.
type ObserveShards struct {
	Mapping  string        `cbor:"1,keyasint"`
	Revision uint64        `cbor:"2,keyasint"` // of the mapping, as the reader knows it
	Changes  []ShardChange `cbor:"3,keyasint,omitempty"`

	// Spelled has shards of which only Spelling is taken. Their keys have missed all changes so far.
	Spelled []Shard `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

func (ObserveShards) kind() Kind { return kindObserveShards }

func (c ObserveShards) apply(s *cachesync) Result {
	m, known := s.mappings.get(c.Mapping)
	outOfBounds := func(change ShardChange) bool { return !change.inBounds() || !m.Uses(change.Shard.Source) }
	switch {
	case !known || m.Revision != c.Revision:
		return refuse(CodeVersionMismatch, "the cache has changed since its shards were listed")
	case !m.Sharded() || len(c.Changes)+len(c.Spelled) > ShardChangesMax || slices.ContainsFunc(c.Changes, outOfBounds):
		return refuse(CodeInvalid, "shards out of bounds")
	case c.added(s) > s.ShardRoom(m.Name):
		return refuse(CodeMappingsFull, "the cache or the cluster has its maximum of shards")
	}
	for _, change := range c.Changes {
		s.changeShard(&m, change)
	}
	for _, spelled := range c.Spelled {
		s.spellShard(m.Name, spelled)
	}
	m.ShardsIndex = s.nextRevision()
	s.mappings.set(m.Name, m)
	return Result{}
}

func (c ShardChange) inBounds() bool {
	x := c.Shard
	tooLong := func(text string) bool { return len(text) > NameBytesMax }
	hasNames := x.Table != "" && !strings.Contains(x.ID(), shardSeparator)
	return hasNames && !slices.ContainsFunc([]string{x.Database, x.Table, x.Created, x.Shape, x.Spelling}, tooLong) && len(c.Need) <= ErrorBytesMax
}

// added returns the number of shards that the state does not have yet.
func (c ObserveShards) added(s *cachesync) (n int) {
	for _, change := range c.Changes {
		if !change.Gone && !s.shards.has(shardKey(c.Mapping, change.Shard.ID())) {
			n++
		}
	}
	return n
}

func shardKey(mapping, id string) string { return mapping + "\x00" + id }

func (s *cachesync) changeShard(m *Mapping, change ShardChange) {
	key := shardKey(m.Name, change.Shard.ID())
	old, existed := s.shards.get(key)
	switch {
	case change.Gone && existed:
		s.shards.delete(key)
		m.ShardCount--
	case change.Gone:
	case existed:
		change.Shard.New = old.New
		change.Shard.Spelling = old.Spelling
		s.shards.set(key, change.Shard)
	default:
		s.shards.set(key, change.Shard)
		m.ShardCount++
	}

	isNew := !existed && !change.Gone
	switch {
	case !s.JoinsCauses():
		change.applyOldCause(s, m.Name, isNew)
	case isNew:
		s.needShard(m.Name, change.Shard, change.Need.Does(OfNewShard))
	default:
		s.needShard(m.Name, change.Shard, change.harm())
	}

	wasLeftOut := existed && m.WhyMisfit(old) != ""
	if wasLeftOut && !change.Gone && change.Need == "" && m.WhyMisfit(change.Shard) == "" {
		s.needShard(m.Name, change.Shard, CauseShardFits.Cause().AsNeed())
	}
}

func (s *cachesync) spellShard(mapping string, spelled Shard) {
	x, exists := s.Shard(mapping, spelled.ID())
	if !exists || x.Spelling == spelled.Spelling || len(spelled.Spelling) > NameBytesMax {
		return
	}
	x.Spelling = spelled.Spelling
	s.shards.set(shardKey(mapping, x.ID()), x)
	s.needShard(mapping, x, CauseShardSpelling.Cause().AsNeed())
}

// acceptShards notes that somebody has seen all shards of a mapping in its plan.
func (s *cachesync) acceptShards(name string) {
	for _, x := range s.Shards(name) {
		if x.New {
			x.New = false
			s.shards.set(shardKey(name, x.ID()), x)
		}
	}
	m, _ := s.mappings.get(name)
	m.ShardsIndex = s.nextRevision()
	s.mappings.set(name, m)
}

func misfitsInBounds(all []Misfit) bool {
	tooLong := func(x Misfit) bool { return len(x.Shape) > NameBytesMax || len(x.Why) > ErrorBytesMax }
	return len(all) <= MisfitsMax && !slices.ContainsFunc(all, tooLong)
}

// judgeShards replaces the misfits of a mapping.
func (s *cachesync) judgeShards(before Mapping, found ObserveTable) Mapping {
	m := before
	m.Misfits = append([]Misfit(nil), *found.Misfits...) // nil if it is empty, as after a snapshot
	m.ShardsIndex = s.nextRevision()
	s.mappings.set(m.Name, m)

	// If the same migration has kept all rows and their keys, the shards that it makes fit again have kept theirs too.
	fits := CauseShardFits.Cause().AsNeed()
	keepsRows := found.needHarm().Damage.HasAny(DamageValues)
	if keepsRows {
		fits.Damage = OfMigration
	}

	needAll := func() {
		for _, x := range s.Shards(m.Name) {
			if before.WhyMisfit(x) != "" && m.WhyMisfit(x) == "" {
				s.needShard(m.Name, x, fits)
			}
		}
	}
	if s.JoinsCauses() {
		needAll()
	} else {
		s.withRowsKept(m.Name, found.withOldFlags().KeepsRows, needAll)
	}
	return m
}

// setCaptured records that the changes of a mapping are read from the log of a source. Index stays, because the rule has not changed.
func (s *cachesync) setCaptured(m Mapping, source, identity string) {
	m.Captured = identity
	if at := slices.Index(m.Sources, source); at >= 0 {
		all := make([]string, len(m.Sources))
		copy(all, m.SourcesCaptured)
		all[at] = identity
		m.SourcesCaptured = all
		m.Captured = all[0]
		if slices.Contains(all, "") {
			m.Captured = ""
		}
		m.ShardsIndex = s.nextRevision()
	}
	s.mappings.set(m.Name, m)
}

// shardSeparator stands between the ids in [Need].Shards. No name in MySQL has it.
const shardSeparator = "\x00"

// needShard adds a cause that concerns one shard to the need of a mapping.
func (s *cachesync) needShard(mapping string, x Shard, added Harm) {
	if s.JoinsCauses() {
		s.needIn(mapping, x.ID(), added)
	} else {
		s.oldShardNeed(mapping, x, added.Cause, added.Damage.IsRoutine(), false)
	}
}

func splitShards(ids string) []string {
	if ids == "" {
		return nil
	}
	return strings.Split(ids, shardSeparator)
}

// ShardIDs returns the only shards whose rows the reconciliation compares, or nil if it compares all.
func (p Reconciliation) ShardIDs() []string { return splitShards(p.Shards) }

// keepFindings adds to a mapping's last comparison what one of only some shards has left open.
func (s *cachesync) keepFindings(m Mapping, found Comparison) {
	leftOpen := found.NotComparable > 0 || found.OrphansLeft > 0 || found.OrphansUnseen
	if m.Compared == nil && !leftOpen {
		return
	}
	kept := found
	if m.Compared != nil {
		kept = *m.Compared
	}
	kept.OrphansLeft = found.OrphansLeft
	kept.OrphansUnseen = found.OrphansUnseen
	if found.NotComparable > 0 {
		kept.NotComparable = max(kept.NotComparable, found.NotComparable)
		kept.Reconciliation = found.Reconciliation
	}
	m.Compared = &kept
	s.mappings.set(m.Name, m)
}

func (s *cachesync) dropShardsOf(mapping string) {
	for _, x := range s.Shards(mapping) {
		s.shards.delete(shardKey(mapping, x.ID()))
	}
}

// Shards returns those of a mapping, in the order of their ids.
func (s *cachesync) Shards(mapping string) (all []Shard) {
	prefix := shardKey(mapping, "")
	s.shards.ascend(prefix, func(key string, x Shard) bool {
		isOwn := strings.HasPrefix(key, prefix)
		if isOwn {
			all = append(all, x)
		}
		return isOwn
	})
	return all
}

// Shard returns one shard of a mapping by its id.
func (s *cachesync) Shard(mapping, id string) (Shard, bool) {
	return s.shards.get(shardKey(mapping, id))
}

// ShardRoom returns how many shards can still be added to a mapping.
func (s *cachesync) ShardRoom(mapping string) int {
	m, _ := s.mappings.get(mapping)
	return min(ShardsMax-m.ShardCount, ClusterShardsMax-s.shards.len())
}
