package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

func (c *cli) cacheRepair() *cobra.Command {
	var ask api.RepairCache
	var noWait bool
	cmd := &cobra.Command{
		Use:   "repair MAPPING",
		Short: "Compare a cache with its table, and repair what differs",
		Long: `Compare a cache with its table, and rewrite the keys that differ. In mode invalidate, as for an adopted cache, the keys
of all rows are removed instead; --dry-run compares those whose values can be read. The repair also looks for keys that have
no row. It removes them in mode invalidate, and otherwise only if the cache owns its prefix.

The repair waits for your approval after 1,000 repairs or 1% of the rows, whichever is more, and before it removes keys
without a row from a cache that Quiesce writes. It runs in the cluster, so Ctrl-C ends only this command.

Exit codes: 0 nothing differed or only prefixes were emptied, 65 rows differed or the repair awaits approval, 66 there
was no key to compare, 75 not over yet, 77 failed, 78 cancelled.`,
		Example: "  quiesce cache repair orders --dry-run\n  quiesce cache repair orders",
		Args:    takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.startReconciliation(cmd.Context(), cachePath(args[0])+"/repair", ask, noWait)
			exit, hasCode := errors.AsType[*exitError](err)
			foundNothing := hasCode && exit.code == exitNothing
			if ask.DryRun || noWait || err != nil && !foundNothing {
				return err
			}
			return c.awaitPrefixes(cmd.Context(), args[0], err)
		},
	}
	cmd.Flags().BoolVar(&ask.DryRun, "dry-run", false, "only report what differs")
	cmd.Flags().Uint64Var(&ask.Rate, "rate", 0, "maximum rows per second (default as many as the load allows, or 1000 in mode invalidate)")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "start it, and return without waiting for the result")
	return cmd
}

// awaitPrefixes returns the result of a repair, unless the cache has prefixes. Their keys are never compared, so it waits for their
// removal instead.
func (c *cli) awaitPrefixes(ctx context.Context, name string, result error) error {
	spec, err := c.declaredSpec(ctx, name)
	if err != nil || spec == nil || len(spec.Prefixes) == 0 {
		return result // a token that may repair the cache need not see its mapping
	}
	if _, err := c.awaitCache(ctx, name, time.Now(), cacheFillMax); err != nil {
		return err
	}
	c.say("removed all keys that begin with " + strings.Join(spec.Prefixes, " or "))
	return nil
}
