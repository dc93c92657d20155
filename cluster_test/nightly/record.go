package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"
)

// The verdicts on a suite.
const (
	passed = "passed"
	failed = "FAILED"
	notRun = "not run"
)

type result struct {
	Verdict string
	Took    time.Duration
	Says    string // the suite's last line, or what it lacks
}

// record has the results so far.
type record struct {
	Sources string // see sourcesID
	Took    time.Duration
	Results map[string]result
}

const recordFile = "results.json"

// sourcesID names the commit, and the changes to its files that are not committed.
func sourcesID() (string, error) {
	const script = `git rev-parse HEAD && git diff HEAD --binary && git ls-files -z --others --exclude-standard | xargs -0 cat /dev/null`
	state, err := exec.Command("sh", "-c", script).Output()
	if err != nil {
		return "", fmt.Errorf("cannot identify the sources; run this in a git checkout: %w", err)
	}
	return fmt.Sprintf("%x", sha256.Sum256(state)), nil
}

// resume returns the record of the last run on the same sources, or an empty one. If all chosen suites have passed in that run,
// their results are left out, so that they run again.
func resume(folder, sources string, chosen []suite) (*record, error) {
	fresh := &record{Sources: sources, Results: map[string]result{}}
	text, err := os.ReadFile(filepath.Join(folder, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fresh, nil
	}
	if err != nil {
		return nil, err
	}
	var earlier record
	if json.Unmarshal(text, &earlier) != nil || earlier.Sources != sources {
		return fresh, nil
	}
	unfinished := slices.ContainsFunc(chosen, func(s suite) bool { return earlier.Results[s.name].Verdict != passed })
	if unfinished {
		return &earlier, nil
	}
	if len(chosen) == len(earlier.Results) {
		return fresh, nil
	}
	for _, s := range chosen {
		delete(earlier.Results, s.name)
	}
	return &earlier, nil
}

func (r *record) save(folder string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	path := filepath.Join(folder, recordFile)
	if err := os.WriteFile(path+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// summary is the last line of the output. It counts suites.
type summary struct {
	Passed  int               `json:"passed"`
	Failed  int               `json:"failed"`
	NotRun  int               `json:"not_run"`
	Minutes float64           `json:"minutes"`
	Missing map[string]string `json:"missing,omitempty"` // what each suite lacks that was not run
}

// report prints the table and the last line.
func (r *record) report(out io.Writer, all []suite) (summary, error) {
	total := summary{Minutes: math.Round(r.Took.Minutes()*10) / 10, Missing: map[string]string{}}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSUITE\tRESULT\tMINUTES\tLAST LINE")
	for _, s := range all {
		result := r.Results[s.name]
		switch result.Verdict {
		case passed:
			total.Passed++
		case notRun:
			total.NotRun++
			total.Missing[s.name] = result.Says
		default:
			total.Failed++
		}
		fmt.Fprintf(table, "%s\t%s\t%.1f\t%.200s\n", s.name, result.Verdict, result.Took.Minutes(), result.Says)
	}
	if err := table.Flush(); err != nil {
		return total, err
	}
	return total, json.NewEncoder(out).Encode(total)
}
