package fsm

import (
	"bytes"
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// cachesync is the domain of caches that follow a database: mappings, the events that say which keys may be stale, and
// the reconciliations that compare the two sides.
type cachesync struct {
	*kernel

	mappings        table[string, Mapping]
	events          *rowTree[string, Event]   // pending, by eventKey. A rowTree for speed
	dead            table[string, DeadLetter] // by eventKey
	prepared        table[uint64, Prepared]
	reconciliations table[uint64, Reconciliation]
	schedules       table[string, Schedule]    // by mapping
	needs           table[string, Need]        // by mapping
	servers         table[string, Server]      // by serverKey
	pauses          table[string, Pause]       // by pauseKey
	positions       table[string, Position]    // by source
	repeats         table[string, Repeat]      // by eventKey
	shards          table[string, Shard]       // by shardKey
	formerKeys      table[string, FormerKeys]  // by their ID
	fanOuts         table[string, FanOut]      // by eventKey
	batches         table[string, RepeatBatch] // by their id
	rules           table[string, bool]        // the rules that apply since a command has turned them on: see JoinCauses

	// Derived from the tables, rebuilt by reindex, no part of the digest.
	due        index                   // mapping / pending event, by the time of its next attempt; see dueIndex
	pending    map[string]int          // mapping -> pending events
	buried     map[string]int          // mapping -> dead letters
	buriedAs   map[string][]ClassCount // the same by class of failure
	probes     index                   // source / prepared events, by the time of the next check of their fence
	preparers  index                   // instance / prepared events
	reserved   int                     // rows in prepared events
	reservedOf map[string]int          // mapping -> rows in prepared events
	announced  map[RowRef]int          // row -> number of prepared events that name it
	slots      int                     // that pending and prepared events take; see slotsOf
	slotsOf    map[string]int          // the same by mapping

	waiting     index // mapping and step / repeats, by their time
	repeatSlots int   // that the repeats would take as events

	batchBytes  int            // of all repeat batches
	batchedRows map[string]int // mapping -> rows in its repeat batches
}

func newCachesync(k *kernel) *cachesync {
	return &cachesync{
		kernel:          k,
		mappings:        newTable[string, Mapping](k, "mappings").large(),
		events:          newTable[string, Event](k, "events"),
		dead:            newTable[string, DeadLetter](k, "dead"),
		prepared:        newTable[uint64, Prepared](k, "prepared").large(),
		reconciliations: newTable[uint64, Reconciliation](k, "reconciliations").large(),
		schedules:       newTable[string, Schedule](k, "schedules"),
		needs:           newTable[string, Need](k, "needs"),
		servers:         newTable[string, Server](k, "stores"), // their name in snapshots
		pauses:          newTable[string, Pause](k, "pauses"),
		positions:       newTable[string, Position](k, "positions"),
		repeats:         newTable[string, Repeat](k, "repeats").optional(),
		shards:          newTable[string, Shard](k, "shards").optional().silent(),
		formerKeys:      newTable[string, FormerKeys](k, "former_keys").large().optional().silent(),
		fanOuts:         newTable[string, FanOut](k, "fan_outs").optional(),
		batches:         newTable[string, RepeatBatch](k, "repeat_batches").large().optional(),
		rules:           newTable[string, bool](k, "rules").optional().silent(),

		due:        newIndex(),
		pending:    map[string]int{},
		buried:     map[string]int{},
		buriedAs:   map[string][]ClassCount{},
		probes:     newIndex(),
		preparers:  newIndex(),
		reservedOf: map[string]int{},
		announced:  map[RowRef]int{},
		slotsOf:    map[string]int{},
		waiting:    newIndex(),

		batchedRows: map[string]int{},
	}
}

func (s *cachesync) reindex() {
	s.events.ascend("", func(key string, v Event) bool {
		s.due.add(dueIndex(key, v))
		s.pending[v.Mapping]++
		s.occupy(RowRef{Mapping: v.Mapping, PK: v.PK}, 1)
		s.take(v.By, quotaEvents, 1)
		return true
	})
	s.dead.ascend("", func(_ string, v DeadLetter) bool { s.countDead(v, 1); return true })
	s.repeats.ascend("", func(_ string, r Repeat) bool { s.indexRepeat(r); return true })
	s.batches.ascend("", func(_ string, b RepeatBatch) bool { s.countBatch(b, 1); return true })
	s.prepared.ascend(0, func(_ uint64, p Prepared) bool { s.indexPrepared(p, 1); return true })
}

// Mapping is a declared rule that makes a Redis key and value from a MySQL row. The state keeps the specification as
// bytes and renders nothing.
type Mapping struct {
	Name     string `cbor:"1,keyasint"`
	Revision uint64 `cbor:"2,keyasint"` // from the token counter: rises with each change, also after a delete and create
	Source   string `cbor:"3,keyasint"`
	Target   string `cbor:"4,keyasint"`
	Table    string `cbor:"5,keyasint"`
	Spec     []byte `cbor:"6,keyasint"`           // JSON, as given
	Columns  []byte `cbor:"7,keyasint"`           // JSON: the table's columns when the mapping was accepted, or as the leader has seen them since
	Index    uint64 `cbor:"8,keyasint"`           // rises with each change of the record, also if the revision stays
	Changed  Cause  `cbor:"9,keyasint,omitempty"` // how the table changed so that the mapping does not fit it any more, and what to do; empty if it fits

	Compared *Comparison `cbor:"20,keyasint,omitempty"` // nil if this revision was never compared
	Miss     *Miss       `cbor:"21,keyasint,omitempty"`
	Origin   string      `cbor:"22,keyasint,omitempty" json:",omitempty"` // identifies its table and triggers as the leader last saw them

	// Captured identifies the table whose changes are read from the binary log. It is empty until they are, for each revision.
	Captured string `cbor:"30,keyasint,omitempty" json:",omitempty"`

	Spotted *Spotted `cbor:"31,keyasint,omitempty" json:",omitempty"`

	// Misspelled is a key without an expiry that spells its row in a way that no change invalidates. It changes without a change of Index.
	Misspelled string `cbor:"58,keyasint,omitempty" json:",omitempty"`

	// Gained has the columns that the table has got since the cache was created, and that its values lack.
	Gained []string `cbor:"59,keyasint,omitempty" json:",omitempty"`
	// SharesKeys means that a person has kept keys without a row, so its templates also cover other data.
	SharesKeys bool `cbor:"61,keyasint,omitempty" json:",omitempty"`

	// Adopted means that this revision took over an application's keys as they were, so changes from before need no repair.
	Adopted bool `cbor:"32,keyasint,omitempty" json:",omitempty"`
	// Matched means that the leader has seen a key of each template in Redis.
	Matched bool `cbor:"33,keyasint,omitempty" json:",omitempty"`
	// HadOutbox means that the leader has read the outbox table while this revision existed, and since its last gap.
	HadOutbox bool `cbor:"55,keyasint,omitempty" json:",omitempty"`
	// OutboxID identifies the outbox table on the server of Origin. It changes when that table is emptied, and is empty if it is unknown.
	OutboxID string `cbor:"57,keyasint,omitempty" json:",omitempty"`

	// OldKeysUntil is the cluster time until which Redis may have keys from before an adoption that nobody can verify. It is TokenMax
	// while no end is known. A reconciliation that invalidates the keys of all rows resets it.
	OldKeysUntil uint64 `cbor:"56,keyasint,omitempty" json:",omitempty"`

	File string `cbor:"34,keyasint,omitempty" json:",omitempty"` // the name of the file that has declared it

	// These are only set for a sharded mapping. Its Source is the first of Sources, and it is Captured once that is true of all.
	Sources         []string `cbor:"35,keyasint,omitempty" json:",omitempty"`
	SourcesCaptured []string `cbor:"36,keyasint,omitempty" json:",omitempty"` // see CapturedAt
	Misfits         []Misfit `cbor:"37,keyasint,omitempty" json:",omitempty"`
	ShardCount      int      `cbor:"38,keyasint,omitempty" json:",omitempty"`
	ShardsIndex     uint64   `cbor:"39,keyasint,omitempty" json:",omitempty"` // rises when these fields or its shards change

	Residue  *Residue    `cbor:"40,keyasint,omitempty" json:",omitempty"` // it ends without a change of Index
	Excluded *Exclusions `cbor:"41,keyasint,omitempty" json:",omitempty"`
	Tracked  bool        `cbor:"42,keyasint,omitempty" json:",omitempty"` // each of its revisions had a Succession, so it has left no unknown field

	Claim Claim `cbor:"43,keyasint,omitzero" json:",omitzero"`

	// Inactive names the templates and joined tables of an adopted cache that a migration has made unusable, or says that its
	// keys have another form now. Unlike Changed, it stops nothing.
	Inactive string `cbor:"44,keyasint,omitempty" json:",omitempty"`

	Removal *Removal `cbor:"50,keyasint,omitempty" json:",omitempty"` // it changes without a change of Index

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// MappingResult is the result of the mapping commands.
type MappingResult struct {
	Name     string `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Revision uint64 `cbor:"2,keyasint,omitempty" json:",omitempty"`
}

// PutMapping declares or changes a mapping. Repeating it changes nothing. See IfAny for IfRevision.
type PutMapping struct {
	Name       string `cbor:"1,keyasint"`
	Source     string `cbor:"2,keyasint"`
	Target     string `cbor:"3,keyasint"`
	Table      string `cbor:"4,keyasint"`
	Spec       []byte `cbor:"5,keyasint"`
	Columns    []byte `cbor:"6,keyasint"`
	IfRevision uint64 `cbor:"7,keyasint,omitempty"`

	Sources    []string    `cbor:"11,keyasint,omitempty" json:",omitempty"` // see Mapping
	Succession *Succession `cbor:"13,keyasint,omitempty" json:",omitempty"`
	MinLevel   int         `cbor:"14,keyasint,omitempty" json:",omitempty"` // that a node needs to follow the specification; 0 if LevelMin is enough

	// Old logs have these flags in place of MinLevel. Nothing sets or reads them.
	Extended  bool `cbor:"8,keyasint,omitempty"`
	Broad     bool `cbor:"9,keyasint,omitempty"`
	Qualified bool `cbor:"10,keyasint,omitempty" json:",omitempty"`
	Zoned     bool `cbor:"12,keyasint,omitempty" json:",omitempty"`
}

func (PutMapping) kind() Kind { return kindPutMapping }

func (c PutMapping) apply(s *State) Result {
	if c.Name == "" || len(c.Name) > NameBytesMax || len(c.Spec) > SpecBytesMax || len(c.Columns) > SpecBytesMax {
		return refuse(CodeInvalid, "cache name or specification out of bounds")
	}
	if len(c.Sources) > ShardSourcesMax || slices.ContainsFunc(c.Sources, func(name string) bool { return len(name) > NameBytesMax }) {
		return refuse(CodeInvalid, "sources out of bounds")
	}
	old, known := s.mappings.get(c.Name)
	if !met(c.IfRevision, old.Revision) {
		return refuse(CodeVersionMismatch, "the cache has another revision")
	}
	if old.IsBeingRemoved() {
		return refuse(CodeMappingInUse, "the cache is being removed")
	}
	if !known && s.mappings.len() >= MappingsMax {
		return refuse(CodeMappingsFull, "the cluster has its maximum of caches: delete one first")
	}
	if !known && s.hasShare(quotaMappings, MappingsMax) {
		return refuseShare(quotaMappings)
	}
	if known && c.same(old) && old.Changed == "" {
		return Result{Mapping: &MappingResult{Name: old.Name, Revision: old.Revision}}
	}
	if b := c.backlog(); len(b.KeyParts) > 0 && b.Of != old.Revision {
		return refuse(CodeVersionMismatch, "the cache was changed by another request meanwhile")
	}
	m := Mapping{Name: c.Name, Revision: s.nextToken(), Source: c.Source, Target: c.Target, Table: c.Table, Spec: c.Spec,
		Columns: c.Columns, Index: s.nextRevision(), File: old.File, Sources: c.Sources, Excluded: old.Excluded}
	m.Tracked = c.Succession != nil && (old.Tracked || !known)
	m.Residue = s.succeed(old, c.Succession)
	if c.Succession != nil {
		m.Gained = c.Succession.Gained
	}
	hasOtherKeys := old.Target != m.Target || c.Succession != nil && c.Succession.Leaves
	if !hasOtherKeys {
		m.Claim = old.Claim
	}
	if old.Target == m.Target {
		m.OldKeysUntil, m.SharesKeys = old.OldKeysUntil, old.SharesKeys
	}
	s.dropShardsOf(c.Name) // the readers of the binary logs list them anew
	if m.Creator = old.Creator; !known {
		m.Creator = s.creator()
	}
	if old.Miss.Damage().HasAny(DamageOrphans) && old.Target == m.Target { // writing all rows anew does not remove keys without a row
		m.Miss = old.Miss
	}
	s.mappings.set(c.Name, m)
	s.forgetDeletedParents(c.Name)
	s.replaceFanOuts(c.Name, CauseFanOutsRevised.Cause()) // their keys number the parents of the former revision
	if c.Succession != nil && c.Succession.OtherShards {
		s.need(c.Name, CauseOtherShards.Cause().AsNeed())
	}
	s.carryBacklog(c.Name, c.backlog(), old.Miss)
	return Result{Mapping: &MappingResult{Name: m.Name, Revision: m.Revision}}
}

func (c PutMapping) same(m Mapping) bool {
	return c.Source == m.Source && c.Target == m.Target && c.Table == m.Table && bytes.Equal(c.Spec, m.Spec) && bytes.Equal(c.Columns, m.Columns)
}

// ObserveTable logs what the leader found when it compared a mapping's table with the columns of the record. The
// mapping's revision stays: rows still render to the same values, so deliveries under way continue.
type ObserveTable struct {
	Mapping string `cbor:"1,keyasint"`
	Index   uint64 `cbor:"2,keyasint,omitempty"`  // of the record that was compared; 0 if none was, and the mapping only needs reconciliation
	Columns []byte `cbor:"3,keyasint,omitempty"`  // columns to use from now on; empty: unchanged
	Changed Cause  `cbor:"4,keyasint,omitempty"`  // see Mapping
	Need    Cause  `cbor:"5,keyasint,omitempty"`  // why the mapping needs reconciliation from now on; empty if this gives no reason
	Miss    Cause  `cbor:"20,keyasint,omitempty"` // why a change was given up: see Miss
	Origin  string `cbor:"21,keyasint,omitempty"` // see Mapping; empty: unchanged

	// These have what Need and Miss do to the cache. Set them with [ObserveTable.WithNeed] and [ObserveTable.WithMiss].
	NeedDamage Damage `cbor:"35,keyasint,omitempty" json:",omitempty"`
	MissDamage Damage `cbor:"36,keyasint,omitempty" json:",omitempty"`
	oldObservationFlags

	// Spotted replaces that of the mapping. One without a key removes it, and nil leaves it unchanged.
	Spotted *Spotted `cbor:"23,keyasint,omitempty" json:",omitempty"`

	// Gained replaces that of the mapping; nil leaves it unchanged, so one empty name stands for none. It goes with Columns.
	Gained []string `cbor:"38,keyasint,omitempty" json:",omitempty"`

	// Misspelled replaces that of the mapping; nil leaves it unchanged.
	Misspelled *string `cbor:"37,keyasint,omitempty" json:",omitempty"`

	// Matched replaces that of the mapping; nil leaves it unchanged.
	Matched *bool `cbor:"24,keyasint,omitempty" json:",omitempty"`

	// Misfits replaces those of the mapping; nil leaves them unchanged.
	Misfits *[]Misfit `cbor:"25,keyasint,omitempty" json:",omitempty"`

	// ResidueGone ends the Residue of the mapping, except for its templates.
	ResidueGone bool `cbor:"26,keyasint,omitempty" json:",omitempty"`

	// Claim replaces that of the mapping; nil leaves it unchanged.
	Claim *Claim `cbor:"28,keyasint,omitempty" json:",omitempty"`

	Inactive  string `cbor:"29,keyasint,omitempty" json:",omitempty"` // see Mapping; it goes with Columns
	HadOutbox bool   `cbor:"31,keyasint,omitempty" json:",omitempty"` // see Mapping; false leaves it unchanged

	// OldKeysLastMs is how much longer the keys of Mapping.OldKeysUntil can exist; 0 leaves that time unchanged.
	OldKeysLastMs uint64 `cbor:"32,keyasint,omitempty" json:",omitempty"`
	// OutboxID replaces that of the mapping; nil leaves it unchanged.
	OutboxID *string `cbor:"33,keyasint,omitempty" json:",omitempty"`

	// Fill means that the reconciliation for Need also writes the keys that may be absent.
	Fill bool `cbor:"34,keyasint,omitempty" json:",omitempty"`
}

// WithNeed returns the command with a reason for a reconciliation.
func (c ObserveTable) WithNeed(h Harm) ObserveTable {
	c.Need, c.NeedDamage = h.Cause, h.Damage
	return c
}

// WithMiss returns the command with a change that was given up.
func (c ObserveTable) WithMiss(h Harm) ObserveTable {
	c.Miss, c.MissDamage = h.Cause, h.Damage
	return c
}

func (ObserveTable) kind() Kind { return kindObserveTable }

func (c ObserveTable) apply(s *cachesync) Result {
	m, known := s.mappings.get(c.Mapping)
	switch {
	case len(c.Columns) > SpecBytesMax || len(c.Changed) > ErrorBytesMax || len(c.Need) > ErrorBytesMax || len(c.Miss) > ErrorBytesMax || len(c.Origin) > ErrorBytesMax ||
		len(c.Inactive) > ErrorBytesMax || (c.OutboxID != nil && len(*c.OutboxID) > ErrorBytesMax):
		return refuse(CodeInvalid, "columns, change or cause out of bounds")
	case c.Misfits != nil && !misfitsInBounds(*c.Misfits):
		return refuse(CodeInvalid, "misfits out of bounds")
	case !known:
		return refuse(CodeMappingNotFound, "no such cache")
	case c.Index != 0 && c.Index != m.Index:
		return refuse(CodeVersionMismatch, "the cache has changed since its table was looked at")
	}
	if columns := c.Columns; c.Index != 0 {
		if len(columns) == 0 {
			columns = m.Columns
		} else if !bytes.Equal(columns, m.Columns) {
			m.Inactive = c.Inactive
			if c.Gained != nil {
				m.Gained = c.Gained
			}
		}
		if c.Changed == "" && s.JoinsCauses() {
			s.withdrawAdvice(m)
		}
		if !bytes.Equal(columns, m.Columns) || c.Changed != m.Changed {
			m.Columns, m.Changed, m.Index = columns, c.Changed, s.nextRevision()
			s.mappings.set(c.Mapping, m)
		}
	}
	if c.Misfits != nil && !slices.Equal(*c.Misfits, m.Misfits) {
		m = s.judgeShards(m, c)
	}
	if c.Origin != "" {
		m.Origin = c.Origin
		s.mappings.set(c.Mapping, m)
	}
	if c.OutboxID != nil {
		m.OutboxID = *c.OutboxID
		s.mappings.set(c.Mapping, m)
	}
	if c.HadOutbox || (m.HadOutbox && c.Miss != "") {
		m.HadOutbox = c.HadOutbox
		s.mappings.set(c.Mapping, m)
	}
	if c.Spotted != nil {
		m.Spotted = c.Spotted.clipped()
		s.mappings.set(c.Mapping, m)
	}
	if c.Misspelled != nil {
		m.Misspelled = text.Clip(*c.Misspelled, ErrorBytesMax)
		s.mappings.set(c.Mapping, m)
	}
	if c.Matched != nil && *c.Matched != m.Matched {
		m.Matched = *c.Matched
		s.mappings.set(c.Mapping, m)
	}
	if c.OldKeysLastMs > 0 && m.OldKeysUntil == TokenMax {
		m.OldKeysUntil = s.counters.Now + min(c.OldKeysLastMs, TokenMax-1-s.counters.Now)
		s.mappings.set(c.Mapping, m)
	}
	if c.Claim != nil {
		m.Claim = c.Claim.clipped()
		s.mappings.set(c.Mapping, m)
	}
	if c.ResidueGone {
		if m.Residue = (*Residue)(nil).WithTemplates(m.KeptTemplates()); m.Residue != nil {
			m.Index = s.nextRevision() // the tasks notice only the end of a whole residue by themselves
		}
		s.mappings.set(c.Mapping, m)
	}
	if s.JoinsCauses() {
		s.miss(c.Mapping, c.missHarm())
		s.need(c.Mapping, c.needHarm())
	} else {
		c.applyOldCauses(s)
	}
	if c.Fill {
		s.noteFill(c.Mapping)
	}
	return Result{Mapping: &MappingResult{Name: m.Name, Revision: m.Revision}}
}

// DeleteMapping deletes a mapping and its dead letters. It is refused while the mapping has pending events or a running
// reconciliation.
type DeleteMapping struct {
	Name       string `cbor:"1,keyasint"`
	IfRevision uint64 `cbor:"2,keyasint,omitempty"`
	Force      bool   `cbor:"3,keyasint,omitempty"` // discard the pending events, and cancel the reconciliation

	LeavesKeys bool `cbor:"4,keyasint,omitempty" json:",omitempty"` // see FormerKeys
}

func (DeleteMapping) kind() Kind { return kindDeleteMapping }

func (c DeleteMapping) apply(s *State) Result {
	m, known := s.mappings.get(c.Name)
	running, unfinished := s.Unfinished(c.Name)
	switch {
	case !known:
		return refuse(CodeMappingNotFound, "no such cache")
	case !met(c.IfRevision, m.Revision):
		return refuse(CodeVersionMismatch, "the cache has another revision")
	case s.pending[c.Name] > 0 && !c.Force:
		return refuse(CodeMappingInUse, "the cache has pending events")
	case s.reservedOf[c.Name] > 0:
		return refuse(CodeMappingInUse, "the cache has prepared events")
	case unfinished && !c.Force && !running.Recheck:
		return refuse(CodeMappingInUse, "the cache has an unfinished reconciliation: cancel it first")
	case unfinished:
		s.endReconciliation(running.ID, ReconciliationCancelled, "its mapping was deleted")
	}
	if c.LeavesKeys {
		s.leaveKeys(m, nil)
	}
	s.cancelCleanupsOf(m, "its cache was removed without its keys")
	s.dropEventsOf(c.Name)
	s.dropRepeatsOf(c.Name)
	s.dropBatchesOf(c.Name, TokenMax)
	s.dropFanOutsOf(c.Name)
	s.dropShardsOf(c.Name)
	s.dropDeadLettersOf(c.Name)
	s.pauses.delete(pauseKey(PauseMapping, c.Name))
	s.needs.delete(c.Name)
	s.schedules.delete(c.Name)
	s.mappings.delete(c.Name)
	return Result{Mapping: &MappingResult{Name: m.Name, Revision: m.Revision}}
}

// dropDeadLettersOf deletes a mapping's dead letters, and returns their rows.
func (s *cachesync) dropDeadLettersOf(mapping string) (rows []RowRef) {
	s.dead.ascend(eventKey(mapping, ""), func(_ string, d DeadLetter) bool {
		if d.Mapping == mapping {
			rows = append(rows, RowRef{Mapping: mapping, PK: d.PK})
		}
		return d.Mapping == mapping
	})
	for _, row := range rows {
		s.dead.delete(row.key())
	}
	delete(s.buried, mapping)
	delete(s.buriedAs, mapping)
	return rows
}

// dropEventsOf deletes a mapping's pending events, and returns them.
func (s *cachesync) dropEventsOf(mapping string) (events []Event) {
	s.events.ascend(eventKey(mapping, ""), func(_ string, e Event) bool {
		if e.Mapping == mapping {
			events = append(events, e)
		}
		return e.Mapping == mapping
	})
	for _, e := range events {
		s.dropEvent(eventKey(mapping, e.PK), e)
	}
	return events
}

// Pending returns the number of undelivered events of a mapping.
func (s *cachesync) Pending(mapping string) int { return s.pending[mapping] }
func (s *cachesync) Dead(mapping string) int    { return s.buried[mapping] }

// Mapping returns a mapping by name.
func (s *cachesync) Mapping(name string) (Mapping, bool) { return s.mappings.get(name) }

// Mappings visits the mappings in the order of their names, from the given one.
func (s *cachesync) Mappings(from string, visit func(Mapping) bool) {
	s.mappings.ascend(from, func(_ string, m Mapping) bool { return visit(m) })
}
