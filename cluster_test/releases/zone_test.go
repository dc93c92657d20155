package releases

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestUpgrade_AZoneIsStoredOnlyWhenEveryNodeKnowsIt(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	servers := services.Own(t)
	former, present := harness.Build(t, harness.Checkout(t, "ef3ac436"), "cmd/node"), harness.Build(t, "", "cmd/node")
	c := harness.Start(t, harness.Options{Binary: former, MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: servers.RedisAddr})
	s := openShop(t, servers)
	s.stop()
	s.exec("CREATE TABLE events (id INT PRIMARY KEY, begins DATETIME)")
	become(t, c, c.Nodes[0], present)
	become(t, c, c.Nodes[1], present)
	today(t, c, "node lead n1", 0, "")
	shell := c.Shell()
	for _, command := range []string{
		"quiesce cache add events --zone Asia/Shanghai",
		"quiesce cache add events --typed",
		`quiesce mapping apply events -f - <<< '{source: main, target: cache, table: events, primary_key: [id], key: "e:{id}", mode: invalidate, zone: Japan}'`,
	} {
		shell.Run(t, command).Want(t, 1, "n3")
	}

	become(t, c, c.Nodes[2], present)
	today(t, c, "cache add events --zone UTC --encoding hash", 0, "")
	today(t, c, "cache add events --exclude begins", 0, "the field begins stays") // neither it nor former keys can be remembered yet
	today(t, c, "cache add events --key event:{id}", 0, "")
	today(t, c, "cache rm events", 0, "")
	today(t, c, "status -o json", 0, `"way_back": "open"`)
	today(t, c, "cache add events --typed --zone Asia/Shanghai --encoding hash", 0, "this finishes the upgrade")
	today(t, c, "status -o json", 0, `"way_back": "closed"`)
}
