package main

import (
	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

func (c *cli) reconcileKeep() *cobra.Command {
	return &cobra.Command{
		Use:   "keep ID",
		Short: "Keep the keys without a row that a repair asks to delete",
		Long: `Use this when the repair of an adopted cache asks to delete keys that are not cached rows, but counters,
locks or other data. They stay, the repair ends, and barriers pass again. quiesce reconciliation differences ID lists them.

The decision holds for this repair, and for all keys that it has asked about. To protect keys for good, or only some of
them, name them with quiesce cache add NAME --keep PATTERN instead.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := reconciliationPath(args[0])
			if err != nil {
				return err
			}
			if err := c.post(cmd.Context(), path+"/approve", api.ApproveReconciliation{Keep: true}, nil); err != nil {
				return err
			}
			return c.done("the keys stay, and reconciliation %s is done; the next repair asks again, unless you name them with "+
				"quiesce cache add NAME --keep PATTERN", args[0])
		},
	}
}
