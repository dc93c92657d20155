package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

// run is one run of the command.
type run struct {
	request
	flags   []string // for go test
	root    string   // the repository
	scratch string   // has the servers and the binaries, and is removed afterwards
	results string   // has the record, and the events of each job
	weights weights
	out     io.Writer // jobs write to it concurrently, and each write must stay whole
}

var errTestsFailed = errors.New("tests have failed")

// all runs the jobs, one stage after the other.
func (r *run) all(ctx context.Context, jobs []job) error {
	record, waiting, err := r.resume(jobs)
	if err != nil {
		return err
	}

	for _, stage := range stages {
		if err := r.stage(ctx, stage, record, waiting); err != nil {
			return err
		}
	}

	if err := r.countJobs(record, jobs); err != nil {
		return err
	}
	if slices.ContainsFunc(jobs, func(j job) bool { return !record.HasPassed(j.name()) }) {
		return errTestsFailed
	}
	return nil
}

// resume returns the jobs that have to run. It prints the events of the others again, so that the last line counts all tests.
func (r *run) resume(jobs []job) (record *schedule.Record, waiting []job, err error) {
	var names []string
	for _, j := range jobs {
		names = append(names, j.name())
	}
	record, err = schedule.Resume(r.results, names)
	if err != nil {
		return nil, nil, err
	}

	for _, j := range jobs {
		// The programs of the earlier run were removed with its folder.
		if j.rule.stage != stageBuild && record.HasPassed(j.name()) && r.printEvents(j) == nil {
			continue
		}
		delete(record.Results, j.name())
		_ = os.Remove(r.eventsFile(j)) // a first run has none
		waiting = append(waiting, j)
	}

	if skipped := len(jobs) - len(waiting); skipped > 0 {
		fmt.Fprintf(r.out, "== %d of %d jobs have passed on these sources before; remove %s to run them again\n", skipped, len(jobs), r.results)
	}
	return record, waiting, nil
}

// stage runs those of the jobs that belong to a stage, and prints its time.
func (r *run) stage(ctx context.Context, stage string, record *schedule.Record, jobs []job) error {
	var scheduled []schedule.Job
	for _, j := range jobs {
		if j.rule.stage == stage {
			scheduled = append(scheduled, r.scheduled(j))
		}
	}
	if len(scheduled) == 0 && stage != stageBuild {
		return nil
	}

	began := time.Now()
	fmt.Fprintf(r.out, "== stage %s\n", stage)
	if stage == stageBuild {
		if err := r.build(ctx, jobs); err != nil {
			return err
		}
		record.Took += time.Since(began)
	}

	progress := r.out
	if r.mode == modeQuick { // the line that each package prints is enough
		progress = io.Discard
	}
	if err := record.Run(ctx, progress, scheduled); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "== stage %s took %.1f min\n", stage, time.Since(began).Minutes())
	return nil
}

func (r *run) scheduled(j job) schedule.Job {
	return schedule.Job{Name: j.name(), Load: j.rule.load, Run: func(ctx context.Context) schedule.Result {
		if err := errors.Join(r.execute(ctx, j), r.printEvents(j)); err != nil {
			fmt.Fprintf(r.out, "%s: %v\n", j.name(), err)
			return schedule.Result{Verdict: schedule.Failed, Says: err.Error()}
		}
		return schedule.Result{Verdict: schedule.Passed}
	}}
}

// onPair is a script that runs a command with the variables of a pair of servers.
const onPair = `variables=$("$0" env "$1") && eval "$variables" && exec "${@:2}"`

// execute runs the binary of a job, and writes its events to a file.
func (r *run) execute(ctx context.Context, j job) error {
	events, err := os.Create(r.eventsFile(j))
	if err != nil {
		return err
	}
	defer events.Close()

	folder := filepath.Join(r.root, j.folder)
	kept := keptPath(r.binaries(j.race), folder)
	var flags []string
	encoded, err := os.ReadFile(kept + ".json")
	if errors.Is(err, fs.ErrNotExist) && !hasTestsOnThisSystem(folder) {
		return nil
	}
	if err := errors.Join(err, json.Unmarshal(encoded, &flags)); err != nil {
		return fmt.Errorf("go test has built no binary: %w", err)
	}

	// The last of two flags wins, so the user's -run replaces the list, and the user's -v does not change the format.
	command := schedule.Command(ctx, "bash", slices.Concat(
		[]string{"-c", onPair, filepath.Join(r.root, "scripts", "services.sh"), filepath.Join(r.scratch, "servers", j.pair)},
		[]string{r.converter(), "-t", "-p", modulePath + j.folder},
		[]string{kept, "-test.run=^(" + strings.Join(j.tests, "|") + ")$"}, flags, []string{"-test.v=test2json"},
	)...)
	command.Dir = folder
	command.Stdout, command.Stderr = events, events
	command.Env = append(command.Environ(), r.variables(j)...)
	return command.Run()
}

func (r *run) variables(j job) []string {
	if r.mode == modeQuick { // the weights are those of the long forms
		return nil
	}
	variables := []string{r.workspace(j.binary), pool.EnvWeights + "=" + r.weights.of(j.folder)}

	// A part of a run builds only the programs that its tests ask for, and skips no test that it names.
	if r.mode != modeFull || r.namesTests || len(r.folders) > 0 {
		return variables
	}
	if j.rule.stage != stageBuild {
		variables = append(variables, harness.EnvBuilt+"=1")
	}
	return append(variables, "QUIESCE_TEST_TIER=full")
}

func (r *run) eventsFile(j job) string {
	return filepath.Join(r.results, strings.NewReplacer("/", "-", " ", "-", "(", "", ")", "").Replace(j.name())+".jsonl")
}

func (r *run) printEvents(j job) error {
	events, err := os.ReadFile(r.eventsFile(j))
	if err != nil {
		return err
	}
	_, err = r.out.Write(events)
	return err
}

// countJobs writes the numbers of passed and failed jobs, for the last line of scripts/test.sh --stores.
func (r *run) countJobs(record *schedule.Record, jobs []job) error {
	passed := 0
	for _, j := range jobs {
		if record.HasPassed(j.name()) {
			passed++
		}
	}
	return os.WriteFile(filepath.Join(r.scratch, "counts"), fmt.Appendln(nil, passed, len(jobs)-passed), 0o600)
}
