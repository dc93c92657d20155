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
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

const (
	exitFailed = 1
	exitUsage  = 64
	exitNotRun = 69 // as in package long and in the scripts

	endWithin = time.Minute // for an interrupted suite to end its servers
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

var errInterrupted = errors.New("interrupted; run make nightly again to go on with the suites that have not passed")

func (n *night) run(ctx context.Context) (summary, error) {
	if err := os.MkdirAll(n.folder, 0o755); err != nil {
		return summary{}, err
	}
	sources, err := sourcesID()
	if err != nil {
		return summary{}, err
	}
	r, err := resume(n.folder, sources, n.suites)
	if err != nil {
		return summary{}, err
	}
	waiting := slices.DeleteFunc(slices.Clone(n.suites), func(s suite) bool { return r.Results[s.name].Verdict == passed })
	fmt.Fprintf(n.out, "%d of %d suites are left to run. Their output goes to %s.\n", len(waiting), len(n.suites), n.folder)

	began := time.Now().Add(-r.Took)
	var mu sync.Mutex // guards r, err and n.out
	schedule(waiting, float64(runtime.NumCPU()), func(s suite) {
		if ctx.Err() != nil {
			return
		}
		mu.Lock()
		fmt.Fprintf(n.out, "%5.1f min  started  %s\n", time.Since(began).Minutes(), s.name)
		mu.Unlock()
		result := n.runSuite(ctx, s)
		mu.Lock()
		defer mu.Unlock()
		r.Took = time.Since(began)
		if ctx.Err() == nil {
			r.Results[s.name] = result
			fmt.Fprintf(n.out, "%5.1f min  %-7s  %s\n", r.Took.Minutes(), result.Verdict, s.name)
		}
		err = errors.Join(err, r.save(n.folder))
	})
	if ctx.Err() != nil {
		return summary{}, errInterrupted
	}
	if err != nil {
		return summary{}, err
	}
	return r.report(n.out, n.suites)
}

func (n *night) runSuite(ctx context.Context, s suite) result {
	began := time.Now()
	log := filepath.Join(n.folder, s.name+".log")
	err := runRecipe(ctx, s, log)
	output, _ := os.ReadFile(log) // it is missing only after an error that is reported below
	lines := strings.Split(strings.TrimSpace(string(output)), "\n")
	r := result{Verdict: passed, Took: time.Since(began), Says: lines[len(lines)-1]}
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
	case exited && exit.ExitCode() == exitNotRun:
		r.Verdict = notRun
		r.Says = lastSentence(lines)
	default:
		r.Verdict = failed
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
	command := exec.CommandContext(ctx, "bash", "-e", "-c", string(recipe))
	command.Stdout = output
	command.Stderr = output
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGTERM) }
	command.WaitDelay = endWithin
	return command.Run()
}
