package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (c *cli) cacheRepair() *cobra.Command {
	var ask api.RepairCache
	var noWait, yes bool
	cmd := &cobra.Command{
		Use:   "repair CACHE",
		Short: "Compare a cache with its table, and repair what differs",
		Long: `Compare a cache with its table, and rewrite the keys that differ. In an adopted cache, it invalidates the keys of all
rows instead, unless a comparison shows that they are correct. It says so first, and asks if both its input and its output
are a terminal. There, --dry-run compares the values that can be read.

The repair also looks for keys without a row, and waits for your approval before it deletes them, even with --yes. An
adopted cache needs no approval for the keys that it owns, and a cache that Quiesce writes deletes only those that it owns.

The repair also waits after 1,000 repairs or 1% of the rows, whichever is more, unless you pass --all. It runs in the
cluster, so Ctrl-C ends only this command.

Exit codes: 0 nothing differed, or keys were only invalidated, 65 rows differed or the repair awaits approval, 66 there
was no key to compare, 75 not over yet, 77 failed, 78 cancelled.`,
		Example: "  quiesce cache repair orders --dry-run\n  quiesce cache repair orders",
		Args:    takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !ask.DryRun {
				if err := c.confirmRemoval(cmd.Context(), args[0], yes); err != nil {
					return err
				}
			}

			err := c.startReconciliation(cmd.Context(), cachePath(args[0])+"/repair", ask, noWait)
			exit, hasCode := errors.AsType[*exitError](err)
			foundNothing := hasCode && exit.code == exitNothing
			if ask.DryRun || noWait || (err != nil && !foundNothing) {
				return err
			}
			return c.concludeRepair(cmd.Context(), args[0], err)
		},
	}

	cmd.Flags().BoolVar(&ask.DryRun, "dry-run", false, "only report what differs")
	cmd.Flags().Uint64Var(&ask.Rate, "rate", 0, "maximum rows per second (default as many as the load allows, or 1000 in mode invalidate)")
	cmd.Flags().BoolVar(&ask.All, "all", false, "repair any number of rows without an approval, as for invalidating a typed cache")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "start it, and return without waiting for the result")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask before keys are invalidated without a comparison")
	return cmd
}

// confirmRemoval warns before the repair of a cache that Quiesce cannot fill again. It asks a person, but never a script.
func (c *cli) confirmRemoval(ctx context.Context, name string, yes bool) error {
	spec, err := c.declaredSpec(ctx, name)
	if refusedWith(err, api.CodeForbidden) {
		c.say("if " + name + " is an adopted cache, this removes all of its keys that Quiesce cannot compare")
		return nil
	}
	if err != nil || spec == nil || spec.Mode != mapping.Invalidate {
		return err
	}
	keys := slices.Clone(spec.Templates())
	for _, prefix := range spec.Prefixes {
		keys = append(keys, prefix+"*")
	}
	c.say("this removes all keys " + strings.Join(keys, ", ") + " that Quiesce cannot compare in full with their rows, even if they are right")
	return c.confirm("Can your application rebuild these keys, so that they may be removed?", !c.canAsk(yes))
}

// offerRepair asks a person whether to invalidate the keys that an adoption has left unverified. --yes only confirms a plan, so it
// deletes nothing here.
func (c *cli) offerRepair(ctx context.Context, plan api.CachePlan, yes bool) error {
	if !plan.LeavesOldKeys || !c.canAsk(yes) {
		return nil
	}
	question := "The state of " + plan.Name + " is unknown until its present keys have expired. Invalidate them now, gradually?"
	if c.confirm(question, false) != nil {
		return nil
	}

	if _, err := c.awaitCache(ctx, plan.Name, time.Now(), cacheFillMax); err != nil { // its first comparison may still run
		return err
	}
	return c.startReconciliation(ctx, cachePath(plan.Name)+"/repair", api.RepairCache{}, true)
}

// concludeRepair returns the result of a repair. The keys under prefixes are never compared, so it waits for their removal instead.
// If Quiesce cannot read the values of a cache, having none to invalidate is a success too.
func (c *cli) concludeRepair(ctx context.Context, name string, result error) error {
	spec, err := c.declaredSpec(ctx, name)
	switch {
	case err != nil || spec == nil:
		return result // a token that may repair the cache need not see its mapping
	case len(spec.Prefixes) == 0 && spec.HasValues():
		return result
	case len(spec.Prefixes) == 0:
		if result != nil {
			c.say(result.Error()) // its template may be wrong
		}
		return nil
	}

	if _, err := c.awaitCache(ctx, name, time.Now(), cacheFillMax); err != nil {
		return err
	}
	c.say("removed all keys that begin with " + strings.Join(spec.Prefixes, " or "))
	return nil
}
