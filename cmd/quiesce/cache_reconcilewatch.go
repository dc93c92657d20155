package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	differenceWidth = 100 // characters of each value that are printed
	contextBefore   = 40  // how many of them come before the first difference, if the beginning does not fit
)

// reconciliationView shows the progress of a reconciliation: on a terminal a display that is updated in place,
// elsewhere a line for each change. With JSON or YAML output only the result is printed.
type reconciliationView struct {
	cli    *cli
	screen *screen // nil: print lines
	last   string
}

func newReconciliationView(c *cli) *reconciliationView {
	v := &reconciliationView{cli: c}
	if c.format == formatTable {
		v.screen = newScreen(c.out, c.getenv("TERM"))
	}
	return v
}

func (v *reconciliationView) show(p api.Reconciliation) error {
	if v.cli.format != formatTable {
		return nil
	}
	if v.screen != nil {
		return v.screen.draw(reconciliationPicture(p))
	}
	step := reconciliationStep(p)
	if step == v.last {
		return nil
	}
	v.last = step
	return v.cli.showLine(nil, time.Now().Format(time.TimeOnly)+"  "+reconciliationHead(p)+reconciliationSteps(p))
}

// reconciliationStep returns a text that changes only when a new line should be printed.
func reconciliationStep(p api.Reconciliation) string {
	step := fmt.Sprintf("%s %s %d", p.State, p.Phase, int(p.Percent)/10)
	if g := p.Progress; g != nil {
		why, _, _ := strings.Cut(g.Throttled, " ")
		step += " " + why
		if g.Waiting != waitConfirming {
			step += " " + g.Waiting
		}
	}
	return step
}

// waitConfirming is the state that a reconciliation reports while it waits to check differences again.
const waitConfirming = "confirming"

func (v *reconciliationView) say(text string) {
	if v.screen != nil {
		v.screen.above("quiesce: " + plain(text) + "\n")
		return
	}
	v.cli.say(text)
}

// reconciliationHead describes the reconciliation in one line, without its progress.
func reconciliationHead(p api.Reconciliation) string {
	name := fmt.Sprintf("reconciliation %d of %s", p.ID, p.Mapping)
	if p.ID == 0 {
		name = "comparing " + p.Mapping
	}
	line := fmt.Sprintf("%s (%s) %s", name, words(p.Mode), predicate(words(p.State)))
	if p.State == api.ReconciliationRunning && p.Phase == api.ReconciliationPhaseKeys {
		line += ", looking for keys without a row"
	}
	if why := standsStill(p); why != "" {
		line += ", " + why
	}
	return line
}

// standsStill returns what delays a running reconciliation.
func standsStill(p api.Reconciliation) string {
	switch {
	case p.Progress == nil:
		return ""
	case p.Progress.Throttled != "":
		return "throttled: " + p.Progress.Throttled
	case p.Progress.Waiting == waitConfirming && p.Mode == api.ReconciliationInvalidate: // it may have compared none of them
		return "checking " + text.Count(uint64(max(p.Progress.Open, 0)), "key") + " again"
	case p.Progress.Waiting == waitConfirming:
		return "confirming " + differencesText(uint64(max(p.Progress.Open, 0)))
	case p.Progress.Waiting != "":
		return "waiting: " + p.Progress.Waiting
	}
	return ""
}

// reconciliationSteps describes the progress in steps of ten percent, and the differences found.
func reconciliationSteps(p api.Reconciliation) string {
	line := ""
	if p.State == api.ReconciliationRunning && p.Percent > 0 && p.Percent < 100 {
		line = fmt.Sprintf(", %d%%", int(p.Percent)/10*10)
	}
	if hasOnlyInvalidated(p) {
		line += ", " + uncheckedText(p)
	} else if n := foundIn(p); n > 0 {
		line += ", " + differencesText(n)
	}
	return line
}

