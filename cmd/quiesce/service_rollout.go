package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

func (c *cli) rolloutCommand() *cobra.Command {
	return group("rollout", "Restart or stop whole services, a few instances at a time",
		c.rolloutNew(), c.rolloutLs(), c.rolloutShow(), c.rolloutWatch(),
		c.rolloutWish("start", "Start a draft", nil),
		c.rolloutWish("pause", "Pause a rollout; running drains continue", nil),
		c.rolloutWish("resume", "Resume a paused rollout", nil),
		c.rolloutCancel())
}

func (c *cli) rolloutLs() *cobra.Command {
	return ls(c, listing{short: "List rollouts", path: "/v1/rollouts"},
		func(l *api.Rollouts) (*api.Page, *[]api.Rollout) { return &l.Page, &l.Rollouts },
		func(w io.Writer, rollouts []api.Rollout) { rolloutTable(rollouts).write(w) })
}

func rolloutTable(rollouts []api.Rollout) *table {
	t := &table{head: []string{"ROLLOUT", "INTENT", "SERVICES", "STATE", "DONE", "FAILURES", "AGE", "WHY"}}
	for _, p := range rollouts {
		t.add(number(p.ID), p.Intent, strings.Join(p.Services, " "), rolloutState(p), fmt.Sprintf("%d/%d", p.Done, p.Total), number(p.Failures), span(p.AgeMs), rolloutWhy(p))
	}
	return t
}

// rolloutState returns the state with the current stage.
func rolloutState(p api.Rollout) string {
	if p.Stage == "" || p.State != api.RolloutRunning && p.State != api.RolloutPaused {
		return p.State
	}
	stage := cmp.Or(stageWords[p.Stage], p.Stage+" of")
	return fmt.Sprintf("%s, %s %s", p.State, stage, stepOf(p).Service)
}

// stageWords fit both a restart and a shutdown.
var stageWords = map[string]string{"waves": "draining the instances of", "observing": "observing the canary of"}

// stepOf returns the current step.
func stepOf(p api.Rollout) api.RolloutStep {
	if p.Step < 0 || p.Step >= len(p.Steps) {
		return api.RolloutStep{}
	}
	return p.Steps[p.Step]
}

// rolloutWhy returns why the rollout is in its state, or else the reason that was given for it.
func rolloutWhy(p api.Rollout) string {
	if p.Why != "" {
		return p.Why
	}
	return p.Reason
}

func rolloutPath(id string) (string, error) { return numberedPath("/v1/rollouts/", id) }

func (c *cli) rolloutShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show a rollout, its steps and its instances",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := rolloutPath(args[0])
			if err != nil {
				return err
			}
			var p api.Rollout
			if err := c.call(cmd.Context(), http.MethodGet, path, nil, &p); err != nil {
				return err
			}
			return c.show(p, func(w io.Writer) { writeRollout(w, p) })
		},
	}
}

func writeRollout(w io.Writer, p api.Rollout) {
	about := &table{}
	if p.ID > 0 {
		about.add("rollout", number(p.ID))
	}
	about.add("intent", p.Intent+" of "+strings.Join(p.Services, ", "))
	about.add("rules", strings.Join(rulesOfRollout(p.RolloutRules), ", "))
	if p.Reason != "" {
		about.add("reason", p.Reason)
	}
	about.add("state", rolloutState(p))
	if p.Why != "" {
		about.add("why", p.Why)
	}
	about.add("done", fmt.Sprintf("%d of %d, %d failed", p.Done, p.Total, p.Failures))
	if p.RunsForMs > 0 {
		about.add("running", "for "+span(p.RunsForMs))
	}
	if p.ObserveRemainingMs > 0 {
		about.add("observes", span(p.ObserveRemainingMs)+" more")
	}
	if p.DeadlineInMs > 0 {
		about.add("deadline", "in "+span(p.DeadlineInMs))
	}
	about.write(w)
	if p.Estimate != nil {
		fmt.Fprintln(w)
		writeEstimate(w, *p.Estimate)
	}
	for _, s := range p.Steps {
		fmt.Fprintln(w)
		writeStep(w, s, explain.StepErrors(p, s))
	}
}

