package monitoring

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

var update = flag.Bool("update", false, "write "+reference)

const referenceText = `# Metrics

Use this page to look up a metric. [Monitoring](../../docs/monitoring.md) explains how to scrape a cluster, and which metrics deserve an alert.

<!-- Written by: go test ./cluster_test/deploy/monitoring -update -->

## Of a node

Every node reports the same replicated state, so take the maximum over the nodes and not the sum. Nodes also export the usual metrics of Go and of
the process.

| metric | type | labels | meaning |
|---|---|---|---|
%s
## Of an application

` + "`app.Metrics()`" + ` of the [SDK](../../docs/sdk.md) serves these metrics.
promtool 2.42 warns about the word "counter" in one name, but Prometheus accepts it.

| metric | type | meaning |
|---|---|---|
%s`

// The ways in which the sources declare a metric. make monitoring compares the result with a running node.
var (
	byDesc    = regexp.MustCompile(`NewDesc\(\s*"(quiesce_\w+)",\s*"(.*)",\s*(?:nil|\[\]string\{(.*?)\}),`)
	byOptions = regexp.MustCompile(`Opts\{\s*Name:\s*"(quiesce_\w+)",\s*Help:\s*"(.*?)"[^}]*\}(?:,\s*\[\]string\{(.*?)\})?`)
	ofApp     = regexp.MustCompile(`m\.(?:single|family)\("(\w+)", "(\w+)", "(.*?)"`)
	appGauge  = regexp.MustCompile(`\.Gauge\("(\w+)", "(.*?)"`)
	appTotal  = regexp.MustCompile(`\.Total\("(\w+)", "(.*?)"`)
)

var histograms = []string{"quiesce_http_request_seconds", "quiesce_raft_commit_seconds", "quiesce_raft_fsync_seconds"}

func TestReference_ListsTheMetricsOfTheSources(t *testing.T) {
	var app []string
	for _, m := range ofApp.FindAllStringSubmatch(checks.Source(t, "client/services_metrics.go"), -1) {
		app = append(app, fmt.Sprintf("| `quiesce_app_%s` | %s | %s |\n", m[1], m[2], m[3]))
	}
	for _, file := range []string{"services_class.go", "redisquiesce/fetch.go", "redisquiesce/typed.go", "redisquiesce/bound.go",
		"services_job.go"} {
		for _, m := range appGauge.FindAllStringSubmatch(checks.Source(t, "client/"+file), -1) {
			app = append(app, fmt.Sprintf("| `quiesce_app_%s` | gauge | %s |\n", m[1], m[2]))
		}
		for _, m := range appTotal.FindAllStringSubmatch(checks.Source(t, "client/"+file), -1) {
			app = append(app, fmt.Sprintf("| `quiesce_app_%s_total` | counter | %s |\n", m[1], m[2]))
		}
	}
	slices.Sort(app)
	want := fmt.Sprintf(referenceText, strings.Join(nodeRows(t), ""), strings.Join(app, ""))
	if *update {
		harness.Shell{Dir: harness.Root(t)}.Write(t, reference, want)
	}
	if checks.Source(t, reference) != want {
		t.Errorf("%s is out of date: run go test ./cluster_test/deploy/monitoring -update", reference)
	}
}

func nodeRows(t *testing.T) (rows []string) {
	for _, folder := range []string{"httpapi", "internal", "outbox", "reconcile"} {
		err := filepath.WalkDir(filepath.Join(harness.Root(t), folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			for _, m := range append(byDesc.FindAllStringSubmatch(string(text), -1), byOptions.FindAllStringSubmatch(string(text), -1)...) {
				rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", m[1], typeOf(m[1]), strings.ReplaceAll(m[3], `"`, ""), m[2]))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(rows)
	return rows
}

func typeOf(name string) string {
	switch {
	case strings.HasSuffix(name, "_total"):
		return "counter"
	case slices.Contains(histograms, name):
		return "histogram"
	}
	return "gauge"
}
