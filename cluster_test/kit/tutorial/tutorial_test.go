package tutorial

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func programs(t *testing.T) string {
	t.Setenv("QUIESCE_DATABASE", "mysql")
	folder := t.TempDir()
	for _, name := range []string{"quiesce", "quiesce-node"} {
		must(t, os.Symlink(harness.Build(t, "", "cmd/"+name), filepath.Join(folder, name)))
	}
	return folder
}

func TestTutorial_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	Follow(t, programs(t))
}

// shop creates the tables that the pages assume, and the keys of a Django application and of one that stores JSON.
var shop = step{output: "…", command: `mysql -h 127.0.0.1 -u admin -psecret -e "CREATE DATABASE shop; USE shop;
	CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(40), status VARCHAR(10));
	INSERT INTO orders VALUES (1, 'lamp', 'new'), (2, 'desk', 'new'), (3, 'chair', 'new');
	CREATE TABLE products AS SELECT id, item FROM orders; ALTER TABLE products ADD PRIMARY KEY (id)"
	export REDISCLI_AUTH=secret
	items=(none lamp desk chair)
	for id in 1 2 3; do
		printf '\x80\x05\x95\x8c\x04%s\x94.' "${items[id]}" | redis-cli -x SETEX :1:product:$id 300
		redis-cli SETEX :1:lock:product:$id 300 held
		redis-cli SETEX :1:product:search:5d41402abc4b2a76b9719d911017c59$id 300 found
		redis-cli SETEX order:$id 300 '{"id":'$id',"item":"'${items[id]}'","status":"'$([[ $id == 2 ]] && echo draft || echo new)'"}'
	done`}

func TestReadme_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	_, examples, _ := strings.Cut(checks.Source(t, "README.md"), "## Use it with your own servers") // cluster_test runs the part with curl
	all := steps(examples)
	if len(all) < stepsMin {
		t.Fatalf("the README has only %d commands", len(all))
	}
	table := steps(checks.Source(t, page))[0] // the README sends its readers to the tutorial for that
	newReader(t, programs(t)).follow(append([]step{table}, all...))
}

// The guide's program is built and run elsewhere.
func TestReadme_GoLinesAreThoseOfTheGuide(t *testing.T) {
	guide := checks.Source(t, "docs/service.md")
	for line := range strings.Lines(fencedBlock(t, checks.Source(t, "README.md"), "go")) {
		if line = strings.TrimSpace(line); !strings.Contains(guide, line) {
			t.Errorf("the guide lacks %s", line)
		}
	}
}

func fencedBlock(t *testing.T, text, language string) string {
	_, rest, found := strings.Cut(text, "```"+language+"\n")
	if !found {
		t.Fatalf("there is no block of %s", language)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

// startOfNode returns the README's commands that set a node up, start it, and read its environment.
func startOfNode(t *testing.T) []step {
	_, rest, _ := strings.Cut(checks.Source(t, "README.md"), "### Start a node")
	return steps(rest)[:3]
}

func TestAdoptPage_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	setup := startOfNode(t)
	newReader(t, programs(t)).follow(slices.Concat([]step{shop}, setup, steps(checks.Source(t, "docs/adopt.md"))))
}

func TestShardsPage_RunsAsPrinted(t *testing.T) {
	tier.Full(t)
	split := step{output: "…", command: `mysql -h 127.0.0.1 -u admin -psecret shop -e "CREATE TABLE orders_00 LIKE orders; CREATE TABLE orders_01 LIKE orders"`}
	setup := startOfNode(t)
	newReader(t, programs(t)).follow(slices.Concat([]step{shop, split}, setup, steps(checks.Source(t, "docs/shards.md"))))
}

func TestMatches_AllowsOnlyWhatDiffersBetweenMachines(t *testing.T) {
	for _, c := range []struct {
		printed, got string
		want         bool
	}{
		{"at 127.0.0.1:3306 for 2s", "at 127.0.0.1:24001 for 17s", true},
		{"created quiesce_k3x7qa", "created quiesce_bbbbb2", true},
		{"one … three", "one\ntwo\nthree", true},
		{"in step", "behind", false},
		{"in step", "in step\nwarning", false},
		{`{"id":1}`, `{"id":2}`, false},
		{"0", "1", false},
	} {
		if matches(c.printed, c.got) != c.want {
			t.Errorf("%q against %q is not %t", c.got, c.printed, c.want)
		}
	}
}
