package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/apiview"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
	"github.com/quiescehq/quiesce/reconcile"
)

const (
	envRedisPassword = "QUIESCE_REDIS_PASSWORD"
	onceConfirm      = 5 * time.Second // there is no information about pending changes, so a difference must last longer than most changes take
	oncePatience     = 30 * time.Second
	onceMapping      = "mapping" // name of the mapping if the file has none
	onceServer       = "once"    // name of source and target, unless the file has one
)

// onceAsked has the flags of reconciliation once.
type onceAsked struct {
	reconciliationFlags
	dsn, redis, redisUser, file, zone string
	columns                           []string
	exact, onlyReads                  bool
}

func (c *cli) reconcileOnce() *cobra.Command {
	var asked onceAsked
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "once --mysql DSN --redis HOST:PORT -f FILE",
		Short: "Compare a table with a cache, without a cluster; nothing is changed",
		Long: `Compare a table with a cache that your own programs fill. No cluster is needed, and both servers are only read.

The mapping file may leave out source and target, see docs/mappings.md. quiesce mapping guess writes a first
version.

Values are equal if they mean the same: true and 1, 10.5 and "10.50", 2024-03-31T02:30:00Z and a DATETIME.
Fields that the mapping does not name are ignored. See docs/reference.md. --exact compares bytes.

A difference counts if row and key have not changed, and still differ after --confirm. Choose a longer time than
your slowest program needs from its commit to its write into the cache.

Accounts: the DSN can also come from $` + envDSN + `, and the password of Redis from $` + envRedisPassword + `.
Other users can see arguments in the list of processes. The Redis user needs the keys, +@read, +@connection and
+time, and +info for --orphans. On a MySQL replica the account needs REPLICATION CLIENT (MariaDB: SLAVE MONITOR).

Exit codes: 0 all cached rows are equal, 65 rows differ or could not be compared, or --orphans has found a key
without a row, 66 nothing was compared, 75 rows changed meanwhile or the command was interrupted, 77 failed.`,
		Example: `  quiesce reconciliation once --mysql 'reader:secret@tcp(10.0.0.5:3306)/shop' --redis 10.0.0.6:6379 -f orders.yaml
  quiesce reconciliation once --mysql 'reader:secret@tcp(10.0.0.5:3306)/shop' --redis 10.0.0.6:6379 -f orders.yaml --sample 0.01 --json`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.asJSON(asJSON)
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			return c.compareOnce(ctx, asked)
		},
	}
	asked.addScope(cmd)
	flags := cmd.Flags()
	asked.addPlaces(cmd)
	flags.StringVarP(&asked.file, "file", "f", "", "file with the mapping, in YAML or JSON; - is standard input")
	flags.StringSliceVar(&asked.columns, "columns", nil,
		"compare only these columns of the mapping, separated by commas")
	flags.StringVar(&asked.zone, "zone", "",
		"time zone to assume for cached times that have none, such as Europe/Berlin (default UTC)")
	flags.BoolVar(&asked.exact, "exact", false, "compare values byte by byte, so that true and 1 differ")
	flags.DurationVar(&asked.confirm, "confirm", onceConfirm, "report a difference only if it lasts this long")
	flags.BoolVar(&asJSON, "json", false, "the same as -o json")
	return cmd
}

// addPlaces adds the flags for the addresses of MySQL and Redis.
func (a *onceAsked) addPlaces(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&a.dsn, "mysql", "", "user:password@tcp(host:port)/database ($"+envDSN+")")
	flags.StringVar(&a.redis, "redis", "", "host:port, redis://host:port/DB, rediss:// for TLS, or several host:port of a cluster, separated by commas")
	flags.StringVar(&a.redisUser, "redis-user", "", "user of Redis; its password comes from $"+envRedisPassword)
}

