package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestDocs_CurlUsesTheAPIAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newCurlReader(t, "docs/api.md")
	for _, title := range []string{"A cluster for the examples", "Locks", "Elections", "Register and drain an instance", "Rollouts", "Caches"} {
		r.follow(title)
	}
}

func TestReadme_CurlUsesALocalClusterAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	newCurlReader(t, "README.md").follow("Try it with curl")
}

// curlReader runs the examples of a page, which start their own cluster. In the page's output, … stands for any text. It obeys the
// comments "from that response" and "repeat until" as a person would.
type curlReader struct {
	t      *testing.T
	shell  harness.Shell
	page   string
	state  string // a file with the functions and variables so far
	answer string // the output of the last command
}

func newCurlReader(t *testing.T, page string) *curlReader {
	tier.Servers(t)
	pool.Enter(t)
	shell := harness.Shell{Dir: harness.Root(t)}.With("QUIESCE_DIR="+filepath.Join(t.TempDir(), "cluster"), "QUIESCE_CACHE="+os.Getenv("QUIESCE_CACHE"))
	t.Cleanup(func() {
		down := exec.Command(filepath.Join(shell.Dir, "scripts", "cluster.sh"), "down")
		down.Env = append(os.Environ(), shell.Env...)
		harness.Finish(t, down).Want(t, 0)
	})
	return &curlReader{t: t, shell: shell, page: docText(t, page), state: filepath.Join(t.TempDir(), "state")}
}

// follow runs the commands of a section and its subsections.
func (r *curlReader) follow(title string) {
	_, section, _ := strings.Cut(r.page, "\n## "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```console\n\\$ (.*?)\n```").FindAllStringSubmatch(section, -1)
	if len(blocks) == 0 {
		r.t.Fatalf("the page has no commands under %q", title)
	}
	for _, block := range blocks {
		for step := range strings.SplitSeq(block[1], "\n$ ") {
			r.run(step)
		}
	}
}

func (r *curlReader) run(step string) {
	command, want, _ := strings.Cut(step, "\n")
	switch {
	case strings.Contains(command, "# from that response"):
		assignments, _, _ := strings.Cut(command, "#")
		r.run(r.copyFromAnswer(assignments))
	case strings.Contains(command, "# repeat until"):
		harness.Eventually(r.t, harness.ReadyWithin, "the output of the page", func() error { return r.try(command, want) })
	default:
		if err := r.try(command, want); err != nil {
			r.t.Fatal(err)
		}
	}

	if command == "scripts/cluster.sh up" {
		r.run(regexp.MustCompile(`(?m)^curl .*`).FindString(r.answer) + "\n" + `{…"leader":"n…}`)
	}
}

// copyFromAnswer gives each variable of a command the field of the same name in the last response. FENCE_ID stands for fence.id.
func (r *curlReader) copyFromAnswer(command string) string {
	return regexp.MustCompile(`\w+=…`).ReplaceAllStringFunc(command, func(assignment string) string {
		name, _, _ := strings.Cut(assignment, "=")
		path := strings.ReplaceAll(strings.ToLower(name), "_", `":.*?"`)
		field := regexp.MustCompile(`"` + path + `":"?([^",}]+)`).FindStringSubmatch(r.answer)
		if field == nil {
			r.t.Fatalf("the response %s has no field for %s", r.answer, name)
		}
		return name + "=" + field[1]
	})
}

func (r *curlReader) try(command, want string) error {
	const (
		load = `[[ ! -e $1 ]] || . "$1"`
		save = `{ declare -f; declare -p | grep -E '^declare -. (QUIESCE_\w+|SESSION|ID|TOKEN|INCARNATION|FENCE_ID)='; } >"$1"`
	)
	r.answer = r.shell.Must(r.t, load+"\n"+command+"\n"+save, r.state)
	r.t.Logf("$ %s\n%s", command, r.answer)

	pattern := "(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*") + "$"
	if !regexp.MustCompile(pattern).MatchString(r.answer) {
		return fmt.Errorf("$ %s\nprints %s\nwant   %s", command, r.answer, want)
	}
	return nil
}