// rulesOfRollout formats the rules as the flags of rollout new.
func rulesOfRollout(r api.RolloutRules) []string {
	var rules []string
	add := func(wanted bool, format string, args ...any) {
		if wanted {
			rules = append(rules, fmt.Sprintf(format, args...))
		}
	}
	add(r.Release != "", "release %s", r.Release)
	add(r.Canary > 0, "canary %d", r.Canary)
	add(r.CanaryPercent > 0, "canary %d%%", r.CanaryPercent)
	add(r.ObserveMs > 0, "observe %s", span(r.ObserveMs))
	add(r.PauseAfter, "pause after the canary")
	add(r.Wave > 0, "waves of %d", r.Wave)
	add(r.WavePercent > 0, "waves of %d%%", r.WavePercent)
	add(r.Wave == 0 && r.WavePercent == 0, "as many at a time as the budget allows")
	add(true, "halt after %d", max(1, r.HaltAfter))
	add(r.DeadlineMs > 0, "deadline %s", span(r.DeadlineMs))
	add(r.IgnoreErrors, "ignore errors")
	add(r.AllowZero, "may stop all instances")
	return rules
}

func writeStep(w io.Writer, s api.RolloutStep, errors string) {
	text := s.Service + " " + predicate(s.State)
	if s.Canary > 0 {
		text += fmt.Sprintf(", the first %d as canary", s.Canary)
	}
	fmt.Fprintln(w, plain(text))
	if errors != "" {
		fmt.Fprintln(w, "  "+errors)
	}
	if len(s.Targets) == 0 {
		return
	}
	t := &table{head: []string{"  INSTANCE", "STATE", "WHY", "ID", "SUCCESSOR"}}
	for _, x := range s.Targets {
		t.add("  "+x.Name, x.State, x.Why, x.ID, x.Successor)
	}
	t.write(w)
}

func writeEstimate(w io.Writer, e api.Estimate) {
	t := &table{head: []string{"SERVICE", "INSTANCES", "AT A TIME", "ROUNDS", "DRAIN", "RESTART", "ON RECORD", "AT WORST"}}
	for _, s := range e.Services {
		t.add(s.Service, number(s.Instances), number(s.AtATime), number(s.Rounds), span(s.DrainMs), spanIf(s.RestartMs), number(s.OnRecord), span(s.WorstMs))
	}
	t.write(w)
	fmt.Fprintf(w, "at worst %s in all\n", span(e.WorstMs))
	for _, s := range e.Services {
		if s.Canary > 0 {
			fmt.Fprintf(w, "the canary of %s would be %d of its %d instances\n", plain(s.Service), s.Canary, s.Instances)
		}
	}
}

func (c *cli) rolloutCancel() *cobra.Command {
	var failed bool
	cmd := c.rolloutWish("cancel", "Cancel a rollout, and undo its drains where possible", &failed)
	cmd.Flags().BoolVar(&failed, "failed", false, "mark the rollout as failed")
	return cmd
}

// rolloutWish returns one of the short commands about a rollout.
func (c *cli) rolloutWish(verb, short string, failed *bool) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   verb + " ID",
		Short: short,
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := rolloutPath(args[0])
			if err != nil {
				return err
			}
			p, err := c.wishRollout(cmd.Context(), path, verb, api.RolloutWish{Reason: reason, Failed: failed != nil && *failed})
			if err != nil {
				return err
			}
			return c.show(p, func(w io.Writer) { rolloutTable([]api.Rollout{p}).write(w) })
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to show to other operators")
	return cmd
}

