// Package apiview converts the record of a reconciliation into the types of the API. A node's responses and the output of quiesce
// reconciliation once both come from here, so they count alike.
//
// It does no I/O, and checks no permission: the caller hides the keys that its reader may not see.
package apiview

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/text"
	"github.com/quiescehq/quiesce/reconcile/bound"
)

// WholePPM is the size of a sample that has all rows, in parts per million.
const WholePPM = 1_000_000

// boundConfidence is the confidence of the estimate that a sample allows for all rows.
const boundConfidence = 0.95

// Reconciliation returns a record as of a cluster time. It has no progress, because only the running task knows that.
func Reconciliation(x fsm.Reconciliation, nowMs uint64) api.Reconciliation {
	out := api.Reconciliation{
		ID: x.ID, Mapping: x.Mapping, Revision: x.Revision, Index: x.Index,
		Mode: string(x.Mode), Range: Range(x.ReconciliationOptions), Orphans: x.Orphans, FillMissing: x.Fill,
		Cap: x.Cap, CapPercent: x.CapPercent, Allowance: x.Allowance(), Removals: x.Removals, ConfirmDelayMs: x.ConfirmMs, Rate: x.RateMax,
		State: string(x.State), Phase: api.ReconciliationPhaseRows, ApprovalFor: string(x.ApprovalFor), Cursor: x.Cursor,
		Cause: explain.Cause(x.Cause), CauseCode: string(x.Cause.Code()),
		Reason: secret.StoredError(x.Reason), Failure: x.FailureCode(),
		AgeMs: nowMs - min(nowMs, x.StartedAt), TookMs: x.FinishedAt - min(x.FinishedAt, x.StartedAt),
		Counts: counts(x.Counts), Filled: x.Filled, UncheckedKeys: x.Unchecked.Keys, UncheckedRows: x.Unchecked.Rows,
		Expected: digest(x.Expected), Actual: digest(x.Actual), Estimate: x.Estimate, Percent: percent(x),
		Clean: x.State == fsm.ReconciliationDone && x.Clean(),
	}

	if x.Recheck {
		out.Cause = "the leader checks whether an earlier finding still holds"
	}
	if x.Slot != 0 {
		out.Slot = time.UnixMilli(int64(x.Slot)).UTC().Format(time.RFC3339)
	}
	if x.Phase == fsm.ReconciliationKeys {
		out.Phase = api.ReconciliationPhaseKeys
	}

	if c := x.Counts; IsSample(x.ReconciliationOptions) {
		out.Sample = float64(x.SamplePPM) / WholePPM
		if looked := c.Equal + c.NotCached + c.Differences(); looked > 0 {
			out.Bound = &api.ReconciliationBound{Confidence: boundConfidence, ShareAtMost: bound.Upper(c.Differences(), looked, boundConfidence)}
		}
	}
	for _, n := range x.NotComparable {
		out.NotComparable = append(out.NotComparable, api.NotComparable{Reason: n.Reason, Rows: n.Rows, PK: KeyParts(n.PK), Key: n.Key})
	}
	if k := x.Keys; x.Orphans {
		out.Keys = &api.ReconciliationKeys{Looked: k.Looked, Matched: k.Matched, Foreign: k.Foreign, InFlight: k.InFlight, Orphan: x.AllOrphans(),
			Removed: k.Removed + x.Decided.Deleted, Kept: x.Decided.Kept}
	}
	return out
}

// Differences returns the examples of a record, and never nil. If the cache's key looks secret, they have only their class.
func Differences(x fsm.Reconciliation, hasSecretKey bool) []api.Difference {
	all := []api.Difference{}
	for _, d := range x.Samples {
		if hasSecretKey {
			all = append(all, api.Difference{PK: []string{}, Key: text.Hidden, Class: d.Class, Expected: text.Hidden, Actual: text.Hidden})
			continue
		}
		all = append(all, api.Difference{PK: KeyParts(d.PK), Key: d.Key, Class: d.Class, Expected: d.Expected, Actual: d.Actual,
			ExpectedAt: d.ExpectedAt, ActualAt: d.ActualAt, Member: d.Member, ExpectedMember: d.ExpectedMember, ActualMember: d.ActualMember})
	}
	return all
}

// IsSample reports whether the options select only a random part of the rows.
func IsSample(o fsm.ReconciliationOptions) bool { return o.SamplePPM%WholePPM != 0 }

// Range returns the primary keys to which the options are limited, or nil.
func Range(o fsm.ReconciliationOptions) *api.ReconciliationRange {
	if o.From == "" && o.To == "" {
		return nil
	}
	return &api.ReconciliationRange{From: rawParts(o.From), To: rawParts(o.To)}
}

// KeyParts returns the parts of a canonical key.
func KeyParts(pk string) []string {
	if tuple, err := mapping.DecodeKey(pk); err == nil {
		return tuple
	}
	var parts []string
	if err := json.Unmarshal([]byte(pk), &parts); err != nil {
		return []string{pk}
	}
	return parts
}

// rawParts returns a canonical key as JSON values, or nil for none.
func rawParts(pk string) (parts []json.RawMessage) {
	if pk == "" {
		return nil
	}
	for _, part := range KeyParts(pk) {
		encoded, _ := json.Marshal(part) // it is a text
		parts = append(parts, encoded)
	}
	return parts
}

func counts(c fsm.ReconciliationCounts) api.ReconciliationCounts {
	return api.ReconciliationCounts{Rows: c.Rows, Equal: c.Equal, FormatOnly: c.FormatOnly, NotCached: c.NotCached, InFlight: c.InFlight,
		NotComparable: c.NotComparable, LeftOut: c.LeftOut, Stale: c.Stale, Missing: c.Missing, WrongType: c.WrongType, NoTTL: c.NoTTL,
		Repaired: c.Repaired, Differences: c.Differences()}
}

func digest(d fsm.ReconciliationSum) api.ReconciliationDigest {
	return api.ReconciliationDigest{Count: d.Count, Digest: fmt.Sprintf("%016x%016x", d.Hi, d.Lo)}
}

// percent returns the share of the estimated rows that were compared. It is below 100 until all rows have been.
func percent(x fsm.Reconciliation) float64 {
	switch {
	case x.State == fsm.ReconciliationDone, x.Phase == fsm.ReconciliationKeys:
		return 100
	case x.Estimate == 0:
		return 0
	}
	return min(99.9, math.Floor(1_000*float64(x.Counts.Read())/float64(x.Estimate))/10)
}
