package frameworks

import (
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	staleness "github.com/quiescehq/quiesce/internal/cache/survey"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// surveyCommand creates accounts that can only read, and returns the command that uses them, with no node in reach.
func (w *world) surveyCommand() string {
	w.exec("CREATE USER reader@'%' IDENTIFIED BY 'reader'; GRANT SELECT ON *.* TO reader@'%'")
	w.redis.Do("ACL", "SETUSER", "reader", "on", ">reader", "~*", "+@read", "+@connection")
	return fmt.Sprintf("env -u QUIESCE_ADDRS -u QUIESCE_TOKEN quiesce cache survey --mysql mysql://reader:reader@%s/shop --redis redis://reader:reader@%s",
		w.primary.addr, w.redis.Addr)
}

func (w *world) surveyReport(command string) (report staleness.Report) {
	out, _ := w.Try(w.t, command+" -o json 2>/dev/null")
	must(w.t, json.Unmarshal([]byte(out), &report))
	return report
}

func TestSurvey_CountsStaleKeysWithAccountsThatOnlyRead(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	survey := w.surveyCommand() + " --confirm 50ms"
	w.want(survey, 66, "No key in database 0", "unknown whether")
	w.exec("ALTER TABLE shop.products ADD created_at DATETIME DEFAULT '2026-01-02 10:00:00'")
	w.fill("product:%d", func(id int) string {
		return fmt.Sprintf(`{"Id":%d,"Name":"Product number %[1]d.","Version":1,"CreatedAt":"2026-01-02T10:00:00+08:00","Link":"x"}`, id)
	})
	w.fill("product:slug:Lamp-%d", func(id int) string { return fmt.Sprint(id) })
	w.fill("product:page:%d", pickle)
	w.fill("lock:product:%d", func(int) string { return "held" })
	for id := 1; id <= rows; id++ {
		w.setHash(fmt.Sprint("product:hash:", id), "slug", fmt.Sprint("Lamp-", id), "created_at", "2026-01-02T02:00:00Z")
	}
	w.set("product:1", "*")
	w.set("product:999", "*")
	w.want(survey, 0, "product:{id} products 51 49 0 0", "the members Link", "--zone", "lock:product:{id} (50 keys): probably no cache", "!sample")

	w.exec(`USE shop; UPDATE products SET version = 2 WHERE id IN (2, 3); UPDATE products SET name = 'A private name' WHERE id = 3;
		UPDATE products SET created_at = created_at + INTERVAL 1 HOUR WHERE id = 4; DELETE FROM products WHERE id = 5`)
	w.want(survey+" --write caches.yaml --zone Asia/Shanghai", 65, "product:{id} products 51 48 3 1 version (2), created_at (1), name (1)",
		"product:slug:{slug} products 50 49 0 1", "product:hash:{id} products 50 49 1 1 created_at (1)", "product:page:{id} products 50 0 - 1",
		"Python's pickle", "found 8 stale keys", "!private", "!Product number")
	w.want(survey+" -o json", 65, "!private", "!Product number")
	w.want(survey+" --values", 65, "differs in name", "A private name")
	w.want(survey+" --write caches.yaml", 64, "exists already")
	w.want(survey+" --zone Shanghai", 64, "Asia/Shanghai")
	w.want(strings.Replace(survey, "mysql://reader:reader", "mysql://reader:wrong", 1), 77, "password")
	w.want("{ echo 'target: cache'; cat caches.yaml; } | quiesce apply --yes -f -", 0, "product:slug:{slug}", "!lock:")
}

func TestSurvey_ChangeInFlightIsNotStale(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	survey := w.surveyCommand()
	w.fill("product:%d", product)
	w.change(2)
	// The key of row 1 stays far behind. One change behind, it could catch up with the row between the survey's two reads.
	w.exec("UPDATE shop.products SET version = 1000000 WHERE id = 1")
	done := make(chan struct{})
	var application sync.WaitGroup
	application.Go(func() {
		for version := 2; pause.For(t.Context(), 20*time.Millisecond) == nil; version++ {
			select {
			case <-done:
				return
			default:
				w.change(1)
				w.set("product:1", productAt(1, version))
			}
		}
	})
	report := w.surveyReport(survey)
	close(done)
	application.Wait()
	got := report.Templates[0]
	if got.Stale != 1 || got.Examples[0].Key != "product:2" || !maps.Equal(got.NotCompared, map[string]uint64{"a row that changed meanwhile": 1}) {
		t.Errorf("got %+v", got)
	}
}

func TestSurvey_ProposesWhatRowsCanNameAndOffersPrefixes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE country_stock_reservations (id INT PRIMARY KEY, region INT, sku VARCHAR(20), amount INT, UNIQUE (region, sku));
		INSERT INTO country_stock_reservations SELECT id, 7, CONCAT('s', id * 3), 0 FROM products;
		CREATE TABLE sessions (id INT PRIMARY KEY, name VARCHAR(50)); INSERT INTO sessions SELECT id, name FROM products;
		CREATE DATABASE crm; GRANT SELECT, REFERENCES ON crm.* TO node@'%';
		CREATE TABLE crm.products LIKE products; INSERT INTO crm.products SELECT * FROM products;
		CREATE TABLE crm.tags (id INT PRIMARY KEY, label VARCHAR(50) UNIQUE); INSERT INTO crm.tags SELECT id, CONCAT('big lamp ', id) FROM products`)
	const long = "cache:shop:countryStockReservations:"
	for id := 1; id <= rows; id++ {
		hash := fmt.Sprintf("%x", sha1.Sum([]byte{byte(id)}))
		w.set(fmt.Sprint(long, "id:", id), fmt.Sprintf(`{"Id":%d,"Region":7,"Sku":"s%d","Amount":5}`, id, 3*id))
		w.set(fmt.Sprint(long, "region:sku:7:s", 3*id), fmt.Sprint(id))
		w.set(fmt.Sprint("tag:label:big lamp ", id), fmt.Sprint(id))
		w.set("api:"+hash, "["+product(1)+"]")
		w.set("mailQueue:"+hash, "1")
		w.set(fmt.Sprint("login:Lamp-", id), fmt.Sprint(id))
		w.set("views:"+hash, "12")
		w.set("PHPREDIS_SESSION:"+hash, product(1))
		w.set("web:"+hash, `{"cookie":{}}`)
	}
	w.fill("product:%d", product)
	w.fill("session:%d", product)
	w.fill("productLock:Lamp-%d", func(id int) string { return fmt.Sprint(id) })
	w.fill("product:seen:Lamp-%d", func(int) string { return "1" })

	w.want("quiesce cache adopt --target cache | tee caches.yaml", 0, "# - 'api:'", "# - 'views:' # 50 keys: each change", "!'PHPREDIS", "!'web:'", "!'mailQueue")
	w.want("grep -v '^ *#' caches.yaml", 0, long+"id:{id}", long+"region:sku:{region}:{sku}", "tag:label:{label}", "'product:{id}'",
		"!crm.products", "!session", "!Lock", "!seen", "!login", "!prefixes")
	w.want(w.surveyCommand()+" --confirm 50ms", 65, "50 50 50 0 amount (50)", "crm.tags 50 50 0 0")
	w.want("quiesce apply -f caches.yaml --yes", 0)
	w.awaitFollowing("")
	w.exec("DELETE FROM crm.tags WHERE id = 7")
	w.awaitGone("tag:label:big lamp 7", long+"id:7")
}

func TestSurvey_SimilarTablesAndABackupMisleadNoTemplate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	const tables = 60
	for n := range tables {
		w.exec(fmt.Sprintf("CREATE TABLE shop.item_%02d (PRIMARY KEY (id), UNIQUE (version, id)) SELECT id, name, version FROM shop.products", n))
		w.fill(fmt.Sprintf("cache:shop:main:item%02d:id:%%d", n), product)
	}
	w.fill("product:%d", func(id int) string { return fmt.Sprintf(`{"id":%d,"name":"Product number %[1]d."}`, id) })
	w.exec(`CREATE DATABASE backup; CREATE TABLE backup.products LIKE shop.products; INSERT INTO backup.products SELECT * FROM shop.products;
		UPDATE shop.products SET name = 'New'`)
	report := w.surveyReport(w.surveyCommand() + " --confirm 50ms")
	if len(report.Survey.Templates) != tables+1 || report.Compared != (tables+1)*rows || report.Stale != rows {
		t.Errorf("it has found %d templates, compared %d keys, and called %d stale", len(report.Survey.Templates), report.Compared, report.Stale)
	}
}
