package main

import (
	"cmp"
	"context"
	"encoding/json"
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

// cacheFillMax limits the wait for the events of a fill. They are delivered even after it.
const cacheFillMax = 5 * time.Minute

func (c *cli) cacheCommand() *cobra.Command {
	return group("cache", "Cache a MySQL table in Redis, and keep it up to date", c.cacheAdd(), c.cacheStatus(), c.cacheWait())
}

// cacheAsked has the flags of cache add.
type cacheAsked struct {
	dsn, file                          string
	table, source, target, key, format string
	columns                            []string
	ttl                                time.Duration
}

func (c *cli) cacheAdd() *cobra.Command {
	var asked cacheAsked
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Cache a table: create the mapping and the triggers, and fill the cache",
		Long: `Cache a table in three steps:

  1. Create the mapping NAME: each row of the table becomes one Redis key.
  2. Create triggers on the table, which report each change.
  3. Write the present rows to Redis.

If a step fails, correct what it reports and run the command again.

By default the table is called NAME, the keys are NAME:{primary key}, and a value is a JSON object with all
columns. For anything else write a mapping file, see docs/mappings.md, and pass it with -f.

The MySQL account must be allowed to create tables and triggers. Its DSN comes from --mysql, from
$` + envDSN + ` or from the terminal. It is neither stored nor shown.`,
		Example: `  quiesce cache add orders
  quiesce cache add orders --key 'order:{id}' --columns id,status,total --ttl 24h`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return c.addCache(cmd.Context(), args[0], asked) },
	}
	flags := cmd.Flags()
	flags.StringVar(&asked.dsn, "mysql", "", "user:password@tcp(host:port)/database ($"+envDSN+")")
	flags.StringVarP(&asked.file, "file", "f", "",
		"file with the mapping, in YAML or JSON, instead of the other flags")
	flags.StringVar(&asked.table, "table", "", "name of the table (default NAME)")
	flags.StringVar(&asked.key, "key", "", "template of the keys, such as 'order:{id}' (default NAME:{primary key})")
	flags.StringSliceVar(&asked.columns, "columns", nil, "columns of the value, separated by commas (default all)")
	flags.StringVar(&asked.format, "encoding", string(mapping.JSON), "json or hash")
	flags.DurationVar(&asked.ttl, "ttl", 0, "time after which keys expire (default never)")
	flags.StringVar(&asked.source, "source", "", "MySQL server, see quiesce source ls (default the only one)")
	flags.StringVar(&asked.target, "target", "", "Redis server, see quiesce target ls (default the only one)")
	return cmd
}

func (c *cli) addCache(ctx context.Context, name string, asked cacheAsked) error {
	dsn, err := c.operatorDSN(asked.dsn)
	if err != nil {
		return err
	}
	schema, err := mysql.OpenSchema(mysql.Config{Name: "of this command", DSN: dsn})
	if err != nil {
		return usage("%w", err)
	}
	defer schema.Close()
	spec, err := c.cacheSpec(ctx, schema, name, asked)
	if err != nil {
		return err
	}
	var put api.MappingVersion
	if err := c.call(ctx, http.MethodPut, "/v1/mappings/"+url.PathEscape(name), spec, &put); err != nil {
		return err
	}
	say := func(step, format string, args ...any) {
		fmt.Fprintf(c.out, "%-9s %s\n", step, plain(fmt.Sprintf(format, args...)))
	}
	text, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	s := mappingSummary(text)
	say("mapping", "each row of %s in %s becomes a key %s in %s", s.Table, s.Source, s.key(), s.Target)
	unreported := c.reportChanges(ctx, schema, name, s.Source, say)
	if err := c.fillCache(ctx, name, say); err != nil {
		return err
	}
	return unreported
}

// cacheSpec returns the specification from the file, or one made from the flags and the table's columns.
func (c *cli) cacheSpec(ctx context.Context, schema *mysql.Schema, name string, asked cacheAsked) (any, error) {
	if asked.file != "" {
		return readSpec(asked.file)
	}
	var sources api.Sources
	var targets api.Targets
	if err := errors.Join(c.call(ctx, http.MethodGet, "/v1/sources", nil, &sources), c.call(ctx, http.MethodGet, "/v1/targets", nil, &targets)); err != nil {
		return nil, err
	}
	spec := mapping.Spec{Table: cmp.Or(asked.table, name), Key: asked.key, Mode: mapping.WriteThrough, Encoding: mapping.Encoding(asked.format), TTLMillis: asked.ttl.Milliseconds()}
	var err error
	if spec.Source, err = onlyServer("source", asked.source, sources.Sources); err != nil {
		return nil, err
	}
	if spec.Target, err = onlyServer("target", asked.target, targets.Targets); err != nil {
		return nil, err
	}
	columns, err := schema.Columns(ctx, spec.Table)
	if err != nil {
		return nil, err
	}
	spec.PrimaryKey = mapping.PrimaryKeyOf(columns)
	if len(spec.PrimaryKey) == 0 {
		return nil, usage("table %q has no primary key: a mapping needs one", spec.Table)
	}
	if spec.Key == "" {
		spec.Key = name + ":{" + strings.Join(spec.PrimaryKey, "}:{") + "}"
	}
	for _, column := range columns {
		if len(asked.columns) > 0 && !slices.Contains(asked.columns, column.Name) || len(asked.columns) == 0 && column.Kind == mapping.KindUnsupported {
			continue
		}
		add := mapping.ColumnSpec{Name: column.Name}
		if column.Kind == mapping.KindBinary {
			add.Binary = mapping.BinaryHex
		}
		spec.Columns = append(spec.Columns, add)
	}
	for _, wanted := range asked.columns {
		if !slices.ContainsFunc(columns, func(column mapping.Column) bool { return column.Name == wanted }) {
			return nil, usage("--columns: table %q has no column %q", spec.Table, wanted)
		}
	}
	return spec, nil
}

