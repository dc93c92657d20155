package schedule

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// The verdicts on a job.
const (
	Passed = "passed"
	Failed = "FAILED"
	NotRun = "not run"
)

// Result says how a job has ended.
type Result struct {
	Verdict string
	Took    time.Duration
	Says    string // the job's last line, or what it lacks
}

// Record has the results so far, by the names of their jobs.
type Record struct {
	Sources string // identifies the commit and the uncommitted changes
	Took    time.Duration
	Results map[string]Result

	path string
}

// Resume returns the record that the last run on the same sources has left in a folder, or an empty one. If all chosen jobs have
// passed in that run, their results are left out, so that they run again.
func Resume(folder string, chosen []string) (*Record, error) {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}

	fresh := &Record{Sources: sourcesID(), Results: map[string]Result{}, path: filepath.Join(folder, "results.json")}
	text, err := os.ReadFile(fresh.path)
	if errors.Is(err, fs.ErrNotExist) || fresh.Sources == "" {
		return fresh, nil
	}
	if err != nil {
		return nil, err
	}

	earlier := &Record{path: fresh.path}
	if json.Unmarshal(text, earlier) != nil || earlier.Sources != fresh.Sources {
		return fresh, nil
	}
	if slices.ContainsFunc(chosen, func(name string) bool { return !earlier.HasPassed(name) }) {
		return earlier, nil
	}

	for _, name := range chosen {
		delete(earlier.Results, name)
	}
	if len(earlier.Results) == 0 {
		return fresh, nil
	}
	return earlier, nil
}

// HasPassed reports whether a job has passed, in this run or in the run that it resumes.
func (r *Record) HasPassed(name string) bool { return r.Results[name].Verdict == Passed }

func (r *Record) save() error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(r.path+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(r.path+".new", r.path)
}

// sourcesID returns a digest of the commit and of the uncommitted changes. Outside a git checkout it returns "", and nothing is resumed.
func sourcesID() string {
	const script = `git ls-files --error-unmatch . && git rev-parse HEAD && git diff HEAD --binary &&
		git ls-files -z --others --exclude-standard | xargs -0 cat /dev/null`
	state, err := exec.Command("sh", "-c", script).Output()
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(state))
}
