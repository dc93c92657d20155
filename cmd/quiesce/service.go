package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (c *cli) serviceCommand() *cobra.Command {
	return group("service", "Set disruption budgets, and freeze services or make them read-only",
		c.serviceLs(), c.serviceShow(), c.serviceSet(), c.serviceRm(), c.serviceAccept(),
		c.serviceFreeze("freeze", "Grant no drains of a service, except over budget", true),
		c.serviceFreeze("unfreeze", "Grant drains of a service again", false), c.serviceReadOnly())
}

func (c *cli) serviceLs() *cobra.Command {
	return ls(c, listing{short: "List services, and how many instances of each may stop", path: "/v1/services"},
		func(l *api.Services) (*api.Page, *[]api.Service) { return &l.Page, &l.Services },
		func(w io.Writer, services []api.Service) { serviceTable(services).write(w) })
}

func (c *cli) serviceShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a service, its disruption budget and its last drains",
		Args:  takes(cobra.ExactArgs(1)),
		RunE:  func(cmd *cobra.Command, args []string) error { return c.showService(cmd.Context(), args[0]) },
	}
}

func (c *cli) showService(ctx context.Context, name string) error {
	var s api.Service
	if err := c.call(ctx, http.MethodGet, servicePath(name), nil, &s); err != nil {
		return err
	}
	return c.show(s, func(w io.Writer) { writeService(w, s) })
}

func servicePath(name string) string { return "/v1/services/" + url.PathEscape(name) }

func serviceTable(services []api.Service) *table {
	t := &table{head: []string{"SERVICE", "BUDGET", "EXPECTED", "AVAILABLE", "ROOM", "QUEUED", "STATE"}}
	for _, s := range services {
		t.add(s.Name, budgetOf(s), number(s.Expected), number(s.Available), number(s.Room), number(s.Queued), strings.Join(switches(s), ", "))
	}
	return t
}

// budgetOf formats the budget as the flags of service set.
func budgetOf(s api.Service) string {
	switch {
	case s.MaxUnavailable > 0:
		return fmt.Sprintf("max unavailable %d", s.MaxUnavailable)
	case s.MaxUnavailablePercent > 0:
		return fmt.Sprintf("max unavailable %d%%", s.MaxUnavailablePercent)
	case s.MinAvailable > 0:
		return fmt.Sprintf("min available %d", s.MinAvailable)
	case s.MinAvailablePercent > 0:
		return fmt.Sprintf("min available %d%%", s.MinAvailablePercent)
	}
	return "max unavailable 1"
}

func switches(s api.Service) []string {
	var on []string
	if s.Freeze {
		on = append(on, "frozen")
	}
	if s.ReadOnly {
		on = append(on, "read-only")
	}
	return on
}

func writeService(w io.Writer, s api.Service) {
	t := &table{}
	t.add("service", fmt.Sprintf("%s, version %d", s.Name, s.Version))
	t.add("budget", budgetOf(s)+ofReplicas(s))
	t.add("now", fmt.Sprintf("%d available of %d expected, %d unavailable", s.Available, s.Expected, s.Unavailable))
	t.add("may stop", roomOf(s))
	t.add("queued", number(s.Queued))
	t.add("live", liveOf(s.Live))
	if len(s.Releases) > 0 {
		t.add("releases", releasesOf(s))
	}
	t.add("available after", span(s.MinReadyMs))
	t.add("waits", fmt.Sprintf("%s for the replacement of a stopped instance, %s for that of a lost one",
		span(s.RestartWaitMs), span(s.LostWaitMs)))
	t.add("depends on", strings.Join(s.DependsOn, ", "))
	t.add("switches", strings.Join(switches(s), ", "))
	if cleanup := s.Cleanup; cleanup != nil {
		t.add("cleanup", fmt.Sprintf("%s of %s, %s after the last instance and the wait of %s for its restart",
			strings.Join(cleanup.Patterns, " "), cleanup.Target, span(cleanup.DelayMs), span(s.RestartWaitMs)))
	}
	t.add("record", recordOf(s.Drains))
	if d := s.Drains; d.Crashes > 0 {
		t.add("crashes", fmt.Sprintf("%d; %s ago, %s", d.Crashes, span(d.LastCrashAgeMs), d.LastCrash))
	}
	t.write(w)
}

// releasesOf counts the live instances of each release.
func releasesOf(s api.Service) string {
	var counts []string
	unnamed := 0
	for _, n := range s.Live {
		unnamed += n
	}
	for _, release := range slices.Sorted(maps.Keys(s.Releases)) {
		counts = append(counts, fmt.Sprintf("%d of %s", s.Releases[release], release))
		unnamed -= s.Releases[release]
	}

	if unnamed > 0 {
		counts = append(counts, fmt.Sprintf("%d without a release", unnamed))
	}
	return strings.Join(counts, ", ")
}

