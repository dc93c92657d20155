package commandline

import (
	"database/sql"
	"net/http"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	longSession = 10 * time.Minute
	settleMax   = 90 * time.Second
)

// ownPlace returns servers with a Redis for this test alone, because the search for orphan keys reads all keys of the server.
func ownPlace(t *testing.T) services.Services {
	t.Helper()
	servers := services.Require(t)
	servers.RedisAddr = services.OwnRedis(t).Addr
	return servers
}

// table is the table items, and the Redis that is to cache it.
type table struct {
	t     *testing.T
	db    *sql.DB
	cache *redis.Client
}

func newTable(t *testing.T, place services.Services) *table {
	t.Helper()
	w := &table{t: t, db: services.Open(t, place.MySQLDSN), cache: redis.NewClient(&redis.Options{Addr: place.RedisAddr})}
	t.Cleanup(func() { _ = w.cache.Close() })
	w.exec(services.ItemsTable)
	return w
}

func (w *table) exec(statement string) {
	w.t.Helper()
	services.Exec(w.t, w.db, statement)
}

func openSession(c *harness.Cluster, ttl time.Duration) string {
	var session api.Session
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{TTLMs: uint64(ttl.Milliseconds())}}, &session)
	return session.ID
}

// acquire takes a free lock.
func acquire(c *harness.Cluster, session, name string) {
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: api.AcquireLocks{Session: session, Locks: []api.LockWanted{{Name: name}}}}, nil)
}
