package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/text"
	"github.com/quiescehq/quiesce/reconcile/bound"
	"github.com/quiescehq/quiesce/reconcile/schedule"
)

// boundConfidence is the confidence of the estimate that a sample allows for all rows.
const boundConfidence = 0.95

// wholePPM selects all rows.
const wholePPM = 1_000_000

func (s *Server) startReconciliation() operation[api.StartReconciliation, api.ReconciliationStarted] {
	return operation[api.StartReconciliation, api.ReconciliationStarted]{s: s, name: api.OpStartReconciliation,
		command: func(ctx context.Context, c call[api.StartReconciliation]) (fsm.Command, error) {
			options, err := s.reconciliationOptions(ctx, c.body.Mapping, &c.body.ReconciliationOptions)
			if err != nil {
				return nil, err
			}
			return fsm.StartReconciliation{Mapping: c.body.Mapping, ReconciliationOptions: options, SparesFindings: true}, nil
		},
		answer: reconciliationStarted,
	}
}

func (s *Server) repairCache() operation[api.RepairCache, api.ReconciliationStarted] {
	return operation[api.RepairCache, api.ReconciliationStarted]{s: s, name: api.OpRepairCache,
		command: func(ctx context.Context, c call[api.RepairCache]) (fsm.Command, error) {
			m, err := rowNames{s: s, known: map[string]fsm.Mapping{}}.mapping(ctx, c.subject)
			if err != nil {
				return nil, err
			}
			spec := mapping.SpecOf(m.Spec)
			fitting := health.Options(spec)
			asked := api.ReconciliationOptions{Mode: string(fitting.Mode), Orphans: spec.OwnsPrefix, Rate: c.body.Rate}
			switch {
			case c.body.DryRun && !spec.HasValues() && !asked.Orphans:
				return nil, invalid("body.dry_run", "Quiesce cannot read the values of this cache, so there is nothing to compare; a repair removes the keys of all rows")
			case c.body.DryRun:
				asked.Mode = api.ReconciliationDryRun
			case fitting.Mode == fsm.ReconciliationInvalidate:
				asked.Rate = cmp.Or(asked.Rate, api.RepairRemovalRateDefault)
			}
			options, err := s.reconciliationOptions(ctx, c.subject, &asked)
			if err != nil {
				return nil, err
			}
			options.Orphans = fitting.Orphans
			return fsm.StartReconciliation{Mapping: c.subject, ReconciliationOptions: options, SparesFindings: true}, nil
		},
		answer: reconciliationStarted,
	}
}

func reconciliationStarted(r fsm.Result) (api.ReconciliationStarted, int) {
	return api.ReconciliationStarted{ID: r.Reconciliation.ID}, http.StatusOK
}

// reconciliationOptions checks the options of a reconciliation, also against its mapping.
func (s *Server) reconciliationOptions(ctx context.Context, mapping string, o *api.ReconciliationOptions) (fsm.ReconciliationOptions, error) {
	out, p := checkReconciliation(o)
	if p != nil {
		return out, p
	}
	m, err := rowNames{s: s, known: map[string]fsm.Mapping{}}.mapping(ctx, mapping)
	if err != nil {
		return out, err
	}
	asked := ReconciliationAsked{Mode: string(out.Mode), Orphans: out.Orphans}
	if o.Range != nil {
		asked.From, asked.To = o.Range.From, o.Range.To
	}
	if out.From, out.To, err = s.cfg.Mappings.Reconciliation(ctx, m, asked); err != nil {
		return out, s.unmapped(ctx, err, api.CodeInvalid).below("body")
	}
	switch {
	case out.From != "" && out.From == out.To:
		return out, invalid("body.range", "is empty: it ends before the row at to, which is also from")
	case len(out.From) > api.PKBytesMax, len(out.To) > api.PKBytesMax:
		return out, overLimit(api.CodeInvalid, fmt.Sprintf("body.range: a key has %d bytes", max(len(out.From), len(out.To))), api.PKBytesMax)
	}
	return out, nil
}