func ofReplicas(s api.Service) string {
	if s.Replicas == 0 {
		return ""
	}
	return fmt.Sprintf(" of %d replicas", s.Replicas)
}

func roomOf(s api.Service) string {
	if s.Freeze {
		return "none: it is frozen"
	}
	return number(s.Room)
}

// liveOf lists the numbers of live instances by state, in the order in which an instance goes through the states.
func liveOf(live map[string]int) string {
	order := []string{api.StateRegistered, api.StateReady, api.StatePaused, api.StateQueued, api.StateDraining, api.StateDrained}
	var parts []string
	for _, state := range order {
		if n := live[state]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return strings.Join(parts, ", ")
}

func recordOf(d api.DrainRecord) string {
	text := fmt.Sprintf("%d drains, %d over budget, %d forced, %d lost, %d undone", d.Grants, d.OverBudget, d.Forced,
		d.Lost, d.Undone)
	if d.WorstMs > 0 {
		text += fmt.Sprintf("; the last took %s (median) and %s (longest)", span(d.MedianMs), span(d.WorstMs))
	}
	if d.RestartMs > 0 {
		text += ", replacements were available after " + span(d.RestartMs)
	}
	return text
}

func (c *cli) serviceAccept() *cobra.Command {
	return &cobra.Command{
		Use:   "accept NAME",
		Short: "Accept the current number of instances as the expected one",
		Long: `Accept the current number of instances as the expected one. That also lowers a declared --replicas, and a host that returns does
not raise it again. For a host that is only down for a while, give the rollout --halt-after instead.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var before api.Service
			if c.call(cmd.Context(), http.MethodGet, servicePath(args[0]), nil, &before) == nil { // the change reports any error
				if before.Live[api.StateDraining]+before.Live[api.StateDrained] > 0 {
					c.say("warning: the accepted number may include instances that are still draining; if they will not return, run the command again afterwards")
				}
			}

			if err := c.post(cmd.Context(), servicePath(args[0])+"/accept", struct{}{}, nil); err != nil {
				return err
			}
			return c.shownAfterChange(c.showService(cmd.Context(), args[0]))
		},
	}
}

func (c *cli) serviceRm() *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove a service that has no live instances",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.call(cmd.Context(), http.MethodDelete, servicePath(args[0]), nil, nil); err != nil {
				return err
			}
			return c.done("service %s is removed", args[0])
		},
	}
}

func (c *cli) serviceFreeze(use, short string, on bool) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   use + " NAME",
		Short: short,
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.patchService(cmd.Context(), args[0], false, map[string]any{"freeze": on, "reason": reason})
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record in the audit log")
	return cmd
}

// serviceFlags has the flags of service set. Flags that are not given change nothing.
type serviceFlags struct {
	maxUnavailable, minAvailable string
	replicas                     uint32
	minReady, restartWait        time.Duration
	lostWait                     time.Duration
	dependsOn                    []string
	readOnly, freeze             bool
	cleanupTarget                string
	cleanupPatterns              []string
	cleanupDelay                 time.Duration
	noCleanup                    bool
}

func (c *cli) serviceSet() *cobra.Command {
	f := &serviceFlags{}
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create a service, or change some of its settings",
		Example: `  quiesce service set orders --max-unavailable 25% --min-ready 10s
  quiesce service set orders --min-available 2 --depends-on stock,payments
  quiesce service set orders --cleanup-target cache --cleanup-pattern 'orders:*' --cleanup-delay 10m`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !mapping.ValidName(args[0]) {
				return usage("the name of a service must have 1 to 63 characters of a-z, 0-9, dot, underscore and hyphen, the first a letter or digit")
			}
			patch, err := f.patch(cmd.Flags().Changed)
			if err != nil {
				return err
			}
			if len(patch) == 0 {
				return advise(usage("nothing to set is given"), "see quiesce service set --help")
			}
			return c.patchService(cmd.Context(), args[0], true, patch)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.maxUnavailable, "max-unavailable", "",
		"how many instances may be unavailable at a time: a number or a percentage, such as 25%")
	flags.StringVar(&f.minAvailable, "min-available", "",
		"how many instances must stay available: a number or a percentage. Use this with an autoscaler")
	flags.Uint32Var(&f.replicas, "replicas", 0,
		"expected number of instances; 0 means the highest number that were available at once")
	flags.DurationVar(&f.minReady, "min-ready", 0, "how long an instance must be ready before it counts as available")
	flags.DurationVar(&f.restartWait, "restart-wait", 0, "how long to wait for the replacement of a stopped instance")
	flags.DurationVar(&f.lostWait, "lost-wait", 0, "how long to wait for the replacement of a lost instance")
	flags.StringSliceVar(&f.dependsOn, "depends-on", nil,
		"services that this one needs, separated by commas; \"\" for none")
	flags.BoolVar(&f.readOnly, "read-only", false, "instances refuse writes and serve reads")
	flags.BoolVar(&f.freeze, "freeze", false, "give no instance permission to stop; drains over budget still happen")
	flags.StringVar(&f.cleanupTarget, "cleanup-target", "",
		"Redis server whose keys are removed after the last instance has left")
	flags.StringArrayVar(&f.cleanupPatterns, "cleanup-pattern", nil,
		"pattern of the keys, as in Redis SCAN MATCH; can be repeated")
	flags.DurationVar(&f.cleanupDelay, "cleanup-delay", 0, "time before the cleanup, which counts from the end of the last instance's --restart-wait")
	flags.BoolVar(&f.noCleanup, "no-cleanup", false, "keep the cache keys after the last instance has left")
	return cmd
}

// patch returns the given flags as a merge patch with the API's names.
func (f *serviceFlags) patch(given func(string) bool) (map[string]any, error) {
	patch, cleanup := map[string]any{}, map[string]any{}
	for _, field := range []struct {
		flag, name string
		to         map[string]any
		value      any
	}{
		{"replicas", "replicas", patch, f.replicas},
		{"min-ready", "min_ready_ms", patch, f.minReady},
		{"restart-wait", "restart_wait_ms", patch, f.restartWait},
		{"lost-wait", "lost_wait_ms", patch, f.lostWait},
		{"depends-on", "depends_on", patch, f.dependsOn},
		{"read-only", "read_only", patch, f.readOnly},
		{"freeze", "freeze", patch, f.freeze},
		{"cleanup-target", "target", cleanup, f.cleanupTarget},
		{"cleanup-pattern", "patterns", cleanup, f.cleanupPatterns},
		{"cleanup-delay", "delay_ms", cleanup, f.cleanupDelay},
	} {
		if !given(field.flag) {
			continue
		}
		if d, is := field.value.(time.Duration); is {
			if d < 0 {
				return nil, usage("a time must not be negative: %s", d)
			}
			field.value = millis(d)
		}
		field.to[field.name] = field.value
	}
	switch {
	case len(cleanup) > 0 && f.noCleanup:
		return nil, usage("--no-cleanup and the other cleanup flags exclude each other")
	case len(cleanup) > 0:
		patch["cleanup"] = cleanup
	case f.noCleanup:
		patch["cleanup"] = nil
	}
	return patch, f.budget(patch, given)
}

// budget adds the budget to the patch. It removes the former one, because a service has only one.
func (f *serviceFlags) budget(patch map[string]any, given func(string) bool) error {
	flag, name, text := "max-unavailable", "max_unavailable", f.maxUnavailable
	if given("min-available") {
		if given(flag) {
			return usage("--max-unavailable and --min-available exclude each other: a service has one budget")
		}
		flag, name, text = "min-available", "min_available", f.minAvailable
	}
	if !given(flag) {
		return nil
	}
	count, percent, err := share(flag, text)
	if percent > 0 {
		name, count = name+"_percent", percent
	}
	patch[name] = count
	return err
}

// share parses a number of instances or a percentage.
func share(flag, text string) (count, percent uint32, err error) {
	digits, isPercent := strings.CutSuffix(text, "%")
	n, err := strconv.ParseUint(digits, 10, 32)
	if err != nil || n == 0 || isPercent && n > 100 {
		return 0, 0, usage("--%s must be a number from 1, or a percentage up to 100%%, not %q", flag, text)
	}
	if isPercent {
		return 0, uint32(n), nil
	}
	return uint32(n), 0, nil
}

// patchService changes the fields in a patch. With create, the service need not exist.
func (c *cli) patchService(ctx context.Context, name string, create bool, patch map[string]any) error {
	if patch["reason"] == "" {
		delete(patch, "reason")
	}
	err := c.call(ctx, http.MethodPatch, servicePath(name), patch, nil)
	if create && refusedWith(err, api.CodeServiceNotFound) {
		err = c.call(ctx, http.MethodPut, servicePath(name), patch, nil)
	}
	if err != nil {
		return err
	}
	return c.shownAfterChange(c.showService(ctx, name))
}

func refusedWith(err error, code api.Code) bool {
	var refused *client.Error
	return errors.As(err, &refused) && refused.Code == code
}