// onlyServer returns the requested server or, without a name, the only one that the nodes have.
func onlyServer(what, asked string, servers []api.Server) (string, error) {
	names := make([]string, len(servers))
	for i, p := range servers {
		names[i] = p.Name
	}
	switch {
	case len(names) == 0:
		return "", usage("the nodes have no %[1]s: add one under %[1]ss in their configuration, see docs/configuration.md", what)
	case asked != "" && !slices.Contains(names, asked):
		return "", usage("--%s: the nodes have no %s %q; they have %s", what, what, asked, strings.Join(names, ", "))
	case asked != "":
		return asked, nil
	case len(names) > 1:
		return "", usage("choose with --%s: the nodes have %s", what, strings.Join(names, ", "))
	}
	return names[0], nil
}

// reportChanges creates the triggers. If that fails, the cache is filled anyway, and the error says what remains to be
// done.
func (c *cli) reportChanges(ctx context.Context, schema *mysql.Schema, name, source string, say func(step, format string, args ...any)) error {
	spec, err := c.triggerSpec(ctx, name)
	if err != nil {
		return err
	}
	rollout, err := schema.PlanTriggers(ctx, spec)
	if err == nil {
		err = schema.CreateOutboxTables(ctx)
	}
	var made []string
	if err == nil {
		made, err = schema.ApplyTriggers(ctx, rollout)
	}
	if err != nil {
		return advise(&exitError{exitRefused, fmt.Errorf("changes of the table do not reach the cache yet: %w", err)},
			"mend that, then run quiesce source triggers %s --apply", argument(name))
	}
	if len(made) == 0 {
		say("triggers", "already there")
	} else {
		say("triggers", "created %s", strings.Join(made, ", "))
	}
	return c.needRelay(ctx, source)
}

// needRelay returns an error if no node relays what the triggers write.
func (c *cli) needRelay(ctx context.Context, source string) error {
	var stats api.OutboxStats
	if err := c.call(ctx, http.MethodGet, "/v1/outbox/stats", nil, &stats); err != nil {
		return err
	}
	if slices.ContainsFunc(stats.Relays, func(r api.Relay) bool { return r.Source == source }) {
		return nil
	}
	return advise(fmt.Errorf("no node reads the table quiesce_outbox of source %s, so changes wait there", source),
		"set sources.%s.outbox.dsn in the file of each node, and restart the nodes", source)
}

// fillCache writes the present rows of the table into the cache, and waits until they are there.
func (c *cli) fillCache(ctx context.Context, name string, say func(step, format string, args ...any)) error {
	var started api.ReconciliationStarted
	fill := api.StartReconciliation{Mapping: name, ReconciliationOptions: api.ReconciliationOptions{Mode: api.ReconciliationRewrite, FillMissing: true}}
	if err := c.post(ctx, "/v1/reconciliations", fill, &started); err != nil {
		return err
	}
	var last api.Reconciliation
	err := follow(ctx, c, fmt.Sprintf("/v1/reconciliations/%d", started.ID), c.say, func(p api.Reconciliation) (bool, error) {
		if g := p.Progress; g != nil && g.Waiting != waitConfirming && standsStill(p) != "" && standsStill(p) != standsStill(last) {
			c.say(standsStill(p))
		}
		last = p
		return !underWay(p), nil
	})
	if err != nil {
		return err
	}
	if last.State != api.ReconciliationDone {
		return reconciliationVerdict(last, theCache)
	}
	if err := c.awaitDelivery(ctx, name); err != nil {
		return err
	}
	say("rows", "%s of %s are in the cache, %s of them written now", thousands(last.Counts.Equal+last.Counts.Differences), thousands(last.Counts.Rows), thousands(last.Counts.Repaired))
	var check api.MappingCheck
	if err := c.post(ctx, "/v1/mappings/"+url.PathEscape(name)+"/check", nil, &check); err != nil {
		return err
	}
	if check.Sample != nil && len(check.Sample.Keys) > 0 {
		say("such as", "%s = %s", check.Sample.Keys[0], check.Sample.Value)
	}
	writeNotComparable(c.out, last.NotComparable)
	return nil
}

// awaitDelivery waits until no event of the mapping is pending.
func (c *cli) awaitDelivery(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, cacheFillMax)
	defer cancel()
	for {
		var m api.Mapping
		if err := c.call(ctx, http.MethodGet, "/v1/mappings/"+url.PathEscape(name), nil, &m); err != nil {
			return err
		}
		switch {
		case m.Dead > 0 && m.Pending == 0:
			return advise(fmt.Errorf("%d rows could not be written", m.Dead),
				"quiesce outbox dead ls --mapping %s says why", argument(name))
		case m.Pending == 0:
			return nil
		}
		if !waitFor(ctx, nil) {
			return advise(&exitError{exitNotInTime, fmt.Errorf("%d rows are not delivered yet", m.Pending)},
				"quiesce outbox stats shows what holds them up")
		}
	}
}
