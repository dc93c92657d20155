package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

const weightsHeader = `# The tenths of a CPU that each test keeps busy, with its nodes and servers. A star stands for the other tests of a package, and is
# followed by the seconds that all its tests take. scripts/test.sh --full measures them: to update this file, copy .data/full/weights.txt.
`

// listedSecondsMin is how long a test must take to get a weight of its own. The measurement of a shorter test is mostly noise.
const listedSecondsMin = 8

// weights has the lines of weights.txt by their folder.
type weights map[string]packageWeights

type packageWeights struct {
	entries []string // as pool.EnvWeights has them
	seconds int
}

func parseWeights(text string) weights {
	all := weights{}
	for _, fields := range tableOf(text) {
		p := all[fields[0]]
		p.entries = append(p.entries, fields[1]+"="+fields[2])
		if fields[1] == "*" {
			p.seconds, _ = strconv.Atoi(fields[3]) // without it, the package only starts later
		}
		all[fields[0]] = p
	}
	return all
}

func (w weights) of(folder string) string { return strings.Join(w[folder].entries, " ") }

// usage is what the pool has measured, in seconds.
type usage struct{ cpu, held float64 }

func (u usage) plus(more usage) usage { return usage{u.cpu + more.cpu, u.held + more.held} }

// shares rounds up, because the measurement misses the shared servers, and a test takes longer on a busy machine.
func (u usage) shares() int { return max(1, int(math.Ceil(pool.SharesPerCPU*u.cpu/max(u.held, 1)))) }

// saveWeights writes the weights that this run has measured beside its results.
func (r *run) saveWeights(jobs []job) error {
	events := map[string][]byte{}
	for _, j := range jobs {
		text, err := os.ReadFile(r.eventsFile(j))
		if err != nil {
			return err
		}
		if j.rule.stage == stagePackages || j.rule.stage == stageNodes {
			events[j.folder] = append(events[j.folder], text...)
		}
	}

	table := weightsHeader
	for _, folder := range slices.Sorted(maps.Keys(events)) {
		table += formatWeights(folder, usageByTest(events[folder]))
	}
	return os.WriteFile(filepath.Join(r.results, "weights.txt"), []byte(table), 0o644)
}

// usageByTest sums up the usage of each top-level test and its subtests.
func usageByTest(events []byte) map[string]usage {
	tests := map[string]usage{}
	for line := range bytes.Lines(events) {
		var event struct{ Test, Key, Value string }
		if json.Unmarshal(line, &event) != nil || event.Key != pool.UsageAttribute {
			continue
		}

		var used usage
		if _, err := fmt.Sscan(event.Value, &used.cpu, &used.held); err == nil {
			topLevel, _, _ := strings.Cut(event.Test, "/")
			tests[topLevel] = tests[topLevel].plus(used)
		}
	}
	return tests
}

// formatWeights returns the lines of a package: the average of its short tests, and each long test that differs from it.
func formatWeights(folder string, tests map[string]usage) string {
	var all, short usage
	for _, used := range tests {
		all = all.plus(used)
		if used.held < listedSecondsMin {
			short = short.plus(used)
		}
	}
	if all.held < listedSecondsMin {
		return ""
	}
	if short.held < listedSecondsMin {
		short = all
	}

	lines := fmt.Sprintf("%s * %d %.0f\n", folder, short.shares(), all.held)
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		if used := tests[name]; used.held >= listedSecondsMin && used.shares() != short.shares() {
			lines += fmt.Sprintf("%s %s %d\n", folder, name, used.shares())
		}
	}
	return lines
}
