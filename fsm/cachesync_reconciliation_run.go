package fsm

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// StartReconciliation begins a reconciliation. A mapping has at most one that is unfinished. With a slot, the mapping's
// schedule begins it, with the schedule's options: each slot begins one reconciliation, however often this command is
// repeated, or none if the last one is unfinished. With Need, it is the one that the mapping needs.
type StartReconciliation struct {
	Mapping string `cbor:"1,keyasint"`
	ReconciliationOptions
	Slot uint64 `cbor:"28,keyasint,omitempty"` // milliseconds of the wall clock for which the schedule planned it
	Need bool   `cbor:"33,keyasint,omitempty"`

	// Early means that readers may still store old rows, so the need outlasts this reconciliation.
	Early bool `cbor:"40,keyasint,omitempty" json:",omitempty"`

	// Recheck means that the leader only looks whether a finding still holds. See cachesync_recheck.go.
	Recheck bool `cbor:"41,keyasint,omitempty" json:",omitempty"`

	// SparesFindings means that a full history first forgets the reconciliations whose differences a later one has looked at.
	SparesFindings bool `cbor:"42,keyasint,omitempty" json:",omitempty"`
}

func (StartReconciliation) kind() Kind { return kindStartReconciliation }

func (c StartReconciliation) apply(s *cachesync) Result {
	options := c.ReconciliationOptions
	if c.Slot != 0 {
		planned, ok := s.schedules.get(c.Mapping)
		if !ok || c.Slot <= planned.LastSlot || c.Slot > TokenMax {
			return refuse(CodeScheduleNotFound, "no such schedule, or its slot has been taken")
		}
		options = planned.ReconciliationOptions
	}
	if !options.fit() {
		return refuse(CodeInvalid, "reconciliation options out of bounds")
	}
	m, ok := s.mappings.get(c.Mapping)
	if !ok {
		return refuse(CodeMappingNotFound, "no such cache: "+c.Mapping)
	}
	need, needed := s.needs.get(c.Mapping)
	if c.Need && !needed {
		return refuse(CodeReconciliationNotFound, "the cache does not need reconciliation")
	}
	last, unfinished := s.Unfinished(c.Mapping)
	unfinished = unfinished && !last.Recheck
	// An earlier reconciliation for the same need that still awaits approval is obsolete: this one compares everything
	// again, and asks again.
	replaces := c.Need && unfinished && last.Cause != "" && last.State == ReconciliationAwaitingApproval && last.ID != need.Reconciliation
	if unfinished && !replaces || s.reconciliationsRunning() >= ReconciliationsRunningMax {
		if c.Slot != 0 {
			return s.skipSlot(c.Mapping, c.Slot)
		}
		return refuse(CodeReconciliationRunning, "the cache has an unfinished reconciliation, or the cluster runs its maximum of them")
	}
	if s.runsShare(s.creator()) {
		return refuseShare(quotaRunning)
	}
	hasEnded := func(old Reconciliation) bool { return old.State.ended() }
	isSpare := func(old Reconciliation) bool { return hasEnded(old) && (!c.SparesFindings || !s.isOnlyRecord(old)) }
	if !roomInHistory(s.kernel, s.reconciliations, ReconciliationsMax, isSpare) && !roomInHistory(s.kernel, s.reconciliations, ReconciliationsMax, hasEnded) {
		return refuseShare(quotaReconciliations)
	}
	s.dropRechecks(c.Mapping)
	if replaces {
		s.endReconciliation(last.ID, ReconciliationCancelled, "the mapping needs reconciliation again")
	}
	if s.reconciliations.len() >= ReconciliationsMax {
		oldest, ok := s.oldestReconciliation(isSpare)
		if !ok {
			oldest, ok = s.oldestReconciliation(hasEnded)
		}
		if !ok {
			return refuse(CodeReconciliationRunning, "the cluster has its maximum of unfinished reconciliations")
		}
		s.reconciliations.delete(oldest)
	}
	p := Reconciliation{ID: s.nextToken(), Mapping: c.Mapping, Revision: m.Revision, ReconciliationOptions: options, State: ReconciliationRunning, StartedAt: s.counters.Now, Slot: c.Slot,
		Index: s.nextRevision(), Creator: s.creator(), Recheck: c.Recheck}
	if c.Need {
		p.Cause, p.Shards = need.Cause, need.Shards
		p.Joined, p.Routine = need.Joined, need.Routine
		need.Reconciliation, need.Index = p.ID, p.Index
		if c.Early {
			need.Reconciliation, need.Early = 0, s.counters.Now
		}
		s.needs.set(c.Mapping, need)
	}
	s.reconciliations.set(p.ID, p)
	if c.Slot != 0 {
		s.takeSlot(c.Mapping, c.Slot, p.ID)
	}
	return Result{Reconciliation: &ReconciliationResult{ID: p.ID, State: p.State}}
}

