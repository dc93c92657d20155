package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// cacheAsked has the flags of cache add.
type cacheAsked struct {
	dsn, file                               string
	table, source, target, key, format, way string
	columns, exclude, embed, renamed        []string
	ttl                                     time.Duration
	ownsPrefix, noSchedule, dryRun, force   bool
	overwrite                               bool

	given func(flag string) bool
}

func (c *cli) cacheAdd() *cobra.Command {
	var asked cacheAsked
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Cache a table: create the mapping, follow its changes, and fill the cache",
		Long: `Cache a table. Privileges, free memory and the keys that Redis has already are checked before anything is
changed. Then:

  1. Create the mapping NAME: each row of the table becomes one Redis key. Schedule a daily reconciliation.
  2. Follow its changes: in the binary log if the source has an account for it, otherwise by triggers.
  3. Write the present rows to Redis.

If a step fails, correct what it reports and run the command again. For a cache that exists, it changes only what
the flags name: --way moves it between triggers and the binary log.

By default the table is called NAME, the keys are NAME:{primary key}, and a value is a JSON object with all
columns. For anything else write a mapping file, see docs/mappings.md, and pass it with -f.

Triggers need a MySQL account: quiesce source tables prints one. Its DSN comes from --mysql, from
$` + envDSN + ` or from the terminal. It is neither stored nor shown.`,
		Example: `  quiesce cache add orders
  quiesce cache add orders --embed order_items
  quiesce cache add users --key 'user:{email}' --exclude password --dry-run
  quiesce cache add orders --key 'order:{id}' --columns id,status,total --ttl 24h`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			asked.given = cmd.Flags().Changed
			a := &addition{cli: c, asked: asked}
			defer a.close()
			return a.run(cmd.Context(), args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&asked.dsn, "mysql", "", "user:password@tcp(host:port)/database ($"+envDSN+")")
	flags.StringVarP(&asked.file, "file", "f", "", "file with the mapping, in YAML or JSON, instead of the flags that describe it")
	flags.StringVar(&asked.table, "table", "", "name of the table (default NAME)")
	flags.StringVar(&asked.key, "key", "", "template of the keys, such as 'order:{id}' (default NAME:{primary key})")
	flags.StringSliceVar(&asked.columns, "columns", nil, "columns of the value, separated by commas, or '*' (default all)")
	flags.StringSliceVar(&asked.exclude, "exclude", nil, "columns to leave out, separated by commas; of an embedded table as TABLE.COLUMN")
	flags.StringArrayVar(&asked.embed, "embed", nil, "table whose rows the value includes: by its foreign key, or as TABLE:COLUMN; can be repeated")
	flags.StringVar(&asked.format, "encoding", string(mapping.JSON), "json or hash")
	flags.DurationVar(&asked.ttl, "ttl", 0, "time after which keys expire (default never)")
	flags.StringVar(&asked.source, "source", "", "MySQL server, see quiesce source ls (default the only one)")
	flags.StringVar(&asked.target, "target", "", "Redis server, see quiesce target ls (default the only one)")
	flags.StringVar(&asked.way, "way", "", "how changes arrive: binlog, trigger, or outbox if your application reports them")
	flags.BoolVar(&asked.ownsPrefix, "owns-prefix", false, "no other program has keys of this form (default: if Redis has none yet)")
	flags.BoolVar(&asked.noSchedule, "no-schedule", false, "schedule no reconciliation")
	flags.BoolVar(&asked.dryRun, "dry-run", false, "check, and say what would be done")
	flags.BoolVar(&asked.force, "force", false, "fill although the rows seem too large for Redis; the fill still ends at 90 % of maxmemory")
	flags.BoolVar(&asked.overwrite, "overwrite", false, "go on although Redis has these keys in another form, which their readers may need")
	flags.StringArrayVar(&asked.renamed, "renamed", nil, "a column has another name now, as OLD=NEW or TABLE.OLD=NEW; values keep the old one; can be repeated")
	return cmd
}