// onceServers has the source, the target and the mapping between them.
type onceServers struct {
	name    string
	spec    mapping.Spec
	columns []mapping.Column
	rule    *mapping.Mapping
	sample  []string // keys of one row
	forms   *forms.Rules
	source  *mysql.Source
	target  rediscache.Target
	redisDB int
}

// cache returns a name of the target for people.
func (p *onceServers) cache() string { return fmt.Sprintf("Redis database %d", p.redisDB) }

func (p *onceServers) close() error {
	var errs []error
	if p.source != nil {
		errs = append(errs, p.source.Close())
	}
	if p.target != nil {
		errs = append(errs, p.target.Close())
	}
	return errors.Join(errs...)
}

func (c *cli) compareOnce(ctx context.Context, asked onceAsked) error {
	var servers onceServers
	defer func() { _ = servers.close() }() // everything was read
	if err := c.openOnce(ctx, asked, &servers); err != nil {
		return err
	}
	options, err := servers.options(asked)
	if err != nil {
		return err
	}
	report, err := c.runOnce(ctx, &servers, options)
	if err != nil {
		return err
	}

	// Without a cluster, nothing shows that no deletion was missed. So a key without a row may be stale, whoever owns it.
	verdict := c.concludeReconciliation(report, servers.cache())
	if keys := report.Reconciliation.Keys; verdict == nil && keys != nil && keys.Kept > 0 {
		return advise(&exitError{exitDivergent, fmt.Errorf("found %s without a row", text.Count(keys.Kept, "key"))},
			"list the keys that are not cached rows under keep in the mapping file")
	}
	return verdict
}

// openOnce connects to both servers and checks that they can be compared. Its error says exactly what is wrong.
func (c *cli) openOnce(ctx context.Context, asked onceAsked, p *onceServers) (err error) {
	switch {
	case asked.file == "":
		return usage("once needs -f, the file with the mapping; quiesce mapping guess writes one")
	case asked.confirm < time.Millisecond:
		return usage("--confirm must be a millisecond or more")
	}
	if err := p.readSpec(asked.file); err != nil {
		return err
	}
	if asked.exact {
		p.expectOwnBytes()
	}
	if err := p.choose(asked.columns); err != nil {
		return err
	}
	if p.forms, err = asked.rules(); err != nil {
		return err
	}
	if err := c.connect(asked, p); err != nil {
		return err
	}
	if err := p.inspect(ctx); err != nil {
		return err
	}
	if err := c.takeZone(ctx, p); err != nil {
		return err
	}
	if _, err := p.source.Received(ctx); err != nil && !errors.Is(err, mysql.ErrBehind) { // a replica that is behind will catch up
		return &exitError{exitFailed, err}
	}
	return p.probe(ctx)
}

// takeZone sets the mapping's zone from the address in --mysql, as a node would. It does nothing if the mapping or --zone names a zone.
func (c *cli) takeZone(ctx context.Context, p *onceServers) error {
	if p.spec.Zone != "" || (p.forms != nil && p.forms.Zone != nil) {
		return nil
	}
	if p.spec.Mode == mapping.Invalidate {
		p.spec.Zone = mapping.ReadersZone(p.source.Zone())
	}
	if err := p.spec.TakeZone(p.source.Zone(), p.columns); err != nil {
		return usage("%w", err)
	}
	if p.spec.Zone == "" {
		return nil
	}

	c.say("DATETIME and DATE columns are taken as local times of " + p.spec.Zone + ", as --mysql says; " +
		"if the cache has them as UTC, write zone: UTC in the mapping file")
	return p.inspect(ctx)
}