// wishRollout sends a command to a rollout, and returns the rollout after it.
func (c *cli) wishRollout(ctx context.Context, path, verb string, wish api.RolloutWish) (api.Rollout, error) {
	var p api.Rollout
	if err := c.post(ctx, path+"/"+verb, wish, nil); err != nil {
		return p, err
	}
	err := c.call(ctx, http.MethodGet, path, nil, &p)
	return p, err
}

// rolloutDraft is a rollout that is about to be created.
type rolloutDraft struct {
	cli           *cli
	ask           api.NewRollout
	canary, wave  string
	observe       time.Duration
	deadline      time.Duration
	watch         bool
	watched       rolloutWatched
	pauseByPerson bool
}

const rolloutNewLong = `Create a rollout that restarts or stops services, in the order of their dependencies. It runs in the cluster,
also after this command has ended.

For each service the rollout restarts the canary, observes it, and restarts the others: in waves, or as many at
a time as the disruption budget allows. It succeeds when no outdated instance is left, and as many new ones are
available as the service should have. It fails when a new instance crashes, fails its ready check, or is lost
or forced, and when an instance stays missing. --halt-after tolerates some such failures. It waits while a new
instance fails more requests than the outdated ones, and fails if that lasts for half a minute. To retry or to roll
back, install the release and run the same command again: it begins with the instances of the failed rollout.

--check runs a command repeatedly while the canary is observed. If the command fails, the rollout fails. If it
succeeds until the observation is over, the rollout goes on. The checks need this program: if it ends, the
rollout waits after its canary until somebody resumes or cancels it.`

func (c *cli) rolloutNew() *cobra.Command {
	d := &rolloutDraft{cli: c}
	cmd := &cobra.Command{
		Use:   "new --service NAME",
		Short: "Create a rollout",
		Long:  rolloutNewLong,
		Example: `  quiesce rollout new --service orders --service stock --dry-run      # the order, the rounds, the worst time
  quiesce rollout new --service orders --canary 5% --observe 20m --check './errors-are-low' --reason "release 42"
  quiesce rollout new --intent shutdown --service orders --allow-zero --start --watch`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := d.parse(); err != nil {
				return err
			}
			return d.make(cmd.Context())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&d.ask.Intent, "intent", api.RolloutRestart, "restart or shutdown")
	flags.StringSliceVar(&d.ask.Services, "service", nil, "service to restart or stop; can be repeated")
	flags.StringVar(&d.ask.Release, "release", "",
		"restart only the instances that report another release, and fail if one starts with another")
	flags.StringVar(&d.canary, "canary", "",
		"how many instances of each service to restart first: a number or a percentage, such as 5%")
	flags.StringVar(&d.wave, "wave", "",
		"how many instances to restart at a time: a number or a percentage (default as many as the budget allows)")
	flags.DurationVar(&d.observe, "observe", 0, "how long to observe the canary before the rollout continues")
	flags.BoolVar(&d.pauseByPerson, "pause-after-canary", false,
		"pause after the observation, until quiesce rollout resume")
	flags.Uint32Var(&d.ask.HaltAfter, "halt-after", 0,
		"fail after this many failures in a service; each crash counts (default 1)")
	flags.BoolVar(&d.ask.IgnoreErrors, "ignore-errors", false,
		"go on even if the new instances fail more requests than the outdated ones")
	flags.DurationVar(&d.deadline, "deadline", 0, "fail if the rollout is not over after this time")
	flags.BoolVar(&d.ask.AllowZero, "allow-zero", false, "allow a shutdown to stop all instances")
	flags.StringVar(&d.ask.Reason, "reason", "", "reason to show to other operators")
	flags.BoolVar(&d.ask.Start, "start", false, "start the rollout now; otherwise it is a draft")
	flags.BoolVar(&d.ask.DryRun, "dry-run", false,
		"show the order and the longest time that the rollout may take; create nothing")
	flags.BoolVar(&d.watch, "watch", false, "start the rollout, and follow it to its end")
	d.watched.flags(cmd)
	return cmd
}