// addition is one run of cache add.
type addition struct {
	*cli
	asked cacheAsked

	name    string
	old     *mapping.Spec // nil for a new cache
	spec    mapping.Spec
	source  api.Server
	check   api.MappingCheck
	notes   [][2]string   // printed with the mapping
	schema  *mysql.Schema // nil unless triggers are created or dropped
	plan    mysql.TriggerPlan
	changes mysql.TriggerChange
}

func (a *addition) close() {
	if a.schema != nil {
		_ = a.schema.Close()
	}
}

// step prints one line of the report of cache add or cache rm.
func (c *cli) step(name, format string, args ...any) {
	fmt.Fprintf(c.out, "%-9s %s\n", name, plain(fmt.Sprintf(format, args...)))
}

func (a *addition) note(name, format string, args ...any) {
	a.notes = append(a.notes, [2]string{name, fmt.Sprintf(format, args...)})
}

func mappingPath(name string) string { return "/v1/mappings/" + url.PathEscape(name) }

func (a *addition) run(ctx context.Context, name string) error {
	if err := a.draft(ctx, name); err != nil {
		return err
	}
	for _, prove := range []func(context.Context) error{a.proveCluster, a.spareExisting, a.proveTriggers, a.claimPrefix} {
		if err := prove(ctx); err != nil {
			return err
		}
	}
	if a.asked.dryRun {
		a.describe()
		a.describeRest()
		return nil
	}
	// The former way reports changes until the new one does.
	steps := []func(context.Context) error{a.putMapping, a.createTriggers, a.fill, a.dropFormerTriggers}
	if a.old != nil && a.old.Way == mapping.WayBinlog {
		steps[0], steps[1] = steps[1], steps[0]
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// nothingChanged adds to an error that nothing was changed.
func nothingChanged(err error) error {
	return advise(err, "nothing was changed; mend that, and run the command again")
}

// proveCluster asks the cluster whether the mapping fits its table, and whether its accounts and Redis' memory suffice.
func (a *addition) proveCluster(ctx context.Context) error {
	if err := a.post(ctx, mappingPath(a.name)+"/check", a.spec, &a.check); err != nil {
		return err
	}
	var obstacles []string
	for _, f := range a.check.Findings {
		switch {
		case f.Level == string(mysql.LevelError):
			obstacles = append(obstacles, strings.TrimPrefix(f.Field+": "+f.Reason, ": "))
		case f.Level == string(mysql.LevelWarning) && (a.old == nil || f.Field != "table"): // this run mends those
			a.note("warning", "%s: %s", f.Field, f.Reason)
		}
	}
	setup := a.check.Setup
	if setup != nil {
		obstacles = append(obstacles, setup.Obstacles...)
	}
	switch {
	case !a.check.OK:
		return nothingChanged(usage("%s", strings.Join(obstacles, "; ")))
	case len(obstacles) > 0:
		return nothingChanged(errors.New(strings.Join(obstacles, "; ")))
	case setup == nil:
		return errors.New("the nodes are older than this program: upgrade them first")
	case setup.FreeBytes != nil && setup.Bytes > *setup.FreeBytes && !a.asked.force:
		return advise(fmt.Errorf("about %s rows would take %s in Redis, which has %s free", thousands(setup.Rows), mebibytes(setup.Bytes), mebibytes(*setup.FreeBytes)),
			"nothing was changed; raise maxmemory, cache fewer --columns, or let readers fill the cache: mode write_through_if_present in docs/mappings.md")
	}
	return nil
}

func mebibytes(n uint64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }

// proveTriggers finds out which triggers have to be created or dropped, and that the operator's account can do that.
func (a *addition) proveTriggers(ctx context.Context) (err error) {
	if a.spec.Way != mapping.WayTrigger {
		return a.findFormerTriggers(ctx)
	}
	if a.schema, err = a.openSchema(ctx, a.asked.dsn, a.source); err != nil {
		return err
	}
	if a.plan, err = a.schema.PlanTriggers(ctx, mysql.TriggerSpecOf(a.name, a.spec)); err == nil {
		a.changes, err = a.schema.PrepareTriggers(ctx, a.plan)
	}
	if err != nil {
		return nothingChanged(err)
	}
	if ancestors := a.plan.Ancestors(); len(ancestors) > 0 {
		a.note("cascades", "triggers on %s report the rows that foreign keys change", strings.Join(ancestors, ", "))
	}
	if missed := a.plan.Unreported(); missed != "" {
		a.note("warning", "%s", missed)
	}
	return nil
}

// findFormerTriggers finds the triggers of a cache that moves to another way. If it has moved already, they are looked
// for only with a DSN at hand: the last run may have ended before it dropped them.
func (a *addition) findFormerTriggers(ctx context.Context) (err error) {
	if a.old == nil || !a.hasTriggers(ctx, a.name) && !a.hasDSN(a.asked.dsn) {
		return nil
	}
	if a.schema, err = a.openSchema(ctx, a.asked.dsn, a.source); err != nil {
		return err
	}
	if a.changes.Drop, err = a.schema.Triggers(ctx, a.name, a.old.Table); err != nil && a.hasTriggers(ctx, a.name) {
		return nothingChanged(err)
	}
	return nil
}

// hasTriggers reports whether the cluster expects triggers for a mapping, or has seen some.
func (c *cli) hasTriggers(ctx context.Context, name string) bool {
	var cache api.Cache
	return c.call(ctx, http.MethodGet, "/v1/caches/"+url.PathEscape(name), nil, &cache) == nil && cache.Way == api.WayTrigger
}

func (a *addition) describe() {
	key := summary{Key: a.spec.Key, Keys: a.spec.Keys}.key()
	a.step("mapping", "each row of %s in %s becomes a key %s in %s", a.spec.Table, a.spec.Source, key, a.spec.Target)
	for _, change := range specChanges(a.old, a.spec) {
		a.step("changes", "%s", change)
	}
	if a.old != nil && formerKeys(a.name, *a.old, a.spec) != "" {
		a.step("changes", "%s", formerKeys(a.name, *a.old, a.spec))
	}
	for _, note := range a.notes {
		a.step(note[0], "%s", note[1])
	}
}

// describeRest prints what a dry run leaves undone.
func (a *addition) describeRest() {
	if len(a.changes.Create) > 0 {
		a.step("triggers", "would create %s", strings.Join(a.changes.Create, ", "))
	}
	if len(a.changes.Drop) > 0 {
		a.step("triggers", "would drop %s", strings.Join(a.changes.Drop, ", "))
	}
	if a.spec.Way == mapping.WayBinlog {
		a.step("binlog", "would follow the table in the binary log")
	}
	if a.spec.Mode == mapping.WriteThrough {
		a.step("rows", "about %s, which would take %s more in Redis", thousands(a.check.Setup.Rows), mebibytes(a.check.Setup.Bytes))
	}
	if a.schedules() {
		a.step("schedule", "would compare and repair it daily")
	}
	a.showSample()
	fmt.Fprintln(a.out, "\nnothing was changed; the same command without --dry-run does it")
}

func (a *addition) showSample() {
	if s := a.check.Sample; s != nil && len(s.Keys) > 0 && s.Value != "" {
		a.step("such as", "%s = %s", s.Keys[0], cut(s.Value, 4*differenceWidth))
	}
}

func (a *addition) putMapping(ctx context.Context) error {
	if err := a.call(ctx, http.MethodPut, mappingPath(a.name), a.spec, nil); err != nil {
		return err
	}
	a.describe()
	if a.spec.Way == mapping.WayBinlog {
		a.step("binlog", "the leader follows the table in the binary log")
	}
	return a.schedule(ctx)
}

func (a *addition) createTriggers(ctx context.Context) error {
	if a.spec.Way != mapping.WayTrigger {
		return nil
	}
	err := a.schema.CreateOutboxTables(ctx)
	var made []string
	if err == nil {
		made, err = a.schema.ApplyTriggers(ctx, a.plan)
	}
	switch {
	case err != nil:
		return advise(fmt.Errorf("changes of the table do not reach the cache yet: %w", err),
			"mend that, and run the command again; quiesce cache rm %s undoes it", a.name)
	case len(made) == 0:
		a.step("triggers", "already there")
	default:
		a.step("triggers", "created %s", strings.Join(made, ", "))
	}
	return nil
}

func (a *addition) dropFormerTriggers(ctx context.Context) error {
	if a.spec.Way == mapping.WayTrigger || len(a.changes.Drop) == 0 {
		return nil
	}
	dropped, err := a.schema.DropTriggers(ctx, a.name)
	if err != nil {
		return advise(err, "the cache is right, but its triggers are still there: quiesce source triggers %s --drop", a.name)
	}
	a.step("triggers", "dropped %s", strings.Join(dropped, ", "))
	return nil
}

// claimPrefix makes a cache the owner of its keys' form, if Redis has no such key yet.
func (a *addition) claimPrefix(ctx context.Context) error {
	patterns := a.spec.KeyPatterns()
	switch {
	case a.asked.given("owns-prefix"):
		a.spec.OwnsPrefix = a.asked.ownsPrefix
		return nil
	case a.asked.file != "", a.old != nil && a.old.Target == a.spec.Target && slices.Equal(a.old.KeyPatterns(), patterns):
		return nil
	}
	found, err := a.runCleanup(ctx, api.NewCleanup{Target: a.spec.Target, Patterns: patterns, DryRun: true, Reason: "cache add " + a.name},
		func(x api.Cleanup) bool { return x.Matched > 0 })
	const without = "so keys of deleted rows are not looked for; if no other program has such keys, add --owns-prefix"
	switch a.spec.OwnsPrefix = err == nil && found.Matched == 0; {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		a.note("prefix", "it is unknown whether Redis has keys %s (%v), %s", patterns[0], err, without)
	case found.Matched > 0:
		a.note("prefix", "Redis has keys such as %s already, %s", strings.Join(found.Samples[:min(1, len(found.Samples))], ""), without)
	default:
		a.note("prefix", "Redis has no key %s, so this cache owns them", patterns[0])
	}
	return nil
}

// The schedule of a new cache: once a day, at a pace that a busy server does not notice.
const (
	scheduleCron   = "0 2 * * *"
	scheduleJitter = 3 * time.Hour
	scheduleRate   = 2_000
)

func (a *addition) schedules() bool {
	return a.old == nil && !a.asked.noSchedule && a.spec.Mode != mapping.Invalidate
}

// schedule creates the daily reconciliation of a new cache. An existing schedule changes only with owns_prefix.
func (a *addition) schedule(ctx context.Context) error {
	path := mappingPath(a.name) + "/schedule"
	var have api.Schedule
	err := a.call(ctx, http.MethodGet, path, nil, &have)
	want := have.PutSchedule
	switch {
	case refusedWith(err, api.CodeScheduleNotFound):
		if !a.schedules() {
			return nil
		}
		want = api.PutSchedule{Cron: scheduleCron, JitterMs: millis(scheduleJitter), ReconciliationOptions: api.ReconciliationOptions{Mode: api.ReconciliationRewrite, Rate: scheduleRate}}
	case err != nil || a.old == nil || a.old.OwnsPrefix == a.spec.OwnsPrefix || have.Range != nil || have.Sample != 0:
		return err
	}
	want.Orphans = a.spec.OwnsPrefix
	if err := a.call(ctx, http.MethodPut, path, want, nil); err != nil || have.Cron != "" {
		return err
	}
	a.step("schedule", "compares and repairs it daily from 02:00 UTC, %s rows a second; see quiesce reconciliation schedule", thousands(scheduleRate))
	return nil
}
