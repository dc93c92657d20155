package lifecycle

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// shapes has tables as frameworks make them, in the server's default collation. Each has one row, and a column n.
var shapes = []struct{ table, definition, row, flags, key, value, says string }{
	{"Album", "AlbumId INT PRIMARY KEY, Title NVARCHAR(160)", "7, 'Zoë'", "", "album:7", `{"AlbumId":7,"Title":"Zoë",`, "a key album:{AlbumId}"},
	{"Order Details", "OrderID INT, ProductID INT, PRIMARY KEY (OrderID, ProductID DESC)", "1, 2", "", "order_details:1:2", `{"OrderID":1,"ProductID":2,`, ""},
	{"country", "Code CHAR(3) PRIMARY KEY, LifeExpectancy FLOAT(3,1)", "'NLD', 77.4", "", "country:nld", `{"Code":"NLD","LifeExpectancy":77.4,`, "lower case"},
	{"sessions", "id VARCHAR(191) NOT NULL, UNIQUE (id)", "'Ab'", "", "sessions:ab", `{"id":"Ab",`, ""},
	{"model_has_roles", "role_id BIGINT UNSIGNED, model_type VARCHAR(255), model_id BIGINT UNSIGNED, PRIMARY KEY (role_id, model_id, model_type)", `1, 'App\\User', 2`, "",
		`model_has_roles:1:2:app\user`, `{"role_id":1,"model_type":"App\\User","model_id":2,`, ""},
	{"translations", "lang VARCHAR(5), word VARCHAR(50), PRIMARY KEY (lang, word)", "'de', 'Tag'", "", "translations:de:tag", `{"lang":"de","word":"Tag",`, ""},
	{"uuids", "id BINARY(16) PRIMARY KEY, flag BIT(1)", "x'000102030405060708090a0b0c0d0e0f', 1", "", "uuids:000102030405060708090a0b0c0d0e0f", `{"id":"000102030405060708090a0b0c0d0e0f","flag":1,`, ""},
	{"by_kind", "kind ENUM('a','b'), place INT, id INT NOT NULL UNIQUE, PRIMARY KEY (kind, place)", "'b', 1, 5", "", "by_kind:5", `{"kind":"b","place":1,"id":5,`, ""},
	{"address", "id INT PRIMARY KEY, location GEOMETRY, zip INT(5) ZEROFILL", "1, POINT(1, 2), 12", "", "address:1", `{"id":1,"zip":12,`, "left out  column location"},
	{"auth_user", "id INT PRIMARY KEY, password VARCHAR(128)", "1, 'pbkdf2'", "", "auth_user:1", `{"id":1,`, "password is left out"},
	{"users", "id INT PRIMARY KEY, email VARCHAR(100) NOT NULL UNIQUE, password VARCHAR(60)", "1, 'A@b.c', 'x'", "--key 'user:{email}' --exclude password", "user:a@b.c", `{"id":1,"email":"A@b.c",`, ""},
}

func TestCacheAdd_WorksAtTheFirstGoWithThePrintedGrants(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, way := range []string{api.WayTrigger, api.WayBinlog} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, way, 1)
			for _, c := range shapes {
				t.Run(c.table, func(t *testing.T) {
					t.Parallel()
					s, table := newScene(t, w, "t"), "`"+c.table+"`"
					services.ExecAll(s.t, admin(t, w.pair), "CREATE TABLE "+table+" ("+c.definition+", n INT)", "INSERT INTO "+table+" VALUES ("+c.row+", 1)")
					out := s.quiesce("cache add '"+c.table+"' "+c.flags, 0, c.says, "1 of 1 are in the cache", "so this cache owns them", "daily")
					if strings.Contains(out, "pbkdf2") {
						t.Errorf("it prints a secret:\n%s", out)
					}
					services.ExecAll(s.t, s.appDB, "UPDATE "+table+" SET n = 2")
					s.await(strings.ToLower(strings.ReplaceAll(c.table, " ", "_")))
					if got := w.redis.Get(c.key); got != c.value+`"n":2}` {
						t.Errorf("%s is %q\n%s", c.key, got, out)
					}
				})
			}
		})
	}
}

func TestCacheAdd_SaysWhatItChangesAndKeepsTheRest(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayTrigger, 1), "orders")
	s.create("")
	s.quiesce("cache add ordrs", 64, `no table "ordrs"`, "it has: orders")
	s.quiesce("cache add @ --exclude nope", 64, `no column "nope"`)
	s.quiesce("cache add @ --dry-run", 0, "would create quiesce_@_ai", "nothing was changed")
	s.requireNothing()

	s.redis.Do("SET", "p:other", "of another program")
	s.quiesce("cache add @ --columns id,price --key 'p:{id}' --ttl 1h --no-schedule", 0, "keys such as p:other", "--owns-prefix")
	s.quiesce("reconciliation schedule show @", 1, "schedule_not_found")
	if out := s.quiesce("cache add @", 0, "a key p:{id}", "note, owner, as before"); strings.Contains(out, "changes") {
		t.Errorf("without flags:\n%s", out)
	}
	s.quiesce("cache add @ --ttl 1h --no-refill", 0, "is unchanged")
	s.quiesce("cache add @ --ttl 2h --no-refill", 0, "ttl_ms: from 3600000 to 7200000", "are in the cache")
	s.quiesce("cache add @ --ttl 1h", 0)
	s.quiesce("cache rm @ --keys", 1, "--owns-prefix", "nothing was changed")
	s.quiesce("cache add @ --columns '*' --exclude owner --key '@:{id}' --ttl 0", 0,
		"columns: adds note", "key: from p:{id} to @:{id}", "ttl_ms: from 3600000 to none", "the former keys p:{id} stay")
	if outcome := s.judge(lostData); outcome != healed {
		t.Errorf("it is %s", outcome)
	}
	s.added = true
	s.remove()
}
