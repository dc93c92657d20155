package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	envDSN        = "QUIESCE_MYSQL_DSN"
	syncTimeout   = 10 * time.Minute // for all statements of one command
	databaseShown = "shop"
)

func (c *cli) sourceCommand() *cobra.Command {
	return group("source", "List the MySQL servers, and create the tables and triggers for cache sync", c.sourceLs(),
		c.sourceTables(), c.sourceTriggers())
}

func (c *cli) sourceLs() *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the MySQL servers in the configuration of the nodes",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var found api.Sources
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/sources", nil, &found); err != nil {
				return err
			}
			return c.show(found, func(w io.Writer) { serverTable("SOURCE", found.Sources).write(w) })
		},
	}
}

func (c *cli) targetCommand() *cobra.Command {
	return group("target", "List the Redis servers", c.targetLs())
}

func (c *cli) targetLs() *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the Redis servers in the configuration of the nodes",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var found api.Targets
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/targets", nil, &found); err != nil {
				return err
			}
			return c.show(found, func(w io.Writer) { serverTable("TARGET", found.Targets).write(w) })
		},
	}
}

// serverTable returns a table of sources or targets as the answering node sees them.
func serverTable(kind string, servers []api.Server) *table {
	t := &table{head: []string{kind, "SERVER", "ROLE", "REACHABLE", "NODES", "REACHED BY", "REMARKS"}}
	for _, p := range servers {
		reachable := "no"
		if p.Reachable {
			reachable = "yes"
		}
		if p.Reachable && p.Detail != "" {
			reachable = "failing"
		}
		var remarks []string
		if p.Differs {
			remarks = append(remarks, "its nodes name different servers: compare their files")
		}
		if len(p.LackingAccount) > 0 {
			remarks = append(remarks, "an account that other nodes have is missing on "+strings.Join(p.LackingAccount, " ")+": see quiesce why")
		}
		if len(p.NotReachedBy) > 0 {
			remarks = append(remarks, "not reached by "+strings.Join(p.NotReachedBy, " "))
		}
		if p.Detail != "" {
			remarks = append(remarks, p.Detail)
		}
		t.add(p.Name, p.Flavour, p.Role, reachable, strings.Join(p.Nodes, " "), strings.Join(p.ReachedBy, " "), strings.Join(remarks, "; "))
	}
	return t
}

func (c *cli) sourceTables() *cobra.Command {
	var database, app, provider string
	var partialRevokes, noAccounts bool
	cmd := &cobra.Command{
		Use:   "tables",
		Short: "Print the SQL that creates the tables and accounts for cache sync",
		Long: `Print the SQL that creates the tables quiesce_outbox, quiesce_refused and quiesce_fence beside your own tables,
and the grants for the accounts that use them. Run it with an account that may create tables: nodes never create these.
Replace each <password> with a password in single quotes first. Running it twice changes nothing.

Managed servers refuse some grants. Those come last, and --provider leaves them out: see docs/managed.md.`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			last, err := lastGrants(provider)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("database") {
				writeStatements(c.out, []string{mysql.Use(database)})
			}
			writeStatements(c.out, mysql.OutboxTables)
			if noAccounts {
				return nil
			}
			fmt.Fprintln(c.out)
			if !cmd.Flags().Changed("partial-revokes") {
				partialRevokes = slices.Contains(providersWithPartialRevokes, strings.ToLower(provider))
			}
			if mysql.DatabaseScope(database, true) != mysql.DatabaseScope(database, false) {
				fmt.Fprintf(c.out, partialRevokesNote, partialRevokes, !partialRevokes)
			}
			fmt.Fprintln(c.out, "-- "+ownAccountsNote)
			writeStatements(c.out, mysql.OutboxGrants(database, partialRevokes))
			writeStatements(c.out, binlog.Setup(database, partialRevokes))
			if app != "" {
				fmt.Fprintln(c.out, "-- the application: outbox rows of its own, and fences of prepared events")
				writeStatements(c.out, mysql.ApplicationGrants(database, app))
			}
			writeStatements(c.out, last)
			return nil
		},
	}
	cmd.Flags().StringVar(&database, "database", databaseShown, "name of your database")
	cmd.Flags().StringVar(&app, "app", "", "account of an application that reports changes itself, as user or user@host")
	cmd.Flags().StringVar(&provider, "provider", "", "managed service that runs the server: "+providers)
	cmd.Flags().BoolVar(&noAccounts, "no-accounts", false, "print only the tables, without accounts and grants")
	cmd.Flags().BoolVar(&partialRevokes, "partial-revokes", false, "write the grants for a MySQL with partial_revokes, as for the providers aurora and cloudsql")
	return cmd
}