// oldestReconciliation returns the first reconciliation that may be deleted when the history is full.
func (s *cachesync) oldestReconciliation(mayDelete func(Reconciliation) bool) (oldest uint64, ok bool) {
	s.reconciliations.ascend(0, func(id uint64, p Reconciliation) bool {
		oldest, ok = id, mayDelete(p)
		return !ok
	})
	return oldest, ok
}

// CheckpointReconciliation logs progress: the cursor, the counts and digests up to it, examples of differences, and the
// rows to repair, whose events are enqueued in the same entry. From is the cursor that this checkpoint continues. So a
// checkpoint that is logged twice, or by a deposed leader, does not count rows twice.
type CheckpointReconciliation struct {
	ID       uint64               `cbor:"1,keyasint"`
	From     string               `cbor:"2,keyasint"`
	Cursor   string               `cbor:"3,keyasint"`
	Counts   ReconciliationCounts `cbor:"4,keyasint"`            // totals
	Expected ReconciliationSum    `cbor:"5,keyasint"`            // totals
	Actual   ReconciliationSum    `cbor:"6,keyasint"`            // totals
	Samples  []Difference         `cbor:"7,keyasint,omitempty"`  // new ones
	Repairs  []RowRef             `cbor:"8,keyasint,omitempty"`  // handled according to the reconciliation's mode
	Estimate uint64               `cbor:"9,keyasint,omitempty"`  // rows of the table; 0: unchanged
	Filled   uint64               `cbor:"10,keyasint,omitempty"` // total
	// NotComparable replaces the list of the reconciliation.
	NotComparable []NotComparable `cbor:"11,keyasint,omitempty"`
	Unchecked     Unchecked       `cbor:"12,keyasint,omitempty" json:",omitzero"` // totals

	LongKeys     bool `cbor:"13,keyasint,omitempty" json:",omitempty"` // see LongPKBytesMax
	VeryLongKeys bool `cbor:"14,keyasint,omitempty" json:",omitempty"`
}

func (CheckpointReconciliation) kind() Kind { return kindCheckpointReconciliation }

func (c CheckpointReconciliation) apply(s *cachesync) Result {
	p, code := s.runningReconciliation(c.ID)
	if code != "" {
		return refuse(code, "this reconciliation is not running")
	}
	if p.Phase != ReconciliationRows || p.Cursor != c.From || len(c.Cursor) > PKBytesMax || len(c.Repairs) > RepairsBatchMax {
		return refuse(CodeInvalid, "the checkpoint does not continue the reconciliation")
	}
	tokens, r := s.repair(p, c.Repairs, c.LongKeys, c.VeryLongKeys)
	if r.Refused() {
		return r
	}
	if c.Estimate != 0 {
		p.Estimate = c.Estimate
	}
	p.Filled, p.Unchecked = c.Filled, c.Unchecked
	p.Cursor, p.Counts, p.Expected, p.Actual, p.Index = c.Cursor, c.Counts, c.Expected, c.Actual, s.nextRevision()
	p.Samples, p.NotComparable = appendSamples(p.Samples, c.Samples), clipNotComparable(c.NotComparable)
	s.reconciliations.set(p.ID, p)
	return Result{Reconciliation: &ReconciliationResult{ID: p.ID, State: p.State, Tokens: tokens}}
}

// clipNotComparable returns a copy of the list within the limits.
func clipNotComparable(list []NotComparable) []NotComparable {
	list = slices.Clone(list[:min(len(list), NotComparableMax)])
	for i, n := range list {
		list[i].Reason, list[i].PK, list[i].Key = text.Clip(n.Reason, ErrorBytesMax), text.Clip(n.PK, PKBytesMax), text.Clip(n.Key, ErrorBytesMax)
	}
	return list
}