// parse converts the flags into a request.
func (d *rolloutDraft) parse() error {
	var err error
	if len(d.ask.Services) == 0 {
		return usage("a rollout needs --service")
	}
	if d.canary != "" {
		if d.ask.Canary, d.ask.CanaryPercent, err = share("canary", d.canary); err != nil {
			return err
		}
	}
	if d.wave != "" {
		if d.ask.Wave, d.ask.WavePercent, err = share("wave", d.wave); err != nil {
			return err
		}
	}
	d.ask.ObserveMs, d.ask.DeadlineMs = millis(d.observe), millis(d.deadline)
	d.ask.PauseAfter = d.pauseByPerson
	if checked := d.watched.check != ""; checked {
		if d.canary == "" || d.observe <= 0 {
			return usage("--check needs --canary and --observe")
		}
		d.watched.goOn = !d.pauseByPerson
		d.ask.PauseAfter, d.watch = true, true
	}
	if d.canary == "" && (d.observe > 0 || d.pauseByPerson) {
		return usage("--observe and --pause-after-canary need --canary")
	}
	d.ask.Start = d.ask.Start || d.watch
	if d.ask.DryRun {
		d.ask.Start = false
	}
	return d.watched.parse()
}

func (d *rolloutDraft) make(ctx context.Context) error {
	switch later, err := d.suspectsAhead(ctx); {
	case err != nil:
		return err
	case len(later) > 0:
		return d.startAfterBaseline(ctx, later)
	}

	var made api.RolloutStatus
	if err := d.cli.post(ctx, "/v1/rollouts", d.ask, &made); err != nil {
		return err
	}
	if d.ask.DryRun {
		return d.cli.show(made.Rollout, func(w io.Writer) { writeRollout(w, *made.Rollout) })
	}
	if d.watch {
		return d.watched.follow(ctx, d.cli, made.ID)
	}
	var p api.Rollout
	if err := d.cli.call(ctx, http.MethodGet, fmt.Sprint("/v1/rollouts/", made.ID), nil, &p); err != nil {
		return err
	}
	d.cli.warnOfEmptySteps(p)
	return d.cli.show(p, func(w io.Writer) {
		writeRollout(w, p)
		if d.ask.Start {
			fmt.Fprintf(w, "\nquiesce rollout watch %d follows it, quiesce rollout cancel %d ends it\n", p.ID, p.ID)
		} else {
			fmt.Fprintf(w, "\nit is a draft; quiesce rollout start %d starts it\n", p.ID)
		}
	})
}

// rolloutView shows the progress of a rollout: on a terminal a display that is updated in place, elsewhere a line for
// each change.
type rolloutView struct {
	cli    *cli
	screen *screen // nil: print lines

	mu      sync.Mutex
	head    string            // last printed head
	targets map[string]string // last printed state of each instance
}

func newRolloutView(c *cli) *rolloutView {
	v := &rolloutView{cli: c, targets: map[string]string{}}
	if c.format == formatTable {
		v.screen = newScreen(c.out, c.getenv("TERM"))
	}
	return v
}

// show prints the present state of the rollout.
func (v *rolloutView) show(p api.Rollout) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.screen != nil {
		width, height := v.screen.room()
		return v.screen.draw(rolloutPicture(p, width, height))
	}
	head, news := rolloutHead(p), v.news(p)
	if head == v.head && len(news) == 0 {
		return nil
	}
	now := time.Now().Format(time.TimeOnly) + "  "
	v.head = head
	if v.cli.format != formatTable {
		return v.cli.showLine(p, "")
	}
	for _, line := range append(news, head) {
		if err := v.cli.showLine(p, now+line); err != nil {
			return err
		}
	}
	return nil
}

