package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// applyAsked has the flags of apply and diff.
type applyAsked struct {
	files                      []string
	prune, keys, takeOver, yes bool
	showRows, dryRun           bool
	dsn, secrets               string
}

func (a *applyAsked) addPlanFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&a.files, "file", "f", nil, "a file in YAML or JSON, a directory of such files, or - for standard input; can be repeated")
	flags.BoolVar(&a.prune, "prune", false, "remove the caches and services that a file of the same name has declared, and that it no longer has")
	flags.BoolVar(&a.keys, "keys", false, "with --prune: also remove the keys that Quiesce has written for those caches")
	flags.BoolVar(&a.takeOver, "take-over", false, "take over entries that another file has declared, and keys that another cluster has claimed")
	flags.BoolVar(&a.showRows, "show-rows", false, "show examples of rows and keys even if the output is not a terminal")
}

func (c *cli) applyCommand() *cobra.Command {
	var asked applyAsked
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or update caches and services from a file",
		Long: `Create or update caches and services from a file. The command checks all entries, shows its plan, and asks before it
changes anything. If it is interrupted, run it again.

    name: shop
    caches:
      orders: {embed: [order_items]}
      users: {key: "user:{email}", exclude: [password]}
      products: {adopt: ["product:{id}"]}
    services:
      web: {replicas: 3, max_unavailable: 1}

A cache takes the flags of cache add and the fields of a mapping file, and a service takes the flags of service set.
A setting that an entry leaves out gets its default, whatever it was before. See docs/apply.md.`,
		Example: "  quiesce apply -f shop.yaml\n  quiesce apply -f caches/ --prune --yes",
		Args:    takes(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.apply(cmd.Context(), asked) },
	}
	asked.addPlanFlags(cmd)
	cmd.Flags().BoolVar(&asked.dryRun, "dry-run", false, "only show the plan, as quiesce diff does, and exit with 65 if it has changes")
	cmd.Flags().BoolVar(&asked.yes, "yes", false, "do not ask before changing anything")
	cmd.Flags().StringVar(&asked.dsn, "mysql", "", "account that creates and drops triggers, if a cache needs them ($"+envDSN+")")
	cmd.Flags().StringVar(&asked.secrets, "secrets", "", "directory of the files that entries name in trigger_dsn_secret")
	return cmd
}

func (c *cli) diffCommand() *cobra.Command {
	var asked applyAsked
	cmd := &cobra.Command{
		Use:     "diff -f FILE",
		Short:   "Show what apply would change, and exit with 65 if there are changes",
		Example: "  quiesce diff -f shop.yaml --prune",
		Args:    takes(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.diff(cmd.Context(), asked) },
	}
	asked.addPlanFlags(cmd)
	return cmd
}

func (c *cli) diff(ctx context.Context, asked applyAsked) error {
	p, err := c.planFiles(ctx, asked)
	if err != nil {
		return err
	}
	if err := p.warnOfWrongCaches(ctx); err != nil {
		return err
	}

	if err := c.show(p.summary(), func(io.Writer) { p.write() }); err != nil || len(p.changes) == 0 {
		return err
	}
	return silently(exitDivergent)
}

func (c *cli) apply(ctx context.Context, asked applyAsked) error {
	if asked.dryRun {
		return c.diff(ctx, asked)
	}
	if c.format != formatTable {
		return usage("apply prints its progress for people; quiesce diff -o %s prints the plan for programs", c.format)
	}
	if slices.Contains(asked.files, appfile.Stdin) && !asked.yes {
		return usage("standard input has the file, so nobody can answer a question there; see the plan with quiesce diff, and add --yes")
	}

	p, err := c.planFiles(ctx, asked)
	if err != nil {
		return err
	}
	if err := inTurn(ctx, p.checkRights, p.prove); err != nil {
		return err
	}

	p.write()
	if len(p.changes) == 0 {
		return inTurn(ctx, p.noteExclusions, p.awaitWays)
	}
	if err := c.confirm("Apply this plan?", asked.yes); err != nil {
		return err
	}

	p.askQuestions()
	defer p.schemas.close()
	if err := p.carryOut(ctx); err != nil {
		return err
	}
	return inTurn(ctx, p.noteExclusions, p.awaitFills, p.awaitWays, p.offerRepairs)
}

