package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/page"
)

func (c *cli) whyCommand() *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use:   "why [SERVICE|SERVICE/INSTANCE|rollout/ID|lock/NAME|cache/NAME|reconciliation/ID|cluster]",
		Short: "Explain why something is stuck or wrong, and what to do about it",
		Example: `  quiesce why                 # all that needs attention
  quiesce why orders          # how many instances of this service may stop now, and what is missing
  quiesce why orders/web-1    # what this instance is waiting for
  quiesce why rollout/7       # what this rollout is waiting for
  quiesce why lock/nightly    # who holds this lock, and what the holder is waiting for
  quiesce why cache/orders    # whether this cache is in sync with its table
  quiesce why cluster         # which nodes answer, and whether the cluster is near a limit`,
		Args:              takes(cobra.MaximumNArgs(1)),
		ValidArgsFunction: c.offer("service", "instance"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.showConcerns(cmd.Context(), check)
			}
			if check {
				return usage("--check covers everything, and takes no argument")
			}
			about, err := c.aboutWhat(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			var why api.Why
			err = c.call(cmd.Context(), http.MethodGet, withQuery("/v1/why", url.Values{"about": {about}}), nil, &why)
			if refused := refusalOf(err); refused != nil && refused.Code == api.CodeServiceNotFound {
				asCache := withQuery("/v1/why", url.Values{"about": {"cache/" + args[0]}})
				if c.call(cmd.Context(), http.MethodGet, asCache, nil, &why) == nil {
					return c.show(why, func(w io.Writer) { writeWhy(w, why, "") })
				}
				return advise(err, "%s; for a cache, run quiesce why %s", nextSteps[refused.Code], argument("cache/"+args[0]))
			}
			if err != nil {
				return err
			}
			return c.show(why, func(w io.Writer) { writeWhy(w, why, "") })
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with 65 if a node, a cache, a service or anything else needs attention")
	return cmd
}

func (c *cli) showConcerns(ctx context.Context, check bool) error {
	found, err := page.NeedsAttention(ctx, c.call)
	if err != nil {
		return err
	}
	if err := c.show(found.Why, func(w io.Writer) { writeWhy(w, found.Why, "") }); err != nil {
		return err
	}

	if check && found.FailsCheck {
		return silently(exitDivergent)
	}
	return nil
}

// writeConcerns prints each explanation as a paragraph.
func writeConcerns(w io.Writer, concerns []api.Why) {
	for _, why := range concerns {
		fmt.Fprintln(w)
		writeWhy(w, why, "")
	}
}

// aboutWhat returns the query for the object that a person has named.
func (c *cli) aboutWhat(ctx context.Context, text string) (string, error) {
	kind, _, isPath := strings.Cut(text, "/")
	switch {
	case text == "cluster" && !c.hasService(ctx, text):
		return text, nil
	case !isPath:
		return "service/" + text, nil
	case kind == "rollout":
		return text, nil
	}
	id, err := c.findInstance(ctx, text)
	if err != nil && !silent(err) && (kind == "lock" || kind == "cache" || kind == "reconciliation") { // an instance of that name wins
		return text, nil
	}
	return "instance/" + id, err
}

// hasService reports whether a node knows a service. It needs no leader.
func (c *cli) hasService(ctx context.Context, name string) bool {
	return c.call(ctx, http.MethodGet, "/v1/services/"+url.PathEscape(name)+"?consistency="+api.Stale, nil, &api.Service{}) == nil
}

// writeWhy prints a sentence with its times, the advice, and its causes below it.
func writeWhy(w io.Writer, why api.Why, indent string) {
	line := plain(why.Text)
	var times []string
	switch {
	case why.SinceMs > 0 && why.Past:
		times = append(times, span(why.SinceMs)+" ago")
	case why.SinceMs > 0:
		times = append(times, "for "+span(why.SinceMs))
	}
	if why.EndsInMs > 0 {
		times = append(times, "ends in "+span(why.EndsInMs)+" at the latest")
	}
	if len(times) > 0 {
		line = strings.TrimSuffix(line, ".") + " (" + strings.Join(times, ", ") + ")."
	}
	fmt.Fprintln(w, indent+line)
	if why.Next != "" {
		fmt.Fprintln(w, indent+"  > "+plain(why.Next))
	}
	for _, cause := range why.Children {
		writeWhy(w, cause, indent+"  ")
	}
}
