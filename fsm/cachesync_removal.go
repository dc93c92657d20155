package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// Removing a cache with its keys takes two commands. BeginRemoval stops its deliveries and creates the cleanups of its keys. The leader
// runs these like any other cleanup, and then logs EndRemoval. In between, the mapping cannot change, and nobody can resume it.

const (
	// FormerCleanupsMax limits the cleanups of former keys in one removal.
	FormerCleanupsMax = 64
)

// Removal is the last attempt to remove a mapping together with its keys.
type Removal struct {
	Cleanup uint64   `cbor:"1,keyasint"`                             // of its present keys
	Former  []uint64 `cbor:"2,keyasint,omitempty" json:",omitempty"` // the cleanups of its former keys

	Failure  string `cbor:"3,keyasint,omitempty" json:",omitempty"` // why the attempt was abandoned; empty while it goes on
	FailedAt uint64 `cbor:"4,keyasint,omitempty" json:",omitempty"` // cluster time
}

// Cleanups returns the ids of all cleanups of the removal.
func (r *Removal) Cleanups() []uint64 { return append([]uint64{r.Cleanup}, r.Former...) }

// IsBeingRemoved reports whether the mapping only waits for the removal of its keys.
func (m Mapping) IsBeingRemoved() bool { return m.Removal != nil && m.Removal.Failure == "" }

// BeginRemoval begins to remove a mapping with its keys. Repeating it during the removal changes nothing.
type BeginRemoval struct {
	Name       string     `cbor:"1,keyasint"`
	IfRevision uint64     `cbor:"2,keyasint,omitempty"`
	Keys       NewCleanup `cbor:"3,keyasint"`

	// Former has the cleanups of its former keys. If one is refused or fails, its FormerKeys stay, and the removal goes on.
	Former []NewCleanup `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

func (BeginRemoval) kind() Kind { return kindBeginRemoval }

func (c BeginRemoval) apply(s *State) Result {
	m, known := s.mappings.get(c.Name)
	switch {
	case c.Keys.Mapping != c.Name || c.Keys.DryRun || len(c.Former) > FormerCleanupsMax:
		return refuse(CodeInvalid, "cleanups out of bounds")
	case !known:
		return refuse(CodeMappingNotFound, "no such cache")
	case !met(c.IfRevision, m.Revision):
		return refuse(CodeVersionMismatch, "the cache has another revision")
	case m.IsBeingRemoved():
		keys, _ := s.Cleanup(m.Removal.Cleanup)
		return Result{Cleanup: &CleanupResult{ID: m.Removal.Cleanup, State: keys.State}}
	}

	result := c.Keys.apply(s.services)
	if result.Refused() {
		return result
	}
	m.Removal = &Removal{Cleanup: result.Cleanup.ID}

	for _, cleanup := range c.Former {
		former := cleanup.apply(s.services)
		if !former.Refused() {
			m.Removal.Former = append(m.Removal.Former, former.Cleanup.ID)
		}
	}

	// A reconciliation would only find the keys missing.
	s.mappings.set(m.Name, m)
	if running, unfinished := s.Unfinished(m.Name); unfinished {
		s.endReconciliation(running.ID, ReconciliationCancelled, "its cache is being removed")
	}
	s.audit(AuditEntry{WallMs: c.Keys.WallMs, Action: "caches.remove", Subject: m.Name})
	return result
}

// EndRemoval deletes a mapping whose keys are gone. If their cleanup has failed or was cancelled, the mapping is delivered again.
type EndRemoval struct {
	Name    string `cbor:"1,keyasint"`
	Cleanup uint64 `cbor:"2,keyasint"`           // identifies the removal
	Refill  bool   `cbor:"3,keyasint,omitempty"` // Quiesce writes the keys, so a mapping that stays needs reconciliation
}

func (EndRemoval) kind() Kind { return kindEndRemoval }

func (c EndRemoval) apply(s *State) Result {
	m, _ := s.mappings.get(c.Name)
	if !s.CanEndRemoval(m) || m.Removal.Cleanup != c.Cleanup {
		return refuse(CodeVersionMismatch, "the removal has ended already, or cannot end yet")
	}

	keys, isRecorded := s.Cleanup(c.Cleanup)
	if keys.State == CleanupDone {
		return DeleteMapping{Name: c.Name, Force: true}.apply(s)
	}

	failure := strings.TrimSuffix(fmt.Sprintf("cleanup %d ended as %s: %s", keys.ID, keys.State, keys.Why), ": ")
	if !isRecorded {
		failure = fmt.Sprintf("the result of cleanup %d is no longer known", c.Cleanup)
	}
	s.cancelCleanupsOf(m, "the removal of its cache was abandoned")
	m.Removal = &Removal{Cleanup: c.Cleanup, Failure: text.Clip(failure, ErrorBytesMax), FailedAt: s.counters.Now}
	s.mappings.set(m.Name, m)

	switch {
	case c.Refill && s.JoinsCauses():
		s.need(m.Name, CauseRemovalAbandoned.Cause().AsNeed())
	case c.Refill:
		s.needComparison(m.Name, CauseRemovalAbandoned.Cause())
	}
	return Result{}
}

// CanEndRemoval reports whether a mapping is being removed, and [EndRemoval] has nothing left to wait for.
func (s *State) CanEndRemoval(m Mapping) bool {
	if !m.IsBeingRemoved() || s.isCleaning(m.Removal.Cleanup) {
		return false
	}
	if keys, _ := s.Cleanup(m.Removal.Cleanup); keys.State != CleanupDone {
		return true
	}
	return !slices.ContainsFunc(m.Removal.Former, s.isCleaning) && !s.HasPrepared(m.Name)
}

// HasPrepared reports whether a mapping has prepared events, which keep it from being deleted.
func (s *cachesync) HasPrepared(mapping string) bool { return s.reservedOf[mapping] > 0 }

func (s *services) isCleaning(id uint64) bool {
	cleanup, known := s.cleanups.get(id)
	return known && !cleanup.State.ended()
}

// cancelCleanupsOf cancels what is left of a mapping's removal, so that it cannot delete the keys of a later cache of that name.
func (s *services) cancelCleanupsOf(m Mapping, why string) {
	if !m.IsBeingRemoved() {
		return
	}
	for _, id := range m.Removal.Cleanups() {
		if !s.isCleaning(id) {
			continue
		}
		cleanup, _ := s.cleanups.get(id)
		cleanup.State = CleanupCancelled
		cleanup.Why = why
		s.putCleanup(cleanup)
	}
}
