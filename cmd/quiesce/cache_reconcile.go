package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	historyShown     = 20 // reconciliations that ls prints without --all
	differencesShown = 10 // differences that are printed at the end of a reconciliation
)

func (c *cli) reconciliationCommand() *cobra.Command {
	cmd := group("reconciliation", "Compare tables with their cache, and repair differences", c.reconcileRun(),
		c.reconcileWatch(), c.reconcileLs(), c.reconcileShow(), c.reconcileDifferences(),
		c.reconcileApprove(), c.reconcileKeep(), c.reconcileWish("pause", "Pause a reconciliation",
			"reconciliation %s is paused; quiesce reconciliation resume %[1]s continues it"),
		c.reconcileWish("resume", "Resume a paused reconciliation", "reconciliation %s continues"),
		c.reconcileWish("cancel", "Cancel a reconciliation; repairs that it has enqueued are still delivered",
			"reconciliation %s is cancelled"),
		c.scheduleCommand(), c.reconcileOnce())
	cmd.Aliases = []string{"reconcile"}
	return cmd
}

// reconciliationFlags has the options of a reconciliation as flags.
type reconciliationFlags struct {
	mode              string
	repair            bool
	from, to          string
	sample            float64
	orphans           bool
	fillMissing       bool
	limit, capPercent uint64
	confirm           time.Duration
	rate              uint64
}

func (f *reconciliationFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.mode, "mode", api.ReconciliationDryRun,
		"dry_run: only report; invalidate: remove keys that differ; rewrite: write them again")
	flags.BoolVar(&f.repair, "repair", false, "the same as --mode rewrite")
	f.addScope(cmd)
	flags.BoolVar(&f.fillMissing, "fill-missing", false, "with rewrite: also write rows that are not cached")
	flags.Uint64Var(&f.limit, "cap", api.ReconciliationCapDefault,
		"maximum number of repairs without approval (default 1000, or 1% of the rows if that is more)")
	flags.Lookup("cap").DefValue = "0" // the description explains the default
	flags.Uint64Var(&f.capPercent, "cap-percent", api.ReconciliationCapPercentDefault,
		"maximum repairs without approval, as a percentage of the rows compared so far")
	flags.DurationVar(&f.confirm, "confirm", api.ReconciliationConfirmDefaultMs*time.Millisecond,
		"report a difference only if it lasts this long")
}

// addScope adds the flags for what is compared, and how fast.
func (f *reconciliationFlags) addScope(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.from, "from", "", "first primary key to compare; its parts separated by commas, or a JSON array")
	flags.StringVar(&f.to, "to", "", "primary key to stop before")
	flags.Float64Var(&f.sample, "sample", 0, "compare only this share of the rows, chosen at random, such as 0.01")
	flags.BoolVar(&f.orphans, "orphans", false, "also look for keys without a row")
	flags.Uint64Var(&f.rate, "rate", 0, "maximum rows per second (default as many as the load allows)")
}

func (f *reconciliationFlags) options(cmd *cobra.Command) (api.ReconciliationOptions, error) {
	out := api.ReconciliationOptions{Mode: f.mode, Sample: f.sample, Orphans: f.orphans, FillMissing: f.fillMissing, Rate: f.rate, ConfirmDelayMs: uint64(f.confirm.Milliseconds())}
	if f.repair {
		if cmd.Flags().Changed("mode") && f.mode != api.ReconciliationRewrite {
			return out, usage("--repair means --mode rewrite: give one of them")
		}
		out.Mode = api.ReconciliationRewrite
	}
	if f.confirm < time.Millisecond {
		return out, usage("--confirm must be a millisecond or more")
	}
	if cmd.Flags().Changed("cap") {
		out.Cap = &f.limit
	}
	if cmd.Flags().Changed("cap-percent") {
		out.CapPercent = &f.capPercent
	}
	if f.from != "" || f.to != "" {
		out.Range = &api.ReconciliationRange{From: keyPartsIf(f.from), To: keyPartsIf(f.to)}
	}
	return out, nil
}

func keyPartsIf(key string) []json.RawMessage {
	if key == "" {
		return nil
	}
	return keyParts(key)
}

func (c *cli) reconcileRun() *cobra.Command {
	var f reconciliationFlags
	var noWait, asJSON bool
	cmd := &cobra.Command{
		Use:   "run CACHE",
		Short: "Compare a cache with its table",
		Long: `Compare a cache with its table, row by row, while both are in use. Without --repair or --mode nothing
is changed.

The reconciliation runs in the cluster. Ctrl-C ends only this command.

Exit codes: 0 nothing differs, 65 rows differ or the reconciliation awaits approval, 75 not over yet, 77 failed,
78 cancelled.`,
		Example: `  quiesce reconciliation run orders
  quiesce reconciliation run orders --sample 0.01
  quiesce reconciliation run orders --repair --cap 500
  quiesce reconciliation run orders --mode rewrite --fill-missing`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := f.options(cmd)
			if err != nil {
				return err
			}
			c.asJSON(asJSON)
			ask := api.StartReconciliation{Mapping: args[0], ReconciliationOptions: options}
			return c.startReconciliation(cmd.Context(), "/v1/reconciliations", ask, noWait)
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "start it, and return without waiting for the result")
	cmd.Flags().BoolVar(&asJSON, "json", false, "the same as -o json")
	return cmd
}

