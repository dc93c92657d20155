package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// cacheAsked has the flags of cache add.
type cacheAsked struct {
	dsn, file                                          string
	table, source, target, key, format, way            string
	escape, mode, zone                                 string
	columns, exclude, embed, renamed, keys             []string
	prefixes, skipTables, ignoreChanges, parents, keep []string
	ttl                                                time.Duration
	ownsPrefix, noSchedule, dryRun, force, typed       bool
	overwrite, noRefill, adopt, takeOver, yes          bool
	literalPrefixes, confirmKeyForm, acceptSpellings   bool

	given func(flag string) bool
}

const (
	takeOverUsage   = "use these keys although a cache of another cluster has claimed them; that cache stops writing them"
	sourcesUsage    = "MySQL server, see quiesce source ls, or several that have shards, separated by commas (default the only one)"
	skipTablesUsage = "tables that match the pattern but are no shards, separated by commas; each may have a star"
)

func (c *cli) cacheAdd() *cobra.Command {
	var asked cacheAsked
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Cache a table: follow its changes, and copy its rows to Redis",
		Long: `Copy a MySQL table to Redis, and keep it in sync. Before it changes anything, the command checks the privileges,
the free memory of Redis, and the keys that are already there. Then it takes three steps:

  1. It creates the cache NAME, which turns each row into one Redis key, and schedules a daily reconciliation.
  2. It sets up change data capture: from the binary log if the source has an account for that, otherwise by triggers.
  3. It waits while the leader copies the existing rows to Redis. This backfill continues if you interrupt the command.

If a step fails, fix the problem that it reports and run the command again. If the cache already exists, only the
settings that you pass as flags are changed. For example, --way switches between triggers and the binary log.
After a migration that changes the format of the values, it shows one before and after, and asks if it runs at a terminal.

By default the table is called NAME, the keys are NAME:{primary key}, and a value is a JSON object with all
columns, except for those that look secret, such as password_hash. --columns '*,password_hash' adds such a column.
For anything else write a mapping file, see docs/mappings.md, and pass it with -f.
If your application fills a cache itself, use quiesce cache adopt instead.

Triggers need a MySQL account: quiesce source tables prints one. Its DSN comes from --mysql, from
$` + envDSN + ` or from the terminal. It is neither stored nor shown.`,
		Example: `  quiesce cache add orders
  quiesce cache add orders --embed order_items
  quiesce cache add articles --parent users --columns users.name
  quiesce cache add users --key 'user:{email}' --exclude salary --dry-run
  quiesce cache add orders --key 'order:{id}' --columns id,status,total --ttl 24h
  quiesce cache add users --table 'tenant_*.users' --key 't:{shard}:user:{id}'`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			asked.given = cmd.Flags().Changed
			a := &addition{cli: c, asked: asked, schemas: openSchemas{}}
			defer a.schemas.close()
			return a.run(cmd.Context(), args[0])
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&asked.dsn, "mysql", "", "user:password@tcp(host:port)/database ($"+envDSN+")")
	flags.StringVarP(&asked.file, "file", "f", "", "file with the mapping, in YAML or JSON, instead of the flags that describe it")
	flags.StringVar(&asked.table, "table", "", "the table, as TABLE or DATABASE.TABLE, or a pattern of shards such as 'orders_*' (default NAME)")
	flags.StringSliceVar(&asked.skipTables, "skip-tables", nil, skipTablesUsage)
	flags.StringVar(&asked.key, "key", "", "template of the keys, such as 'order:{id}' (default NAME:{primary key})")
	flags.StringVar(&asked.escape, "escape", "",
		"how to escape a separator inside a part of a key: percent (as in URLs) or none (default percent without --key)")
	flags.StringSliceVar(&asked.columns, "columns", nil, "columns to include in the value, separated by commas, or '*' (default all that do not look secret)")
	flags.StringSliceVar(&asked.exclude, "exclude", nil, "columns to leave out, separated by commas; write TABLE.COLUMN for another table")
	flags.StringArrayVar(&asked.embed, "embed", nil, "include the related rows of this table, joined by its foreign key or as TABLE:COLUMN; can be repeated")
	flags.StringArrayVar(&asked.parents, "parent", nil,
		"include the row of this table to which each row refers, by its foreign key or as [NAME=]TABLE:COLUMN; can be repeated")
	flags.StringVar(&asked.format, "encoding", string(mapping.JSON), "how a row is stored in Redis: json or hash")
	flags.StringVar(&asked.mode, "mode", "",
		"write_through (default), write_through_if_present to update only keys that exist, or invalidate to remove them")
	flags.BoolVar(&asked.typed, "typed", false, "write values that a typed model decodes: times in RFC 3339, TINYINT(1) as true or false, and bytes in base64")
	flags.StringVar(&asked.zone, "zone", "", "time zone of the DATETIME and DATE columns, such as Asia/Shanghai or +08:00 (default that in the source's address, or UTC)")
	flags.DurationVar(&asked.ttl, "ttl", 0, "time after which keys expire (default never)")
	flags.StringVar(&asked.source, "source", "", sourcesUsage)
	flags.StringVar(&asked.target, "target", "", "Redis server, see quiesce target ls (default the only one)")
	flags.StringVar(&asked.way, "way", "", "where changes come from: binlog, trigger, outbox if your application reports them, or direct if it does so after its commits")
	flags.BoolVar(&asked.ownsPrefix, "owns-prefix", false, "confirm that no other program uses keys that match the template (default: true for a write-through cache of JSON or hashes, if Redis has none yet)")
	flags.BoolVar(&asked.noSchedule, "no-schedule", false, "do not schedule a daily reconciliation")
	flags.BoolVar(&asked.noRefill, "no-refill", false, "do nothing if the cache is unchanged and was backfilled before, instead of comparing it again")
	flags.BoolVar(&asked.dryRun, "dry-run", false, "run the checks and show the plan, but change nothing")
	flags.BoolVar(&asked.force, "force", false, "start the backfill even if the rows seem too large for Redis; it still stops at 90% of maxmemory")
	flags.BoolVar(&asked.overwrite, "overwrite", false, "overwrite keys that Redis already has in another format, even though their readers may depend on it")
	flags.BoolVar(&asked.takeOver, "take-over", false, takeOverUsage)
	flags.StringArrayVar(&asked.keep, "keep", nil, keepUsage)
	flags.BoolVar(&asked.acceptSpellings, "accept-spellings", false, "in mode invalidate: "+acceptSpellingsUsage)
	flags.StringSliceVar(&asked.ignoreChanges, "ignore-changes", nil, "in mode invalidate: "+ignoreChangesUsage)
	flags.BoolVar(&asked.literalPrefixes, "literal-prefixes", false, literalPrefixesUsage)
	flags.BoolVar(&asked.yes, "yes", false, yesUsage)
	flags.BoolVar(&asked.confirmKeyForm, "confirm-key-form", false, "confirm that your application uses the form that a migration has given an adopted cache's keys")
	flags.StringArrayVar(&asked.renamed, "renamed", nil, "a column that was renamed, as OLD=NEW or TABLE.OLD=NEW; values keep the old name; can be repeated")
	return cmd
}