// checkReconciliation checks what does not depend on the mapping, and fills in defaults.
func checkReconciliation(o *api.ReconciliationOptions) (fsm.ReconciliationOptions, *refusal) {
	out := fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, Cap: api.ReconciliationCapDefault, CapPercent: api.ReconciliationCapPercentDefault, ConfirmMs: api.ReconciliationConfirmDefaultMs, Orphans: o.Orphans,
		Fill: o.FillMissing, RateMax: o.Rate}
	if o.Mode != "" {
		out.Mode = fsm.ReconciliationMode(o.Mode)
	}
	if o.ConfirmDelayMs != 0 {
		out.ConfirmMs = o.ConfirmDelayMs
	}
	if o.Cap != nil {
		out.Cap, out.CapPercent = *o.Cap, 0
	}
	if o.CapPercent != nil {
		out.CapPercent = *o.CapPercent
	}
	out.SamplePPM = uint64(math.Round(o.Sample * wholePPM))
	sampled := out.SamplePPM != 0 && out.SamplePPM != wholePPM
	switch {
	case o.Sample != 0 && out.SamplePPM == 0:
		return out, invalid("body.sample", "must be at least 0.000001")
	case o.FillMissing && out.Mode != fsm.ReconciliationRewrite:
		return out, invalid("body.fill_missing", "requires mode rewrite")
	case o.Range != nil && len(o.Range.From) == 0 && len(o.Range.To) == 0:
		return out, invalid("body.range", "requires from, to or both")
	case hasHiddenBound(o.Range):
		return out, invalid("body.range", "has a hidden key; read it with a token that may operate the cache")
	case o.Orphans && (o.Range != nil || sampled):
		return out, invalid("body.orphans", "cannot be combined with range or sample: the keys of rows that are left out would look like orphans")
	}
	return out, nil
}

// reconciliationOp returns an operation that sends one command to a reconciliation.
func (s *Server) reconciliationOp(name string, command func(id uint64) fsm.Command) operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: name,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return command(number(c.subject)), nil
		},
	}
}

func pauseReconciliation(id uint64) fsm.Command  { return fsm.PauseReconciliation{ID: id} }
func resumeReconciliation(id uint64) fsm.Command { return fsm.ResumeReconciliation{ID: id} }
func cancelReconciliation(id uint64) fsm.Command { return fsm.CancelReconciliation{ID: id} }

func (s *Server) approveReconciliation() operation[api.ApproveReconciliation, nothing] {
	return operation[api.ApproveReconciliation, nothing]{s: s, name: api.OpApproveReconciliation,
		command: func(_ context.Context, c call[api.ApproveReconciliation]) (fsm.Command, error) {
			return s.approvalOf(number(c.subject), *c.body)
		},
	}
}

// approvalOf returns the command for a person's answer to a reconciliation.
func (s *Server) approvalOf(id uint64, answer api.ApproveReconciliation) (fsm.Command, error) {
	var asking fsm.Reconciliation
	var record fsm.Mapping
	s.view(func(v view) {
		asking, _ = v.Reconciliation(id)
		record, _ = v.Mapping(asking.Mapping)
	})
	aboutOrphans := asking.ApprovalFor == fsm.ApproveOrphans
	isAdopted := mapping.SpecOf(record.Spec).Mode == mapping.Invalidate

	switch {
	case answer.Keep && answer.Limit > 0:
		return nil, invalid("body.limit", "cannot be combined with keep, which deletes nothing")
	case answer.Keep && aboutOrphans && !isAdopted:
		return nil, invalid("body.keep", "is only for an adopted cache, because the spot checks of this one would ask again at once; "+
			"name the keys with quiesce cache add "+asking.Mapping+" --keep PATTERN")
	case aboutOrphans:
		// The largest limit stands for the approval that the leader gives itself.
		waiting := asking.Keys.Orphan - asking.Keys.Removed
		answer.Limit = min(cmp.Or(answer.Limit, waiting), fsm.TokenMax-1)
	}
	return fsm.ApproveReconciliation{ID: id, Limit: answer.Limit, Keep: answer.Keep, WallMs: wallMs(), Queue: true,
		MayBeLate: asking.Routine && !isAdopted && !answer.Keep}, nil
}

type reconciliationListing struct {
	Listing
	Mapping string   `query:"mapping" maxLength:"63"`
	State   []string `query:"state,explode" enum:"running,paused,awaiting_approval,done,failed,cancelled"`
}