// repair enqueues an event for each row, all or none.
func (s *cachesync) repair(p Reconciliation, rows []RowRef, longKeys, veryLongKeys bool) ([]EventToken, Result) {
	if len(rows) == 0 {
		return nil, Result{}
	}
	r := EnqueueEvents{Events: rows, Reconciliation: p.ID, Drop: p.Mode == ReconciliationInvalidate, LongKeys: longKeys,
		VeryLongKeys: veryLongKeys}.apply(s)
	if r.Refused() {
		return nil, r
	}
	return r.Outbox.Tokens, Result{}
}

// CheckpointKeys logs progress of the second phase, as CheckpointReconciliation does for the first. The first
// CheckpointKeys of a reconciliation begins that phase. If the target has restarted, the scan starts again with new
// counts.
type CheckpointKeys struct {
	ID      uint64       `cbor:"1,keyasint"`
	From    KeyCursor    `cbor:"2,keyasint"`
	Scan    KeyCursor    `cbor:"3,keyasint"`
	Counts  KeyCounts    `cbor:"4,keyasint"`           // totals
	Samples []Difference `cbor:"5,keyasint,omitempty"` // new ones
	Orphans []RowRef     `cbor:"6,keyasint,omitempty"` // to be removed

	Decided OrphanCounts `cbor:"7,keyasint,omitempty" json:",omitzero"` // totals
}

func (CheckpointKeys) kind() Kind { return kindCheckpointKeys }

func (c CheckpointKeys) apply(s *cachesync) Result {
	p, code := s.runningReconciliation(c.ID)
	if code != "" {
		return refuse(code, "this reconciliation is not running")
	}
	if !p.Orphans || p.Scan != c.From || len(c.Scan.Life) > IDBytesMax || len(c.Orphans) > RepairsBatchMax || c.Counts.Removed > p.Removals {
		return refuse(CodeInvalid, "the checkpoint does not continue the reconciliation")
	}
	tokens, r := s.repair(p, c.Orphans, false, false)
	if r.Refused() {
		return r
	}
	p.Phase, p.Scan, p.Keys, p.Index = ReconciliationKeys, c.Scan, c.Counts, s.nextRevision()
	p.Decided = c.Decided
	p.Samples = appendSamples(p.Samples, c.Samples)
	s.reconciliations.set(p.ID, p)
	return Result{Reconciliation: &ReconciliationResult{ID: p.ID, State: p.State, Tokens: tokens}}
}

func appendSamples(have, more []Difference) []Difference {
	out := make([]Difference, 0, len(have)+len(more))
	out = append(out, have...)
	for _, d := range more {
		if len(out) == SamplesMax {
			break
		}
		d.Expected, d.Actual = text.Clip(d.Expected, SampleBytesMax), text.Clip(d.Actual, SampleBytesMax)
		d.Member, d.ExpectedMember, d.ActualMember = text.Clip(d.Member, MemberBytesMax), text.Clip(d.ExpectedMember, MemberBytesMax), text.Clip(d.ActualMember, MemberBytesMax)
		out = append(out, d)
	}
	return out
}

func (s *cachesync) runningReconciliation(id uint64) (Reconciliation, Code) {
	p, ok := s.reconciliations.get(id)
	switch {
	case !ok:
		return p, CodeReconciliationNotFound
	case p.State != ReconciliationRunning:
		return p, CodeReconciliationEnded
	}
	return p, ""
}

func (s *cachesync) reconciliationsRunning() int {
	n := 0
	s.reconciliations.ascend(0, func(_ uint64, p Reconciliation) bool {
		if p.State == ReconciliationRunning {
			n++
		}
		return true
	})
	return n
}

// FinishReconciliation ends a reconciliation. It is done, or failed if there is a reason.
type FinishReconciliation struct {
	ID     uint64 `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint,omitempty"`
	Keep   bool   `cbor:"3,keyasint,omitempty"` // its mapping keeps the result: see Comparison

	// Blind means that it was to look for keys without a row, and was not allowed to.
	Blind bool `cbor:"4,keyasint,omitempty" json:",omitempty"`

	// SkipsUncached means that a recheck also counts if some rows cannot be cached. Those have no key that could be stale.
	SkipsUncached bool `cbor:"5,keyasint,omitempty" json:",omitempty"`
}

func (FinishReconciliation) kind() Kind { return kindFinishReconciliation }

func (c FinishReconciliation) apply(s *cachesync) Result {
	to := ReconciliationDone
	if c.Reason != "" {
		to = ReconciliationFailed
	}
	r := s.endReconciliation(c.ID, to, c.Reason)
	if c.Keep && !r.Refused() {
		s.keepComparison(c)
	}
	return r
}