// addition is one run of cache add.
type addition struct {
	*cli
	asked cacheAsked
	entry *api.CacheRequest // of a file; nil for cache add

	schemas openSchemas // the caches of a file share them

	hidesRows   bool
	isDescribed bool // its plan was shown before a question

	name     string
	old      *mapping.Spec // nil for a new cache
	spec     mapping.Spec
	declared bool   // the cluster has the planned mapping
	earlier  uint64 // the cache's last reconciliation before this run
	over     uint64 // the last one that had ended before this run
	term     uint64 // of the leader, before this run changed anything
	plan     api.CachePlan
	schema   *mysql.Schema // nil unless triggers are created or dropped
	triggers mysql.TriggerPlan
	changes  mysql.TriggerChange

	declaredAt time.Time // when the cluster had the mapping, and the table its triggers
	written    *uint64   // the rows that its fill has written; nil unless that has succeeded
}

// openSchemas has the connections of the operator's accounts. Only caches that are not changed at the same time as others use it.
type openSchemas map[schemaLogin]*mysql.Schema

type schemaLogin struct{ source, dsn string }

// close ends the connections. Others may be opened afterwards.
func (s openSchemas) close() {
	for _, schema := range s {
		_ = schema.Close()
	}
	clear(s)
}

// step prints one line of the report of cache add or cache rm.
func (c *cli) step(name, format string, args ...any) {
	fmt.Fprintf(c.out, "%s%-9s %s\n", c.indent, name, plain(fmt.Sprintf(format, args...)))
}