// say prints a message, followed by the output of a check. With JSON and YAML output, it prints only these messages.
func (v *rolloutView) say(text, output string) {
	if v.cli.format != formatTable && output == "" {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	text = "quiesce: " + plain(text) + "\n"
	for line := range strings.Lines(output) {
		text += "  | " + plain(strings.TrimRight(line, "\r\n")) + "\n"
	}
	if v.screen != nil {
		v.screen.above(text)
		return
	}
	fmt.Fprint(v.cli.err, text)
}

// news describes the instances that have changed.
func (v *rolloutView) news(p api.Rollout) []string {
	var news []string
	for _, step := range p.Steps {
		for _, t := range step.Targets {
			line := targetLine(step, t)
			known, seen := v.targets[t.ID]
			v.targets[t.ID] = line
			if known != line && (seen || t.State != api.TargetPending) {
				news = append(news, line)
			}
		}
	}
	return news
}

func targetLine(s api.RolloutStep, t api.RolloutTarget) string {
	line := fmt.Sprintf("%s/%s %s", s.Service, t.Name, predicate(t.State))
	if t.Successor != "" {
		line += ", successor " + t.Successor
	}
	if t.Why != "" {
		line += ": " + t.Why
	}
	return line
}

// rolloutHead describes the rollout in one line, without values that change with time alone.
func rolloutHead(p api.Rollout) string {
	line := fmt.Sprintf("rollout %d %s, %d of %d done", p.ID, predicate(rolloutState(p)), p.Done, p.Total)
	if p.Failures > 0 {
		line += fmt.Sprintf(", %d failed", p.Failures)
	}
	if p.Why != "" {
		line += ": " + p.Why
	}
	return line
}

// rolloutPicture formats a rollout for the given numbers of columns and lines. If there is not enough room, it shows
// present activity first.
func rolloutPicture(p api.Rollout, width, height int) []string {
	lines := []string{plain(rolloutHead(p)), times(p)}
	for i, s := range p.Steps {
		lines = append(lines, stepLine(i, s, width))
	}
	moving := movingTargets(p)
	room := height - len(lines)
	if room < len(moving) {
		hidden := len(moving) - max(0, room-1)
		moving = append(moving[:max(0, room-1)], fmt.Sprintf("    and %d more", hidden))
	}
	lines = append(lines, moving...)
	return lines[:min(len(lines), height)]
}

// times returns the parts of the display that change with time alone.
func times(p api.Rollout) string {
	parts := []string{"running for " + span(p.RunsForMs)}
	if p.ObserveRemainingMs > 0 {
		parts = append(parts, "observing the canary for "+span(p.ObserveRemainingMs)+" more")
	}
	if p.DeadlineInMs > 0 {
		parts = append(parts, "deadline in "+span(p.DeadlineInMs))
	}
	return "  " + strings.Join(parts, ", ")
}

const barWidth = 20

// stepLine returns a line for a service, with a progress bar: # for done, > for stopping.
func stepLine(i int, s api.RolloutStep, width int) string {
	through, moving := 0, 0
	for _, t := range s.Targets {
		switch t.State {
		case api.TargetPending:
		case api.TargetQueued, api.TargetDraining, api.TargetWaiting:
			moving++
		default:
			through++
		}
	}
	bar := strings.Repeat(".", barWidth)
	if total := len(s.Targets); total > 0 {
		full, part := through*barWidth/total, (through+moving)*barWidth/total
		bar = strings.Repeat("#", full) + strings.Repeat(">", part-full) + strings.Repeat(".", barWidth-part)
	}
	return cut(fmt.Sprintf("  %d. [%s] %d/%d  %s  %s", i+1, bar, through, len(s.Targets), plain(s.Service), s.State), width)
}

// movingTargets describes the instances of the current step that are not simply waiting or done.
func movingTargets(p api.Rollout) []string {
	var lines []string
	step := stepOf(p)
	for _, t := range step.Targets {
		if t.State != api.TargetPending && t.State != api.TargetDone && t.State != api.TargetSkipped {
			lines = append(lines, plain("    "+targetLine(step, t)))
		}
	}
	return lines
}
