package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

func (c *cli) nodeLead() *cobra.Command {
	return &cobra.Command{
		Use:   "lead [NODE]",
		Short: "Make another node the leader",
		Long: `Make NODE the leader. Without NODE, the healthy voter with the longest log takes over.
Requests pause for a moment, and no lock or session is lost. A leader that cannot reach what another node reaches
hands over again by itself.`,
		Args: takes(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			var before api.Cluster
			if err := c.call(ctx, http.MethodGet, "/v1/cluster", nil, &before); err != nil {
				return err
			}

			path := "/v1/cluster/transfer"
			if len(args) == 1 {
				if args[0] == before.Leader {
					return c.done("%s leads already", before.Leader)
				}
				path = "/v1/cluster/nodes/" + url.PathEscape(args[0]) + "/lead"
			}
			if err := c.call(ctx, http.MethodPost, path, nil, nil); err != nil {
				return err
			}

			leader, err := c.leaderAfter(ctx, before.Term)
			if err != nil {
				return err
			}
			if len(args) == 1 && leader != args[0] {
				return &exitError{exitUnavailable, fmt.Errorf("%s has won the election in place of %s; try again", leader, args[0])}
			}
			return c.done("%s leads", leader)
		},
	}
}

// leaderAfter waits for the leader of a later term.
func (c *cli) leaderAfter(ctx context.Context, term uint64) (string, error) {
	for began := time.Now(); time.Since(began) < c.timeout; {
		var now api.Cluster
		if err := c.call(ctx, http.MethodGet, "/v1/cluster", nil, &now); err != nil {
			return "", err
		}
		if now.Term > term && now.Leader == now.Node {
			return now.Leader, nil
		}
		if err := pause.For(ctx, 50*time.Millisecond); err != nil {
			return "", err
		}
	}
	return "", &exitError{exitUnavailable, errors.New("the leader has handed over, and no other node leads yet; see quiesce why cluster")}
}

func (c *cli) upgradeCommand() *cobra.Command {
	return group("upgrade", "Finish an upgrade of the nodes", &cobra.Command{
		Use:   "finish",
		Short: "Enable all features of the new version; afterwards you cannot downgrade",
		Long: `After all nodes have been upgraded, the cluster still writes only what the earlier version can read, so that you can
downgrade. quiesce status lists the improvements that are held back for that reason. This command enables them, and
cannot be undone. Using a new feature has the same effect.`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.call(cmd.Context(), http.MethodPost, "/v1/cluster/upgrade/finish", nil, nil); err != nil {
				return err
			}
			return c.done("The upgrade is finished. Earlier versions cannot run in this cluster any more.")
		},
	})
}