func (a *addition) note(name, format string, args ...any) {
	a.plan.Notes = append(a.plan.Notes, api.CacheNote{Topic: name, Text: fmt.Sprintf(format, args...)})
}

func mappingPath(name string) string { return "/v1/mappings/" + url.PathEscape(name) }

func cachePath(name string) string { return "/v1/caches/" + url.PathEscape(name) }

func (a *addition) run(ctx context.Context, name string) error {
	if err := a.askForPlan(ctx, name); err != nil {
		return err
	}
	if err := a.requireOutbox(); err != nil {
		return err
	}
	if err := a.proveTriggers(ctx); err != nil {
		return err
	}
	if err := a.scanPrefixes(ctx, []*addition{a}); err != nil {
		return err
	}

	if a.asked.dryRun {
		a.describe()
		a.describeRest()
		fmt.Fprintln(a.out, "\nnothing was changed; run the same command without --dry-run to apply this plan")
		return nil
	}
	if a.asked.noRefill && !a.asked.takeOver && !a.asked.confirmKeyForm && a.isComplete(ctx) {
		a.step("cache", "%s is unchanged and was filled before; quiesce cache status %[1]s says whether it is in step", a.name)
		return nil
	}

	if err := a.askQuestions(); err != nil {
		return err
	}
	if err := inTurn(ctx, a.declare, a.awaitFill, a.dropFormerTriggers); err != nil {
		return err
	}
	return a.offerRepair(ctx, a.plan, a.asked.yes)
}

// requireOutbox refuses to start a cache on an outbox that does not exist, because the command would fail after the backfill. A cache
// that only invalidates keys has no backfill, so its plan only warns.
func (a *addition) requireOutbox() error {
	lacksOutbox := a.plan.Setup != nil && a.plan.Setup.NoOutbox
	hadWay := a.old != nil && a.old.Way == mapping.WayOutbox
	if !lacksOutbox || hadWay || a.asked.way == api.WayDirect || a.spec.Mode == mapping.Invalidate {
		return nil
	}
	return advise(fmt.Errorf("source %s has no outbox, so nothing was changed", a.spec.Source),
		"pass --way direct if your application only sends events after its commits, or set the outbox up: %s", mapping.OutboxCommand(a.spec.Source))
}