// startReconciliation sends a request that starts a reconciliation, and follows it unless noWait is set.
func (c *cli) startReconciliation(ctx context.Context, path string, ask any, noWait bool) error {
	var started api.ReconciliationStarted
	if err := c.post(ctx, path, ask, &started); err != nil {
		return err
	}
	if noWait {
		return c.show(started, func(w io.Writer) {
			fmt.Fprintf(w, "reconciliation %d has started; quiesce reconciliation watch %[1]d follows it\n", started.ID)
		})
	}
	return c.watchReconciliation(ctx, fmt.Sprint(started.ID))
}

func (c *cli) asJSON(wanted bool) {
	if wanted {
		c.format = formatJSON
	}
}

func reconciliationPath(id string) (string, error) { return numberedPath("/v1/reconciliations/", id) }

// reconcileWish returns one of the short commands about a reconciliation.
func (c *cli) reconcileWish(verb, short, done string) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " ID",
		Short: short,
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := reconciliationPath(args[0])
			if err != nil {
				return err
			}
			if err := c.post(cmd.Context(), path+"/"+verb, nil, nil); err != nil {
				return err
			}
			return c.done(done, args[0])
		},
	}
}

func (c *cli) reconcileApprove() *cobra.Command {
	var limit uint64
	var all bool
	approve := func(ctx context.Context, id string) error {
		path, err := reconciliationPath(id)
		if err != nil {
			return err
		}
		return c.post(ctx, path+"/approve", api.ApproveReconciliation{Limit: limit}, nil)
	}
	cmd := &cobra.Command{
		Use:   "approve ID [--limit N]",
		Short: "Approve more repairs, or the removal of orphan keys",
		Args:  takes(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case all == (len(args) == 1):
				return usage("name one reconciliation, or pass --all; quiesce reconciliation ls lists them")
			case all:
				return c.approveAll(cmd.Context(), approve)
			}
			if err := approve(cmd.Context(), args[0]); err != nil {
				return err
			}
			return c.done("reconciliation %s continues; quiesce reconciliation watch %[1]s follows it", args[0])
		},
	}
	cmd.Flags().Uint64Var(&limit, "limit", 0,
		"maximum total of repairs, or of keys to remove (default as many repairs again, or all orphan keys that were found)")
	cmd.Flags().BoolVar(&all, "all", false, "approve every reconciliation that awaits approval, as after a restore of the database")
	return cmd
}

// approveAll approves each reconciliation that awaits approval, and prints what it has asked for.
func (c *cli) approveAll(ctx context.Context, approve func(ctx context.Context, id string) error) error {
	list, _, err := collect(ctx, c, "/v1/reconciliations", filter("state", api.ReconciliationAwaitingApproval), true,
		func(l *api.Reconciliations) (*api.Page, *[]api.Reconciliation) { return &l.Page, &l.Reconciliations })
	if err != nil {
		return err
	}
	approved := 0
	for _, p := range list.Reconciliations {
		err := approve(ctx, number(p.ID))
		if refusedWith(err, api.CodeNoApprovalNeeded) { // it was approved or cancelled meanwhile
			continue
		}
		if err != nil {
			return err
		}
		approved++
		c.say(fmt.Sprintf("approved reconciliation %d of %s: %s", p.ID, p.Mapping, p.Reason))
	}
	return c.done("reconciliations approved: %d; quiesce cache status shows when their caches are right", approved)
}

func (c *cli) reconcileLs() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "ls [CACHE]",
		Short: "List reconciliations, and whether differences increase",
		Args:  takes(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{}
			if len(args) > 0 {
				query.Set("mapping", args[0])
			}
			list, _, err := collect(cmd.Context(), c, "/v1/reconciliations", query, true, func(l *api.Reconciliations) (*api.Page, *[]api.Reconciliation) { return &l.Page, &l.Reconciliations })
			if err != nil {
				return err
			}
			oldestFirst := slices.Clone(list.Reconciliations) // a trend compares a reconciliation with the previous one
			slices.Reverse(oldestFirst)
			t := reconciliationTable(oldestFirst)
			slices.Reverse(t.rows)
			if hidden := len(list.Reconciliations) - historyShown; hidden > 0 && !all {
				t.rows, list.Reconciliations = t.rows[:historyShown], list.Reconciliations[:historyShown]
				c.hint(true)
			}
			return c.show(list, func(w io.Writer) { t.write(w) })
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all, not only the last ones")
	return cmd
}