const providers = "rds, aurora, azure, cloudsql or alibaba"

var providersWithPartialRevokes = []string{"aurora", "cloudsql"}

// ownAccountsNote goes with grants that are printed without knowledge of the account's present ones.
const ownAccountsNote = "use these grants only for accounts that belong to Quiesce alone: a grant on a database can hide a wider one that the account has"

const partialRevokesNote = `-- How a grant names this database depends on the setting partial_revokes of MySQL, which MariaDB does not have.
-- This script assumes that it is %t. If it is not, print the script again with --partial-revokes=%t.
`

// lastGrants returns the end of the script of source tables, which depends on who runs the server.
func lastGrants(provider string) ([]string, error) {
	withoutSuper := []string{"-- to use triggers, set log_bin_trust_function_creators = 1 in the provider's settings of the server"}
	switch strings.ToLower(provider) {
	case "":
		return slices.Concat(mysql.ReplicaMonitorGrant, mysql.KillGrant, mysql.TriggerCreatorGrant), nil
	case "rds":
		return slices.Concat(withoutSuper, binlog.RDSGrant()), nil
	case "aurora":
		return slices.Concat(withoutSuper, binlog.RDSGrant(), mysql.KillGrant), nil
	case "azure", "cloudsql", "alibaba":
		return slices.Concat(withoutSuper, mysql.KillGrant), nil
	}
	return nil, usage("--provider must be %s, not %q", providers, provider)
}

// writeStatements prints statements, each with a semicolon, and comments.
func writeStatements(w io.Writer, statements []string) {
	for _, s := range statements {
		if !strings.HasPrefix(s, "--") {
			s += ";"
		}
		fmt.Fprintln(w, s)
	}
}

// triggersAsked has the flags of source triggers.
type triggersAsked struct {
	dsn                      string
	apply, drop, everyUpdate bool
	tables                   bool // with drop
}

func (c *cli) sourceTriggers() *cobra.Command {
	var asked triggersAsked
	cmd := &cobra.Command{
		Use:   "triggers CACHE",
		Short: "Print, create or remove the triggers that report changes of a table",
		Long: `Print, create or remove the triggers that report changes of a mapping's table. They also report manual
statements, and changes by programs that do not use Quiesce.

  (no flag)        print the SQL, and change nothing
  --apply          create the outbox tables and the triggers; triggers that differ are replaced without a gap
  --drop           remove the triggers
  --drop --tables  remove the outbox tables too, if they are empty and no trigger uses them; transactions that
                   still write to these tables fail then

The MySQL account must be allowed to create triggers. Its DSN comes from --mysql, from $` + envDSN + ` or from
the terminal. It is neither stored nor shown. Prefer the variable: other users can see arguments in the list of
processes.`,
		Example: `  quiesce source triggers items
  quiesce source triggers items --apply`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if asked.apply && asked.drop {
				return usage("--apply and --drop cannot be used together")
			}
			if asked.tables && !asked.drop {
				return usage("--tables needs --drop; --apply creates the tables anyway")
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), syncTimeout)
			defer cancel()
			return c.doTriggers(ctx, args[0], asked)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&asked.dsn, "mysql", "", "user:password@tcp(host:port)/database ($"+envDSN+")")
	flags.BoolVar(&asked.apply, "apply", false, "create the outbox tables and the triggers")
	flags.BoolVar(&asked.drop, "drop", false, "remove the triggers")
	flags.BoolVar(&asked.tables, "tables", false, "with --drop: remove the outbox tables too")
	flags.BoolVar(&asked.everyUpdate, "every-update", false,
		"report every UPDATE, not only changes of columns in the cache")
	return cmd
}

