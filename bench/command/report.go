package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Report collects the results of a benchmark that measures its parts one after the other.
type Report struct {
	Figures figure.Figures

	options  *Options
	progress io.Writer
	rows     []string // for people, cells separated by tabs
}

// NewReport returns an empty report. Progress is written to stderr, unless only the JSON object is requested.
func NewReport(o *Options, stderr io.Writer) *Report {
	if o.JSON {
		stderr = io.Discard
	}
	return &Report{Figures: figure.Figures{}, options: o, progress: stderr}
}

// Measure runs all parts, and prints the result: the table for people first, the figures for programs on the last line.
func (r *Report) Measure(ctx context.Context, name string, goals []figure.Goal, stdout io.Writer, all func(harness.T)) error {
	place := figure.PlaceOf(os.TempDir())
	failed := harness.Run(ctx, name, r.progress, all)
	if !r.options.JSON {
		fmt.Fprintf(stdout, "%s Nodes, clients and servers share this machine.\n\n", place)
		w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
		for _, row := range r.rows {
			fmt.Fprintln(w, row)
		}
		r.Figures.Compare(w, goals)
		fmt.Fprintln(w)
		failed = errors.Join(failed, w.Flush())
	}
	return errors.Join(failed, r.Figures.Print(stdout))
}

// Part measures a part, if it was requested. Everything that it started ends with it. If it fails, the other parts are
// still measured.
func (r *Report) Part(t harness.T, name string, measure func(harness.T) error) {
	t.Helper()
	if !r.options.Has(name) || t.Context().Err() != nil {
		return
	}
	r.Say("%s", name)
	err := harness.Run(t.Context(), name, r.progress, func(t harness.T) {
		if err := measure(t); err != nil {
			t.Fatal(err)
		}
	})
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
}

// Say prints progress.
func (r *Report) Say(format string, a ...any) { fmt.Fprintf(r.progress, format+"\n", a...) }

// Text adds a row for people, cells separated by tabs.
func (r *Report) Text(format string, a ...any) {
	row := fmt.Sprintf(format, a...)
	r.rows = append(r.rows, row)
	r.Say("  %s", strings.ReplaceAll(row, "\t", ": "))
}

// WatchOthers measures how many cores other programs use until stop is called. It calls pids twice, and these processes
// must run until then.
func (r *Report) WatchOthers(part string, pids func() []int) (stop func()) {
	began := time.Now()
	before, errBefore := others(pids())
	return func() {
		after, err := others(pids())
		if errors.Join(errBefore, err) == nil {
			r.Figures["others_cores_"+part] = max(0, (after-before).Seconds()) / time.Since(began).Seconds()
		}
	}
}

// others returns the processor time of all processes except this one and pids.
func others(pids []int) (time.Duration, error) {
	own, err := system.CPU(append(pids, os.Getpid())...)
	all, errAll := system.Busy()
	return all - own, errors.Join(err, errAll)
}