func (p *filePlan) offerRepairs(ctx context.Context) error {
	for _, change := range p.changes {
		if change.cache == nil {
			continue
		}
		if err := p.offerRepair(ctx, change.cache.plan, p.asked.yes); err != nil {
			return err
		}
	}
	return nil
}

// noteExclusions tells the cluster of exclusions that change no value, such as that of a column which was dropped.
func (p *filePlan) noteExclusions(ctx context.Context) error {
	for _, a := range p.unnoted {
		if err := a.put(ctx, false); err != nil {
			return fmt.Errorf("cache %s: %w", a.name, err)
		}
	}
	return nil
}

// confirm returns nil if the user has said yes, by a flag or on standard input.
func (c *cli) confirm(question string, yes bool) error {
	if yes {
		return nil
	}
	fmt.Fprintf(c.out, "\n%s [y/N] ", question)
	answer, err := bufio.NewReader(os.Stdin).ReadString('\n')
	answer = strings.ToLower(strings.TrimSpace(answer))
	switch {
	case answer == "y", answer == "yes":
		return nil
	case answer == "" && err != nil:
		fmt.Fprintln(c.out)
		return usage("nobody has answered, so nothing was changed; add --yes to go on without a question")
	}
	return errors.New("nothing was changed")
}

// carryOut makes the changes. It does not wait for fills, so that the leader can run several at once.
func (p *filePlan) carryOut(ctx context.Context) error {
	fmt.Fprintln(p.out)
	heading := func(c *change) {
		fmt.Fprintf(p.out, "[%d/%d] %s %s %s\n", slices.Index(p.changes, c)+1, len(p.changes), c.Action, c.Kind, c.Name)
	}

	sizer := groupSizer{size: 1, timeout: p.timeout}
	for left := p.changes; len(left) > 0; {
		began := time.Now()
		group := nextGroup(left, sizer.size)
		left = left[len(group):]
		errs := p.concurrently(group, heading, func(c *change) error { return p.makeAndReport(ctx, c) })
		if group[0].isIndependent() {
			sizer.size = len(group) // costly caches and others that must wait can make it smaller
			sizer.note(time.Since(began))
		}

		if cmp.Or(errs...) != nil {
			p.reportBegunRemovals(left)
			return p.failureOf(group, errs, len(left))
		}
	}
	return nil
}

// makeAndReport makes a change, and prints its failure under its heading.
func (p *filePlan) makeAndReport(ctx context.Context, c *change) error {
	report := p.cli
	if c.cache != nil {
		report = c.cache.cli
	}

	err := p.make(ctx, c)
	if err != nil {
		report.step("failed", "%s", withAdvice(err))
	}
	return err
}

// failureOf returns the first error of a group, which decides the exit code, with what was and was not done.
func (p *filePlan) failureOf(group []*change, errs []error, skipped int) error {
	var failed []string
	for i, err := range errs {
		if err != nil {
			failed = append(failed, group[i].Kind+" "+group[i].Name)
		}
	}

	made := len(p.changes) - len(failed) - skipped
	return advise(cmp.Or(errs...), "changes: %d made, %d failed (%s), %d skipped; run the command again to make the rest",
		made, len(failed), strings.Join(failed, ", "), skipped)
}

func (p *filePlan) make(ctx context.Context, change *change) error {
	switch {
	case change.Action == actionRemove && change.Kind == kindCache:
		return p.pruneCache(ctx, change)
	case change.Action == actionRemove:
		return p.call(ctx, http.MethodDelete, servicePath(change.Name), nil, nil)
	case change.Kind == kindService:
		return p.call(ctx, http.MethodPut, servicePath(change.Name), change.service, nil)
	}
	if err := p.declareCache(ctx, change.cache); err != nil || change.schedule == nil {
		return err
	}
	return p.call(ctx, http.MethodPut, schedulePath(change.Name), change.schedule, nil)
}

