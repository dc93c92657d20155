package releases

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

// become restarts a node with another program. It leaves the cluster for that, as it does by default.
func become(t *testing.T, c *harness.Cluster, n *harness.Node, program string) {
	t.Helper()
	c.AwaitWhole()
	n.Term()
	if code := n.Wait(); code != 0 {
		t.Errorf("%s exits with %d", n.ID, code)
	}
	n.Binary = program
	n.Start()
	c.AwaitReady(n)
	c.AwaitWhole()
}

// today runs the present command line, which must exit with the code and print the text.
func today(t *testing.T, c *harness.Cluster, command string, code int, want string) {
	t.Helper()
	c.Shell().Run(t, `quiesce "$@"`, strings.Fields(command)...).Want(t, code, want)
}

func TestUpgrade_NodeThatHasLeftForARestartStillCounts(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	sources := harness.Checkout(t, "48ad541")
	former, present := harness.Build(t, sources, "cmd/node"), harness.Build(t, "", "cmd/node")
	c := harness.Start(t, harness.Options{Binary: former})
	o, last := startOldClient(t, c, sources), c.Nodes[2]
	become(t, c, c.Nodes[0], present)
	become(t, c, c.Nodes[1], present)
	last.Term()
	last.Wait()
	o.works()
	today(t, c, "upgrade finish", 1, "node n3 has left the cluster")
	today(t, c, "lock run --hold-at-least 1s job -- true", 79, "node n3 has left the cluster")
	today(t, c, "status", 0, "Upgrade n3")
	last.Start()
	c.AwaitReady(last)
	o.works()
	c.AwaitSameState()

	last.Term()
	last.Wait()
	today(t, c, "node rm n3", 0, "")
	today(t, c, "status", 0, "open: ")
	today(t, c, "lock run --hold-at-least 1s job -- true", 0, "")
	today(t, c, "status -o json", 0, `"way_back": "closed"`)
	today(t, c, "audit", 0, "a new feature was used")
}

// shop is a cached table that changes all the time.
type shop struct {
	t     *testing.T
	db    *sql.DB
	redis *redis.Client
	stop  func()
}

const shopRows = 20

func openShop(t *testing.T, servers *services.Instance) *shop {
	db, err := sql.Open("mysql", servers.MySQLDSN)
	must(t, err)
	s := &shop{t: t, db: db, redis: redis.NewClient(&redis.Options{Addr: servers.RedisAddr})}
	t.Cleanup(func() { _, _ = db.Close(), s.redis.Close() })
	s.exec(services.MarkerTable)
	s.exec("CREATE TABLE shelves (id INT PRIMARY KEY)")
	s.exec("INSERT INTO shelves VALUES (1), (2)")
	s.exec(`CREATE TABLE products (id INT PRIMARY KEY, stock INT NOT NULL, shelf INT,
		FOREIGN KEY (shelf) REFERENCES shelves (id) ON DELETE SET NULL)`)
	for id := range shopRows + 1 { // the last row stays as it is
		s.exec(fmt.Sprintf("INSERT INTO products VALUES (%d, 0, %d)", id, id%2+1))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := db.Exec("UPDATE products SET stock = stock + 1 WHERE id = ?", i%shopRows); err != nil {
				t.Error(err)
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	s.stop = func() { cancel(); writing.Wait() }
	t.Cleanup(s.stop)
	return s
}

func (s *shop) exec(statement string) {
	services.Exec(s.t, s.db, statement)
}

func (s *shop) differs() error {
	for id := range shopRows + 1 {
		var stock int
		must(s.t, s.db.QueryRow("SELECT stock FROM products WHERE id = ?", id).Scan(&stock))
		value, _ := s.redis.Get(s.t.Context(), fmt.Sprint("products:", id)).Result()
		if !strings.Contains(value, fmt.Sprintf(`"stock":%d,`, stock)) {
			return fmt.Errorf("product %d has the stock %d, and its key %q", id, stock, value)
		}
	}
	return nil
}

func TestUpgrade_GoesBackUnderLoadUntilAnOperatorFinishesIt(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	sources, servers := harness.Checkout(t, "f84cec7"), services.Own(t)
	former, present := harness.Build(t, sources, "cmd/node"), harness.Build(t, "", "cmd/node")
	c := harness.Start(t, harness.Options{Binary: former, MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: servers.RedisAddr})
	o, s := startOldClient(t, c, sources), openShop(t, servers)
	o.quiesce("cache add products --way binlog --no-schedule", "")
	allBecome := func(program string) {
		for _, n := range c.Nodes {
			become(t, c, n, program)
			o.works()
		}
	}
	allBecome(present)
	today(t, c, "status", 0, "does not keep its place in a rollout")

	// Each of these would log something that the former version does not know, if the upgrade were finished.
	must(t, s.redis.Set(t.Context(), fmt.Sprint("products:", shopRows), "spoiled", 0).Err())
	c.Await("a spot check to find the key", func() error {
		if !strings.Contains(c.Leader().Output(), "a spot check found") {
			return errors.New("it has not")
		}
		return nil
	})
	s.exec("DELETE FROM shelves WHERE id = 1")
	o.quiesce("reconciliation run products --repair", "is done", 75) // the writer may keep a row in flight
	o.quiesce("run --service job --lame-duck 0s -- echo ran", "ran")
	o.quiesce("rollout new --service job --start --watch", "")
	today(t, c, "run --service job --lame-duck 0s -- echo ran", 0, "ran")
	today(t, c, "lock run --hold-at-least 1s report -- echo ran", 0, "ran")
	today(t, c, "node lead", 0, "leads")
	today(t, c, "status", 0, "open: ")
	backup := c.Backup(c.Nodes[0])

	allBecome(former)
	c.AwaitSameState()
	if answer, err := c.Restore(c.Nodes[0], backup, "dry_run=true"); err != nil || answer.Status != http.StatusOK {
		t.Errorf("the former version answers a backup of the present one with %d %s: %v", answer.Status, answer.Body, err)
	}
	s.stop()
	c.Await("the cache to be right", s.differs)

	allBecome(present)
	today(t, c, "status", 0, "open: ")
	today(t, c, "upgrade finish", 0, "finished")
	allBecome(present)
	if status := c.AwaitWhole(); status.WayBack != api.WayBackClosed || len(status.AwaitingUpgrade) > 0 {
		t.Errorf("after a restart of all nodes the way back is %s, and this waits: %q", status.WayBack, status.AwaitingUpgrade)
	}
	o.endsWellBy("instance drain shop/old --wait=left")
}
