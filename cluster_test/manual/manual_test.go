package manual

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The commands and files are taken from the pages. Only paths and addresses are replaced, so that one machine is enough.
func TestManual_CommandsWorkOnTheClusterThatItInstalls(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newManualReader(t)

	configuration, security := sectionsOf(t, "docs/configuration.md"), sectionsOf(t, "docs/security.md")
	trust, machines := security.named(t, "Three machines"), configuration.named(t, "Write the files yourself")
	r.run(trust.blocks[0])
	r.startNodes(machines.yaml[0])
	r.run(slices.Concat(machines.blocks...))
	r.run(slices.Concat(trust.blocks[1:]...))
	for _, s := range security {
		if s.title != trust.title {
			r.run(slices.Concat(s.blocks...))
		}
	}

	r.followSync(configuration.named(t, "Add the servers by hand"), sectionsOf(t, "docs/triggers.md"))

	for _, s := range sectionsOf(t, "docs/operations.md") {
		r.run(slices.Concat(s.blocks...))
		if s.title == "Automatic backups" {
			r.reload(s.yaml[0], "backup written and verified")
		}
	}
	api := sectionsOf(t, "docs/api.md")
	r.run(api[slices.IndexFunc(api, func(s manualSection) bool { return s.title == "Stream of changes" })].blocks[0])
	if r.ran < 30 {
		t.Errorf("only %d commands were found", r.ran)
	}
}

func (r *manualReader) followSync(byHand manualSection, sync manualSections) {
	t := r.t
	r.exec("CREATE DATABASE shop; CREATE USER admin@'%' IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO admin@'%'; CREATE USER app@'%'; USE shop")
	for _, table := range []string{"orders", "items"} {
		r.exec(fmt.Sprintf("CREATE TABLE %s (id INT PRIMARY KEY, price INT, total INT, note TEXT); INSERT INTO %[1]s VALUES (42, 1, 1, '')", table))
	}
	r.run(byHand.blocks[0])
	r.exec(strings.ReplaceAll(r.read("quiesce.sql"), "<password>", "'secret'"))
	r.reload(byHand.yaml[0], `changed="sources, targets"`)
	r.await(`test "$(quiesce target ls -o json | tr -cd '[:alnum:]' | grep -c nodesn1n2n3)" = 1`)
	r.run([]string{"quiesce cache add orders"})

	cache := redis.NewClient(&redis.Options{Addr: r.servers.RedisAddr})
	defer cache.Close()
	r.exec("UPDATE orders SET price = 77")
	harness.Until(t, "the change is in Redis", func() bool { return strings.Contains(cache.Get(t.Context(), "orders:42").Val(), `"price":77`) })

	for _, s := range sync {
		if len(s.blocks) > 0 { // each begins with a cached table items
			r.exec("DROP TABLE items; CREATE TABLE items (id INT PRIMARY KEY, price INT, note TEXT)")
			r.run([]string{"quiesce cache add items --columns id,price", "quiesce mapping show items > items.yaml"})
			r.run(slices.Concat(s.blocks...))
		}
	}
}

// manualSection is the text below a heading: its indented blocks of commands, and its files in YAML.
type manualSection struct {
	title  string
	blocks [][]string
	yaml   []string
}

type manualSections []manualSection

var fenced = regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```\n")

func sectionsOf(t *testing.T, path string) (all manualSections) {
	for _, text := range regexp.MustCompile(`(?m)^##+ `).Split(docText(t, path), -1) {
		var s manualSection
		s.title, text, _ = strings.Cut(text, "\n")
		for _, m := range fenced.FindAllStringSubmatch(text, -1) {
			if m[2] == "yaml" {
				s.yaml = append(s.yaml, regexp.MustCompile("(?m)^"+m[1]).ReplaceAllString(m[3], ""))
			}
		}
		for paragraph := range strings.SplitSeq(fenced.ReplaceAllString(text, ""), "\n\n") {
			if paragraph = strings.Trim(paragraph, "\n"); strings.HasPrefix(paragraph, "    ") {
				s.blocks = append(s.blocks, strings.Split(strings.ReplaceAll(paragraph, "\\\n", ""), "\n"))
			}
		}
		all = append(all, s)
	}
	return all
}

func (all manualSections) named(t *testing.T, title string) manualSection {
	t.Helper()
	at := slices.IndexFunc(all, func(s manualSection) bool { return s.title == title })
	if at < 0 || len(all[at].blocks) == 0 || len(all[at].yaml) == 0 {
		t.Fatalf("no section %q with commands and a file", title)
	}
	return all[at]
}

// manualReader does what the pages say, in a shell on the machine n1.
type manualReader struct {
	t       *testing.T
	dir     string
	servers *services.Instance
	db      *sql.DB
	places  []string // each address of the pages, and what stands for it here
	nodes   []*harness.Process
	ran     int
}

var manualNodes = []string{"n1", "n2", "n3"}

