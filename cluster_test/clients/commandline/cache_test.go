package commandline

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/replies"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// quiesce cache add writes the rows of a table to the cache, and the cache then follows changes. If the nodes do not
// read an outbox table, changes cannot arrive. Then the command changes nothing, and names the missing setting.
func TestCLI_CacheAddFillsAndFollows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	place := ownPlace(t)
	w := newTable(t, place)
	w.exec("INSERT INTO items VALUES (1, 'one', 1), (2, 'two', 2)")
	add := func(c *harness.Cluster, code int, wants ...string) {
		t.Helper()
		run := newCLI(t, c).start(t, "cache", "add", "things", "--table", "items", "--key", "thing:{id}", "--columns", "id,n", "--mysql", place.MySQLDSN)
		out := run.wantCode(t, code) + run.err.String()
		for _, want := range wants {
			if !strings.Contains(out, want) {
				t.Errorf("no %q in\n%s", want, out)
			}
		}
	}
	holds := func(want string) {
		t.Helper()
		harness.Eventually(t, settleMax, "the cache to follow", func() error {
			if got := w.cache.Get(t.Context(), "thing:2").Val(); got != want {
				return fmt.Errorf("it holds %v", got)
			}
			return nil
		})
	}

	deaf := harness.Start(t, harness.Options{Nodes: 1, MySQL: place.MySQLDSN, Redis: place.RedisAddr})
	add(deaf, 1, "quiesce-node add --outbox --name main", "nothing was changed")
	holds("")

	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: place.MySQLDSN, Outbox: place.MySQLDSN, Redis: place.RedisAddr})
	add(c, 0, "triggers  created", "2 of 2 are in the cache, 2 of them written now", `thing:1 = {"id":1,"n":1}`)
	w.exec("UPDATE items SET n = 7 WHERE id = 2")
	holds(`{"id":2,"n":7}`)
	add(c, 0, "triggers  already there", "2 of 2 are in the cache\n")
}

// To check a mapping, a node asks MySQL more than ten questions. If MySQL is far away, the answers together take longer
// than a client waits in its first attempt.
func TestCLI_MappingOfADistantMySQL(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	place := ownPlace(t)
	newTable(t, place).exec("INSERT INTO items VALUES (1, 'one', 1)")
	dsn, err := mysql.ParseDSN(place.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	distant := replies.New(t, replies.MySQL, dsn.Addr, 0, "")
	dsn.Addr, dsn.TLSConfig = distant.Addr, "false" // the proxy reads the packets
	q := newCLI(t, harness.Start(t, harness.Options{Nodes: 1, MySQL: dsn.FormatDSN(), Redis: place.RedisAddr}))
	distant.Slow(400 * time.Millisecond)
	spec := filepath.Join(t.TempDir(), "things.yaml")
	if err := os.WriteFile(spec, []byte("{source: main, target: cache, table: items, primary_key: [id], mode: write_through, encoding: json, key: 'thing:{id}', columns: [{name: id}, {name: n}]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	q.must(t, 0, "--timeout", "1m", "mapping", "check", "things", "-f", spec)
	if took := time.Since(began); took < 3*time.Second {
		t.Errorf("it took only %s, so the first attempt was enough", took)
	}
}