// CancelReconciliation ends a reconciliation before it is done.
type CancelReconciliation struct {
	ID uint64 `cbor:"1,keyasint"`
}

func (CancelReconciliation) kind() Kind { return kindCancelReconciliation }

func (c CancelReconciliation) apply(s *cachesync) Result {
	return s.endReconciliation(c.ID, ReconciliationCancelled, "")
}

func (s *cachesync) endReconciliation(id uint64, to ReconciliationState, reason string) Result {
	p, ok := s.reconciliations.get(id)
	switch {
	case !ok:
		return refuse(CodeReconciliationNotFound, "no such reconciliation")
	case p.State.ended(), to != ReconciliationCancelled && p.State != ReconciliationRunning:
		return refuse(CodeReconciliationEnded, "this reconciliation is not running")
	}
	p.State, p.Reason, p.ApprovalFor, p.FinishedAt, p.Index = to, text.Clip(reason, ErrorBytesMax), "", s.counters.Now, s.nextRevision()
	p.Listed = nil
	s.reconciliations.set(id, p)
	s.settleNeed(p)
	s.thinHistory(p.Mapping)
	return Result{Reconciliation: &ReconciliationResult{ID: id, State: to}}
}

// thinHistory deletes most examples of a mapping's ended reconciliations, but for the last ReconciliationsFullMax.
// Counts are kept.
func (s *cachesync) thinHistory(mapping string) {
	var full []uint64
	s.reconciliations.ascend(0, func(id uint64, p Reconciliation) bool {
		if p.Mapping == mapping && p.State.ended() && len(p.Samples) > SamplesOldMax {
			full = append(full, id)
		}
		return true
	})
	for _, id := range full[:max(0, len(full)-ReconciliationsFullMax)] {
		p, _ := s.reconciliations.get(id)
		p.Samples = append([]Difference(nil), p.Samples[:SamplesOldMax]...)
		p.Index = s.nextRevision()
		s.reconciliations.set(id, p)
	}
}

