package firstuse

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// withEnv makes later scripts use the token and the addresses of a folder.
func (u *user) withEnv(folder string) { u.Shell = u.With("BASH_ENV=" + u.Dir + "/" + folder + "/env") }

// printedSQL returns the indented statements of an output.
func printedSQL(out string) string {
	return strings.Join(regexp.MustCompile(`(?ms)^    (CREATE|GRANT) .*?;$`).FindAllString(out, -1), "\n")
}

func TestInit_ThreeNodesRunFromCopiesOfOneFolder(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	command := `quiesce-node init made --mysql "$M?useSSL=false&useUnicode=true&serverTimezone=Asia/Shanghai" --redis "$R" --nodes ` +
		strings.Join([]string{harness.FreeAddrs(t, 2), harness.FreeAddrs(t, 2), harness.FreeAddrs(t, 2)}, ",")
	u.want(command+" </dev/null", 64, "nobody has answered")
	u.want("echo n | "+command, 1, "CREATE USER", "nothing was changed")
	if u.want("test ! -e made", 0); u.accounts() != 0 {
		t.Fatal("an account was created after a no")
	}
	u.want(command+" --yes", 0, "are ignored: useUnicode", "Copy the folder", "n3.yaml")
	sums := u.Must(t, "find made -type f | sort | xargs sha256sum")
	u.want(command+" --yes", 0, "is set up already")
	u.want(strings.Replace(command, `"$R"`, `"$R/2"`, 1)+" --yes", 1, "is for other servers or nodes")
	if u.Must(t, "find made -type f | sort | xargs sha256sum") != sums || u.accounts() != 1 {
		t.Errorf("the second run has changed a file, or there are %d accounts", u.accounts())
	}
	u.want("find made -perm /077 | wc -l", 0, "0")
	var nodes []*harness.Process
	for _, id := range []string{"n1", "n2", "n3"} {
		u.Must(t, `cp -a made "on $1"`, id)
		nodes = append(nodes, u.start(`quiesce-node --config "on `+id+`/`+id+`.yaml"`, "serving"))
	}
	u.withEnv("made")
	u.await("quiesce status", 0, "may fail  1 voter")
	u.await("quiesce node ready | grep -c 'is ready'", 0, "3")
	if out := u.Must(t, "quiesce cache add orders"); strings.Contains(out, "warning") {
		t.Errorf("the node's own account is criticized:\n%s", out)
	}
	u.followsAChange("desk")
	u.want("grep -c timezone=Asia/Shanghai made/n1.yaml", 0)

	for _, node := range nodes {
		must(t, node.Signal(syscall.SIGKILL))
		node.Wait(t, harness.ReadyWithin)
	}
	for _, id := range []string{"n1", "n2", "n3"} { // all machines are rebuilt
		u.start(`quiesce-node --config made/`+id+`.yaml`, "Is the volume mounted?")
	}
	u.await("quiesce node ready 2>&1 | grep -c 'Is the volume mounted' || true", 0, "3")
	u.want("quiesce why --timeout 1s", 0, "No leader")
}

// The command is that of the manual, with addresses of this machine. make release starts such files under systemd.
func TestInit_WritesADirectoryForEachMachineOfAService(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	command := strings.NewReplacer("--mysql URL", `--mysql "$M"`, "--redis URL", `--redis "$R"`, "10.0.0.", "127.0.0.").
		Replace(strings.TrimSpace(checks.Printed(t, "docs/deploy.md", "--service")))
	u.want(command+" --yes", 0, "/etc/quiesce", "systemctl enable --now quiesce-node")
	for _, id := range []string{"n1", "n2", "n3"} {
		u.want("cd quiesce-node/"+id+" && ls && cat node.yaml", 0, "cluster.key", "passwords", "node_id: "+id, `data_dir: "/var/lib/quiesce"`)
	}
	u.want("cat quiesce-node/n?/cluster.key | sort -u | wc -l", 0, "1")
	u.want(command+" --yes", 0, "is set up already")
}

