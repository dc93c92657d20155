package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) instanceCommand() *cobra.Command {
	return group("instance", "List, stop and pause the instances of services",
		c.instanceLs(), c.instanceShow(), c.instanceDrain(), c.instanceUndo(), c.instancePause(), c.instanceResume())
}

func (c *cli) instanceLs() *cobra.Command {
	var service, state string
	cmd := ls(c, listing{short: "List instances, their states and drains", path: instancesPath, query: func([]string) url.Values { return filter("service", service, "state", state) }},
		instancesIn, writeInstances)
	cmd.Flags().StringVar(&service, "service", "", "only instances of this service")
	cmd.Flags().StringVar(&state, "state", "", "only instances in this state, such as ready, queued or draining")
	return cmd
}

const instancesPath = "/v1/instances"

func instancesIn(l *api.Instances) (*api.Page, *[]api.Instance) { return &l.Page, &l.Instances }

// instancesOf returns all instances of a service.
func (c *cli) instancesOf(ctx context.Context, service string) (api.Instances, error) {
	list, _, err := collect(ctx, c, instancesPath, filter("service", service), true, instancesIn)
	return list, err
}

// writeInstances prints the instances that have ended in a table of their own, below the others.
func writeInstances(w io.Writer, instances []api.Instance) {
	var running, ended []api.Instance
	for _, i := range instances {
		switch i.State {
		case api.StateLeft, api.StateLost, api.StateForced:
			ended = append(ended, i)
		default:
			running = append(running, i)
		}
	}
	if len(running) == 0 || len(ended) == 0 {
		instanceTable(instances).write(w)
		return
	}
	instanceTable(running).write(w)
	fmt.Fprintln(w)
	below := instanceTable(ended)
	below.head[0] = "ENDED"
	below.write(w)
}

func instanceTable(instances []api.Instance) *table {
	t := &table{head: []string{"INSTANCE", "STATE", "PHASE", "ADDRESS", "REASON", "REMARKS", "ID"}}
	for _, i := range instances {
		t.add(i.Service+"/"+i.Name, i.State, i.Phase, i.Address, i.Reason, strings.Join(remarks(i), ", "), i.ID)
	}
	return t
}

func remarks(i api.Instance) []string {
	var out []string
	if i.Failing != "" {
		out = append(out, "failing: "+i.Failing)
	} else if i.State == api.StateReady && !i.Available {
		out = append(out, "not available yet")
	}
	if i.Crash != "" {
		out = append(out, "crashed with "+i.Crash)
	}
	if i.OverBudget {
		out = append(out, "over budget")
	}
	if i.Rollout > 0 {
		out = append(out, fmt.Sprintf("rollout %d", i.Rollout))
	}
	if i.AwaitedForMs > 0 {
		out = append(out, "replacement awaited for "+span(i.AwaitedForMs))
	}
	if i.Leftovers > 0 {
		out = append(out, text.Count(uint64(i.Leftovers), "key")+" left over")
	}
	return out
}

func (c *cli) instanceShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show SERVICE/NAME|ID",
		Short: "Show an instance, its history, and why it waits",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := c.findInstance(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			var i api.Instance
			if err := c.call(cmd.Context(), http.MethodGet, instancePath(id), nil, &i); err != nil {
				return err
			}
			return c.show(i, func(w io.Writer) { writeInstance(w, i) })
		},
	}
}

func instancePath(id string) string { return "/v1/instances/" + url.PathEscape(id) }

// findInstance returns the id of an instance that is given by its id or as service/name. The latter means the newest
// incarnation.
func (c *cli) findInstance(ctx context.Context, text string) (string, error) {
	service, name, isName := strings.Cut(text, "/")
	if !isName {
		return text, nil
	}
	instances, err := c.instancesOf(ctx, service)
	if err != nil {
		return "", err
	}
	id, incarnation := "", uint64(0)
	for _, i := range instances.Instances {
		if i.Name == name && i.Incarnation >= incarnation {
			id, incarnation = i.ID, i.Incarnation
		}
	}
	if id == "" {
		return "", advise(fmt.Errorf("there is no instance %s", text),
			"quiesce instance ls --service %s lists those of the service", argument(service))
	}
	return id, nil
}

