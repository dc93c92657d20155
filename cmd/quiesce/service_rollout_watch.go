package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// rolloutWatched has the options for following a rollout.
type rolloutWatched struct {
	within       time.Duration
	check        string // a shell command, or empty
	checkEvery   time.Duration
	checkTimeout time.Duration
	goOn         bool // resume the rollout after its canary was observed and the checks passed

	postponed postponedChecks
}

func (f *rolloutWatched) flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.DurationVar(&f.within, "within", 0, "how long to follow the rollout (default to its end)")
	flags.StringVar(&f.check, "check", "",
		"shell command to run while the canary is observed; if it fails, the rollout fails")
	flags.DurationVar(&f.checkEvery, "check-every", 30*time.Second, "time between two checks")
	flags.DurationVar(&f.checkTimeout, "check-timeout", 30*time.Second, "a check fails if it takes longer")
}

func (f *rolloutWatched) parse() error {
	if f.checkEvery < time.Second || f.checkTimeout < time.Second {
		return usage("--check-every and --check-timeout must be a second or more")
	}
	if f.within < 0 {
		return usage("--within must be longer than 0")
	}
	return nil
}

func (c *cli) rolloutWatch() *cobra.Command {
	f := &rolloutWatched{goOn: true}
	cmd := &cobra.Command{
		Use:   "watch ID",
		Short: "Follow a rollout to its end",
		Long: `Follow a rollout to its end. Ctrl-C ends only this command.

--check takes over the checks from a "quiesce rollout new --check" that has ended. The rollout must have been
created with --check or --pause-after-canary. It goes on when its canary has been observed and all checks have
passed.

Exit codes: 0 succeeded, 75 not over yet, 77 failed, 78 cancelled.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := rolloutPath(args[0])
			if err != nil {
				return err
			}
			if err := f.parse(); err != nil {
				return err
			}
			return f.followPath(cmd.Context(), c, path, args[0])
		},
	}
	f.flags(cmd)
	return cmd
}

func (f *rolloutWatched) follow(ctx context.Context, c *cli, id uint64) error {
	text := fmt.Sprint(id)
	path, err := rolloutPath(text)
	if err != nil {
		return err
	}
	return f.followPath(ctx, c, path, text)
}

// followPath prints the progress of the rollout until it has ended, and runs the checks meanwhile.
func (f *rolloutWatched) followPath(parent context.Context, c *cli, path, id string) error {
	ctx, stop := signal.NotifyContext(parent, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if f.within > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.within)
		defer cancel()
	}
	view := newRolloutView(c)
	var joined sync.WaitGroup
	defer joined.Wait()
	checking, stopChecking := context.WithCancel(ctx)
	defer stopChecking()
	checks := newRolloutChecks(f, c, path, id, view)
	if f.check != "" {
		joined.Go(func() { checks.run(checking) })
	}
	say := func(text string) { view.say(text, "") }
	announced := -1 // the last step whose canary was explained
	err := follow(ctx, c, path, say, func(p api.Rollout) (bool, error) {
		checks.hear(p)
		if step := stepOf(p); p.Step > announced && hasSuspectsInCanary(p, step) {
			announced = p.Step
			say(fmt.Sprintf("the canary of %s has %d instances, because they have started since an unsuccessful rollout began", step.Service, step.Canary))
		}
		if err := view.show(p); err != nil {
			return true, err
		}
		c.warnOfEmptySteps(p)
		c.warnOfUnreached(ctx, p)
		sayErrors(p, say)
		return c.rolloutVerdict(ctx, p)
	})
	if err == nil {
		return f.finishPostponed(parent, c, id, view)
	}
	return f.detached(err, id)
}

// sayErrors prints the figures of a rollout that has succeeded, because it may have done so despite errors.
func sayErrors(p api.Rollout, say func(string)) {
	for _, step := range p.Steps {
		if p.State == api.RolloutSucceeded && step.Errors != nil {
			say(step.Service + ": " + explain.StepErrors(p, step))
		}
	}
}

// hasSuspectsInCanary reports whether the canary of a step is larger than the rollout has asked for.
func hasSuspectsInCanary(p api.Rollout, step api.RolloutStep) bool {
	asked := int(p.Canary) + (len(step.Targets)*int(p.CanaryPercent)+99)/100
	return asked > 0 && step.Canary > asked
}

// warnOfEmptySteps names the services for which a restart has succeeded only because they are down.
func (c *cli) warnOfEmptySteps(p api.Rollout) {
	for _, s := range p.Steps {
		if p.State == api.RolloutSucceeded && p.Intent == api.RolloutRestart && len(s.Targets) == 0 {
			c.say("warning: no instance of " + s.Service + " was running, so none was restarted: see quiesce why " + s.Service)
		}
	}
}

// warnOfUnreached names the lost instances that a rollout has left behind. It also asks for the instances, because
// some may have been lost before the rollout began.
func (c *cli) warnOfUnreached(ctx context.Context, p api.Rollout) {
	if p.State != api.RolloutSucceeded {
		return
	}
	names := slices.Clone(p.Unreached)
	for _, service := range p.Services {
		instances, _ := c.instancesOf(ctx, service) // without an answer, the rollout's own list must do
		for _, i := range mayStillRun(instances.Instances) {
			names = append(names, service+"/"+i.Name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)

	// A crash loop leaves one lost instance for each start, unless the names are fixed.
	if len(names) > unreachedShownMax {
		c.say(fmt.Sprintf("warning: %d instances are lost, such as %s, so the rollout could not stop them. Make sure that their processes have ended",
			len(names), names[0]))
		return
	}
	for _, name := range names {
		c.say("warning: " + name + " is lost, so the rollout could not stop it. Make sure that its process has ended")
	}
}

// unreachedShownMax is the number of lost instances that each get a warning.
const unreachedShownMax = 3

// rolloutVerdict reports whether a rollout has ended, and returns the error for the exit code.
func (c *cli) rolloutVerdict(ctx context.Context, p api.Rollout) (bool, error) {
	switch p.State {
	case api.RolloutSucceeded:
		return true, nil
	case api.RolloutFailed:
		var why api.Why
		about := withQuery("/v1/why", url.Values{"about": {fmt.Sprint("rollout/", p.ID)}})
		_ = c.call(ctx, http.MethodGet, about, nil, &why) // without an answer, only its advice is missing
		for _, more := range why.Children {
			c.say(more.Text + " " + more.Next)
		}

		advice := fmt.Sprintf("quiesce rollout show %d shows each instance", p.ID)
		if why.Next != "" {
			advice += ". " + why.Next
		}
		return true, advise(&exitError{exitFailed, fmt.Errorf("rollout %d failed: %s", p.ID, orDash(p.Why))}, "%s", advice)
	case api.RolloutCancelled:
		return true, &exitError{exitUndone, fmt.Errorf("rollout %d was cancelled: %s", p.ID, orDash(p.Why))}
	}
	return false, nil
}

// detached returns a message about a rollout that continues without this program.
func (f *rolloutWatched) detached(err error, id string) error {
	if !errors.Is(err, errUnfollowed) {
		return err
	}
	text := fmt.Sprintf("rollout %s continues in the cluster", id)
	watch := "quiesce rollout watch " + id
	if f.check != "" {
		text += ", and waits after its canary"
		watch += " --check " + argument(f.check)
	}
	return advise(&exitError{exitNotInTime, errors.New(text)},
		"%s follows it, quiesce rollout cancel %s ends it", watch, id)
}

// Environment variables of a check.
const (
	envRollout        = "QUIESCE_ROLLOUT"         // id of the rollout
	envRolloutService = "QUIESCE_ROLLOUT_SERVICE" // the service whose canary is observed
)

const (
	checkOutputMax = 4 << 10 // only the end of a check's output is printed
	checkKillWait  = 2 * time.Second
	actPause       = time.Second // between two attempts to send a command to the cluster
)

// rolloutChecks runs a command to check the canary of a rollout, and continues or ends the rollout. The goroutine run
// owns all fields except the channel.
type rolloutChecks struct {
	how      *rolloutWatched
	cli      *cli
	path, id string
	view     *rolloutView
	rollouts chan api.Rollout // holds the newest state

	now    api.Rollout
	due    time.Time // of the next check
	passed int       // successful checks in the present observation
	done   bool      // nothing to do until the rollout changes
}

func newRolloutChecks(how *rolloutWatched, c *cli, path, id string, view *rolloutView) *rolloutChecks {
	return &rolloutChecks{how: how, cli: c, path: path, id: id, view: view, rollouts: make(chan api.Rollout, 1)}
}

// hear stores the newest state of the rollout, in place of an older one that was not handled yet. Only one goroutine
// calls it.
func (k *rolloutChecks) hear(p api.Rollout) {
	select {
	case <-k.rollouts:
	default:
	}
	k.rollouts <- p
}

// run works until ctx ends.
func (k *rolloutChecks) run(ctx context.Context) {
	for ctx.Err() == nil {
		timer := time.NewTimer(k.wait())
		select {
		case <-ctx.Done():
		case p := <-k.rollouts:
			k.take(p)
		case <-timer.C:
		}
		timer.Stop()
		if ctx.Err() == nil {
			k.step(ctx)
		}
	}
}

// take notices a new observation, which starts without a check. Answers from before the last command to the rollout are
// out of date.
func (k *rolloutChecks) take(p api.Rollout) {
	if p.Index < k.now.Index {
		return
	}
	if p.Step != k.now.Step || observing(p) && !observing(k.now) && !k.now.PausedAfterCanary {
		k.passed, k.due = 0, time.Time{}
	}
	if p.Index != k.now.Index {
		k.done = false
	}
	k.now = p
}

// idle is how long to wait if only a change of the rollout requires work.
const idle = time.Hour

func (k *rolloutChecks) wait() time.Duration {
	if k.done || !observing(k.now) && !k.now.PausedAfterCanary {
		return idle
	}
	return max(0, time.Until(k.due))
}

// observing reports whether the canary is being observed now.
func observing(p api.Rollout) bool { return p.State == api.RolloutRunning && p.Stage == stageObserving }

// stageObserving is the stage of a step whose canary is being observed.
const stageObserving = "observing"

// step runs a check if one is due, and one more at the end of the observation, to detect late failures.
func (k *rolloutChecks) step(ctx context.Context) {
	over := k.now.PausedAfterCanary
	if k.done || !observing(k.now) && !over || time.Now().Before(k.due) && !over {
		return
	}
	output, err := k.check(ctx)
	k.due = time.Now().Add(k.how.checkEvery)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		k.view.say(fmt.Sprintf("the check failed: %s", err), output)
		k.tell(ctx, "cancel", api.RolloutWish{Reason: k.reason(err), Failed: true})
	case over && k.how.goOn && k.how.postponed[stepOf(k.now).Service] != "":
		k.tell(ctx, "resume", api.RolloutWish{Reason: "the check is postponed to a later service"})
	case over && k.how.goOn:
		k.view.say(fmt.Sprintf("%d checks passed while %s was observed: the rollout continues", k.passed+1, stepOf(k.now).Service), "")
		k.tell(ctx, "resume", api.RolloutWish{Reason: fmt.Sprintf("%d checks passed", k.passed+1)})
	default:
		k.passed++
		k.done = over // an operator resumes it
	}
}

func (k *rolloutChecks) reason(err error) string {
	return text.Clip(fmt.Sprintf("check failed: %s: %s", err, k.how.check), api.ReasonBytesMax)
}

// tell repeats a command to the rollout until the cluster accepts it, because a canary whose check failed must not
// continue.
func (k *rolloutChecks) tell(ctx context.Context, verb string, wish api.RolloutWish) {
	for {
		p, err := k.cli.wishRollout(ctx, k.path, verb, wish)
		var refused *client.Error
		switch {
		case err == nil:
			k.take(p)
			return
		case ctx.Err() != nil:
			return
		case errors.As(err, &refused) && !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrOutcomeUnknown):
			k.view.say(fmt.Sprintf("cannot %s rollout %s: %s", verb, k.id, sentenceOf(err)), "")
			k.done = true
			return
		}
		k.view.say(fmt.Sprintf("cannot %s rollout %s, retrying: %s", verb, k.id, sentenceOf(err)), "")
		if pauseUntil(ctx, time.Now().Add(actPause)) != nil {
			return
		}
	}
}

// check runs the command for each service that is being observed, until it fails.
func (k *rolloutChecks) check(ctx context.Context) (output string, err error) {
	for _, service := range k.how.postponed.during(stepOf(k.now).Service) {
		if output, err = k.how.runCheck(ctx, k.cli, k.id, service); err != nil {
			break
		}
	}
	return output, err
}

// runCheck runs the command once. The command and its children are in a process group, which is killed when its time is
// over.
func (f *rolloutWatched) runCheck(ctx context.Context, c *cli, id, service string) (output string, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.checkTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", f.check)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = checkKillWait // for processes that left the group and still have the pipe
	cmd.Env = append(os.Environ(), client.EnvAddrs+"="+strings.Join(c.addrs, ","), envRollout+"="+id, envRolloutService+"="+service)
	end := &tail{max: checkOutputMax}
	cmd.Stdout, cmd.Stderr = end, end
	err = cmd.Run()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("it took longer than %s", f.checkTimeout)
	}
	return end.String(), err
}

// tail is a writer that keeps only the end of the output.
type tail struct {
	bytes.Buffer
	max int
}

func (t *tail) Write(p []byte) (int, error) {
	n := len(p)
	if len(p) > t.max {
		p = p[len(p)-t.max:]
	}
	if over := t.Len() + len(p) - t.max; over > 0 {
		t.Next(over)
	}
	_, _ = t.Buffer.Write(p) // never fails
	return n, nil
}
