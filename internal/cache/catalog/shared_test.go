package catalog

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

func mappingsOn(t *testing.T, dsn, redis string) Mappings {
	t.Helper()
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: redis})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = source.Close(), target.Close() })

	servers := Servers{Sources: map[string]*mysql.Source{"main": source}, Targets: map[string]rediscache.Target{"cache": target}}
	return NewMappings(servers, solo.New("n1"), &mapping.Cache{}, nil)
}

func TestInspect_RequestSharesOnlyTheLooksThatBeganAfterItArrived(t *testing.T) {
	t.Parallel()
	dsn, redis := services.Require(t).MySQLDSN, services.OwnRedis(t)
	db := services.Open(t, dsn)
	services.ExecAll(t, db, "CREATE TABLE a (id INT PRIMARY KEY, v INT)", "CREATE TABLE b (id INT PRIMARY KEY, v INT)")
	m := mappingsOn(t, dsn, redis.Addr)

	inspect := func(ctx context.Context, table string) string {
		const spec = `{"source": "main", "target": "cache", "table": %q, "primary_key": ["id"], "key": "%[1]s:{id}", "way": "outbox",
			"mode": "write_through", "encoding": "json", "columns": [{"name": "v"}]}`
		check, err := m.Inspect(ctx, table, fmt.Appendf(nil, spec, table))
		if err != nil {
			t.Fatal(err)
		}
		shown, _ := json.Marshal(check)
		return string(shown)
	}

	first, second := coalesce.WithRequest(t.Context()), coalesce.WithRequest(t.Context())
	if got := inspect(first, "a"); !strings.Contains(got, `"ok":true`) {
		t.Fatalf("the first check has failed: %s", got)
	}
	redis.Do("CONFIG", "SET", "maxmemory-policy", "volatile-ttl")
	services.Exec(t, db, "ALTER TABLE a DROP COLUMN v")

	if got := inspect(second, "b"); strings.Contains(got, "volatile-ttl") {
		t.Errorf("a request that arrived before the first look has made one of its own: %s", got)
	}
	if got := inspect(coalesce.WithRequest(t.Context()), "b"); !strings.Contains(got, "volatile-ttl") {
		t.Errorf("a request has missed a setting from before its arrival: %s", got)
	}
	if got := inspect(coalesce.WithRequest(t.Context()), "a"); !strings.Contains(got, `"field":"columns[0]`) {
		t.Errorf("a request has missed a migration from before its arrival: %s", got)
	}
}

func TestSearchKeys_BeginsAgainAfterARestartAndRefusesOtherCursors(t *testing.T) {
	t.Parallel()
	redis := services.OwnRedis(t)
	redis.Do("EVAL", "for i = 1, 2000 do redis.call('SET', 'other:' .. i, 1) end return redis.call('SET', 'user:7', 1)", 0)
	m := mappingsOn(t, services.Require(t).MySQLDSN, redis.Addr)

	// In the present life of the server, this cursor would name the last bucket.
	asked := api.KeySearch{Patterns: []string{"order:*", "user:*"}, Cursor: "2047-former"}
	found, err := m.SearchKeys(t.Context(), "cache", asked)
	if err != nil || len(found.Keys) != 1 || found.Keys["user:*"] != "user:7" {
		t.Errorf("got %+v, %v, want only user:7", found, err)
	}

	for _, asked.Cursor = range []string{"17", "17-", "x-y", "-1-y"} {
		if _, err := m.SearchKeys(t.Context(), "cache", asked); !strings.Contains(fmt.Sprint(err), "cursor") {
			t.Errorf("got %v for the cursor %q, want a refusal", err, asked.Cursor)
		}
	}
}