func reconciliationTable(reconciliations []api.Reconciliation) *table {
	t := &table{head: []string{"RECONCILIATION", "CACHE", "MODE", "OF", "STATE", "ROWS", "DIFFERENCES", "TREND",
		"IN FLIGHT", "REPAIRED", "AGE", "WHY"}}
	before := map[string]api.Reconciliation{}
	for _, p := range reconciliations {
		scope := p.Mapping + " " + scopeOfReconciliation(p)
		trend := ""
		if last, known := before[scope]; known && p.State == api.ReconciliationDone {
			trend = trendOf(comparedDifferences(last), comparedDifferences(p))
		}
		if p.State == api.ReconciliationDone {
			before[scope] = p
		}
		t.add(number(p.ID), p.Mapping, words(p.Mode), scopeOfReconciliation(p), words(p.State), number(p.Counts.Rows), differencesCell(p), trend, number(p.Counts.InFlight), number(p.Counts.Repaired),
			span(p.AgeMs), cmp.Or(standsStill(p), p.Reason))
	}
	return t
}

// foundIn returns the number of all differences that a reconciliation found. Keys that it was asked to fill are not
// included.
func foundIn(p api.Reconciliation) uint64 {
	found := p.Counts.Differences - min(p.Filled, p.Counts.Missing, p.Counts.Differences)
	if p.Keys == nil {
		return found
	}
	return found + p.Keys.Orphan
}

// comparedDifferences leaves out the keys that were treated as stale because their values cannot be read.
func comparedDifferences(p api.Reconciliation) uint64 {
	found := foundIn(p)
	return found - min(found, p.UncheckedRows)
}

func differencesCell(p api.Reconciliation) string {
	if p.UncheckedKeys == 0 {
		return number(foundIn(p))
	}
	return fmt.Sprintf("%d (%d unchecked)", comparedDifferences(p), p.UncheckedKeys)
}

// trendOf describes the change between two reconciliations of the same rows.
func trendOf(before, now uint64) string {
	switch {
	case now > before:
		return fmt.Sprintf("grew by %d", now-before)
	case now < before:
		return fmt.Sprintf("shrank by %d", before-now)
	}
	return "as before"
}

// scopeOfReconciliation describes which rows a reconciliation compares.
func scopeOfReconciliation(p api.Reconciliation) string {
	scope := "all rows"
	if r := p.Range; r != nil {
		scope = "rows"
		if len(r.From) > 0 {
			scope += " from " + rawKey(r.From)
		}
		if len(r.To) > 0 {
			scope += " to " + rawKey(r.To)
		}
	}
	if p.Sample > 0 {
		scope += fmt.Sprintf(", %v%% of them", 100*p.Sample)
	}
	if p.Orphans {
		scope += ", all keys"
	}
	return scope
}

func rawKey(parts []json.RawMessage) string {
	texts := make([]string, len(parts))
	for i, part := range parts {
		if json.Unmarshal(part, &texts[i]) != nil {
			texts[i] = string(part)
		}
	}
	return keyText(texts)
}

// reconciliationReport is the JSON or YAML output for a reconciliation.
type reconciliationReport struct {
	Reconciliation api.Reconciliation `json:"reconciliation"`
	Differences    []api.Difference   `json:"differences"`
}

func (c *cli) reportOf(ctx context.Context, id string) (reconciliationReport, error) {
	var out reconciliationReport
	path, err := reconciliationPath(id)
	if err != nil {
		return out, err
	}
	if err := c.call(ctx, http.MethodGet, path, nil, &out.Reconciliation); err != nil {
		return out, err
	}

	var found api.Differences
	err = c.call(ctx, http.MethodGet, path+"/differences", nil, &found)
	out.Differences = found.Differences
	return out, err
}

func (c *cli) reconcileShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show a reconciliation, its result and the first differences",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := c.reportOf(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return c.show(report, func(w io.Writer) {
				writeReconciliation(w, report.Reconciliation)
				writeFound(w, report, differencesShown)
				writeNotComparable(w, report.Reconciliation.NotComparable)
			})
		},
	}
}

func (c *cli) scheduleCommand() *cobra.Command {
	return group("schedule", "Run reconciliations on a schedule", c.scheduleLs(), c.scheduleShow(), c.scheduleSet(),
		c.scheduleRm())
}

func schedulePath(mapping string) string {
	return "/v1/mappings/" + url.PathEscape(mapping) + "/schedule"
}

