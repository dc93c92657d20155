package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// The leader decides what a change of a mapping leaves in Redis, because the state does not read specifications.

const (
	// formerKeysMax limits the records of former keys. Beyond it, the oldest is forgotten.
	formerKeysMax = MappingsMax

	// plannedCleanupsMax limits the cleanups of former keys that wait or run at once, so that others still find room.
	plannedCleanupsMax = CleanupsMax / 4
)

// FormerKeys are keys that a cache has written and no longer updates. The record outlasts the cache. It ends when a cleanup has
// removed the keys, or a cache takes them over.
type FormerKeys struct {
	Mapping string   `cbor:"1,keyasint"`
	Token   uint64   `cbor:"2,keyasint"` // cleanups with a higher id began after the keys were left
	Target  string   `cbor:"3,keyasint"`
	Spec    []byte   `cbor:"4,keyasint"` // this and the following are those of the mapping at that time
	Columns []byte   `cbor:"5,keyasint"`
	Residue *Residue `cbor:"6,keyasint,omitempty" json:",omitempty"`
	Tracked bool     `cbor:"7,keyasint,omitempty" json:",omitempty"`

	Planned *NewCleanup `cbor:"8,keyasint,omitempty" json:",omitempty"` // the cleanup that will remove them, until it has begun
	Cleanup uint64      `cbor:"9,keyasint,omitempty" json:",omitempty"` // its id from then on
}

// ID identifies the record.
func (f FormerKeys) ID() string { return eventKey(f.Mapping, strconv.FormatUint(f.Token, 10)) }

// Residue is what the keys of a mapping may still have from earlier ones. Each write removes it, until all rows have been repaired.
type Residue struct {
	Fields []string `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Types  []string `cbor:"2,keyasint,omitempty" json:",omitempty"`

	// With these, the mapping recognizes the earlier values of deleted rows as its own.
	Lacks       []string `cbor:"3,keyasint,omitempty" json:",omitempty"`
	OtherExpiry bool     `cbor:"4,keyasint,omitempty" json:",omitempty"`

	// Reformatted has the fields of a hash that readers fill, whose columns have got another type since, or have left the mapping.
	Reformatted []FormerType `cbor:"5,keyasint,omitempty" json:",omitempty"`

	// Templates has former keys that are still written like second keys. They outlast the rest, until [StopKeeping].
	Templates []string `cbor:"6,keyasint,omitempty" json:",omitempty"`
}

// WithTemplates returns a residue with other templates, or nil if that has nothing. The receiver may be nil.
func (r *Residue) WithTemplates(templates []string) *Residue {
	changed := *cmp.Or(r, &Residue{})
	if changed.Templates = templates; changed.IsZero() {
		return nil
	}
	return &changed
}

// KeptTemplates returns the former keys that the cache still writes.
func (m Mapping) KeptTemplates() []string { return cmp.Or(m.Residue, &Residue{}).Templates }

// HasResidueInValues reports whether a repair of all rows has yet to remove something from the cache's keys.
func (m Mapping) HasResidueInValues() bool { return m.Residue.WithTemplates(nil) != nil }

// FormerType is a type that the column of a field has had. It is an alias, so that a Residue converts to that of package mapping.
type FormerType = struct {
	Field string `cbor:"1,keyasint"`
	Type  string `cbor:"2,keyasint"`
}

// IsZero reports whether the keys can have nothing from earlier mappings.
func (r Residue) IsZero() bool {
	return len(r.Fields)+len(r.Types)+len(r.Lacks)+len(r.Reformatted)+len(r.Templates) == 0 && !r.OtherExpiry
}

// Succession says how a new revision of a mapping relates to the keys that Quiesce has written before.
type Succession struct {
	Leaves  bool     `cbor:"1,keyasint,omitempty" json:",omitempty"` // the keys of the present revision become FormerKeys
	Takes   []string `cbor:"2,keyasint,omitempty" json:",omitempty"` // the FormerKeys that are its own from now on
	Residue *Residue `cbor:"3,keyasint,omitempty" json:",omitempty"`
	Orphans bool     `cbor:"4,keyasint,omitempty" json:",omitempty"` // some of the keys that it gets may have no row
	Shared  bool     `cbor:"5,keyasint,omitempty" json:",omitempty"` // other programs may have had keys among them

	// OtherShards means that tables may join or leave the mapping, and that no plan has arranged for the repair of its keys.
	OtherShards bool `cbor:"6,keyasint,omitempty" json:",omitempty"`

	Backlog Backlog `cbor:"7,keyasint,omitzero" json:",omitzero"`

	Cleanup *NewCleanup `cbor:"8,keyasint,omitempty" json:",omitempty"` // goes with Leaves, and removes those keys
	Gained  []string    `cbor:"9,keyasint,omitempty" json:",omitempty"` // see Mapping

	Displaces []string `cbor:"10,keyasint,omitempty" json:",omitempty"` // other caches, which stop writing their former keys because it may have them
}

// Exclusions are the columns that must stay out of a cache, also when it takes all others.
type Exclusions struct {
	Columns []string `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Absent  []string `cbor:"2,keyasint,omitempty" json:",omitempty"` // those that the table does not have under any name

	// These are what commands have changed in a cache that a file declares. They hold for the later entries of that file too.
	Tables  []string `cbor:"3,keyasint,omitempty" json:",omitempty"` // that are no shards
	Renamed []string `cbor:"4,keyasint,omitempty" json:",omitempty"` // OLD=NEW, for columns
}