// connect creates the clients for both servers, without connecting yet.
func (c *cli) connect(asked onceAsked, p *onceServers) (err error) {
	dsn := cmp.Or(asked.dsn, c.getenv(envDSN))
	switch {
	case dsn == "":
		return usage("a DSN is needed: --mysql, or $%s", envDSN)
	case asked.redis == "":
		return usage("the address of Redis is needed, such as --redis 127.0.0.1:6379")
	}
	if p.source, err = mysql.Open(mysql.Config{Name: p.spec.Source, DSN: dsn, Setting: "--mysql",
		DialTimeout: min(attemptMax, c.timeout), QueryTimeout: c.timeout, AnyServer: true}); err != nil {
		return usage("%w", err)
	}
	parsed, _ := mysql.ParseAddress(dsn) // Open has accepted it

	// The times that an application has cached are compared without a zone if the address has one such as Local.
	isZoneUnclear := !mapping.IsUTC(parsed.Zone) && mapping.ReadersZone(parsed.Zone) == ""
	if isZoneUnclear && p.spec.Mode == mapping.Invalidate {
		parsed.Ignored = append(parsed.Ignored, "its time zone")
	}
	c.noteIgnored("--mysql", parsed.Ignored)
	to, err := c.redisOf(asked, p.spec.Target)
	if err != nil {
		return err
	}
	p.redisDB = to.DB
	to.OnlyReads = asked.onlyReads
	if p.target, err = rediscache.Open(to); err != nil {
		return usage("%w", err)
	}
	return nil
}

func (p *onceServers) readSpec(file string) (err error) {
	if p.spec, err = readSpec(file); err != nil {
		return err
	}
	if p.spec.Sharded || len(p.spec.Sources) > 0 {
		return usage("%s is for several tables, and this command compares one; for a sharded cache use quiesce reconciliation run", file)
	}
	p.spec.Source, p.spec.Target = cmp.Or(p.spec.Source, onceServer), cmp.Or(p.spec.Target, onceServer)
	p.spec.Mode = cmp.Or(p.spec.Mode, mapping.WriteThrough)
	p.name = onceMapping
	if mapping.ValidName(p.spec.Table) {
		p.name = p.spec.Table
	}
	return nil
}

// expectOwnBytes turns a mapping that compares an application's values by their meaning, as one from mapping guess does, into one
// that would write them. Only such a mapping has exact bytes.
func (p *onceServers) expectOwnBytes() {
	if s := &p.spec; len(s.Compare) > 0 {
		s.Mode, s.Key, s.Keys, s.Compare = mapping.WriteIfPresent, "", s.Compare, nil
		s.Parents = nil
		if s.Fold == mapping.FoldBoth {
			s.Fold = mapping.FoldLower
		}
	}
}

// choose keeps only the given columns in the mapping. They may be named as in the table or as in the cache.
func (p *onceServers) choose(names []string) error {
	if len(names) == 0 {
		return nil
	}
	var chosen []mapping.ColumnSpec
	for _, name := range names {
		at := slices.IndexFunc(p.spec.Columns, func(c mapping.ColumnSpec) bool { return c.Name == name || c.Field() == name })
		if at < 0 {
			return usage("--columns: the mapping has no column %q", name)
		}
		chosen = append(chosen, p.spec.Columns[at])
	}
	p.spec.Columns = chosen
	return nil
}

// rules returns the rules for reading another program's values, or nil to compare exact bytes.
func (a onceAsked) rules() (*forms.Rules, error) {
	if a.exact {
		return nil, nil
	}
	if a.zone == "" {
		return &forms.Rules{}, nil
	}
	zone, err := time.LoadLocation(a.zone)
	if err != nil {
		return nil, usage("--zone: %w", err)
	}
	return &forms.Rules{Zone: zone}, nil
}

// redisOf parses the address. A cluster has several.
func (c *cli) redisOf(asked onceAsked, name string) (rediscache.Config, error) {
	parsed, err := address.ParseRedis(asked.redis, c.getenv(envRedisPassword))
	if err != nil {
		return rediscache.Config{}, usage("--redis: %w; the password can also be given in $%s", err, envRedisPassword)
	}
	c.noteIgnored("--redis", parsed.Ignored)
	out, err := rediscache.ConfigOf(name, parsed)
	if err != nil {
		return out, usage("--redis: %w", err)
	}
	out.Username, out.Setting = cmp.Or(asked.redisUser, out.Username), "--redis"
	return out, nil
}