func (p *filePlan) declareCache(ctx context.Context, a *addition) error {
	if a.plan.Unchanged { // only its file is noted
		return a.put(ctx, false)
	}
	if a.spec.Way == mapping.WayTrigger {
		if err := a.openOwnSchema(ctx); err != nil {
			return err
		}
	}
	if err := a.declare(ctx); err != nil || !a.plan.Unschedules {
		return err
	}
	return p.call(ctx, http.MethodDelete, schedulePath(a.name), nil, nil)
}

// removalsAtOnce is how many removals the leader is given together, so that their waits for the last deliveries overlap.
const removalsAtOnce = 16

// pruneCache removes a cache. Before it waits for the leader, it begins the next removals with keys.
func (p *filePlan) pruneCache(ctx context.Context, first *change) (err error) {
	if first.begun == nil {
		first.begun, err = p.beginRemoval(ctx, first.Name, first.removal)
		if err != nil {
			return err
		}
	}
	if !first.removal.keys {
		return p.finishRemoval(ctx, first.begun)
	}

	left := p.changes[slices.Index(p.changes, first):]
	for _, next := range left[:min(len(left), removalsAtOnce)] {
		if !next.removal.keys || next.begun != nil {
			continue
		}
		next.begun, err = p.beginRemoval(ctx, next.Name, next.removal)
		if err != nil {
			break // its own turn tries again, and reports the error
		}
	}
	return p.finishRemoval(ctx, first.begun)
}

// reportBegunRemovals names the removals that go on although the command ends.
func (p *filePlan) reportBegunRemovals(left []*change) {
	for _, change := range left {
		if change.begun != nil {
			p.step("warning", "the removal of cache %s has begun too; quiesce cache status shows what has become of it", change.Name)
		}
	}
}

// awaitFills waits for each cache that is being filled. One that fails does not keep the others from being reported.
func (p *filePlan) awaitFills(ctx context.Context) error {
	left := slices.DeleteFunc(slices.Clone(p.changes), func(c *change) bool { return c.cache == nil || c.cache.plan.Unchanged })
	heading := func(c *change) { fmt.Fprintf(p.out, "waiting for cache %s\n", c.Name) }

	var failed []string
	report := func(name string, err error) {
		if err != nil {
			p.say("cache " + name + ": " + withAdvice(err))
			failed = append(failed, name)
		}
	}

	var filled []*addition
	for len(left) > 0 {
		group := nextGroup(left, cachesAtOnce)
		left = left[len(group):]
		for i, err := range p.concurrently(group, heading, func(c *change) error { return c.cache.finish(ctx) }) {
			report(group[i].Name, err)
			if err == nil && group[i].cache.written != nil {
				filled = append(filled, group[i].cache)
			}
		}
	}

	// One check of each target counts its evictions. If it fails for a reason of its own cache, the next cache makes another.
	setups := map[string]*api.MappingSetup{}
	for _, a := range filled {
		var err error
		if setups[a.spec.Target] == nil {
			setups[a.spec.Target], err = a.setupOfTarget(ctx)
		}
		report(a.name, cmp.Or(err, a.checkEvictions(setups[a.spec.Target])))
	}

	if len(failed) > 0 {
		return advise(fmt.Errorf("the plan was applied, but these caches are not in step: %s", strings.Join(failed, ", ")), "see quiesce cache status")
	}
	return p.done("The plan was applied.")
}

// finish is what follows declare for the entry of a file.
func (a *addition) finish(ctx context.Context) error {
	steps := []func(context.Context) error{a.awaitFill}
	if !a.plan.Fills && a.spec.Mode != mapping.Invalidate {
		a.step("rows", "stay as they are")
		steps = nil
	}
	if a.spec.Way != mapping.WayTrigger && len(a.changes.Drop) > 0 {
		steps = append(steps, a.openOwnSchema, a.dropFormerTriggers)
	}
	return inTurn(ctx, steps...)
}

const reportIndent = "    "

// indented runs f with the lines of its report moved to the right.
func (c *cli) indented(f func() error) error {
	c.indent = reportIndent
	defer func() { c.indent = "" }()
	return f()
}

func withAdvice(err error) string {
	return strings.TrimSuffix(sentenceOf(err)+"; "+problemOf(err).Next, "; ")
}