func inTurn(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// declare stores the mapping and creates its triggers. The former way reports changes until the new one does.
func (a *addition) declare(ctx context.Context) error {
	defer func() { a.declaredAt = time.Now() }()
	if a.old != nil && a.old.Way == mapping.WayBinlog {
		return inTurn(ctx, a.findLastOver, a.createTriggers, a.putCache)
	}
	return inTurn(ctx, a.findLastOver, a.putCache, a.createTriggers)
}

// isComplete reports whether the cache is as it was asked for: with this mapping, its triggers and a finished fill.
func (a *addition) isComplete(ctx context.Context) bool {
	sameTriggers := len(a.changes.Create)+len(a.changes.Drop) == 0
	if !reflect.DeepEqual(a.old, &a.spec) || !sameTriggers || a.plan.Fills || a.plan.Remembers {
		return false
	}
	var cache api.Cache
	return a.call(ctx, http.MethodGet, cachePath(a.name), nil, &cache) == nil && cache.Compared != nil
}

// nothingChanged adds to an error that nothing was changed.
func nothingChanged(err error) error {
	return advise(err, "nothing was changed; fix the problem and run the command again")
}

// askForPlan has the cluster plan the cache, and returns its first obstacle as an error.
func (a *addition) askForPlan(ctx context.Context, given string) (err error) {
	if a.name, err = cacheName(given); err != nil {
		return err
	}
	if a.old, err = a.declaredSpec(ctx, a.name); err != nil {
		return err
	}

	request, err := a.request(given)
	if err != nil {
		return err
	}
	if err := a.post(ctx, cachePath(a.name)+"/plan", request, &a.plan); err != nil {
		return err
	}

	if len(a.plan.Obstacles) > 0 {
		return obstacleError(a.plan.Obstacles)
	}
	return a.takeSpec()
}

func (a *addition) takeSpec() error {
	a.spec = mapping.Spec{}
	return json.Unmarshal(a.plan.Spec, &a.spec)
}

// request returns the flags as a request. given is what the user has called the cache.
func (a *addition) request(given string) (api.CacheRequest, error) {
	asked := a.asked
	r := api.CacheRequest{Source: asked.source, Target: asked.target, Way: asked.way, NoSchedule: asked.noSchedule,
		Escape: asked.escape, Force: asked.force, Overwrite: asked.overwrite, Refill: !asked.noRefill, Adopt: asked.adopt,
		TakeOver: asked.takeOver, SkipTables: asked.skipTables, Zone: asked.zone, Typed: asked.typed, Exclude: asked.exclude, Renamed: asked.renamed}

	if strings.Contains(r.Source, ",") {
		r.Sources = strings.Split(strings.ReplaceAll(r.Source, " ", ""), ",")
		r.Source = ""
	}
	if asked.given("skip-tables") && len(asked.skipTables) == 0 {
		r.SkipTables = []string{""}
	}
	r.LiteralPrefixes = asked.literalPrefixes
	r.ConfirmKeyForm = asked.confirmKeyForm
	r.Keep = asked.keep
	r.IgnoreChanges = asked.ignoreChanges
	if asked.given("ignore-changes") && len(asked.ignoreChanges) == 0 {
		r.IgnoreChanges = []string{""}
	}
	if asked.given("accept-spellings") {
		r.AcceptSpellings = &asked.acceptSpellings
	}
	if asked.given("owns-prefix") {
		r.OwnsPrefix = &asked.ownsPrefix
	}

	if asked.file != "" {
		for _, flag := range []string{"table", "key", "columns", "embed", "encoding", "ttl", "mode", "parent"} {
			if asked.given(flag) {
				return r, usage("--%s cannot be used with -f: write that into the file", flag)
			}
		}

		spec, lines, err := readSpecLines(asked.file)
		if err != nil {
			return r, err
		}

		if _, named := lines["owns_prefix"]; named && r.OwnsPrefix == nil { // its JSON leaves false out
			r.OwnsPrefix = new(spec.OwnsPrefix)
		}
		if spec.Table == "" && a.old == nil {
			spec.Table = given
		}

		r.Spec, err = namedSettings(spec, lines)
		return r, err
	}

	r.Table, r.Key, r.Keys, r.Mode = asked.table, asked.key, asked.keys, asked.mode
	r.Prefixes = asked.prefixes
	r.Columns, r.Embed = asked.columns, asked.embed
	r.Parents = asked.parents
	if asked.given("encoding") {
		r.Encoding = asked.format
	}

	if asked.ttl != 0 && asked.ttl < time.Second {
		return r, usage("--ttl must be at least 1s, or 0 for keys that never expire")
	}
	if asked.given("ttl") {
		r.TTLMs = new(asked.ttl.Milliseconds())
	}

	switch {
	case given == a.name || asked.table != "":
	case a.old == nil:
		r.Table = given
	case given != a.old.TableName().String():
		return r, usage("cache %s is of table %s: choose another name, as in quiesce cache add NAME --table %s",
			a.name, a.old.TableName(), argument(given))
	}
	return r, nil
}

func obstacleError(obstacles []api.CacheObstacle) error {
	var texts []string
	for _, o := range obstacles {
		texts = append(texts, o.Text)
	}
	err := errors.New(strings.Join(texts, "; "))
	if obstacles[0].Code == api.ObstacleInvalid {
		err = usage("%w", err)
	}
	if next := obstacles[0].Next; next != "" {
		return advise(err, "nothing was changed. %s", next)
	}
	return nothingChanged(err)
}

// openOwnSchema connects with the operator's account to the database that the nodes read.
func (a *addition) openOwnSchema(ctx context.Context) (err error) {
	login := schemaLogin{source: a.spec.Source, dsn: a.asked.dsn}
	if a.schema = a.schemas[login]; a.schema != nil {
		return nil
	}

	var all api.Sources
	if err := a.call(ctx, http.MethodGet, "/v1/sources", nil, &all); err != nil {
		return err
	}
	source, err := onlyServer("source", a.spec.Source, all.Sources)
	if err != nil {
		return err
	}

	if a.schema, err = a.openSchema(ctx, a.asked.dsn, source); err == nil {
		a.schemas[login] = a.schema
	}
	return err
}

// proveTriggers finds out which triggers have to be created or dropped, and that the operator's account can do that.
func (a *addition) proveTriggers(ctx context.Context) (err error) {
	if a.spec.Way != mapping.WayTrigger {
		return a.findFormerTriggers(ctx)
	}
	if err := a.openOwnSchema(ctx); err != nil {
		return err
	}
	if a.triggers, err = a.schema.PlanTriggers(ctx, mysql.TriggerSpecOf(a.name, a.spec)); err == nil {
		a.changes, err = a.schema.PrepareTriggers(ctx, a.triggers)
	}
	if err != nil {
		return nothingChanged(err)
	}
	if ancestors := a.triggers.Ancestors(); len(ancestors) > 0 {
		a.note("cascades", "triggers on %s report the rows that foreign keys change", strings.Join(ancestors, ", "))
	}
	if missed := a.triggers.Unreported(); missed != "" {
		a.note("warning", "%s", missed)
	}
	return nil
}

// findFormerTriggers finds the triggers of a cache that moves to another way. If it has moved already, they are looked
// for only with a DSN at hand: the last run may have ended before it dropped them.
func (a *addition) findFormerTriggers(ctx context.Context) (err error) {
	if a.old == nil || (!a.hasTriggers(ctx, a.name) && !a.hasDSN(a.asked.dsn)) {
		return nil
	}
	if err := a.openOwnSchema(ctx); err != nil {
		return err
	}
	if a.changes.Drop, err = a.schema.Triggers(ctx, a.name, a.old.Table); err != nil && a.hasTriggers(ctx, a.name) {
		return nothingChanged(err)
	}
	return nil
}

// hasTriggers reports whether the cluster expects triggers for a mapping, or has seen some. If the cluster refuses the status,
// the declared way decides.
func (c *cli) hasTriggers(ctx context.Context, name string) bool {
	var cache api.Cache
	if err := c.call(ctx, http.MethodGet, cachePath(name), nil, &cache); err == nil {
		return cache.Way == api.WayTrigger
	}
	spec, err := c.declaredSpec(ctx, name)
	return err != nil || (spec != nil && spec.Way == mapping.WayTrigger)
}

func (a *addition) describe() {
	if a.spec.Mode == mapping.Invalidate {
		a.describeAdoption()
	} else {
		key := summary{Key: a.spec.Key, Keys: a.spec.Keys}.key()
		a.step("cache", "each row of %s in %s becomes a key %s in %s", a.spec.TableName(), strings.Join(a.spec.AllSources(), ", "), key, a.spec.Target)
	}
	for _, note := range a.plan.Notes {
		a.step(note.Topic, "%s", note.Text)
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
		a.describeSize()
	}
	if a.plan.Schedules {
		a.step("schedule", "would compare and repair it daily")
	}
	if a.plan.Unschedules {
		a.step("schedule", "would no longer compare it daily")
	}
	a.showSample()
}

func (a *addition) describeSize() {
	setup := a.plan.Setup
	if a.plan.SchemaOnly {
		return
	}
	a.step("rows", "about %s, which would take %s more in Redis", thousands(setup.Rows), text.Size(setup.Bytes))
}

func (a *addition) showSample() {
	if s := a.plan.Sample; s != nil && len(s.Keys) > 0 && s.Value != "" && !a.hidesRows {
		a.step("such as", "%s = %s", s.Keys[0], cut(s.Value, 4*differenceWidth))
	}
}

func (a *addition) putCache(ctx context.Context) error {
	if err := a.put(ctx, a.asked.force); err != nil {
		return err
	}
	if a.entry != nil { // its plan was shown before
		return nil
	}
	a.describeOnce()
	if a.spec.Way == mapping.WayBinlog {
		a.step("binlog", "the leader follows the table in the binary log")
	}
	if a.plan.Schedules {
		a.step("schedule", "compares and repairs it daily from 02:00 UTC, %s rows a second; see quiesce reconciliation schedule",
			thousands(cacheplan.ScheduleRate))
	}
	return nil
}

// put declares the planned cache, unless somebody else has changed it since.
func (a *addition) put(ctx context.Context, force bool) error {
	before, err := a.reconciliationsAfter(ctx, 0)
	if err != nil {
		return err
	}
	if len(before) > 0 && !a.declared {
		a.earlier = before[0].ID
	}

	var put api.MappingVersion
	request := api.CacheRequest{Spec: a.plan.Spec, Revision: &a.plan.Revision, OwnsPrefix: &a.spec.OwnsPrefix,
		NoSchedule: a.asked.noSchedule, Force: force, Overwrite: a.asked.overwrite, Refill: true, Adopt: a.asked.adopt,
		TakeOver: a.asked.takeOver, Exclude: a.plan.Excluded, LiteralPrefixes: a.asked.literalPrefixes, ConfirmKeyForm: a.asked.confirmKeyForm}
	if a.entry != nil {
		request.Whole = true
		request.InvalidateExisting = a.plan.InvalidatesExisting
		request.File = a.entry.File
		request.NoRows = a.entry.NoRows
		request.Refill = a.declared
	}

	if err := a.call(ctx, http.MethodPut, cachePath(a.name), request, &put); err != nil {
		return err
	}
	a.plan.Revision, a.declared = put.Revision, true
	return nil
}

func (a *addition) createTriggers(ctx context.Context) error {
	if a.spec.Way != mapping.WayTrigger {
		return nil
	}
	err := a.schema.CreateOutboxTables(ctx)
	var made []string
	if err == nil {
		made, err = a.schema.ApplyTriggers(ctx, a.triggers)
	}
	switch {
	case err != nil:
		return advise(fmt.Errorf("changes of the table do not reach the cache yet: %w", err),
			"fix the problem and run the command again; quiesce cache rm %s undoes it", a.name)
	case len(made) == 0:
		a.step("triggers", "already there")
	default:
		a.step("triggers", "created %s", strings.Join(made, ", "))
		return a.refillIfEarly(ctx)
	}
	return nil
}

// refillIfEarly asks for another fill if one began before the triggers were there. The leader waits for them only if its
// account may see them.
func (a *addition) refillIfEarly(ctx context.Context) error {
	if !a.declared {
		return nil
	}
	begun, err := a.reconciliationsAfter(ctx, a.earlier)
	if err != nil || len(begun) == 0 {
		return err
	}
	return a.put(ctx, true)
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