// reconciliationPicture describes the reconciliation in several lines, with a progress bar.
func reconciliationPicture(p api.Reconciliation) []string {
	lines := []string{plain(reconciliationHead(p))}
	full := min(barWidth, int(p.Percent*barWidth/100))
	bar := "  [" + strings.Repeat("#", full) + strings.Repeat(".", barWidth-full) + "]"
	if p.Estimate > 0 || p.Percent == 100 {
		bar += fmt.Sprintf(" %5.1f%%", p.Percent)
	}
	bar += "  " + text.Count(p.Counts.Rows, "row")
	if p.Estimate > 0 {
		bar += " of about " + thousands(p.Estimate)
	}
	if g := p.Progress; g != nil {
		bar += fmt.Sprintf(", %s a second", thousands(uint64(math.Round(g.RowsPerSecond))))
		if g.ETAMs > 0 {
			bar += ", " + span(g.ETAMs) + " left"
		}
	}
	lines = append(lines, bar)
	if k := p.Keys; k != nil && p.Phase == api.ReconciliationPhaseKeys {
		lines = append(lines, fmt.Sprintf("  %s scanned, %s matching the key template", text.Count(k.Looked, "key"), thousands(k.Matched)))
	}
	if found := foundText(p); found != "" {
		lines = append(lines, "  "+found)
	}
	return lines
}

// figures joins numbers that are not 0.
type figures []string

func (f *figures) add(n uint64, format string) {
	if n > 0 {
		*f = append(*f, fmt.Sprintf(format, thousands(n)))
	}
}

// count is add for a number with a noun, which the format gets in the singular or the plural.
func (f *figures) count(n uint64, noun, format string) {
	if n > 0 {
		*f = append(*f, fmt.Sprintf(format, text.Count(n, noun)))
	}
}

func (f figures) String() string { return strings.Join(f, ", ") }

// classesText returns the confirmed differences by class.
func classesText(c api.ReconciliationCounts) string {
	var f figures
	f.add(c.Stale, "%s stale")
	f.add(c.Missing, "%s missing")
	f.add(c.WrongType, "%s of another type")
	f.add(c.NoTTL, "%s with a wrong expiry")
	return f.String()
}

// comparedCounts returns the counts without the rows that were taken for stale without a comparison.
func comparedCounts(p api.Reconciliation) api.ReconciliationCounts {
	c := p.Counts
	c.Stale, c.Differences = c.Stale-min(c.Stale, p.UncheckedRows), c.Differences-min(c.Differences, p.UncheckedRows)
	return c
}

// hasOnlyInvalidated reports whether a repair has removed keys that only the application can read, and has found no wrong value. That is
// what it was asked to do, and such keys need no row either.
func hasOnlyInvalidated(p api.Reconciliation) bool {
	isRepair := p.Mode != api.ReconciliationDryRun && p.ApprovalFor != api.ApproveOrphans
	return isRepair && p.UncheckedKeys > 0 && comparedCounts(p).Differences+p.Counts.NotComparable == 0
}

func uncheckedText(p api.Reconciliation) string {
	if p.Mode == api.ReconciliationDryRun {
		return text.Count(p.UncheckedKeys, "key") + " would be removed unchecked"
	}
	return text.Count(p.UncheckedKeys, "key") + " removed unchecked"
}

func repairsText(p api.Reconciliation) string {
	var f figures
	f.count(p.Counts.Repaired, "repair", "%s enqueued")
	if p.Keys != nil {
		f.count(p.Keys.Removed, "removal", "%s enqueued")
	}
	return f.String()
}

// foundText describes in one line what a reconciliation has found so far.
func foundText(p api.Reconciliation) string {
	var f figures
	if classes := classesText(comparedCounts(p)); classes != "" {
		f = append(f, classes)
	}
	if p.UncheckedKeys > 0 {
		f = append(f, uncheckedText(p))
	}
	if p.Keys != nil {
		f.count(p.Keys.Orphan, "key", "%s without a row")
	}
	f.add(p.Counts.NotCached, "%s not cached")
	f.add(p.Counts.InFlight, "%s in flight")
	f.add(p.Counts.NotComparable, "%s not comparable")
	if repairs := repairsText(p); repairs != "" {
		f = append(f, repairs)
	}
	if p.Progress != nil {
		f.add(uint64(max(p.Progress.Open, 0)), "%s being confirmed")
	}
	return f.String()
}

