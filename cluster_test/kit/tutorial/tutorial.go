// Package tutorial follows the tutorial and other pages as they are printed, and compares what the commands print with the page.
//
// Only what a machine dictates is replaced: the ports, and the home folder. In the page's output, … stands for any text,
// a number or duration for any other, and the random part of the account's name for any such part.
package tutorial

import (
	"database/sql"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	page        = "docs/tutorial.md"
	printedHome = "/home/ada"
	stepsMin    = 12

	// asNobody runs a command without root's rights, if the caller has them.
	asNobody = `as=(); if ((EUID == 0)); then as=(setpriv --reuid 65534 --regid 65534 --clear-groups); fi; exec "${as[@]}" `
)

// step is one command of the page, with what it prints.
type step struct{ command, output string }

var consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")

func steps(text string) (all []step) {
	for _, block := range consoleBlock.FindAllStringSubmatch(text, -1) {
		for _, part := range strings.Split("\n"+block[1], "\n$ ")[1:] {
			lines, end := strings.Split(part, "\n"), 1
			for strings.Count(strings.Join(lines[:end], "\n"), `"`)%2 == 1 { // a quoted text goes on
				end++
			}
			all = append(all, step{strings.Join(lines[:end], "\n"), strings.TrimSpace(strings.Join(lines[end:], "\n"))})
		}
	}
	return all
}

var (
	variable = regexp.MustCompile(`quiesce_[a-z2-7]{6}'|created quiesce_[a-z2-7]{6}|(\d+(\.\d+)*(ms|s|m)?)+`)
	spaces   = regexp.MustCompile(`\s+`)
)

// matches reports whether a command has printed what the page shows. Values of keys must be exactly the same.
func matches(printed, got string) bool {
	isValue := strings.HasPrefix(printed, "{") || len(printed) < 3
	if isValue && !strings.Contains(printed, "…") {
		return printed == got
	}
	general := func(text string) string { return spaces.ReplaceAllString(variable.ReplaceAllString(text, "0"), " ") }
	pattern := strings.NewReplacer(" … ", " (.* )?", "…", ".*").Replace(regexp.QuoteMeta(general(printed)))
	return regexp.MustCompile("^" + pattern + "$").MatchString(general(got))
}

// reader is a user with a shell.
type reader struct {
	t      harness.T
	shell  harness.Shell
	home   string
	places *strings.Replacer
	before string // the commands that have set variables
	last   string // what the last command has printed
	redis  *services.RedisServer
}

// Follow runs the tutorial with the two programs of a folder, on a MySQL and a Redis of its own. If the caller is root,
// Quiesce's programs run as the user nobody.
func Follow(t harness.T, programs string) {
	all := steps(checks.Source(t, page))
	if len(all) < stepsMin {
		t.Fatalf("%s has only %d commands", page, len(all))
	}
	newReader(t, programs).follow(all)
}

func (r *reader) follow(all []step) {
	t := r.t
	var node *harness.Process
	for _, s := range all {
		switch {
		case strings.HasPrefix(s.command, "quiesce-node --config"):
			node = r.shell.Start(t, asNobody+`bash -c "exec $1"`, s.command)
			node.AwaitOutput(r.t, "ready=true")
		case strings.HasPrefix(s.command, "quiesce-node init"):
			_, port, _ := net.SplitHostPort(harness.FreeAddrs(t, 2))
			r.run(step{"echo y | " + s.command + " --port " + port, strings.Replace(s.output, "[y/N] y", "[y/N]", 1)}, 0)
			r.run(step{s.command, "…is set up already…Start the node…"}, 0)
		case strings.HasPrefix(s.command, "quiesce cache status"), s.command == "redis-cli GET orders:2": // a slow machine needs longer
			r.run(s, harness.ReadyWithin)
		case strings.HasSuffix(s.command, " &"):
			loop := r.shell.Start(t, asNobody+`bash -c "$1"`, r.before+strings.TrimSuffix(s.command, "&"))
			t.Cleanup(func() { _ = syscall.Kill(-loop.PID(), syscall.SIGKILL) }) // with its children
		case strings.HasPrefix(s.command, ". "), strings.HasPrefix(s.command, "export "):
			r.before += s.command + "\n"
		default:
			r.run(s, 0)
		}
	}
	must(t, node.Signal(syscall.SIGINT))
	if code := node.Wait(t, harness.ReadyWithin); code != 0 {
		t.Errorf("after Ctrl-C the node exits with %d", code)
	}
}

// run runs a command, and repeats it for up to a time until it prints what the page shows.
func (r *reader) run(s step, patience time.Duration) {
	try := func() error {
		script := `bash -e -o pipefail -c "$1"`
		if strings.Contains(s.command, "quiesce") && !strings.HasPrefix(s.command, "mysql ") { // the clients of the servers may lie where only the caller can read
			script = asNobody + script
		}
		out, code := r.shell.Try(r.t, script, r.before+r.places.Replace(s.command))
		r.last = out
		if out = strings.ReplaceAll(out, r.home, printedHome); code != 0 || !matches(s.output, out) {
			return fmt.Errorf("$ %s\nexits with %d and prints:\n%s\nbut the page has:\n%s", s.command, code, out, s.output)
		}
		return nil
	}
	if patience > 0 {
		harness.Eventually(r.t, patience, "the output of the page", try)
	} else {
		must(r.t, try())
	}
}

func newReader(t harness.T, programs string) *reader {
	servers, redis := services.Own(t), services.OwnRedis(t, "--requirepass", "secret")
	account, err := mysql.ParseDSN(servers.MySQLAdminDSN)
	must(t, err)
	createAdministrator(t, account)
	home, err := os.MkdirTemp("/tmp", "quiesce-tutorial") // TMPDIR may be closed to other users
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	must(t, os.Chmod(home, 0o777))
	r := &reader{t: t, home: home, redis: redis, places: strings.NewReplacer("127.0.0.1:3306", account.Addr, "127.0.0.1:6379", redis.Addr)}
	r.shell = harness.Shell{Dir: home, Env: []string{harness.Path(filepath.Join(home, "bin")), "HOME=" + home, "QUIESCE_ADDRS=", "QUIESCE_TOKEN="}}
	r.shell.Must(t, `mkdir -m 755 bin; install -m 755 "$1"/quiesce "$1"/quiesce-node bin`, programs)
	_, mysqlPort, _ := net.SplitHostPort(account.Addr)
	_, redisPort, _ := net.SplitHostPort(redis.Addr)
	r.before = fmt.Sprintf("mysql() { %q --port %s \"$@\"; }\nredis-cli() { %q -p %s \"$@\"; }\n",
		services.Client(t), mysqlPort, services.RedisClient(t), redisPort)
	return r
}

// createAdministrator creates the page's account, with only those rights that the master user of Amazon RDS has.
func createAdministrator(t harness.T, account *mysql.Config) {
	db, err := sql.Open("mysql", account.FormatDSN())
	must(t, err)
	defer db.Close()
	for _, statement := range []string{"CREATE USER admin@'%' IDENTIFIED BY 'secret'",
		`GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES,
		CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, CREATE ROUTINE,
		ALTER ROUTINE, CREATE USER, EVENT, TRIGGER ON *.* TO admin@'%' WITH GRANT OPTION`} {
		services.Exec(t, db, statement)
	}
}

func must(t harness.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