// AskForApproval makes a running reconciliation wait for approval.
type AskForApproval struct {
	ID          uint64      `cbor:"1,keyasint"`
	ApprovalFor ApprovalFor `cbor:"2,keyasint"`
	Reason      string      `cbor:"3,keyasint"`

	// Listed has a digest of each orphan key that the question is about, so that a later leader knows what an approval covers.
	Listed []byte `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

func (AskForApproval) kind() Kind { return kindAskForApproval }

func (c AskForApproval) apply(s *cachesync) Result {
	p, code := s.runningReconciliation(c.ID)
	if code != "" {
		return refuse(code, "this reconciliation is not running")
	}
	if c.ApprovalFor != ApproveCap && c.ApprovalFor != ApproveOrphans {
		return refuse(CodeInvalid, "a reconciliation asks for approval at its cap or for orphan keys")
	}
	if len(c.Listed) > ListedKeysMax*KeyDigestBytes || len(c.Listed)%KeyDigestBytes != 0 {
		return refuse(CodeInvalid, "list of keys out of bounds")
	}

	p.Listed = c.Listed
	p.State, p.ApprovalFor, p.Reason, p.Index = ReconciliationAwaitingApproval, c.ApprovalFor, text.Clip(c.Reason, ErrorBytesMax), s.nextRevision()
	s.reconciliations.set(p.ID, p)
	return Result{Reconciliation: &ReconciliationResult{ID: p.ID, State: p.State}}
}

// ApproveReconciliation continues a reconciliation that awaits approval, up to Limit repairs in all, or Limit removed
// orphan keys. Limit 0 allows as many repairs again, or the removal of all orphans found. For orphan keys the second
// phase starts again and checks each key once more before it is removed.
type ApproveReconciliation struct {
	ID     uint64 `cbor:"1,keyasint"`
	Limit  uint64 `cbor:"2,keyasint,omitempty"`
	WallMs uint64 `cbor:"3,keyasint,omitempty"` // wall clock of the request, only to be shown

	// Queue accepts the approval even if the cluster runs its maximum of reconciliations. The leader works on a few at a
	// time, so this one then waits for its turn.
	Queue bool `cbor:"4,keyasint,omitempty" json:",omitempty"`

	// Keep answers that the orphan keys are no cache. They stay, and the reconciliation is done.
	Keep bool `cbor:"5,keyasint,omitempty" json:",omitempty"`

	// Gone goes with Keep. It is the leader's own answer: each of the keys has expired, was deleted, or has got a row.
	Gone bool `cbor:"6,keyasint,omitempty" json:",omitempty"`

	// SharesKeys goes with Keep, and sets that field of the mapping.
	SharesKeys bool `cbor:"8,keyasint,omitempty" json:",omitempty"`

	// MayBeLate accepts the approval of a reconciliation that the leader approves by itself, whatever its state is.
	MayBeLate bool `cbor:"7,keyasint,omitempty" json:",omitempty"`
}

func (ApproveReconciliation) kind() Kind { return kindApproveReconciliation }

func (c ApproveReconciliation) apply(s *cachesync) Result {
	p, ok := s.reconciliations.get(c.ID)
	isApprovedByLeader := p.Damage().IsRoutine() && (p.State == ReconciliationRunning || p.State == ReconciliationDone)

	switch {
	case !ok:
		return refuse(CodeReconciliationNotFound, "no such reconciliation")
	case c.MayBeLate && isApprovedByLeader:
		return Result{Reconciliation: &ReconciliationResult{ID: p.ID, State: p.State}}
	case p.State != ReconciliationAwaitingApproval:
		return refuse(CodeNoApprovalNeeded, "the reconciliation does not await approval")
	case c.Keep:
		return s.keepOrphans(p, c)
	case c.Limit > TokenMax:
		return refuse(CodeInvalid, "limit out of bounds")
	case s.runsShare(p.Creator):
		return refuseShare(quotaRunning)
	case !c.Queue && s.reconciliationsRunning() >= ReconciliationsRunningMax:
		return refuse(CodeReconciliationRunning, "the cluster runs its maximum of reconciliations")
	}
	limit := c.Limit
	switch {
	case p.ApprovalFor == ApproveOrphans && limit == 0:
		limit = p.Keys.Orphan
	case p.ApprovalFor == ApproveCap && limit == 0:
		limit = min(2*max(p.Allowance(), 1), TokenMax)
	}
	if p.ApprovalFor == ApproveOrphans {
		p.Removals, p.Keys, p.Scan = limit, KeyCounts{}, KeyCursor{}
	} else {
		p.Cap = limit
	}
	s.audit(AuditEntry{WallMs: c.WallMs, Action: "reconciliation.approve", Subject: p.Mapping, Reason: string(p.ApprovalFor)})
	p.State, p.ApprovalFor, p.Reason, p.Index = ReconciliationRunning, "", "", s.nextRevision()
	s.reconciliations.set(p.ID, p)
	return Result{Reconciliation: &ReconciliationResult{ID: p.ID, State: p.State}}
}

// PauseReconciliation pauses a running reconciliation. It has no effect on a paused one.
type PauseReconciliation struct {
	ID uint64 `cbor:"1,keyasint"`
}

func (PauseReconciliation) kind() Kind { return kindPauseReconciliation }

func (c PauseReconciliation) apply(s *cachesync) Result {
	return s.turnReconciliation(c.ID, ReconciliationRunning, ReconciliationPaused)
}

// ResumeReconciliation continues a paused reconciliation. It has no effect on a running one.
type ResumeReconciliation struct {
	ID uint64 `cbor:"1,keyasint"`
}

func (ResumeReconciliation) kind() Kind { return kindResumeReconciliation }

func (c ResumeReconciliation) apply(s *cachesync) Result {
	return s.turnReconciliation(c.ID, ReconciliationPaused, ReconciliationRunning)
}

func (s *cachesync) turnReconciliation(id uint64, from, to ReconciliationState) Result {
	p, ok := s.reconciliations.get(id)
	switch {
	case !ok:
		return refuse(CodeReconciliationNotFound, "no such reconciliation")
	case p.State == to:
		return Result{Reconciliation: &ReconciliationResult{ID: id, State: to}}
	case p.State == ReconciliationAwaitingApproval:
		return refuse(CodeAwaitingApproval, "the reconciliation awaits approval: approve or cancel it")
	case p.State != from:
		return refuse(CodeReconciliationEnded, "the reconciliation has ended")
	case to == ReconciliationRunning && s.runsShare(p.Creator):
		return refuseShare(quotaRunning)
	case to == ReconciliationRunning && s.reconciliationsRunning() >= ReconciliationsRunningMax:
		return refuse(CodeReconciliationRunning, "the cluster runs its maximum of reconciliations")
	}
	p.State, p.Index = to, s.nextRevision()
	s.reconciliations.set(id, p)
	return Result{Reconciliation: &ReconciliationResult{ID: id, State: to}}
}