func writeInstance(w io.Writer, i api.Instance) {
	about := &table{}
	about.add("instance", fmt.Sprintf("%s/%s, incarnation %d", i.Service, i.Name, i.Incarnation))
	about.add("state", strings.Join(append([]string{i.State}, remarks(i)...), ", "))
	if i.Phase != "" {
		about.add("phase", i.Phase)
	}
	if i.Intent != "" {
		about.add("drain", strings.TrimSuffix(fmt.Sprintf("to %s: %s", i.Intent, i.Reason), ": "))
	}
	if i.Release != "" {
		about.add("release", i.Release)
	}
	about.add("address", i.Address)
	about.add("labels", labelsOf(i.Labels))
	about.add("grace", strings.TrimSuffix(span(i.GraceMs)+" "+i.Platform, " ")+phasesOf(i.Phases))
	about.add("id", i.ID+", session "+i.Session)
	if i.State == api.StateQueued {
		about.add("position", number(i.Position))
	}
	if i.DrainDeadlineInMs > 0 {
		about.add("deadline", "in "+span(i.DrainDeadlineInMs))
	}
	if len(i.Counters) > 0 {
		about.add("counters", countersOf(i.Counters))
	}
	if i.LocksFreed > 0 {
		about.add("locks freed", number(i.LocksFreed))
	}
	about.write(w)
	if i.Why != nil {
		fmt.Fprintln(w)
		writeWhy(w, *i.Why, "")
	}
	if len(i.History) > 0 {
		fmt.Fprintln(w)
		historyTable(i.History).write(w)
	}
	if len(i.Reaping) > 0 {
		fmt.Fprintln(w)
		reapingTable(i.Reaping).write(w)
	}
}

func historyTable(history []api.Moment) *table {
	t := &table{head: []string{"AGO", "STATE", "PHASE"}}
	for _, m := range history {
		t.add(span(m.AgeMs), m.State, m.Phase)
	}
	return t
}

func reapingTable(steps []api.ReapingStep) *table {
	t := &table{head: []string{"AGO", "REAPING", "WHAT WAS DONE"}}
	for _, s := range steps {
		t.add(span(s.AgeMs), s.Step, s.Detail)
	}
	return t
}

func countersOf(counters map[string]uint64) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counters)) {
		parts = append(parts, fmt.Sprintf("%s %d", name, counters[name]))
	}
	return strings.Join(parts, ", ")
}

func labelsOf(labels map[string]string) string {
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		parts = append(parts, key+"="+labels[key])
	}
	return strings.Join(parts, " ")
}

