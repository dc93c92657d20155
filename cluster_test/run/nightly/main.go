package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

const (
	exitFailed = 1
	exitUsage  = 64
	exitNotRun = 69 // as in package long and in the scripts
)

func main() {
	only := flag.String("only", "", "run only these suites, separated by commas")
	flag.Parse()
	chosen, err := choose(*only)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitUsage)
	}
	ctx, stop := harness.Interrupted()
	n := &night{folder: filepath.Join(".data", "nightly"), out: os.Stdout, suites: chosen}
	var total summary
	err = endingSharedServers("scripts/services.sh", func() (err error) {
		total, err = n.run(ctx)
		return err
	})
	stop()
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitFailed)
	case total.Failed > 0:
		os.Exit(exitFailed)
	case total.NotRun > 0:
		os.Exit(exitNotRun)
	}
}

func choose(only string) (chosen []suite, err error) {
	if only == "" {
		return suites, nil
	}
	for name := range strings.SplitSeq(only, ",") {
		at := slices.IndexFunc(suites, func(s suite) bool { return s.name == name })
		if at < 0 {
			return nil, fmt.Errorf("there is no suite %q; make help lists them", name)
		}
		chosen = append(chosen, suites[at])
	}
	return chosen, nil
}

// night is one run of the program.
type night struct {
	folder string // for the record and the output of the suites
	out    io.Writer
	suites []suite
}

func (n *night) run(ctx context.Context) (summary, error) {
	var names []string
	var jobs []schedule.Job
	for _, s := range n.suites {
		names = append(names, s.name)
		jobs = append(jobs, schedule.Job{Name: s.name, Load: s.load, Run: func(ctx context.Context) schedule.Result { return n.runSuite(ctx, s) }})
	}

	record, err := schedule.Resume(n.folder, names)
	if err != nil {
		return summary{}, err
	}
	waiting := slices.DeleteFunc(names, record.HasPassed)
	fmt.Fprintf(n.out, "%d of %d suites are left to run. Their output goes to %s.\n", len(waiting), len(n.suites), n.folder)

	if err := record.Run(ctx, n.out, jobs); err != nil {
		return summary{}, err
	}
	return report(n.out, record, n.suites)
}

func (n *night) runSuite(ctx context.Context, s suite) schedule.Result {
	log := filepath.Join(n.folder, s.name+".log")
	err := runRecipe(ctx, s, log)
	output, _ := os.ReadFile(log) // it is missing only after an error that is reported below
	lines := strings.Split(strings.TrimSpace(string(output)), "\n")
	r := schedule.Result{Verdict: schedule.Passed, Says: lines[len(lines)-1]}
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
	case exited && exit.ExitCode() == exitNotRun:
		r.Verdict = schedule.NotRun
		r.Says = lastSentence(lines)
	default:
		r.Verdict = schedule.Failed
		r.Says = fmt.Sprintf("%v; see %s", err, log)
	}
	return r
}

// lastSentence returns the last line that is not JSON.
func lastSentence(lines []string) string {
	for _, line := range slices.Backward(lines) {
		if !strings.HasPrefix(line, "{") {
			return line
		}
	}
	return ""
}

// runRecipe asks make for the commands of a target, and runs them itself, because make would replace their exit code.
func runRecipe(ctx context.Context, s suite, log string) error {
	output, err := os.Create(log)
	if err != nil {
		return err
	}
	defer output.Close()
	ask := exec.CommandContext(ctx, "make", append([]string{"--dry-run", "--no-print-directory", s.name}, s.variables...)...)
	ask.Stderr = output
	recipe, err := ask.Output()
	if err != nil {
		return err
	}
	command := schedule.Command(ctx, "bash", "-e", "-c", string(recipe))
	command.Stdout = output
	command.Stderr = output
	return command.Run()
}
