package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func allTests(t *testing.T) []test {
	tests, err := findTests(os.DirFS("../../.."))
	if err != nil || !slices.ContainsFunc(tests, func(found test) bool { return found.name == t.Name() }) {
		t.Fatalf("got %d tests and the error %v, want this test among them", len(tests), err)
	}
	return tests
}

// runsOf counts how often the jobs of a mode run each test on one pair of servers.
func runsOf(mode string, tests []test) map[string]int {
	runs := map[string]int{}
	for _, j := range (request{mode: mode, pairs: []string{"only"}, race: true}).plan(tests) {
		for _, name := range j.tests {
			runs[j.folder+" "+name]++
		}
	}
	return runs
}

var runOption = regexp.MustCompile(`-(?:test\.)?run[ =]'?([\w|]+)`)

// hasLongTarget reports whether a recipe runs a test of the long tier. A test of package nightly checks that it runs every target.
func hasLongTarget(recipes string, t test) bool {
	suite := regexp.MustCompile(`(\$\(LONG\)|--long) ` + strings.TrimPrefix(t.folder, "cluster_test/") + `\s`)
	if strings.HasPrefix(t.name, "TestLong_") && suite.MatchString(recipes) {
		return true
	}

	for recipe := range strings.Lines(strings.ReplaceAll(recipes, "\\\n", "")) {
		words, selected := strings.Fields(recipe), runOption.FindStringSubmatch(recipe)
		runsPackage := slices.Contains(words, "$(LONG_TIER)") && slices.Contains(words, "./"+t.folder)
		if runsPackage && selected != nil && regexp.MustCompile(selected[1]).MatchString(t.name) {
			return true
		}
	}
	return false
}

func TestTiers_RunEveryTestOfEveryModule(t *testing.T) {
	var recipes string
	for _, file := range []string{"Makefile", "scripts/containers.sh"} {
		text, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		recipes += string(text)
	}

	tests := allTests(t)
	full, extras := runsOf(modeFull, tests), runsOf(modeExtras, tests)
	for _, found := range tests {
		id := found.folder + " " + found.name
		runs := full[id] > 0 && !found.calls("tier.Extra") || extras[id] > 0
		if found.calls("tier.Long") || strings.HasPrefix(found.name, "TestLong_") {
			runs = hasLongTarget(recipes, found)
		}
		if found.calls("harness.SkipRaceInRaft") {
			runs = runs && !(request{}).ruleOf(found).race
		}

		if !runs {
			t.Errorf("no tier runs %s", id)
		}
	}
}

func TestLists_NameOnlyTestsThatExist(t *testing.T) {
	tests := allTests(t)
	for folder, listed := range parsePatterns(onBothDatabases + onAllServers) {
		for _, pattern := range listed {
			if !slices.ContainsFunc(tests, patterns{folder: {pattern}}.match) {
				t.Errorf("no test of %s matches %s", folder, pattern)
			}
		}
	}
}

func TestPlan_RepeatsOnlyListedTestsAndGivesEachJobItsOwnName(t *testing.T) {
	tests := []test{
		{folder: "outbox/capture", name: "TestKeys"},
		{folder: "outbox/capture", name: "TestOther"},
		{folder: "outbox/capture", name: "TestCapture_StatementWithMoreRows"},
		{folder: "cluster_test", name: "TestKeys"},
	}
	asked := request{mode: modeFull, race: true, pairs: []string{"a", "b"}, repeated: parsePatterns("outbox/capture Keys")}

	var got []string
	for _, j := range asked.plan(tests) {
		detector := map[bool]string{true: " with race"}[j.race]
		got = append(got, j.rule.stage+detector+": "+j.name()+": "+strings.Join(j.tests, " "))
	}

	want := []string{
		"packages with race: outbox/capture on a: TestKeys TestOther",
		"packages with race: outbox/capture on b: TestKeys",
		"packages: outbox/capture (TestCapture_StatementWithMoreRows and its like) on a: TestCapture_StatementWithMoreRows",
		"nodes: cluster_test on a: TestKeys",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the jobs %q, want %q", got, want)
	}
}

func TestWeights_FollowTheMeasuredCPUTime(t *testing.T) {
	const events = `{"Test":"TestShort","Key":"usage","Value":"1 5"}
		{"Test":"TestAlsoShort","Key":"usage","Value":"1 5"}
		{"Test":"TestAverage","Key":"usage","Value":"4 20"}
		{"Test":"TestBusy/a","Key":"usage","Value":"9 10"}
		{"Test":"TestBusy/b","Key":"usage","Value":"5 10"}
		{"Test":"TestIdle","Key":"usage","Value":"0 30"}`

	table := formatWeights("shop", usageByTest([]byte(events)))
	if got, want := parseWeights(table).of("shop"), "*=2 TestBusy=7 TestIdle=1"; got != want {
		t.Errorf("got the weights %q, want %q", got, want)
	}
}

func TestQuickTier_BuildsOnlyPackagesInWhichItRunsATest(t *testing.T) {
	built, idle := splitByQuickTests([]test{
		{module: ".", folder: "mixed", name: "TestSlow", source: "tier.Full" + "(t)"},
		{module: ".", folder: "mixed", name: "TestFast"},
		{module: "client", folder: "client/api", name: "TestFast"},
		{module: ".", folder: "suite", name: "TestLong_Day", source: "tier.Long" + "(t)"},
		{module: "bench", folder: "bench", name: "TestFast"},
	})

	var got []string
	for _, j := range (request{mode: modeQuick, pairs: []string{"a"}}).plan(built) {
		got = append(got, j.module+" "+j.folder+": "+strings.Join(j.tests, " "))
	}
	if want := []string{". mixed: TestSlow TestFast", ". client/api: TestFast"}; !slices.Equal(got, want) {
		t.Errorf("got the jobs %q, want %q", got, want)
	}
	if len(idle) != 1 || idle[0].name != "TestLong_Day" {
		t.Errorf("got the skipped tests %+v, want only that of the suite", idle)
	}
}