func (c *cli) noteIgnored(flag string, options []string) {
	if len(options) > 0 {
		c.say(address.IgnoredNote(flag, options))
	}
}

func (p *onceServers) inspect(ctx context.Context) error {
	found, err := p.source.Inspect(ctx, p.spec)
	if err != nil {
		return whyNoTable(p.spec.Table, err)
	}
	if err := found.Fault(); err != nil {
		return usage("the mapping cannot be used: %w", err)
	}
	p.columns, p.rule = found.Columns, found.Mapping
	if found.Sample != nil && found.Sample.Key != nil {
		p.sample = p.rule.Keys(found.Sample.Key)
	}
	return nil
}

// probe makes the same kinds of reads as a reconciliation, so that a missing right is reported at once.
func (p *onceServers) probe(ctx context.Context) error {
	keys := p.sample
	if len(keys) == 0 {
		return nil // an empty table
	}
	_, err := p.target.Read(ctx, []rediscache.KeyRequest{{Key: keys[0], Type: p.spec.Encoding.Type()}})
	return whyNoKey(err)
}

// whyNoTable returns why a table cannot be described.
func whyNoTable(table string, err error) error {
	switch failure := address.FailureOf(err); {
	case failure != nil && failure.Lasting:
		return &exitError{exitFailed, failure}
	case errors.Is(err, mysql.ErrUnreachable):
		return &exitError{exitUnavailable, fmt.Errorf("MySQL cannot be reached: %w", err)}
	case errors.Is(err, mysql.ErrTableChanged):
		return &exitError{exitFailed, fmt.Errorf("there is no table %q, or its account may not see it: %w", table, err)}
	}
	return &exitError{exitFailed, err}
}

// whyNoKey returns why a key cannot be read, or nil if it can.
func whyNoKey(err error) error {
	switch failure := address.FailureOf(err); {
	case failure != nil && failure.Lasting:
		return &exitError{exitFailed, failure}
	case errors.Is(err, rediscache.ErrUnreachable):
		return &exitError{exitUnavailable, fmt.Errorf("Redis cannot be reached: %w", err)}
	case errors.Is(err, rediscache.ErrDenied):
		return &exitError{exitFailed, fmt.Errorf("Redis refuses it: the user needs the mapping's keys, +@read, +@connection and +time: %w", err)}
	case err != nil:
		return &exitError{exitFailed, err}
	}
	return nil
}

func (p *onceServers) options(asked onceAsked) (fsm.ReconciliationOptions, error) {
	out := fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, ConfirmMs: uint64(asked.confirm.Milliseconds()), SamplePPM: uint64(math.Round(asked.sample * 1_000_000)), Orphans: asked.orphans, RateMax: asked.rate}
	switch {
	case asked.sample < 0 || asked.sample > 1 || asked.sample > 0 && out.SamplePPM == 0:
		return out, usage("--sample must be a share of the rows, such as 0.01")
	case asked.orphans && (asked.from != "" || asked.to != "" || asked.sample > 0 && asked.sample < 1):
		return out, usage("--orphans cannot be used with --from, --to or --sample")
	case !p.rule.NeedsRow() && p.rule.Compared() == nil && !asked.orphans:
		return out, usage("the mapping only removes keys, so there are no values to compare; --orphans finds orphan keys")
	}
	for _, end := range []struct {
		flag, key string
		out       *string
	}{{"--from", asked.from, &out.From}, {"--to", asked.to, &out.To}} {
		if end.key == "" {
			continue
		}
		cursor, err := p.rule.Cursor(keyParts(end.key))
		if err != nil {
			return out, usage("%s: %w", end.flag, err)
		}
		*end.out = mapping.EncodeKey(cursor)
	}
	return out, nil
}