func differencesText(n uint64) string { return text.Count(n, "difference") }

// thousands returns a number with separated groups of digits.
func thousands(n uint64) string { return text.Thousands(n) }

// noLimit is the cap of a reconciliation without one, such as one that the cluster began because the mapping needs it.
const noLimit = 1<<53 - 1

func allowed(rows uint64) string {
	if rows >= noLimit {
		return "any number"
	}
	return thousands(rows)
}

func writeReconciliation(w io.Writer, p api.Reconciliation) {
	about := &table{}
	if p.ID > 0 {
		about.add("reconciliation", number(p.ID))
	}
	if p.Revision > 0 {
		about.add("cache", fmt.Sprintf("%s, revision %d", p.Mapping, p.Revision))
	} else {
		about.add("cache", p.Mapping)
	}
	about.add("mode", words(p.Mode))
	about.add("looks at", scopeOfReconciliation(p))
	state := words(p.State)
	if why := standsStill(p); why != "" {
		state += ", " + why
	}
	about.add("state", state)
	if p.Reason != "" {
		about.add("why", p.Reason)
	}
	rows := thousands(p.Counts.Rows)
	if p.Estimate > 0 && p.State != api.ReconciliationDone {
		rows += fmt.Sprintf(" of about %s, %.1f%%", thousands(p.Estimate), p.Percent)
	}
	if p.Counts.LeftOut > 0 {
		rows += fmt.Sprintf(", and %s that the cache leaves out", thousands(p.Counts.LeftOut))
	}
	about.add("rows", rows)
	equal := thousands(p.Counts.Equal)
	if n := p.Counts.FormatOnly; n > 0 {
		equal += fmt.Sprintf(", %s of them written differently", thousands(n))
	}
	if p.UncheckedKeys == 0 || p.Counts.Equal > 0 {
		about.add("equal", equal)
	}
	about.add("not cached", thousands(p.Counts.NotCached))
	compared := comparedCounts(p)
	different := thousands(compared.Differences)
	if classes := classesText(compared); classes != "" {
		different += ": " + classes
	}
	if p.UncheckedKeys == 0 || compared.Differences > 0 {
		about.add("different", different)
	}
	if p.UncheckedKeys > 0 {
		about.add("not compared", uncheckedText(p))
	}
	about.add("in flight", thousands(p.Counts.InFlight))
	about.add("not comparable", thousands(p.Counts.NotComparable))
	if p.Expected.Count+p.Actual.Count > 0 {
		about.add("table digest", p.Expected.Digest+" of "+text.Count(p.Expected.Count, "value"))
		about.add("cache digest", p.Actual.Digest+" of "+text.Count(p.Actual.Count, "value"))
	}
	if p.Keys != nil {
		about.add("keys", fmt.Sprintf("%s, %s without a row", thousands(p.Keys.Matched), text.Count(p.Keys.Orphan+p.Keys.Kept, "key")))
		if p.Keys.Kept > 0 {
			about.add("kept", text.Count(p.Keys.Kept, "key")+" without a row, which may be data that exists only in Redis")
		}
	} else if !p.Orphans {
		about.add("keys", "those without a row were not looked for: see --orphans")
	}
	if repairs := repairsText(p); repairs != "" {
		about.add("repairs", repairs)
	}
	if b := p.Bound; b != nil {
		about.add("of all rows", fmt.Sprintf("at most %s differ, with %v%% confidence", percentText(b.ShareAtMost), 100*b.Confidence))
	}
	if p.Mode != api.ReconciliationDryRun {
		about.add("may repair", allowed(p.Allowance)+" without approval")
	}
	if p.Filled > 0 {
		about.add("filled", thousands(p.Filled)+" that were absent or got a new expiry")
	}
	if p.Slot != "" {
		about.add("slot", p.Slot)
	}
	if p.Cause != "" {
		about.add("because", p.Cause)
	}
	if p.TookMs > 0 {
		about.add("took", span(p.TookMs))
	} else {
		about.add("runs for", span(p.AgeMs))
	}
	about.write(w)
}