func phasesOf(phases []api.PhaseTime) string {
	var parts []string
	for _, p := range phases {
		if p.LimitMs > 0 {
			parts = append(parts, p.Phase+" "+span(p.LimitMs))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return ": " + strings.Join(parts, ", ")
}

// What drain --wait waits for.
const (
	waitGranted = "granted" // the instance has begun to stop
	waitLeft    = "left"    // it has stopped
)

// drainRun is one drain at an operator's request.
type drainRun struct {
	cli    *cli
	name   string // as typed
	ask    api.DrainInstance
	wait   string
	killIn time.Duration
	within time.Duration
}

func (c *cli) instanceDrain() *cobra.Command {
	r := &drainRun{cli: c}
	cmd := &cobra.Command{
		Use:   "drain SERVICE/NAME|ID",
		Short: "Stop an instance when the disruption budget has room",
		Long: `Ask an instance to stop. It serves until the disruption budget of its service has room. Then it ends the work
that it has begun, and stops.

--wait follows the drain until the instance has left. --wait=granted returns when the instance may stop: from
then on you can delete or signal it. Ctrl-C ends only this command; quiesce instance undo takes the drain back.

With --wait, the exit code is 0 if the instance has left, 75 if the drain has not ended after --within, 76 if the
instance was forced to stop or was lost, and 78 if the drain was undone.`,
		Example: `  quiesce instance drain orders/web-1 --reason "kernel update" --wait --within 10m
  quiesce instance drain orders/web-1 --wait=granted && kubectl delete pod web-1   # the ticket before the deletion`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.wait != "" && r.wait != waitGranted && r.wait != waitLeft {
				return usage("--wait must be %s or %s, not %q", waitLeft, waitGranted, r.wait)
			}
			if r.within < 0 || r.within > 0 && r.wait == "" {
				return usage("--within must be longer than 0, and needs --wait")
			}
			if r.killIn < 0 || r.killIn > client.GraceMax {
				return usage("--kill-in must be at most %s, not %s", client.GraceMax, r.killIn)
			}
			r.name, r.ask.KillInMs = args[0], millis(r.killIn)
			id, err := c.findInstance(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return r.run(cmd.Context(), id)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&r.ask.Intent, "intent", api.IntentRestart,
		"restart: a replacement will come; remove: from now on the service has one instance less")
	flags.StringVar(&r.ask.Reason, "reason", "", "reason to show to other operators")
	flags.StringVar(&r.wait, "wait", "", "wait until the instance has left, or with --wait=granted until it may stop")
	flags.Lookup("wait").NoOptDefVal = waitLeft
	flags.DurationVar(&r.killIn, "kill-in", 0,
		"end the instance after this time, even if its work is not done or the budget has no room (default never)")
	flags.DurationVar(&r.within, "within", 0, "how long to wait at most (default as long as it takes)")
	return cmd
}

func (r *drainRun) run(ctx context.Context, id string) error {
	var status api.InstanceStatus
	if err := r.cli.post(ctx, instancePath(id)+"/drain", r.ask, &status); err != nil {
		return err
	}
	if r.wait == "" {
		return r.cli.show(status, func(w io.Writer) { writeStatus(w, r.name, status) })
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if r.within > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.within)
		defer cancel()
	}
	f := &drainFollow{run: r}
	err := follow(ctx, r.cli, instancePath(id), r.cli.say, f.see)
	undo := "quiesce instance undo %s takes it back"
	if f.notUndoable {
		undo = "it cannot be undone any more; quiesce why %s shows what it waits for"
	}
	switch {
	case !errors.Is(err, errUnfollowed):
		return err
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		stands := ""
		if f.last != "" { // a short wait may end before the first answer
			stands = ": " + strings.TrimSuffix(f.last, ".")
		}
		return advise(&exitError{exitNotInTime,
			fmt.Errorf("the drain of %s has not ended after %s, and continues%s", r.name, r.within, stands)}, undo,
			argument(r.name))
	}
	return advise(&exitError{exitNotInTime, fmt.Errorf("the drain of %s continues", r.name)}, undo, argument(r.name))
}

// writeStatus prints the state of an instance after a command.
func writeStatus(w io.Writer, name string, s api.InstanceStatus) {
	parts := stands(s)
	parts[0] = predicate(s.State)
	fmt.Fprintln(w, plain(name+" "+strings.Join(parts, ", ")))
}

// stands describes a state with its details.
func stands(s api.InstanceStatus) []string {
	parts := []string{s.State}
	if s.OverBudget {
		parts = append(parts, "over budget")
	}
	if s.State == api.StateQueued {
		parts = append(parts, fmt.Sprintf("number %d in the queue", s.Position))
		if s.Why != nil && len(s.Why.Children) > 0 {
			parts = append(parts, s.Why.Children[0].Line())
		}
	}
	return parts
}

// drainFollow follows a drain until it has ended.
type drainFollow struct {
	run  *drainRun
	last string // last printed line

	notUndoable bool
}

func (f *drainFollow) see(i api.Instance) (bool, error) {
	f.notUndoable = i.NotUndoable
	line := i.Service + "/" + i.Name + " " + drainLine(i)
	if line != f.last {
		f.last = line
		if err := f.run.cli.showLine(i, time.Now().Format(time.TimeOnly)+"  "+line); err != nil {
			return true, err
		}
	}
	return f.verdict(i)
}

func drainLine(i api.Instance) string {
	parts := stands(i.InstanceStatus)
	parts[0] = predicate(i.State)
	if i.Phase != "" && i.State != api.StateLeft {
		parts[0] += " (phase " + i.Phase + ")"
	}
	if len(i.Counters) > 0 && i.State == api.StateDraining {
		parts = append(parts, countersOf(i.Counters))
	}
	return strings.Join(parts, ", ")
}

// verdict reports whether the drain has ended, and returns the error for the exit code.
func (f *drainFollow) verdict(i api.Instance) (bool, error) {
	switch i.State {
	case api.StateLeft:
		return true, nil
	case api.StateForced, api.StateLost:
		return true, advise(&exitError{exitLost,
			fmt.Errorf("%s was %s before it had ended its work", f.run.name, i.State)},
			"quiesce instance show %s shows what was cleaned up after it", argument(f.run.name))
	case api.StateReady, api.StatePaused, api.StateRegistered:
		return true, &exitError{exitUndone, fmt.Errorf("the drain of %s was undone: it is %s", f.run.name, i.State)}
	case api.StateDraining, api.StateDrained:
		return f.run.wait == waitGranted, nil
	}
	return false, nil
}

func (c *cli) instanceUndo() *cobra.Command {
	return c.instanceWish("undo", "Undo a drain, until the instance releases its locks or its command is signalled", nil)
}

func (c *cli) instancePause() *cobra.Command {
	var force bool
	cmd := c.instanceWish("pause", "Take an instance out of service for a while, if the disruption budget has room",
		&force)
	cmd.Flags().BoolVar(&force, "force", false, "pause it even if the disruption budget has no room")
	return cmd
}

func (c *cli) instanceResume() *cobra.Command {
	return c.instanceWish("resume", "Return a paused instance to service", nil)
}

// instanceWish returns one of the short commands about an instance.
func (c *cli) instanceWish(verb, short string, force *bool) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   verb + " SERVICE/NAME|ID",
		Short: short,
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := c.findInstance(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			ask := api.InstanceWish{Reason: reason, Force: force != nil && *force}
			var status api.InstanceStatus
			if err := c.post(cmd.Context(), instancePath(id)+"/"+verb, ask, &status); err != nil {
				return err
			}
			return c.show(status, func(w io.Writer) { writeStatus(w, args[0], status) })
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to show to other operators")
	return cmd
}
