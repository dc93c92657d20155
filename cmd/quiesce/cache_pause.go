package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

// scopeFlags adds the flags that select what a pause applies to. The cluster requires exactly one of them.
func scopeFlags(cmd *cobra.Command, s *api.OutboxScope) {
	flags := cmd.Flags()
	flags.BoolVar(&s.All, "all", false, "all deliveries; this pause is separate from those of caches, targets and sources")
	flags.StringVar(&s.Mapping, "mapping", "", "deliveries of this cache")
	flags.StringVar(&s.Target, "target", "", "deliveries to this target")
	flags.StringVar(&s.Source, "source", "", "change capture from this source; its changes wait in MySQL")
}

func (c *cli) outboxPause() *cobra.Command {
	var ask api.PauseOutbox
	cmd := &cobra.Command{
		Use:   "pause --mapping NAME | --target NAME | --source NAME | --all",
		Short: "Pause deliveries; their events are kept until you resume",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.post(cmd.Context(), "/v1/outbox/pause", ask, nil); err != nil {
				return err
			}
			return c.done("%s is paused", scopeName(ask.OutboxScope))
		},
	}
	scopeFlags(cmd, &ask.OutboxScope)
	cmd.Flags().StringVar(&ask.Reason, "reason", "", "reason to show to other operators")
	return cmd
}

func (c *cli) outboxResume() *cobra.Command {
	var ask api.OutboxScope
	cmd := &cobra.Command{
		Use:   "resume --mapping NAME | --target NAME | --source NAME | --all",
		Short: "Resume deliveries",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.resume(cmd.Context(), ask)
		},
	}
	scopeFlags(cmd, &ask)
	return cmd
}

// resume ends a pause, and names those that remain, because each has to be resumed by itself. It succeeds without such a pause, so
// that a script may repeat it.
func (c *cli) resume(ctx context.Context, scope api.OutboxScope) error {
	var before api.OutboxStats
	listErr := c.call(ctx, http.MethodGet, "/v1/outbox/stats", nil, &before)
	if silent(listErr) {
		return listErr
	}
	if err := c.post(ctx, "/v1/outbox/resume", scope, nil); err != nil {
		return err
	}

	remaining := slices.DeleteFunc(slices.Clone(before.Pauses), func(p api.OutboxPause) bool { return p.OutboxScope == scope })
	outcome := "%s is resumed"
	if listErr == nil && len(remaining) == len(before.Pauses) {
		outcome = "nothing was resumed: there is no pause of %s"
	}
	err := c.done(outcome, scopeName(scope))

	for _, p := range remaining {
		c.say(fmt.Sprintf("%s is still paused%s", scopeName(p.OutboxScope), because(p.Reason)))
	}
	return err
}