// percentText returns a fraction in percent, with two significant digits.
func percentText(x float64) string {
	if x >= 0.1 {
		return fmt.Sprintf("%.0f%%", 100*x)
	}
	return fmt.Sprintf("%.2g%%", 100*x)
}

// writeFound prints up to most differences, with the values of table and cache below each other.
func writeFound(w io.Writer, r reconciliationReport, most int) {
	total := foundIn(r.Reconciliation)
	asksToDelete := r.Reconciliation.ApprovalFor == api.ApproveOrphans && r.Reconciliation.Keys != nil
	if asksToDelete { // the rows are repaired, and would bury what the approval is about
		r.Differences = slices.DeleteFunc(slices.Clone(r.Differences), func(d api.Difference) bool { return d.Class != api.ClassOrphan })
	}
	for _, d := range r.Differences[:min(most, len(r.Differences))] {
		fmt.Fprintln(w)
		writeDifference(w, d)
	}
	shown := uint64(min(most, len(r.Differences)))
	switch {
	case asksToDelete:
		keys := r.Reconciliation.Keys
		fmt.Fprintf(w, "\nAwaiting approval: %s. quiesce reconciliation differences %d --all lists every one.\n",
			text.Count(keys.Orphan-keys.Removed, "key"), r.Reconciliation.ID)
	case total == shown:
	case len(r.Differences) > most && r.Reconciliation.ID > 0:
		fmt.Fprintf(w, "\n%s in all; quiesce reconciliation differences %d shows %d\n", differencesText(total),
			r.Reconciliation.ID, len(r.Differences))
	case total > shown:
		fmt.Fprintf(w, "\n%s in all\n", differencesText(total))
	}
}

// writeNotComparable prints each reason with its example, unless the report withholds that.
func writeNotComparable(w io.Writer, reasons []api.NotComparable) {
	if len(reasons) == 0 {
		return
	}
	fmt.Fprintln(w, "\nnot comparable")
	for _, n := range reasons {
		example := "row " + strings.Join(n.PK, ", ")
		if n.Key != "" {
			example = n.Key
		}
		if len(n.PK) == 0 && n.Key == "" {
			example = text.Hidden
		}
		fmt.Fprintf(w, "  %s: %s, such as %s\n", thousands(n.Rows), plain(n.Reason), plain(example))
	}
}

// sides returns the values of table and cache that are printed for a difference.
func sides(d api.Difference) (table, cache string) {
	table, cache = plain(d.Expected), plain(d.Actual)
	switch {
	case d.Class == api.ClassOrphan:
		table = "(no row)"
	case table == "": // as in an adopted cache, whose values only the application can build
		table = "(no value to show)"
	}
	if cache == "" {
		cache = "(nothing)"
	}
	if d.Class == api.VerdictNoTTL {
		cache = "(the same, without an expiry)"
	}
	if d.Class == api.VerdictWrongTTL {
		cache = "(the same, with a wrong expiry)"
	}
	return table, cache
}

