package tutorial

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var (
	firstPage = regexp.MustCompile(`(?m)^\d\. \[.*\]\((.*)\)$`)

	// pageBlock matches a fenced block, with the name under which the sentence before it says to save it.
	pageBlock = regexp.MustCompile("(?s)(?: as `([\\w.]+)`:\n\n)?```(\\w+)\n(.*?)```")

	importAdvice = regexp.MustCompile("Import\\s`(.*?)`")

	// followsSoon matches the commands that show the effect of something else, which a person never types at once.
	followsSoon = regexp.MustCompile(`^(quiesce (cache status|service ls)|redis-cli GET orders:2|curl -s 127|grep )`)
)

// The pages build on each other, so they all run in one terminal, on one node and one database.
func TestSixPages_RunInTheirOrder(t *testing.T) {
	tier.Full(t)
	pages := firstPage.FindAllStringSubmatch(checks.Source(t, "docs/README.md"), -1)
	if len(pages) != 6 {
		t.Fatalf("the manual begins with %d pages, want 6", len(pages))
	}

	n := newNewcomer(t)
	for _, link := range pages {
		n.read(checks.Source(t, "docs/"+link[1]))
	}

	n.wantOwnWritesOnAnotherInstance()
	n.do(step{command: `! grep -h 'level=\(WARN\|ERROR\)\| WARN \| ERROR ' blog.log 808?.log`})
	n.do(step{command: `grep -ho 'report for [0-9:]*' 808?.log | sort | uniq -d`}) // no run has happened twice
	n.do(step{"quiesce why --check", "…"})
	n.do(step{"quiesce uninstall --yes", "…DROP USER…"})
}

// newcomer follows the first pages, and writes the program that they show.
type newcomer struct {
	*terminal
	shell   harness.Shell
	places  *strings.Replacer
	program string
}

func newNewcomer(t *testing.T) *newcomer {
	r := newReader(t, programs(t))
	must(t, os.Symlink(harness.Root(t), filepath.Join(r.home, "quiesce")))

	// Go would look for its caches and settings in the new home directory.
	shell := r.shell.With("GOWORK=off", "GOFLAGS=-ldflags=-s "+harness.GoEnv(t, "GOFLAGS"))
	for _, name := range []string{"GOENV", "GOCACHE", "GOPATH", "GOMODCACHE"} {
		shell = shell.With(name + "=" + harness.GoEnv(t, name))
	}

	// The service keeps the ports of the pages, because they also name its logs.
	host := fmt.Sprintf("127.%d.%d.1", 1+rand.IntN(250), rand.IntN(250))
	servers := []string{"127.0.0.1:3306", "127.0.0.1:6379"}
	places := strings.NewReplacer(servers[0], r.places.Replace(servers[0]), servers[1], r.places.Replace(servers[1]), "127.0.0.1:", host+":")

	n := &newcomer{terminal: openTerminal(t, shell), shell: shell, places: places}
	n.enter(r.before)
	return n
}

func (n *newcomer) read(page string) {
	if advice := importAdvice.FindStringSubmatch(page); advice != nil {
		n.save(strings.Replace(n.program, "import (\n", fmt.Sprintf("import (\n%q\n", advice[1]), 1))
	}

	for _, block := range pageBlock.FindAllStringSubmatch(page, -1) {
		file, language, text := block[1], block[2], block[3]
		switch {
		case language == "console":
			for _, s := range steps(block[0]) {
				n.do(s)
			}
		case language == "diff":
			n.save(regexp.MustCompile(`(?m)^-.*\n|^[+ ]`).ReplaceAllString(text, ""))
		case language == "go":
			n.save(strings.Replace(n.program, "\tos.Exit(", text+"\tos.Exit(", 1))
		case file != "":
			n.shell.Write(n.t, file, text)
		}
	}
}

func (n *newcomer) save(program string) {
	n.program = program
	n.shell.Write(n.t, "main.go", program)
}

func (n *newcomer) do(s step) {
	isPolled := followsSoon.MatchString(s.command)
	s.command = n.places.Replace(s.command)

	switch {
	case strings.HasPrefix(s.command, "quiesce-node --config"): // in a terminal of its own
		n.shell.Start(n.t, "exec "+s.command).AwaitOutput(n.t, "ready=true")
	case strings.HasPrefix(s.command, "quiesce-node init"):
		_, port, _ := net.SplitHostPort(harness.FreeAddrs(n.t, 2))
		must(n.t, n.check(step{"echo y | " + s.command + " --port " + port, "…checks passed…"})) // the tutorial's own test compares all of it
	case strings.HasPrefix(s.command, "go mod init"):
		must(n.t, n.check(s))
		n.pinLibraries()
	case isPolled:
		harness.Eventually(n.t, harness.ReadyWithin, "the output of the page", func() error { return n.check(s) })
	default:
		must(n.t, n.check(s))
	}
}

// pinLibraries writes go.mod and go.sum with the versions that other tests use, so that a new release of a library cannot change the result.
func (n *newcomer) pinLibraries() {
	const tested = "cluster_test/clients/libraries/"
	versions := regexp.MustCompile(`(?m)^.*quiescehq.*\n`).ReplaceAllString(checks.Source(n.t, tested+"go.mod"), "")
	n.shell.Write(n.t, "go.mod", "module blog\n"+versions)
	n.shell.Write(n.t, "go.sum", checks.Source(n.t, tested+"go.sum"))
}

// wantOwnWritesOnAnotherInstance checks the promise of the middleware, without the patience that the pages get.
func (n *newcomer) wantOwnWritesOnAnotherInstance() {
	n.do(step{command: `for i in {1..200}; do
		saved=$(curl -sX PUT "127.0.0.1:8081/articles/desk?title=$i")
		read=$(curl -s 127.0.0.1:8082/articles/desk)
		[[ $saved == *"\"$i\""* && $read == *"\"$i\""* ]] || echo "saved $saved, and read $read"
		curl -so /dev/null 127.0.0.1:8082/articles/desk
	done`})

	const manyHits = `curl -sS 127.0.0.1:8082/metrics | grep -cE '^quiesce_app_cache_hits_total [0-9]{3}$'`
	n.do(step{manyHits, "1"})
}