func (c *cli) doTriggers(ctx context.Context, name string, asked triggersAsked) error {
	if asked.drop { // the mapping may no longer exist
		schema, err := c.openSchema(ctx, asked.dsn, api.Server{})
		if err != nil {
			return err
		}
		defer schema.Close()
		return c.dropTriggers(ctx, schema, name, asked.tables)
	}
	var found api.Mapping
	var spec mapping.Spec
	if err := c.call(ctx, http.MethodGet, mappingPath(name), nil, &found); err != nil {
		return err
	}
	if err := json.Unmarshal(found.Spec, &spec); err != nil {
		return fmt.Errorf("cache %s: %w", name, err)
	}
	var source api.Server
	if asked.apply {
		source, _ = c.sourceNamed(ctx, spec.Source) // the leader notices if the triggers are not where it reads
	}
	schema, err := c.openSchema(ctx, asked.dsn, source)
	if err != nil {
		return err
	}
	defer schema.Close()
	wanted := mysql.TriggerSpecOf(name, spec)
	wanted.EveryUpdate = wanted.EveryUpdate || asked.everyUpdate
	plan, err := schema.PlanTriggers(ctx, wanted)
	if err != nil {
		return err
	}
	if asked.apply {
		return c.applyTriggers(ctx, schema, name, plan)
	}
	c.printTriggers(plan)
	return nil
}

func (c *cli) sourceNamed(ctx context.Context, name string) (api.Server, error) {
	var all api.Sources
	if err := c.call(ctx, http.MethodGet, "/v1/sources", nil, &all); err != nil {
		return api.Server{}, err
	}
	return onlyServer("source", name, all.Sources)
}

// openSchema opens an operator's account. If a source is named, the account must use the same database.
func (c *cli) openSchema(ctx context.Context, given string, source api.Server) (*mysql.Schema, error) {
	dsn, err := c.operatorDSN(given)
	if err != nil {
		return nil, err
	}
	schema, err := mysql.OpenSchema(mysql.Config{Name: "of this command", DSN: dsn, Setting: "--mysql"})
	if err != nil {
		return nil, usage("%w", err)
	}
	schema.Waits = func(why string) { c.say(why + "; trying again") }

	// A reachable source has no fingerprint if the node lost it just before reading that.
	if source.Name == "" || source.Reachable && source.Fingerprint == "" {
		return schema, nil
	}
	fingerprint, err := schema.Fingerprint(ctx)
	switch {
	case err == nil && !source.Reachable:
		err = fmt.Errorf("the nodes cannot reach source %s, so it is unknown whether %s is its database: %s", source.Name, schema.Where(), source.Detail)
	case err == nil && fingerprint != source.Fingerprint:
		err = fmt.Errorf("%s, of --mysql or $%s, is not the database that the nodes read as source %s", schema.Where(), envDSN, source.Name)
	}
	if err != nil {
		_ = schema.Close()
		return nil, nothingChanged(err)
	}
	return schema, nil
}

func (c *cli) hasDSN(given string) bool { return given != "" || c.getenv(envDSN) != "" }