func TestInit_LeavesTheSQLToAnAdministratorAndNeverFoundsTwice(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	command := `quiesce-node init --triggers --mysql "mysql://app:app@$DB/shop" --redis "$R" --port ` + freePort(t)
	u.want(command+" --yes", 1, "app cannot run statement 1", "Have an administrator run the rest")
	u.exec(printedSQL(u.Must(t, command+" --print-sql")))
	u.want(command+" </dev/null; quiesce-node check quiesce-node/node.yaml", 0, "is set up already", "0 with a warning, 0 failed")
	node := u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	u.withEnv("quiesce-node")
	u.want("quiesce cache add orders </dev/null", 64, "triggers are created and dropped with a MySQL account of yours")
	u.want(`quiesce cache add orders --mysql "$M"`, 0, "triggers  created")
	u.followsAChange("desk")
	u.want("quiesce cache status orders --check", 0)

	must(t, node.Signal(syscall.SIGTERM))
	node.Wait(t, harness.ReadyWithin)
	u.want("rm -r quiesce-node/data; "+command, 1, "is set up already", "would wait for ever")
	const check = "quiesce-node check --config quiesce-node/node.yaml"
	u.want(check, 1, "would wait for ever")
	waiting := u.start("quiesce-node --config quiesce-node/node.yaml", "Is the volume mounted?")
	u.want(check, 1, "would wait for ever")
	must(t, waiting.Signal(syscall.SIGTERM))
	waiting.AwaitOutput(u.t, "belongs to no cluster yet")
}

func TestDev_SaysAllThatAnAccountLacksAtOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u, port := newUser(t), freePort(t)
	dev := u.start(`quiesce-node dev --mysql "jdbc:mysql://$DB/shop?user=app&password=app" --redis "$R" --port `+port, "quiesce cache add orders")
	u.exec(printedSQL(dev.Output()))
	u.Shell = u.With("QUIESCE_ADDRS=127.0.0.1:" + port)
	u.want("quiesce cache add orders", 0, "binlog")
	u.followsAChange("desk")
}

func TestDev_NeedsNoStatementFromAnAdministrator(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u, port := newUser(t), freePort(t)
	dev := u.start(`quiesce-node dev --mysql "$M" --redis "$R" --port `+port, "quiesce cache add orders")
	if printedSQL(dev.Output()) != "" || u.accounts() != 0 {
		t.Errorf("it has created %d accounts, and printed:\n%s", u.accounts(), dev.Output())
	}
	u.Shell = u.With("QUIESCE_ADDRS=127.0.0.1:" + port)
	u.want("quiesce cache add orders", 0, "binlog")
	u.followsAChange("desk")
}

func TestInit_GrantsFurtherDatabases(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	for _, database := range []string{"eu_1", "eu_2", "eux3", "us"} {
		u.exec("CREATE DATABASE " + database + "; CREATE TABLE " + database + ".orders LIKE shop.orders")
	}
	command := `quiesce-node init --yes --mysql "$M" --redis "$R" --port ` + freePort(t)
	u.want(command+" --databases asia", 64, `no database of the server matches "asia"`)
	u.want(command+" --databases us --triggers", 64, "needs the binary log")
	u.want(command+" --databases 'eu_*'", 0, "eu_* matches 2 databases")
	u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	u.withEnv("quiesce-node")
	u.want("quiesce cache add eu --table eu_2.orders", 0, "each row of eu_2.orders")
	u.want("quiesce cache add x --table eux3.orders", 64, "SELECT and REFERENCES on each database")
	u.want(command+" --databases us", 0, "is set up already", "has the privileges above")
	u.want("quiesce cache add us --table us.orders", 0)

	u.exec("INSERT INTO us.orders VALUES (1, 'chair'); INSERT INTO eu_2.orders VALUES (1, 'desk'); UPDATE shop.orders SET item = 'bed'")
	for name, item := range map[string]string{"us": "chair", "eu": "desk"} {
		u.want("quiesce cache wait "+name, 0)
		if got := u.redis.Get(name + ":1"); !strings.Contains(got, item) {
			t.Errorf("%s has %q", name, got)
		}
	}
}