// runOnce runs the reconciliation task for one reconciliation, with a state in this process.
func (c *cli) runOnce(parent context.Context, p *onceServers, options fsm.ReconciliationOptions) (reconciliationReport, error) {
	log := solo.New(onceServer)
	id, err := p.begin(log, options)
	if err != nil {
		return reconciliationReport{}, err
	}
	config := reconcile.Default()
	config.Patience = oncePatience
	config.AboveUsualLatency = true
	parts := reconcile.WithoutCluster(log, map[string]reconcile.Source{p.spec.Source: p.source}, map[string]reconcile.Target{p.spec.Target: p.target})
	parts.Forms, parts.Exact = p.forms, p.forms == nil
	task, err := reconcile.New(config, parts)
	if err != nil {
		return reconciliationReport{}, err
	}
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return task.Run(ctx) })
	view := newReconciliationView(c)
	wake, stop := log.Watch("reconciliations", "")
	defer stop()
	for over := false; !over; {
		report := onceReport(log, task, id, p.spec.HasSecretKey(p.columns...))
		if err = view.show(report.Reconciliation); err != nil || report.Reconciliation.State != api.ReconciliationRunning {
			break
		}
		over = !waitFor(ctx, wake)
	}
	cancel()
	err = errors.Join(err, group.Wait())
	report := onceReport(log, task, id, p.spec.HasSecretKey(p.columns...))
	if err == nil && report.Reconciliation.State == api.ReconciliationRunning {
		err = &exitError{exitNotInTime, errors.New("interrupted before all rows were compared")}
	}
	return report, err
}

// waitFor waits for wake, and returns false if ctx ended first.
func waitFor(ctx context.Context, wake <-chan struct{}) bool {
	timer := time.NewTimer(askEvery)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-timer.C:
	}
	return true
}

func (p *onceServers) begin(log *solo.Log, options fsm.ReconciliationOptions) (uint64, error) {
	spec, err := json.Marshal(p.spec)
	if err != nil {
		return 0, err
	}
	columns, err := json.Marshal(p.columns)
	if err != nil {
		return 0, err
	}
	put := log.Do(fsm.PutMapping{Name: p.name, Source: p.spec.Source, Target: p.spec.Target, Table: p.spec.Table, Spec: spec, Columns: columns})
	if put.Refused() {
		return 0, usage("the mapping is refused: %s", put.Detail)
	}
	started := log.Do(fsm.StartReconciliation{Mapping: p.name, ReconciliationOptions: options})
	if started.Refused() {
		return 0, usage("the reconciliation is refused: %s", started.Detail)
	}
	return started.Reconciliation.ID, nil
}

// onceReport returns the report of the one reconciliation.
func onceReport(log *solo.Log, task *reconcile.Task, id uint64, hasSecretKey bool) reconciliationReport {
	var record fsm.Reconciliation
	log.View(func(s *fsm.State) { record, _ = s.Reconciliation(id) })
	shown := apiview.Reconciliation(record, log.Now())

	// The reconciliation exists only in this process, so no other command knows these numbers.
	shown.ID, shown.Revision, shown.Index = 0, 0, 0

	for _, g := range task.Progress() {
		shown.Progress = &api.ReconciliationProgress{RowsPerSecond: g.RowsPerSecond, ETAMs: uint64(max(g.ETA, 0).Milliseconds()), Waiting: g.Waiting, Throttled: g.Throttled, Open: g.Open, ChunkRows: g.ChunkRows}
	}
	if hasSecretKey {
		shown.Cursor = ""
		for i, n := range shown.NotComparable {
			shown.NotComparable[i] = api.NotComparable{Reason: n.Reason, Rows: n.Rows, PK: []string{}}
		}
	}
	record, _ = task.WithValues(record)
	return reconciliationReport{Reconciliation: shown, Differences: apiview.Differences(record, hasSecretKey)}
}
