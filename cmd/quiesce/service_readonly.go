package main

import (
	"context"
	"fmt"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

func (c *cli) serviceReadOnly() *cobra.Command {
	var reason string
	var wait, ignoreLost bool
	var within time.Duration
	cmd := &cobra.Command{
		Use:   "read-only NAME on|off",
		Short: "Make a service refuse writes and serve reads",
		Long: `Make all instances of a service refuse writes and serve reads. Requests that write get 503.

Writes that have begun go on. --wait waits until all of them have ended: from then on no instance writes. This
needs the client library: instances under "quiesce run" do not report their writes, so that --wait does not end.

A lost instance may only be cut off from the cluster, and go on writing. --wait waits until it has come back, or
until it has been replaced and the service's --lost-wait has passed. If you know that it has ended, add --ignore-lost.`,
		Example: `  quiesce service read-only orders on --wait --within 1m --reason "moving the database"`,
		Args:    takes(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case args[1] != "on" && args[1] != "off":
				return usage("expected on or off, not %q", args[1])
			case wait && args[1] == "off":
				return usage("--wait can only be used with on")
			case ignoreLost && !wait:
				return usage("--ignore-lost needs --wait")
			case within < 0 || (within > 0 && !wait):
				return usage("--within must be longer than 0, and needs --wait")
			}

			on := args[1] == "on"
			patch := map[string]any{"read_only": on, "reason": reason}
			if err := c.patchService(cmd.Context(), args[0], false, patch); err != nil || !wait {
				return err
			}
			return c.awaitWrites(cmd.Context(), args[0], within, ignoreLost)
		},
	}

	cmd.Flags().StringVar(&reason, "reason", "", "reason to record in the audit log")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all writes that have begun have ended")
	cmd.Flags().DurationVar(&within, "within", 0, "how long to wait at most (default as long as it takes)")
	cmd.Flags().BoolVar(&ignoreLost, "ignore-lost", false, "do not wait for lost instances, which may still write")
	return cmd
}

// awaitWrites waits until every instance of a service knows that it is read-only, and has finished its running writes.
func (c *cli) awaitWrites(ctx context.Context, service string, within time.Duration, ignoreLost bool) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	waiting := ctx // a context without the limit of requests: even after a short wait, the error can say what it waited for
	if within > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, within)
		defer cancel()
	}

	var awaited []api.Instance
	for last := ""; ; {
		next := time.Now().Add(askEvery)
		instances, err := c.instancesOf(ctx, service)
		if err != nil && ctx.Err() == nil && !silent(err) {
			return err
		}

		if err == nil {
			if name := forgotten(awaited, instances.Instances); name != "" {
				return &exitError{exitNotInTime, fmt.Errorf("%s has not come back, and may still write; make sure that its process has ended", name)}
			}

			open := stillWriting(instances.Instances)
			var unconfirmed []string
			awaited = nil
			for _, i := range mayStillRun(instances.Instances) {
				line := service + "/" + i.Name + " is lost, and may still write"
				if i.ExpectedBack && !ignoreLost {
					awaited, open = append(awaited, i), append(open, line+" (--ignore-lost does not wait for it)")
				}
				unconfirmed = append(unconfirmed, line)
			}

			if len(open) == 0 {
				for _, line := range unconfirmed {
					c.say("warning: " + line)
				}
				return nil
			}
			if line := strings.Join(open, "; "); line != last {
				last = line
				c.say("waiting: " + line)
			}
		}

		if pauseUntil(waiting, next) != nil {
			return &exitError{exitNotInTime,
				fmt.Errorf("%s refuses new writes, but older ones may still run: %s", service, last)}
		}
	}
}

// stillWriting returns the live instances that may still write.
func stillWriting(instances []api.Instance) (open []string) {
	for _, i := range instances {
		n, said := i.Counters[api.CounterWrites]
		switch {
		case i.State == api.StateLeft || i.State == api.StateForced || i.State == api.StateLost:
		case !said:
			open = append(open, i.Service+"/"+i.Name+" has not confirmed that it refuses writes")
		case n > 0:
			open = append(open, fmt.Sprintf("%s/%s still runs %d writes", i.Service, i.Name, n))
		}
	}
	return open
}

// mayStillRun returns the lost instances whose name no later incarnation has taken, and whose drain was not almost over.
func mayStillRun(instances []api.Instance) (lost []api.Instance) {
	latest := map[string]uint64{}
	for _, i := range instances {
		latest[i.Name] = max(latest[i.Name], i.Incarnation)
	}
	phases := fsm.Phases[:]
	for _, i := range instances {
		ending := slices.Index(phases, i.Phase) >= slices.Index(phases, fsm.PointOfNoReturn)
		if i.State == api.StateLost && i.Incarnation == latest[i.Name] && !ending {
			lost = append(lost, i)
		}
	}
	return lost
}

// forgotten returns the name of a lost instance that the cluster has deleted meanwhile, or "".
func forgotten(lost, now []api.Instance) string {
	for _, was := range lost {
		if !slices.ContainsFunc(now, func(i api.Instance) bool { return i.Name == was.Name }) {
			return was.Service + "/" + was.Name
		}
	}
	return ""
}
