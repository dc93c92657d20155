package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// unmarkedWithin limits the wait for the leader to remove its own keys.
const unmarkedWithin = 30 * time.Second

// ownTables are all tables that Quiesce may have in a database.
var ownTables = []string{"quiesce_outbox", "quiesce_refused", "quiesce_fence", "quiesce_marker", mysql.FoundingTable}

func (c *cli) uninstallCommand() *cobra.Command {
	var asked applyAsked
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove all that Quiesce has put into your MySQL and Redis",
		Long: `Remove all caches, their triggers, the keys that Quiesce has written for them, and its own keys. The command shows
its plan, and asks before it changes anything. Keys that your application writes, as those of an adopted cache, always stay.

The nodes may not drop accounts and tables, so the command ends by printing the SQL for that. It needs an
administrator's token. If it is interrupted, run it again.`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return c.uninstall(cmd.Context(), asked) },
	}
	cmd.Flags().BoolVar(&asked.yes, "yes", false, "do not ask before removing anything")
	cmd.Flags().StringVar(&asked.dsn, "mysql", "", "account that drops the triggers, if there are any ($"+envDSN+")")
	return cmd
}

func (c *cli) uninstall(ctx context.Context, asked applyAsked) (err error) {
	if err := c.call(ctx, http.MethodGet, "/v1/tokens?limit=1", nil, nil); err != nil { // any other token may not see every cache
		return err
	}

	p := &filePlan{cli: c, asked: asked, dsns: map[string]string{}}
	if p.inventory, err = c.takeInventory(ctx); err != nil {
		return err
	}
	for _, m := range p.mappings {
		p.changes = append(p.changes, removalOf(m, true))
	}

	if err := p.prove(ctx); err != nil {
		return err
	}
	former, err := c.remover().FindFormerKeys(ctx, false)
	if err != nil {
		return err
	}

	p.writeChanges()
	for _, f := range former {
		if f.WhyStay == "" {
			fmt.Fprintf(c.out, "- former keys of cache %s: %s\n", f.Cache, plain(f.String()))
		}
	}
	for _, s := range p.services {
		if len(s.Live) > 0 {
			fmt.Fprintf(c.out, "The service %s still has instances, which will run without coordination once the nodes have stopped.\n", s.Name)
		}
	}

	if len(p.changes)+len(former) > 0 {
		if err := c.confirm("Remove these caches? Redis will no longer follow MySQL.", asked.yes); err != nil {
			return err
		}
		run := func(asked api.NewCleanup) (api.Cleanup, error) { return c.runCleanup(ctx, asked) }
		if err := c.remover().RemoveFormerKeys(ctx, former, run); err != nil { // first, because the keys of living caches are spared
			return err
		}
		if err := p.carryOut(ctx); err != nil {
			return err
		}
	}

	if err := c.awaitUnmarked(ctx); err != nil {
		return err
	}
	return c.printRemovalSQL(ctx)
}

// awaitUnmarked waits until the leader has removed its own keys, which it does when a target has no cache.
func (c *cli) awaitUnmarked(ctx context.Context) error {
	for began := time.Now(); ; {
		var all api.Targets
		if err := c.call(ctx, http.MethodGet, "/v1/targets", nil, &all); err != nil {
			return err
		}
		at := slices.IndexFunc(all.Targets, func(s api.Server) bool { return s.Marked })
		if at < 0 {
			return c.done("Quiesce maintains no key in Redis any more, and its last guards expire within a minute.")
		}
		if time.Since(began) > unmarkedWithin || !waitFor(ctx, nil) {
			stuck := fmt.Errorf("the caches are removed, but target %s still has keys qg:marker:* of this cluster", all.Targets[at].Name)
			return advise(&exitError{exitNotInTime, stuck}, "see quiesce target ls, and run the command again")
		}
	}
}

func (c *cli) printRemovalSQL(ctx context.Context) error {
	var all api.Sources
	if err := c.call(ctx, http.MethodGet, "/v1/sources", nil, &all); err != nil {
		return err
	}
	fmt.Fprintln(c.out, "\nNow stop the nodes, and delete their configuration and their data folders.")
	for _, source := range all.Sources {
		if !source.Reachable {
			return advise(fmt.Errorf("the nodes cannot reach source %s: %s", source.Name, source.Detail), "run the command again for its SQL")
		}
		fmt.Fprintf(c.out, "\nThen run this on the server of source %s. Keep the tables if another cluster or your application still writes them.\n\n", source.Name)
		for _, statement := range removalSQL(source) {
			fmt.Fprintf(c.out, "    %s\n", plain(statement))
		}
	}
	return nil
}

// removalSQL drops only accounts whose names show that they were made for Quiesce.
func removalSQL(source api.Server) (statements []string) {
	for _, database := range source.Databases {
		var tables []string
		for _, table := range ownTables {
			tables = append(tables, mysql.Quote(database)+"."+table)
		}
		statements = append(statements, "DROP TABLE IF EXISTS "+strings.Join(tables, ", ")+";")
	}
	for _, user := range source.Accounts {
		name := mysql.Quote(user)
		if strings.HasPrefix(user, "quiesce_") {
			statements = append(statements, "DROP USER IF EXISTS "+name+"@'%', "+name+"@'localhost';")
		} else {
			statements = append(statements, "-- The nodes also use the account "+name+". Drop it only if nothing else does.")
		}
	}
	return append(statements, `SELECT user, host FROM mysql.user WHERE user LIKE 'quiesce\_%'; -- any further accounts`)
}