func (c *cli) scheduleLs() *cobra.Command {
	return ls(c, listing{short: "List schedules", path: "/v1/schedules"},
		func(l *api.Schedules) (*api.Page, *[]api.Schedule) { return &l.Page, &l.Schedules },
		func(w io.Writer, schedules []api.Schedule) {
			t := &table{head: []string{"CACHE", "CRON", "ZONE", "WINDOW", "MODE", "NEXT", "LAST RECONCILIATION",
				"SKIPPED"}}
			for _, s := range schedules {
				next := "never"
				if len(s.Next) > 0 {
					next = s.Next[0]
				}
				t.add(s.Mapping, s.Cron, orUTC(s.Zone), windowText(s.Window), words(s.Mode), next, numberIf(s.LastReconciliation), number(s.Skipped))
			}
			t.write(w)
		})
}

func orUTC(zone string) string {
	if zone == "" {
		return "UTC"
	}
	return zone
}

func windowText(w *api.ReconciliationWindow) string {
	if w == nil {
		return "all day"
	}
	return w.From + "-" + w.To
}

func numberIf(n uint64) string {
	if n == 0 {
		return ""
	}
	return number(n)
}

func (c *cli) scheduleShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show CACHE",
		Short: "Show the schedule of a cache, and when it runs next",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var s api.Schedule
			if err := c.call(cmd.Context(), http.MethodGet, schedulePath(args[0]), nil, &s); err != nil {
				return err
			}
			return c.show(s, func(w io.Writer) { writeSchedule(w, s) })
		},
	}
}

func writeSchedule(w io.Writer, s api.Schedule) {
	about := &table{}
	about.add("cache", s.Mapping)
	about.add("cron", s.Cron+" "+orUTC(s.Zone))
	about.add("window", windowText(s.Window))
	about.add("mode", words(s.Mode))
	about.add("looks at", scopeOfReconciliation(api.Reconciliation{Range: s.Range, Sample: s.Sample, Orphans: s.Orphans}))
	if s.JitterMs > 0 {
		about.add("jitter", "up to "+span(s.JitterMs))
	}
	about.add("next", orDash(strings.Join(s.Next, ", ")))
	if s.LastSlot != "" {
		about.add("last slot", s.LastSlot)
	}
	if s.LastReconciliation > 0 {
		about.add("last reconciliation", number(s.LastReconciliation))
	}
	about.add("skipped", fmt.Sprintf("%d, because the reconciliation before was not over", s.Skipped))
	about.write(w)
}

func (c *cli) scheduleSet() *cobra.Command {
	var f reconciliationFlags
	var cron, zone, window string
	var jitter time.Duration
	cmd := &cobra.Command{
		Use:   "set CACHE --cron '30 2 * * *'",
		Short: "Create or replace the schedule of a cache",
		Example: `  quiesce reconciliation schedule set orders --cron '30 2 * * *' --zone Europe/Berlin
  quiesce reconciliation schedule set orders --cron @hourly --sample 0.01 --jitter 5m
  quiesce reconciliation schedule set orders --cron '0 * * * *' --window 22:00-06:00 --repair`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := f.options(cmd)
			if err != nil {
				return err
			}
			put := api.PutSchedule{Cron: cron, Zone: zone, JitterMs: uint64(max(jitter, 0).Milliseconds()), ReconciliationOptions: options}
			if window != "" {
				from, to, found := strings.Cut(window, "-")
				if !found {
					return usage("--window must be two times of day, such as 22:00-06:00")
				}
				put.Window = &api.ReconciliationWindow{From: from, To: to}
			}
			if cron == "" {
				return usage("set needs --cron, such as '30 2 * * *' or @daily")
			}
			if err := c.call(cmd.Context(), http.MethodPut, schedulePath(args[0]), put, nil); err != nil {
				return err
			}
			var s api.Schedule
			if err := c.call(cmd.Context(), http.MethodGet, schedulePath(args[0]), nil, &s); err != nil {
				return err
			}
			return c.show(s, func(w io.Writer) { writeSchedule(w, s) })
		},
	}
	f.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&cron, "cron", "", "five fields (minute hour day month weekday), or @hourly, @daily, @weekly, @monthly")
	flags.StringVar(&zone, "zone", "", "time zone of the expression and the window, such as Europe/Berlin (default UTC)")
	flags.StringVar(&window, "window", "",
		"time of day when reconciliations may run, such as 22:00-06:00; outside of it they pause")
	flags.DurationVar(&jitter, "jitter", 0, "start up to this much later, so that not all caches start at once")
	return cmd
}

func (c *cli) scheduleRm() *cobra.Command {
	return &cobra.Command{
		Use:   "rm CACHE",
		Short: "Remove a schedule; a running reconciliation continues",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.call(cmd.Context(), http.MethodDelete, schedulePath(args[0]), nil, nil); err != nil {
				return err
			}
			return c.done("the schedule of %s is removed", args[0])
		},
	}
}