// ExcludedColumns returns the columns that must stay out of the cache.
func (m Mapping) ExcludedColumns() []string {
	if m.Excluded == nil {
		return nil
	}
	return m.Excluded.Columns
}

func (x *Exclusions) inBounds() bool {
	return x == nil || len(strings.Join(slices.Concat(x.Columns, x.Absent, x.Tables, x.Renamed), ",")) <= SpecBytesMax
}

// succeed returns the residue of the new revision.
func (s *State) succeed(old Mapping, by *Succession) *Residue {
	if by == nil {
		return nil
	}
	s.forgetKeys(by.Takes)
	for _, name := range by.Displaces {
		s.keepOnly(name, nil)
	}
	if by.Leaves && old.Name != "" {
		s.leaveKeys(old, by.Cleanup)
		s.beginPlannedCleanups()
	}
	return by.Residue
}

func (s *cachesync) leaveKeys(m Mapping, planned *NewCleanup) {
	left := FormerKeys{Mapping: m.Name, Token: s.nextToken(), Target: m.Target, Spec: m.Spec, Columns: m.Columns, Residue: m.Residue,
		Tracked: m.Tracked, Planned: planned}
	if len(m.KeptTemplates()) > 0 { // they have records of their own
		left.Residue = m.Residue.WithTemplates(nil)
	}
	if s.formerKeys.len() >= formerKeysMax {
		oldest := slices.MinFunc(s.FormerKeys(""), func(a, b FormerKeys) int { return cmp.Compare(a.Token, b.Token) })
		s.formerKeys.delete(oldest.ID())
	}
	s.formerKeys.set(left.ID(), left)
}

// StopKeeping makes a cache stop writing some of its former keys, before a cleanup removes them.
type StopKeeping struct {
	Mapping   string   `cbor:"1,keyasint"`
	Templates []string `cbor:"2,keyasint"`
}

func (StopKeeping) kind() Kind { return kindStopKeeping }

func (c StopKeeping) apply(s *cachesync) Result {
	m, _ := s.mappings.get(c.Mapping)
	s.keepOnly(c.Mapping, slices.DeleteFunc(slices.Clone(m.KeptTemplates()), func(kept string) bool { return slices.Contains(c.Templates, kept) }))
	return Result{}
}

// keepOnly reduces the former keys that a cache writes.
func (s *cachesync) keepOnly(mapping string, templates []string) {
	if m, _ := s.mappings.get(mapping); len(templates) < len(m.KeptTemplates()) {
		m.Residue, m.Index = m.Residue.WithTemplates(slices.Concat(templates)), s.nextRevision()
		s.mappings.set(mapping, m)
	}
}

// forgetKeys ends the records of keys that are gone or in use again. Their planned cleanups end too, because without its record, a
// cleanup could not tell Quiesce's values from those of other programs.
func (s *State) forgetKeys(ids []string) {
	for _, id := range ids {
		left, _ := s.formerKeys.get(id)
		if planned, _ := s.cleanups.get(left.Cleanup); s.isCleaning(left.Cleanup) {
			planned.State, planned.Why = CleanupCancelled, "its keys are gone, or belong to a cache again"
			s.putCleanup(planned)
		}
		s.formerKeys.delete(id)
	}
}

// beginPlannedCleanups begins as many as there is room for. The others begin when a cleanup is done.
func (s *State) beginPlannedCleanups() {
	all := s.FormerKeys("")
	room := plannedCleanupsMax
	for _, left := range all {
		if s.isCleaning(left.Cleanup) {
			room--
		}
	}

	for _, left := range all {
		if left.Planned == nil || room <= 0 {
			continue
		}
		if begun := left.Planned.apply(s.services); !begun.Refused() {
			left.Planned, left.Cleanup = nil, begun.Cleanup.ID
			s.formerKeys.set(left.ID(), left)
			room--
		}
	}
}

// FormerKeys returns those of one mapping, or for "" those of all.
func (s *cachesync) FormerKeys(mapping string) (all []FormerKeys) {
	s.formerKeys.ascend(mapping, func(_ string, f FormerKeys) bool {
		wanted := mapping == "" || f.Mapping == mapping
		if wanted {
			all = append(all, f)
		}
		return wanted
	})
	return all
}