// operatorDSN returns the DSN of an operator's account, from the flag, the environment or the terminal. Its errors
// never contain the DSN.
func (c *cli) operatorDSN(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	if dsn := c.getenv(envDSN); dsn != "" {
		return dsn, nil
	}
	dsn, err := address.AskSecret(c.err, "URL of an account that may change triggers, mysql://user:password@host:port/database: ")
	if dsn = strings.TrimSpace(dsn); err != nil || dsn == "" {
		return "", usage("triggers are created and dropped with a MySQL account of yours, because the nodes' accounts may not change tables; "+
			"a DSN is needed: --mysql mysql://user:password@host:port/database, $%s, or a terminal to type it", envDSN)
	}
	return dsn, nil
}

func (c *cli) printTriggers(plan mysql.TriggerPlan) {
	fmt.Fprintln(c.out, "-- Create the outbox tables first: quiesce source tables")
	writeStatements(c.out, mysql.TriggerSession)
	fmt.Fprintln(c.out, "DELIMITER $$")
	for _, t := range plan.Triggers {
		fmt.Fprintln(c.out, t.Statement()+"$$")
	}
	fmt.Fprintln(c.out, "DELIMITER ;")
	for _, line := range triggerNotes(plan) {
		fmt.Fprintln(c.out, "-- "+line)
	}
}

func (c *cli) applyTriggers(ctx context.Context, schema *mysql.Schema, name string, plan mysql.TriggerPlan) error {
	if _, err := schema.PrepareTriggers(ctx, plan); err != nil {
		return nothingChanged(err)
	}
	if err := schema.CreateOutboxTables(ctx); err != nil {
		return err
	}
	made, err := schema.ApplyTriggers(ctx, plan)
	for _, t := range plan.Triggers {
		if slices.Contains(made, t.Name) {
			fmt.Fprintln(c.out, "created", t.Name)
		} else if err == nil {
			fmt.Fprintln(c.out, "unchanged", t.Name)
		}
	}
	if err == nil && len(made) > 0 {
		fmt.Fprintln(c.out, "a reconciliation looks for changes that were missed before")
		err = schema.ReportWhole(ctx, name)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(c.out)
	for _, line := range triggerNotes(plan) {
		fmt.Fprintln(c.out, line)
	}
	return nil
}

// triggerNotes describes which changes the triggers miss, and what they need.
func triggerNotes(plan mysql.TriggerPlan) []string {
	notes := []string{"Triggers miss TRUNCATE, dropped or exchanged partitions, and on a replica all replicated rows."}
	if missed := plan.Unreported(); missed != "" {
		notes = append(notes, plain("Also, "+missed+"."))
	}
	return append(notes,
		"After the table was swapped (RENAME TABLE, gh-ost, pt-online-schema-change), run --apply again at once: the triggers stay on the old table.",
		"A reconciliation finds what triggers miss; keys of deleted rows only with --orphans.",
		"The account that creates the triggers needs SELECT and TRIGGER on their tables, and INSERT on quiesce_outbox. Keep it: the triggers run as this account, and without it writes to the table fail.",
		"With a binary log the account also needs SUPER, or the server log_bin_trust_function_creators = 1.")
}

func (c *cli) dropTriggers(ctx context.Context, schema *mysql.Schema, name string, tables bool) error {
	switch dropped, err := schema.DropTriggers(ctx, name); {
	case err != nil:
		return err
	case len(dropped) == 0:
		fmt.Fprintln(c.out, plain(schema.Where()), "has no triggers of", plain(name), "that this account may see")
	default:
		fmt.Fprintln(c.out, "the triggers of", plain(name), "are removed")
	}
	if !tables {
		return nil
	}
	others, err := schema.OutboxTriggers(ctx)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		fmt.Fprintln(c.out, "the outbox tables stay, because other triggers use them:",
			plain(strings.Join(others, ", ")))
		return nil
	}
	notEmpty, err := schema.DropOutboxTables(ctx)
	switch {
	case err != nil:
		return err
	case notEmpty != "":
		fmt.Fprintf(c.out, "the outbox tables stay, because %s is not empty\n", notEmpty)
	default:
		fmt.Fprintln(c.out, "the outbox tables are removed")
	}
	return nil
}
