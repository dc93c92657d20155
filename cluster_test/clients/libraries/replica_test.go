package libraries

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	"github.com/redis/go-redis/v9"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const unobserved = "a loader uses none of the instance's pools"

// laggingReplica gives a primary the table rights, and returns the DSN of a replica that applies all further changes an hour late.
func laggingReplica(t *testing.T, primary *services.Instance) string {
	source, err := driver.ParseDSN(primary.MySQLDSN)
	must(t, err)
	target, err := driver.ParseDSN(services.Own(t).MySQLAdminDSN)
	must(t, err)
	admin := services.Open(t, primary.MySQLAdminDSN)
	replica := services.Open(t, target.FormatDSN())
	services.Exec(t, admin, "CREATE USER copy@'%' IDENTIFIED BY 'copy'")
	services.Exec(t, admin, "GRANT REPLICATION SLAVE ON *.* TO copy@'%'")

	status, dialect := "SHOW BINARY LOG STATUS", strings.NewReplacer()
	if strings.Contains(services.Value[string](t, admin, "SELECT VERSION()"), "MariaDB") {
		status = "SHOW MASTER STATUS"
		dialect = strings.NewReplacer("REPLICATION SOURCE", "MASTER", "GET_SOURCE_PUBLIC_KEY = 1, ", "", "SOURCE", "MASTER")
	}
	onReplica := func(statements ...string) {
		for _, statement := range statements {
			services.Exec(t, replica, dialect.Replace(statement))
		}
	}

	var end struct {
		File     string `db:"File"`
		Position int    `db:"Position"`
	}
	must(t, sqlx.NewDb(admin, "mysql").Unsafe().Get(&end, status))
	_, port, _ := net.SplitHostPort(source.Addr)
	onReplica("SET GLOBAL server_id = 4242", "CREATE DATABASE IF NOT EXISTS "+source.DBName,
		fmt.Sprintf("CHANGE REPLICATION SOURCE TO GET_SOURCE_PUBLIC_KEY = 1, SOURCE_HOST = '127.0.0.1', SOURCE_PORT = %s, SOURCE_USER = 'copy', "+
			"SOURCE_PASSWORD = 'copy', SOURCE_LOG_FILE = '%s', SOURCE_LOG_POS = %d", port, end.File, end.Position), "START REPLICA")

	table := source.DBName + ".rights"
	services.Exec(t, admin, "CREATE TABLE "+table+" (id INT PRIMARY KEY, name TEXT)")
	services.Exec(t, admin, "INSERT INTO "+table+" VALUES (1, 'admin')")
	harness.Eventually(t, patient, "the row on the replica", func() error { return replica.QueryRow("SELECT id FROM " + table).Scan(new(int)) })
	onReplica("STOP REPLICA", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600", "START REPLICA")

	target.DBName = source.DBName
	return target.FormatDSN()
}

func TestDBResolver_RecipeIsCorrectWithALaggingReplica(t *testing.T) {
	t.Parallel()
	primary := services.Own(t)
	replicaDSN := laggingReplica(t, primary)
	w := &world{T: t, dsn: primary.MySQLDSN, db: services.Open(t, primary.MySQLDSN), server: services.OwnRedis(t)}
	w.redis = redis.NewClient(&redis.Options{Addr: w.server.Addr})
	nodes := w.startNodes(1)
	nodes.Shell().Must(t, "quiesce cache adopt rights --key 'recipe:{id}' --key 'naive:{id}'")
	b := w.blog(nodes.Config())

	type right struct {
		ID   int
		Name string
	}
	open := func(template string, replica gorm.Dialector, heedsPrimary bool) func() string {
		db := w.openGORM(b.app, false)
		must(t, db.Use(dbresolver.Register(dbresolver.Config{Replicas: []gorm.Dialector{replica}})))
		rights, err := redisquiesce.NewTyped(b.cache, template, time.Hour, func(ctx context.Context, id int) (r right, err error) {
			query := db.WithContext(ctx)
			if heedsPrimary && redisquiesce.FromPrimary(ctx) {
				query = query.Clauses(dbresolver.Write)
			}
			err = query.First(&r, id).Error
			return r, err
		}, redisquiesce.Strict())
		must(t, err)

		return func() string {
			r, err := rights.Get(t.Context(), 1)
			must(t, err)
			return r.Name
		}
	}
	pool, err := b.app.OpenDSN("mysql", replicaDSN, "")
	must(t, err)
	recipe := open("recipe:{id}", mysql.New(mysql.Config{Conn: pool.DB}), true)
	naive := open("naive:{id}", mysql.Open(replicaDSN), false)
	harness.Until(t, "a hit", func() bool { return recipe() == "admin" && b.cache.Stats().Hits > 0 })

	for _, want := range []string{"guest", "editor"} {
		w.exec("UPDATE rights SET name = ?", want)
		b.barrier()
		if got, lagging := recipe(), naive(); got != want || lagging != "admin" {
			t.Errorf("the recipe reads %q and the replica %q, want %q and admin", got, lagging, want)
		}
	}
	if n := strings.Count(b.log.String(), unobserved); n != 1 {
		t.Errorf("%d warnings about a foreign pool, want 1:\n%s", n, b.log)
	}
}
