package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

// The modes are named after the options of scripts/test.sh.
const (
	modeQuick  = "quick"
	modeFull   = "full"
	modeExtras = "extras"
	modeStores = "stores"
)

const (
	stageBuild    = "build"
	stageCompute  = "compute"
	stagePackages = "packages"
	stageNodes    = "nodes"
	stageQuick    = "tests"
)

var stages = []string{stageBuild, stageCompute, stagePackages, stageNodes, stageQuick}

// pooled is the load of a job whose tests wait for the pool. Such jobs only have to keep the pool supplied with tests.
const pooled = 0.25

// rule says how some tests run.
type rule struct {
	folders, tests *regexp.Regexp // without tests, it is for all tests in the folders
	stage          string
	race           bool
	load           float64
}

// below matches some folders and all that they contain.
func below(folders string) *regexp.Regexp { return regexp.MustCompile("^(" + folders + ")(/|$)") }

var anywhere = regexp.MustCompile("")

// rules assigns each test to the first rule that matches it.
var rules = []rule{
	{folders: below("cluster_test/run/programs"), stage: stageBuild, race: true, load: schedule.WholeMachine},

	// These packages have no goroutines of their own, so the race detector would only make them several times slower.
	{folders: below("fsm|internal/(cache/plan|mapping|util/text)|cluster_test/cache/protocol"), stage: stageCompute, load: 0.6},
	{folders: below("internal/errorrate"), tests: regexp.MustCompile("^TestJudge_"), stage: stageCompute, load: 0.6},

	// These tests call the compiler.
	{folders: below("cluster_test/(deploy/modproxy|clients/openapi|run/report)"), stage: stageCompute, load: 0.6},
	{folders: below("cluster_test"), tests: regexp.MustCompile("^Test(Readme_ExampleWorks|Layers_|Surface_)"), stage: stageCompute, load: 0.6},
	{folders: below("cluster_test/kit/tutorial"), tests: regexp.MustCompile("^TestSixPages_"), stage: stageCompute, load: schedule.WholeMachine},
	{folders: below("cluster_test/clients/commandline"), tests: regexp.MustCompile("^TestExitCodes_"), stage: stageCompute, load: schedule.WholeMachine},
	{folders: below("bench"), stage: stageCompute, load: schedule.WholeMachine},

	// For the first two tests, see harness.SkipRaceInRaft. The others measure memory, which the race detector multiplies.
	{folders: below("internal/cluster/replica|outbox/capture"), stage: stagePackages, load: pooled,
		tests: regexp.MustCompile("^Test(Move_|Folder_AllMoved|Memory_DoesNotDependOnTheEventsOf|Capture_StatementWithMoreRows)")},

	// These nodes have the race detector and the default election timeout. Beside other tests on two slow cores, they keep no leader.
	{folders: regexp.MustCompile("^cluster_test/cache/syncchaos$"), stage: stageNodes, race: true, load: schedule.WholeMachine},
	{folders: below("cluster_test/(clients/sdk|cache/syncchaos)"), stage: stagePackages, race: true, load: 0.4},

	// The product runs in other processes here, which the race detector of a test does not see.
	{folders: below("cluster_test"), stage: stageNodes, load: pooled},

	{folders: anywhere, stage: stagePackages, race: true, load: 0.4},
}

// quickRule is for all tests of the quick tier. They are few and have no race detector, so they share one stage.
var quickRule = rule{stage: stageQuick, load: 0.4}

// job is one run of a test binary.
type job struct {
	binary
	rule  *rule
	pair  string // the name of the servers' folder
	tests []string
}

func (j job) name() string {
	name := j.folder
	if j.rule.tests != nil {
		name += " (" + j.tests[0] + " and its like)"
	}
	return name + " on " + j.pair
}

// request is what a run was asked to test.
type request struct {
	mode       string
	pairs      []string
	race       bool     // the machine can build with the race detector
	folders    []string // the packages that the arguments name, if any
	namesTests bool     // the arguments have -run, which replaces a job's own list of tests
	repeated   patterns // the tests that run on every pair
}

// plan groups the requested tests into jobs.
func (r request) plan(tests []test) (jobs []job) {
	for _, t := range tests {
		if r.mode == modeQuick && t.isInWorkspace() {
			t.module = "." // with its own go.mod, the SDK and its libraries would be compiled a second time
		}
		rule := r.ruleOf(t)
		race := r.race && r.mode == modeFull && (rule.race || len(r.folders) > 0)

		for _, pair := range r.pairsOf(t) {
			at := slices.IndexFunc(jobs, func(j job) bool { return j.folder == t.folder && j.rule == rule && j.pair == pair })
			if at < 0 {
				at = len(jobs)
				jobs = append(jobs, job{binary: binary{t.module, t.folder, race}, rule: rule, pair: pair})
			}
			jobs[at].tests = append(jobs[at].tests, t.name)
		}
	}
	return jobs
}

func (r request) ruleOf(t test) *rule {
	if r.mode == modeQuick {
		return &quickRule
	}

	splitsPackages := !r.namesTests && len(r.folders) == 0
	return &rules[slices.IndexFunc(rules, func(candidate rule) bool {
		matchesName := candidate.tests == nil || splitsPackages && candidate.tests.MatchString(t.name)
		return matchesName && candidate.folders.MatchString(t.folder)
	})]
}

// pairsOf returns the pairs of servers on which a test runs.
func (r request) pairsOf(t test) []string {
	switch {
	case !r.includes(t):
		return nil
	case r.repeated.match(t):
		return r.pairs
	default:
		return r.pairs[:1]
	}
}

// includes reports whether a test belongs to the run. Tests of later tiers belong to a full run, which counts them as skipped.
func (r request) includes(t test) bool {
	isNamed := slices.Contains(r.folders, t.folder)
	if len(r.folders) > 0 && !isNamed {
		return false
	}

	switch r.mode {
	case modeQuick:
		return t.isInWorkspace()
	case modeExtras:
		return t.module == "bench" || t.calls("tier.Extra")
	case modeStores:
		return r.repeated.match(t) || isNamed && r.repeated[t.folder] == nil
	default:
		return t.module != "bench" && t.module != "cluster_test/clients/browser"
	}
}

// patterns selects tests by their folder and name.
type patterns map[string][]*regexp.Regexp

// parsePatterns reads lines that have a folder and patterns of test names.
func parsePatterns(text string) patterns {
	all := patterns{}
	for _, fields := range tableOf(text) {
		for _, pattern := range fields[1:] {
			all[fields[0]] = append(all[fields[0]], regexp.MustCompile(pattern))
		}
	}
	return all
}

func (p patterns) match(t test) bool {
	return slices.ContainsFunc(p[t.folder], func(pattern *regexp.Regexp) bool { return pattern.MatchString(t.name) })
}

// tableOf returns the fields of each line that is neither empty nor a comment.
func tableOf(text string) (rows [][]string) {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(line, "#") {
			rows = append(rows, fields)
		}
	}
	return rows
}