func writeDifference(w io.Writer, d api.Difference) {
	fmt.Fprintf(w, "%s  %s\n", words(d.Class), plain(d.Key))
	if d.Forgotten && d.Expected == "" && d.Actual == "" {
		fmt.Fprintln(w, "  The leader no longer has the values that were found.")
		return
	}
	if d.Forgotten {
		fmt.Fprintln(w, "  The leader no longer has the values that were found, so these were read just now.")
	}

	table, cache := sides(d)
	if d.ExpectedAt == 0 || d.ActualAt == 0 || d.Class != api.VerdictStale {
		fmt.Fprintf(w, "  table  %s\n  cache  %s\n", cut(table, differenceWidth), cut(cache, differenceWidth))
		if d.Expected == text.Hidden && d.Member != "" {
			fmt.Fprintf(w, "  field  %s\n", plain(d.Member))
		}
		return
	}
	inTable, inCache := shownBefore(d.Expected, d.ExpectedAt), shownBefore(d.Actual, d.ActualAt)
	mark := inTable
	if inTable != inCache || mark >= differenceWidth {
		mark = min(inTable, inCache, contextBefore)
	}
	fmt.Fprintf(w, "  table  %s\n  cache  %s\n", window(table, inTable-mark), window(cache, inCache-mark))
	fmt.Fprintln(w, strings.TrimRight("         "+strings.Repeat(" ", mark)+"^ "+plain(d.Member), " "))
}

// shownBefore returns how many characters of a text are printed before the given one, which is counted from 1.
func shownBefore(text string, character uint64) int {
	runes := []rune(text)
	return utf8.RuneCountInString(plain(string(runes[:min(character-1, uint64(len(runes)))])))
}

// window returns the part of a text from a character on, with a mark in place of the omitted beginning.
func window(text string, from int) string {
	runes := []rune(text)
	if from == 0 || from >= len(runes) {
		return cut(text, differenceWidth)
	}
	return "…" + cut(string(runes[from+1:]), differenceWidth)
}

func (c *cli) reconcileWatch() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "watch ID",
		Short: "Follow a reconciliation until it ends or awaits approval",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c.asJSON(asJSON)
			return c.watchReconciliation(cmd.Context(), args[0])
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "the same as -o json")
	return cmd
}