func (q *reconciliationListing) only() string { return "" }

func (q *reconciliationListing) concerns(v view, id string) bool {
	x, ok := reconciliationByID(v, id)
	return !ok || q.Mapping == "" || q.Mapping == x.Mapping
}

// keyOf returns the key of a row whose id is a number.
func keyOf(id uint64) string { return strconv.FormatUint(id, 10) }

func (s *Server) listReconciliations(v view, q *reconciliationListing, p *page) api.Reconciliations {
	out := api.Reconciliations{Reconciliations: []api.Reconciliation{}}
	under := s.reconciliationsUnder()
	v.NewestReconciliations(p.before(), func(x fsm.Reconciliation) bool {
		take, further := p.row(keyOf(x.ID), (q.Mapping == "" || q.Mapping == x.Mapping) && among(q.State, x.State))
		if take {
			out.Reconciliations = append(out.Reconciliations, sized(p, reconciliationOf(v, x, under)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func (s *Server) findReconciliation(v view, id string) (api.Reconciliation, uint64, fsm.Code) {
	x, ok := reconciliationByID(v, id)
	if !ok {
		return api.Reconciliation{}, 0, fsm.CodeReconciliationNotFound
	}
	return reconciliationOf(v, x, s.reconciliationsUnder()), 0, ""
}

func reconciliationByID(v view, id string) (fsm.Reconciliation, bool) {
	return v.Reconciliation(number(id))
}

// reconciliationsUnder returns the running reconciliations of this node.
func (s *Server) reconciliationsUnder() map[uint64]ReconciliationProgress {
	under := map[uint64]ReconciliationProgress{}
	for _, p := range s.cfg.Reconciliations.Progress() {
		under[p.Reconciliation] = p
	}
	return under
}

func reconciliationOf(v view, x fsm.Reconciliation, under map[uint64]ReconciliationProgress) api.Reconciliation {
	c := x.Counts
	out := api.Reconciliation{ID: x.ID, Mapping: x.Mapping, Revision: x.Revision, Mode: string(x.Mode), State: string(x.State), Phase: api.ReconciliationPhaseRows, ApprovalFor: string(x.ApprovalFor), Reason: secret.StoredError(x.Reason),
		Range: rangeOf(x.ReconciliationOptions), Orphans: x.Orphans, FillMissing: x.Fill, Cap: x.Cap, CapPercent: x.CapPercent, Allowance: x.Allowance(), Removals: x.Removals,
		ConfirmDelayMs: x.ConfirmMs, Rate: x.RateMax, Cursor: x.Cursor, Filled: x.Filled, Expected: sumOf(x.Expected), Actual: sumOf(x.Actual), AgeMs: v.since(x.StartedAt), Index: x.Index,
		Counts: api.ReconciliationCounts{Rows: c.Rows, Equal: c.Equal, FormatOnly: c.FormatOnly, NotCached: c.NotCached, InFlight: c.InFlight, NotComparable: c.NotComparable, LeftOut: c.LeftOut, Stale: c.Stale, Missing: c.Missing,
			WrongType: c.WrongType, NoTTL: c.NoTTL, Repaired: c.Repaired, Differences: c.Differences()}}
	if sampled(x.ReconciliationOptions) {
		out.Sample = float64(x.SamplePPM) / wholePPM
		if looked := c.Equal + c.NotCached + c.Differences(); looked > 0 {
			out.Bound = &api.ReconciliationBound{Confidence: boundConfidence, ShareAtMost: bound.Upper(c.Differences(), looked, boundConfidence)}
		}
	}
	out.UncheckedKeys, out.UncheckedRows = x.Unchecked.Keys, x.Unchecked.Rows
	out.Clean = x.State == fsm.ReconciliationDone && x.Clean()
	for _, n := range x.NotComparable {
		out.NotComparable = append(out.NotComparable, api.NotComparable{Reason: n.Reason, Rows: n.Rows, PK: parts(n.PK), Key: n.Key})
	}
	if x.Phase == fsm.ReconciliationKeys {
		out.Phase = api.ReconciliationPhaseKeys
	}
	if k := x.Keys; x.Orphans {
		out.Keys = &api.ReconciliationKeys{Looked: k.Looked, Matched: k.Matched, Foreign: k.Foreign, InFlight: k.InFlight, Orphan: x.AllOrphans(),
			Removed: k.Removed + x.Decided.Deleted, Kept: x.Decided.Kept}
	}
	out.Cause, out.Failure = x.Cause, x.FailureCode()
	if x.Recheck {
		out.Cause = "the leader checks whether an earlier finding still holds"
	}
	if x.Slot != 0 {
		out.Slot = time.UnixMilli(int64(x.Slot)).UTC().Format(time.RFC3339)
	}
	out.TookMs = minus(x.FinishedAt, x.StartedAt)
	out.Estimate, out.Percent = expectedRows(x)
	if p, ok := under[x.ID]; ok && x.State == fsm.ReconciliationRunning {
		out.Progress = &api.ReconciliationProgress{RowsPerSecond: p.RowsPerSecond, ETAMs: uint64(max(p.ETA, 0).Milliseconds()), Waiting: p.Waiting, Throttled: p.Throttled, Open: p.Open, ChunkRows: p.ChunkRows}
	}
	if !v.showsKeysOf(x.Mapping) || v.hasSecretKey(x.Mapping) {
		hideKeysOfReconciliation(&out)
	}
	return out
}

func sampled(o fsm.ReconciliationOptions) bool { return o.SamplePPM%wholePPM != 0 }

// expectedRows returns the estimated number of rows that a reconciliation compares, and the percentage that it has
// compared. The latter is below 100 until the reconciliation has ended.
func expectedRows(x fsm.Reconciliation) (rows uint64, percent float64) {
	rows = x.Estimate
	switch {
	case x.State == fsm.ReconciliationDone, x.Phase == fsm.ReconciliationKeys:
		return rows, 100
	case rows == 0:
		return 0, 0
	}
	return rows, min(99.9, math.Floor(1_000*float64(x.Counts.Read())/float64(rows))/10)
}

func rangeOf(o fsm.ReconciliationOptions) *api.ReconciliationRange {
	if o.From == "" && o.To == "" {
		return nil
	}
	return &api.ReconciliationRange{From: rawParts(o.From), To: rawParts(o.To)}
}

// rawParts returns a canonical key as JSON values, or nil for none.
func rawParts(pk string) []json.RawMessage {
	if pk == "" {
		return nil
	}
	var out []json.RawMessage
	for _, part := range parts(pk) {
		out = append(out, raw(part))
	}
	return out
}

func sumOf(d fsm.ReconciliationSum) api.ReconciliationDigest {
	return api.ReconciliationDigest{Count: d.Count, Digest: fmt.Sprintf("%016x%016x", d.Hi, d.Lo)}
}

func findDifferences(v view, id string) (api.Differences, uint64, fsm.Code) {
	x, ok := reconciliationByID(v, id)
	if !ok {
		return api.Differences{}, 0, fsm.CodeReconciliationNotFound
	}
	out := api.Differences{Index: v.Revision(), Differences: []api.Difference{}, Total: x.Counts.Differences() + x.AllOrphans()}
	isSecret := v.hasSecretKey(x.Mapping)
	for _, d := range x.Samples {
		if isSecret {
			out.Differences = append(out.Differences, api.Difference{PK: []string{}, Key: text.Hidden, Class: d.Class, Expected: text.Hidden, Actual: text.Hidden})
			continue
		}
		out.Differences = append(out.Differences, api.Difference{PK: parts(d.PK), Key: d.Key, Class: d.Class, Expected: d.Expected, Actual: d.Actual,
			ExpectedAt: d.ExpectedAt, ActualAt: d.ActualAt, Member: d.Member, ExpectedMember: d.ExpectedMember, ActualMember: d.ActualMember})
	}
	return out, 0, ""
}

// slotsShown is the number of future slots of a schedule in an answer.
const slotsShown = 3

func (s *Server) putSchedule() operation[api.PutSchedule, api.ScheduleVersion] {
	return operation[api.PutSchedule, api.ScheduleVersion]{s: s, name: api.OpPutSchedule,
		command: func(ctx context.Context, c call[api.PutSchedule]) (fsm.Command, error) {
			b, window := c.body, windowOf(c.body)
			if p := checkSchedule(b, window); p != nil {
				return nil, p
			}
			options, err := s.reconciliationOptions(ctx, c.subject, &b.ReconciliationOptions)
			if err != nil {
				return nil, err
			}
			return fsm.PutSchedule{Mapping: c.subject, ReconciliationOptions: options, Cron: b.Cron, Zone: b.Zone, JitterMs: b.JitterMs, WindowFrom: window.From, WindowTo: window.To,
				IfVersion: c.ifMatch, WallMs: wallMs()}, nil
		},
		answer: func(r fsm.Result) (api.ScheduleVersion, int) {
			return api.ScheduleVersion{Version: r.Schedule.Version}, http.StatusOK
		},
	}
}

func windowOf(b *api.PutSchedule) api.ReconciliationWindow {
	if b.Window == nil {
		return api.ReconciliationWindow{}
	}
	return *b.Window
}

// checkSchedule finds out which part of a schedule is invalid by checking it without the others.
func checkSchedule(b *api.PutSchedule, window api.ReconciliationWindow) *refusal {
	for _, part := range []struct{ field, cron, zone, from, to string }{
		{"body.cron", b.Cron, "", "", ""},
		{"body.zone", "@daily", b.Zone, "", ""},
		{"body.window", "@hourly", "", window.From, window.To},
		{"body", b.Cron, b.Zone, window.From, window.To},
	} {
		if _, err := schedule.Parse(part.cron, part.zone, part.from, part.to); err != nil {
			return invalid(part.field, err.Error())
		}
	}
	return nil
}

func (s *Server) deleteSchedule() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpDeleteSchedule,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.DeleteSchedule{Mapping: c.subject, IfVersion: c.ifMatch}, nil
		},
	}
}

func findSchedule(v view, mapping string) (api.Schedule, uint64, fsm.Code) {
	x, ok := v.Schedule(mapping)
	if !ok {
		return api.Schedule{}, 0, fsm.CodeScheduleNotFound
	}
	return scheduleOf(v, x, time.Now()), x.Version, ""
}

func listSchedules(v view, q *Named, p *page) api.Schedules {
	out, now := api.Schedules{Schedules: []api.Schedule{}}, time.Now()
	v.Schedules(func(x fsm.Schedule) bool {
		if x.Mapping < max(p.after, q.Prefix) {
			return true
		}
		take, further := p.named(x.Mapping, q.Prefix)
		if take {
			out.Schedules = append(out.Schedules, sized(p, scheduleOf(v, x, now)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func scheduleOf(v view, x fsm.Schedule, now time.Time) api.Schedule {
	limit, percent := x.Cap, x.CapPercent
	out := api.Schedule{Mapping: x.Mapping, Version: x.Version, Next: []string{}, LastReconciliation: x.LastReconciliation, Skipped: x.Skipped, Index: x.Index,
		PutSchedule: api.PutSchedule{Cron: x.Cron, Zone: x.Zone, JitterMs: x.JitterMs, ReconciliationOptions: api.ReconciliationOptions{Mode: string(x.Mode), Range: rangeOf(x.ReconciliationOptions), Orphans: x.Orphans,
			FillMissing: x.Fill, Cap: &limit, CapPercent: &percent, ConfirmDelayMs: x.ConfirmMs, Rate: x.RateMax}}}
	if sampled(x.ReconciliationOptions) {
		out.Sample = float64(x.SamplePPM) / wholePPM
	}
	if !v.showsKeysOf(x.Mapping) {
		hideKeysOfRange(out.Range)
	}
	if x.WindowFrom != "" || x.WindowTo != "" {
		out.Window = &api.ReconciliationWindow{From: x.WindowFrom, To: x.WindowTo}
	}
	if x.LastReconciliation != 0 || x.Skipped != 0 { // otherwise it is when the schedule was stored
		out.LastSlot = time.UnixMilli(int64(x.LastSlot)).UTC().Format(time.RFC3339)
	}
	plan, err := schedule.Parse(x.Cron, x.Zone, x.WindowFrom, x.WindowTo)
	if err != nil {
		return out // another version accepted it
	}
	for next := plan.Next(now); !next.IsZero() && len(out.Next) < slotsShown; next = plan.Next(next) {
		out.Next = append(out.Next, next.Format(time.RFC3339))
	}
	return out
}
