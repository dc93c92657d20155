package libraries

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const guide = "docs/service.md"

// guideBlock joins the guide's blocks in one language.
func guideBlock(t *testing.T, language string) (all string) {
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(checks.Source(t, guide), -1) {
		all += block[1]
	}
	if all == "" {
		t.Fatalf("%s has no block of %s", guide, language)
	}
	return all
}

// side returns the program that a diff has without the lines with one mark.
func side(diff, without string) string {
	return regexp.MustCompile(`(?m)^[`+without+`].*\n|^[-+ ]`).ReplaceAllString(diff, "")
}

// It does not run in parallel, because the middleware waits only for a short time.
func TestGuide_WorksAsPrinted(t *testing.T) {
	w := newWorld(t)
	nodes := w.startNodes(1)
	shell, diff := nodes.Shell().With("GOWORK=off", "GOFLAGS=-ldflags=-s "+harness.GoEnv(t, "GOFLAGS")), guideBlock(t, "diff")
	if added := strings.Count(diff, "\n+"); added > 30 {
		t.Errorf("the guide adds %d lines", added)
	}
	// The service has this module's versions of its libraries.
	versions := regexp.MustCompile(`(?m)^.*quiescehq.*\n`).ReplaceAllString(checks.Source(t, "cluster_test/clients/libraries/go.mod"), "")
	shell.Write(t, "go.mod", "module blog\n"+versions)
	shell.Write(t, "go.sum", checks.Source(t, "cluster_test/clients/libraries/go.sum"))
	shell.Write(t, "main.go", side(diff, "+"))
	shell.Must(t, "go list -mod=mod -export .")
	shell.Write(t, "main.go", strings.Replace(side(diff, "-"), "\tos.Exit(", guideBlock(t, "go")+"\tos.Exit(", 1))
	shell.Must(t, strings.ReplaceAll(checks.Printed(t, guide, "go mod edit"), "$HOME/quiesce", harness.Root(t)))

	variables := append(nodes.Env(), "QUIESCE_TOKEN="+strings.TrimSpace(shell.Must(t, "quiesce token new blog 2>/dev/null")))
	first := w.start(filepath.Join(shell.Dir, "blog"), variables...)
	awaitText(t, first.Output, "nothing keeps a typed cache right")
	shell.Must(t, checks.Printed(t, guide, "--parent users"))
	shell.Must(t, checks.Printed(t, guide, "--name lists"))
	for _, step := range regexp.MustCompile(`(?m)^\$ (.*)\n([{[].*)?`).FindAllStringSubmatch(checks.Source(t, guide), -1) {
		statements, isSQL := strings.CutPrefix(step[1], "mysql -h 127.0.0.1 -u admin -psecret shop -e ")
		if !isSQL {
			shell.Run(t, strings.ReplaceAll(step[1], "127.0.0.1:8080", first.addr)).Want(t, 0, step[2])
			continue
		}
		for statement := range strings.SplitSeq(strings.Trim(statements, `"`), ";") {
			w.exec(statement)
		}
		nodes.Must(harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: 5_000}}, nil) // people type slowly
	}
	w.exec("UPDATE articles SET author_id = NULL") // the answer to a PUT has no author

	const job = "importing feeds"
	awaitText(t, first.Output, job)
	second := w.start(filepath.Join(shell.Dir, "blog"), variables...)
	const writes = 200
	for i := range writes {
		saved, err := first.send(http.MethodPut, fmt.Sprint("/articles/lamp?title=", i))
		must(t, err)
		for range 2 {
			if read, err := second.send(http.MethodGet, "/articles/lamp"); read != saved {
				t.Fatalf("saved %s, and read %s: %v", saved, read, err)
			}
		}
	}
	metrics, _ := second.send(http.MethodGet, "/metrics")
	if !regexp.MustCompile(`\nquiesce_app_cache_hits_total \d{3}\n`).MatchString(metrics) {
		t.Errorf("the cache was hardly used:\n%s", metrics)
	}
	if output := second.Output(); strings.Contains(output, job) || strings.Contains(output, "nothing keeps") || strings.Contains(first.Output(), uncovered) {
		t.Error("the second instance runs the job too, or misses the cache")
	}
	first.stop(client.ExitClean)
	awaitText(t, second.Output, job)
}
