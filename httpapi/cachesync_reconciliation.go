package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/apiview"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/reconcile/schedule"
)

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
			if c.body.All {
				asked.Cap = new(uint64(fsm.TokenMax))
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
	out.SamplePPM = uint64(math.Round(o.Sample * apiview.WholePPM))
	sampled := out.SamplePPM != 0 && out.SamplePPM != apiview.WholePPM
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
			"name the keys with `quiesce cache add "+asking.Mapping+" --keep PATTERN`")
	case aboutOrphans:
		waiting := asking.Keys.Orphan - asking.Keys.Removed
		answer.Limit = min(cmp.Or(answer.Limit, waiting), fsm.LeadersApproval-1)
	}
	return fsm.ApproveReconciliation{ID: id, Limit: answer.Limit, Keep: answer.Keep, SharesKeys: answer.Keep, WallMs: wallMs(), Queue: true,
		MayBeLate: asking.Damage().IsRoutine() && !isAdopted && !answer.Keep}, nil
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
	out := apiview.Reconciliation(x, v.now)
	if p, ok := under[x.ID]; ok && x.State == fsm.ReconciliationRunning {
		out.Progress = &api.ReconciliationProgress{RowsPerSecond: p.RowsPerSecond, ETAMs: uint64(max(p.ETA, 0).Milliseconds()), Waiting: p.Waiting, Throttled: p.Throttled, Open: p.Open, ChunkRows: p.ChunkRows}
	}
	if !v.showsKeysOf(x.Mapping) || v.hasSecretKey(x.Mapping) {
		hideKeysOfReconciliation(&out)
	}
	return out
}

func (s *Server) findDifferences(v view, id string) (api.Differences, uint64, fsm.Code) {
	x, ok := reconciliationByID(v, id)
	if !ok {
		return api.Differences{}, 0, fsm.CodeReconciliationNotFound
	}
	x, isWhole := s.cfg.Reconciliations.WithValues(x)
	out := api.Differences{Index: v.Revision(), Differences: v.differencesShown(x), Total: x.Counts.Differences() + x.AllOrphans()}
	for i, d := range out.Differences {
		out.Differences[i].Forgotten = !isWhole && d.Expected == "" && d.Actual == ""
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
		PutSchedule: api.PutSchedule{Cron: x.Cron, Zone: x.Zone, JitterMs: x.JitterMs, ReconciliationOptions: api.ReconciliationOptions{Mode: string(x.Mode), Range: apiview.Range(x.ReconciliationOptions), Orphans: x.Orphans,
			FillMissing: x.Fill, Cap: &limit, CapPercent: &percent, ConfirmDelayMs: x.ConfirmMs, Rate: x.RateMax}}}
	if apiview.IsSample(x.ReconciliationOptions) {
		out.Sample = float64(x.SamplePPM) / apiview.WholePPM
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
