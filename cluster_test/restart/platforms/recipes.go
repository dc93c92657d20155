package platforms

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// recipes has the code blocks of docs/recipes.md that are run.
type recipes struct {
	start, wsgi, supervisord, haproxy string // files
	declare, rollout, reload          string // commands
	nodesBalancer                     string // HAProxy in front of the nodes
}

var codeBlock = regexp.MustCompile(`\n(\n+    .*)+`)

func readRecipes(t harness.T, local *strings.Replacer) recipes {
	page, err := os.ReadFile(filepath.Join(harness.Root(t), "docs", "recipes.md"))
	if err != nil {
		t.Fatal(err)
	}
	block := func(with string) string {
		var found []string
		for _, b := range codeBlock.FindAllString(string(page), -1) {
			if strings.Contains(b, with) {
				found = append(found, b)
			}
		}
		if len(found) != 1 {
			t.Fatalf("docs/recipes.md has %d code blocks with %q, and must have one", len(found), with)
		}
		return local.Replace(strings.TrimSpace(strings.ReplaceAll(found[0], "\n    ", "\n"))) + "\n"
	}
	return recipes{start: block("-- gunicorn"), wsgi: block("def app("), supervisord: block("[program:orders]"), haproxy: block("backend orders"),
		declare: block("orders --replicas 3"), rollout: block("--observe 10s"), reload: block("supervisorctl signal"),
		nodesBalancer: block("listen quiesce")}
}