// manualShell comes before each command. The other machines are folders, and a stream is read for a second.
const manualShell = `set -euo pipefail
scp() { cp "$@"; }
curl() { if [[ $1 == -*N* ]]; then command curl -sS --max-time 1 "$@" || [ $? = 28 ]; else command curl -sS "$@"; fi; }
source variables
`

func newManualReader(t *testing.T) *manualReader {
	r := &manualReader{t: t, dir: t.TempDir(), servers: services.Own(t)}
	account, err := driver.ParseDSN(r.servers.MySQLAdminDSN)
	if err != nil {
		t.Fatal(err)
	}
	account.MultiStatements = true
	if r.db, err = sql.Open("mysql", account.FormatDSN()); err != nil {
		t.Fatal(err)
	}
	r.db.SetMaxOpenConns(1) // so that USE lasts
	t.Cleanup(func() { _ = r.db.Close() })
	r.places = []string{"10.0.0.9:3306", account.Addr, "10.0.0.8:6379", r.servers.RedisAddr}
	for i, id := range manualNodes {
		host := fmt.Sprint("10.0.0.", i+1)
		r.places = append(r.places, host+":7400", harness.FreeAddr(t), host+":7401", harness.FreeAddr(t), host, "127.0.0.1", id+":/etc/quiesce", filepath.Join(r.dir, id))
	}
	r.write("variables", "")
	r.run([]string{"mkdir bin n1 n2 n3", fmt.Sprintf("ln -s %q bin/quiesce", harness.Build(t, "", "cmd/quiesce")),
		fmt.Sprintf("ln -s %q bin/quiesce-node", harness.Build(t, "", "cmd/quiesce-node"))})
	return r
}

// on returns a text of the pages as it is meant on one machine.
func (r *manualReader) on(id, text string) string {
	own := filepath.Join(r.dir, id)
	return strings.NewReplacer(append(slices.Clone(r.places), "/etc/quiesce", own, "/var/lib/quiesce", filepath.Join(own, "data"))...).Replace(text)
}

var statement = regexp.MustCompile(`^[A-Z]{3,} `)

func (r *manualReader) run(lines []string) {
	r.t.Helper()
	for _, line := range lines {
		r.ran++
		if line = strings.TrimSpace(line); statement.MatchString(line) {
			line, _, _ = strings.Cut(line, "; ")
			r.exec(line)
		} else if err := r.try(line); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *manualReader) try(line string) error {
	shell := exec.CommandContext(r.t.Context(), "bash", "-c", manualShell+r.on("n1", line)+"\nexport -p > variables")
	shell.Dir, shell.Env = r.dir, []string{"PATH=" + filepath.Join(r.dir, "bin") + ":" + os.Getenv("PATH"), "HOME=" + r.dir, "USER=ada"}
	out, err := shell.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	r.t.Logf("$ %s\n%.1500s", line, out)
	return nil
}

func (r *manualReader) await(line string) {
	r.t.Helper()
	harness.Eventually(r.t, harness.ReadyWithin, "a command to succeed", func() error { return r.try(line) })
}

func (r *manualReader) exec(statements string) {
	r.t.Helper()
	services.Exec(r.t, r.db, statements)
}

func (r *manualReader) read(file string) string {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, file))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

func (r *manualReader) write(file, text string) {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.dir, file), []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// startNodes gives each node the file of n1 with its own name and addresses, and waits until all are ready.
func (r *manualReader) startNodes(file string) {
	busyMachine := []string{"QUIESCE_DISK_TIMEOUT=1m", "QUIESCE_ELECTION_TIMEOUT=1s"}
	for i, id := range manualNodes {
		own := regexp.MustCompile(`(?m)^(\w+_addr: 10\.0\.0\.)1`).ReplaceAllString(file, fmt.Sprint("${1}", i+1))
		r.write(id+"/node.yaml", r.on(id, strings.Replace(own, "node_id: n1", "node_id: "+id, 1)))
		r.nodes = append(r.nodes, harness.Exec(r.t, filepath.Join(r.dir, "bin/quiesce-node"), filepath.Join(r.dir, id+".log"), busyMachine,
			"--config", r.on(id, "/etc/quiesce/node.yaml")))
	}
	for i := range manualNodes {
		r.await(fmt.Sprintf("curl -fk https://10.0.0.%d:7400/readyz", i+1))
	}
}

// reload adds settings to the file of each node, and waits until the node says so after SIGHUP.
func (r *manualReader) reload(settings, says string) {
	r.t.Helper()
	for i, id := range manualNodes {
		r.write(id+"/node.yaml", r.read(id+"/node.yaml")+r.on(id, settings))
		if err := r.nodes[i].Signal(syscall.SIGHUP); err != nil {
			r.t.Fatal(err)
		}
		harness.Eventually(r.t, harness.ReadyWithin, id+" to say "+says, func() error {
			if said := r.nodes[i].Output(); !strings.Contains(said, says) {
				return fmt.Errorf("it has said:\n%s", said)
			}
			return nil
		})
	}
}