// watchReconciliation prints the progress of a reconciliation and its result, and returns the error for the exit code.
func (c *cli) watchReconciliation(parent context.Context, id string) error {
	path, err := reconciliationPath(id)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(parent, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	view := newReconciliationView(c)
	err = follow(ctx, c, path, view.say, func(p api.Reconciliation) (bool, error) { return !underWay(p), view.show(p) })
	if errors.Is(err, errUnfollowed) {
		return advise(&exitError{exitNotInTime, fmt.Errorf("reconciliation %s continues in the cluster", id)},
			"quiesce reconciliation watch %s follows it, quiesce reconciliation cancel %[1]s ends it", id)
	}
	if err != nil {
		return err
	}
	report, err := c.reportOf(parent, id)
	if err != nil {
		return err
	}
	return c.concludeReconciliation(report, theCache)
}

// underWay reports whether a reconciliation is running or paused.
func underWay(p api.Reconciliation) bool {
	return p.State == api.ReconciliationRunning || p.State == api.ReconciliationPaused
}

// theCache names the target in messages about a cluster's reconciliation, because this program does not know its
// address.
const theCache = "the cache"

// concludeReconciliation prints the result of a reconciliation, and returns the error for the exit code. cache is the
// name of the target in messages.
func (c *cli) concludeReconciliation(r reconciliationReport, cache string) error {
	err := c.show(r, func(w io.Writer) {
		fmt.Fprintln(w)
		writeReconciliation(w, r.Reconciliation)
		if !hasOnlyInvalidated(r.Reconciliation) {
			writeFound(w, r, differencesShown)
		}
		writeNotComparable(w, r.Reconciliation.NotComparable)
	})
	if err != nil {
		return err
	}
	return reconciliationVerdict(r.Reconciliation, cache)
}

// reconciliationVerdict returns the error for the exit code after a reconciliation, with what to do next.
func reconciliationVerdict(p api.Reconciliation, cache string) error {
	found := foundIn(p)
	switch {
	case explain.MayKeepOrphans(p):
		return advise(&exitError{exitDivergent, fmt.Errorf("reconciliation %d awaits approval: %s", p.ID, p.Reason)},
			"look at the keys with quiesce reconciliation differences %d --all; then quiesce reconciliation approve %[1]d deletes them, "+
				"and quiesce reconciliation keep %[1]d keeps them", p.ID)
	case p.State == api.ReconciliationAwaitingApproval:
		return advise(&exitError{exitDivergent, fmt.Errorf("reconciliation %d awaits approval: %s", p.ID, p.Reason)},
			"quiesce reconciliation approve %d continues it, quiesce reconciliation cancel %[1]d ends it", p.ID)
	case p.State == api.ReconciliationFailed:
		return &exitError{exitFailed, fmt.Errorf("%s failed: %s", reconciliationName(p), p.Reason)}
	case p.State == api.ReconciliationCancelled:
		return &exitError{exitUndone, fmt.Errorf("%s was cancelled", reconciliationName(p))}
	case found == 0:
		return unlessClean(p, cache)
	case p.ID == 0:
		return &exitError{exitDivergent, errors.New(differencesText(found))}
	case hasOnlyInvalidated(p):
		return nil
	case p.UncheckedKeys > 0:
		return &exitError{exitDivergent, fmt.Errorf("%s, because only the application can read their values", uncheckedText(p))}
	case p.Mode == api.ReconciliationDryRun:
		return advise(&exitError{exitDivergent, errors.New(differencesText(found))},
			"quiesce cache repair %s repairs them", argument(p.Mapping))
	}
	return advise(&exitError{exitDivergent, fmt.Errorf("found %s, and enqueued repairs", differencesText(found))},
		"quiesce cache repair --dry-run %s shows whether any are left", argument(p.Mapping))
}

// unlessClean returns why a reconciliation without differences does not prove that the cache is right, or nil.
func unlessClean(p api.Reconciliation, cache string) error {
	c := p.Counts
	switch compared := c.Equal+c.Differences > 0 || p.Keys != nil && p.Keys.Matched > 0; {
	case c.NotComparable > 0 && compared:
		return &exitError{exitDivergent, fmt.Errorf("%s could not be compared; the rest is equal", text.Count(c.NotComparable, "row"))}
	case c.InFlight > 0 && compared:
		return advise(&exitError{exitNotInTime,
			fmt.Errorf("%s changed during the comparison, or had changes that were not delivered yet; the rest is equal", text.Count(c.InFlight, "row"))},
			"compare again to check these rows; quiesce cache status shows whether a pause delays them")
	case compared:
		return nil
	case c.Rows+c.LeftOut == 0 && hasSearchedAllKeys(p) && p.Mode != api.ReconciliationDryRun: // an empty table has an empty cache
		return nil
	}
	return &exitError{exitNothing, errors.New("nothing was compared: " + whyNothing(c, cache))}
}

// hasSearchedAllKeys reports whether a reconciliation has looked for keys without a row to its end.
func hasSearchedAllKeys(p api.Reconciliation) bool { return p.Keys != nil && p.Clean }

func whyNothing(c api.ReconciliationCounts, cache string) string {
	switch {
	case c.NotCached == 1:
		return cache + " does not have the only key"
	case c.NotCached > 0:
		return fmt.Sprintf("%s has none of the %s keys", cache, thousands(c.NotCached))
	case c.NotComparable > 0 && c.Rows == 1:
		return "the only row cannot be compared"
	case c.NotComparable > 0:
		return fmt.Sprintf("none of the %s rows can be compared", thousands(c.Rows))
	case c.InFlight > 0:
		return allRows(c.Rows) + " changed meanwhile"
	case c.LeftOut > 0:
		return "the cache leaves out " + allRows(c.LeftOut)
	}
	return "the table has no rows"
}

func allRows(n uint64) string {
	if n == 1 {
		return "the only row"
	}
	return "all " + thousands(n) + " rows"
}

func reconciliationName(p api.Reconciliation) string {
	if p.ID == 0 {
		return "the comparison"
	}
	return fmt.Sprintf("reconciliation %d", p.ID)
}
