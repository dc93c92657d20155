package frameworks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestAdopt_NoKeyOfAChangedRowStaysUnnoticed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE soft (id INT PRIMARY KEY, name VARCHAR(20), deleted_at DATE); INSERT INTO soft VALUES (1, 'Lamp', NULL);
		CREATE TABLE people (id INT PRIMARY KEY, login VARCHAR(20) COLLATE utf8mb4_bin UNIQUE, v INT); INSERT INTO people VALUES (4, 'ann\0', 1);
		CREATE TABLE user_roles (user_id INT, role_id INT); INSERT INTO user_roles VALUES (1, 1), (1, 2), (NULL, 3)`)
	const adopt = "quiesce cache adopt --target cache "

	w.set("soft:1", `{"id":1,"name":"Lamp"}`)
	w.want(adopt+"soft --key 'soft:{id}'", 0, "compared with the columns id, name")
	w.await("quiesce cache status soft --check", 0)
	reader := w.snapshot(w.primary)
	w.exec("UPDATE shop.soft SET deleted_at = NOW()")
	w.awaitGone("soft:1")
	w.set("soft:1", `{"id":1,"name":"Lamp"}`) // a slow reader, whose value still equals the row
	must(t, reader.Rollback())
	w.awaitGone("soft:1")

	w.want(adopt+"products --name unseen --key 'h:{id}'", 0, "a key of any type is removed")
	w.fill("s:%d", pickle)
	w.want(adopt+"products --name strings --key 's:{id}'", 0, "only keys of type string")
	w.redis.Do("DEL", "s:1")
	w.redis.Do("HSET", "s:1", "v", 1)
	w.redis.Do("HSET", "h:1", "v", 1)
	w.change(1)
	w.awaitGone("h:1")
	w.await("quiesce cache status strings", 0, "unknown", "was not removed: s:1 is not a string")
	w.shorten("strings")
	w.want("quiesce cache repair strings || true", 0)
	w.want("quiesce cache status strings", 0, "unknown", "s:1 is not a string")
	w.want("quiesce mapping show strings | sed 's/on_wrong_type: dead/on_wrong_type: ignore/' >ignore.yaml && quiesce cache add strings -f ignore.yaml", 0)
	w.want("quiesce cache repair strings", 0)
	w.change(1)
	w.want("quiesce cache wait strings", 0)
	w.wantKept("s:1")

	w.want(adopt+"people --key 'x:{id}:{latest}'", 64, "names {latest}, but the table people has no such column; it has id, login, v")

	w.want(adopt+"people --key 'people:{id}' --key 'people:login:{login}'", 0)
	w.want(adopt+"user_roles --key 'roles:{user_id}'", 0)
	w.set("people:4", "x")
	w.set("roles:1", "x")
	w.exec("UPDATE shop.people SET v = 2; DELETE FROM shop.user_roles WHERE role_id = 2")
	w.awaitGone("people:4", "roles:1")
}

func TestAdopt_SurveyOfAllTablesPrintsAFileThatCanBeApplied(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE page (id INT PRIMARY KEY, title VARBINARY(255) UNIQUE, body BLOB);
		INSERT INTO page VALUES (1, 'Topic_1', 'First text'), (2, '1984', 'Second text'), (3, 'Topic_3', 'Third text');
		CREATE TABLE job (id INT PRIMARY KEY, command VARCHAR(20)); INSERT INTO job VALUES (1, 'send mail'), (2, 'resize')`)
	w.set("jobqueue:1", "send mail")
	w.set("jobqueue:2", "resize")
	w.fill(`App\Product:%d`, pickle)
	w.fill("lock:product:%d", func(int) string { return "held" })
	for id := 1; id <= rows; id++ {
		w.setHash(fmt.Sprint("product:hash:", id), "name", fmt.Sprintf("Product number %d.", id))
		w.setHash(fmt.Sprint("product:wrapped:", id), "payload", pickle(id))
	}
	w.set("page:Topic_1", "First text")
	w.set("page:1984", "Second text")
	w.set("page:Topic_3", "Third text")
	w.set("page:index", "none")
	w.set("\xac\xed\x00\x05t\x00\x06user:1", "x")
	const query = "orm:SELECT * FROM `products` LIMIT 5"
	w.set(query, "[]")
	w.set("orm:session:1", "x")

	w.want("quiesce cache adopt --target cache | tee caches.yaml", 0, "  - 'page:{title:text}'", `  - 'App\Product:{id}'`, "  - 'product:hash:{id}'",
		"# - 'product:wrapped:{id}'", "# - 'lock:product:{id}'", "# - 'jobqueue:{id}'", "  - 'orm:SELECT'",
		"page:index (1 key): fits page:{title:text}, but has no row", "StringRedisSerializer")
	w.want("quiesce cache adopt products --target cache --prefix orm: --yes", 1, "orm:session:*", "--force")
	w.want("quiesce cache adopt products --target cache --prefix orm:SELECT </dev/null", 64, "has 1 key now", "--yes")
	w.want("quiesce apply -f caches.yaml --yes && quiesce diff -f caches.yaml", 0)
	w.awaitFollowing("")
	w.exec("UPDATE shop.page SET body = 'New' WHERE id = 2")
	w.change(7)
	w.awaitGone("page:1984", `App\Product:7`, "product:hash:7", query)
	w.wantKept("page:Topic_1", "product:wrapped:7", "lock:product:7", "orm:session:1")
	w.want("quiesce cache adopt --target cache | tee again.yaml | grep -v '^ *#' && quiesce diff -f again.yaml", 0, "!adopt:")
}

func TestAdopt_HealsWithoutAPersonAfterTruncate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.fill("product:%d", pickle)
	w.want("quiesce cache adopt products --target cache --key 'product:{id}' --owns-prefix", 0)
	w.shorten("products")
	w.awaitFollowing("products")
	w.fill("product:%d", pickle)
	w.exec("TRUNCATE shop.products")
	w.awaitGone("product:1", "product:50")
	w.await("quiesce cache status products", 0, "in step")
}

func TestAdopt_SurveyFindsSpellingsAndShowsTies(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE accounts (id BINARY(16) PRIMARY KEY, name VARCHAR(20), v INT);
		CREATE TABLE members (id INT PRIMARY KEY, login VARCHAR(20) UNIQUE, nick VARCHAR(20) UNIQUE)`)
	var first []string
	for _, digit := range "abcde" {
		uuid := fmt.Sprintf("%c1b2c3d4-e5f6-4a7b-8c9d-0e1f2a3b4c5d", digit)
		hex := strings.ReplaceAll(uuid, "-", "")
		name := fmt.Sprintf("Owner %c", digit)
		w.exec(fmt.Sprintf("INSERT INTO shop.accounts VALUES (UNHEX('%s'), '%s', 1)", hex, name))
		keys := []string{"account:a:" + uuid, "account:b:" + strings.ToUpper(uuid), "account:c:" + hex, "account:d:" + strings.ToUpper(hex)}
		for _, key := range keys {
			w.set(key, name)
		}
		if first == nil {
			first = keys
		}
		w.exec(fmt.Sprintf("INSERT INTO shop.members VALUES (%d, 'ann%[1]c', 'ann%[1]c')", digit))
		w.set(fmt.Sprintf("member:ann%c", digit), "1")
	}

	w.want("quiesce cache adopt --target cache | tee caches.yaml", 0,
		"- 'account:a:{id:uuid}'", "- 'account:b:{id:UUID}'", "- 'account:c:{id}'", "- 'account:d:{id:HEX}'", "member:{login}", "member:{nick}")
	w.want("quiesce apply -f caches.yaml --yes", 0)
	w.awaitFollowing("")
	w.exec("UPDATE shop.accounts SET v = 2 WHERE name = 'Owner a'")
	w.awaitGone(first...)
	w.wantKept("account:a:b1b2c3d4-e5f6-4a7b-8c9d-0e1f2a3b4c5d")
}

func TestAdopt_TemplateIsNotSeenIfFewOfItsKeysHaveRows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE page (id INT PRIMARY KEY, title VARBINARY(255) UNIQUE); INSERT INTO page VALUES (1, 0x1984), (2, '2001'), (3, '2010')`)
	for _, title := range []string{"1984", "2001", "2010"} {
		w.set("page:"+title, "text")
	}
	w.want("quiesce cache adopt page --target cache --key 'page:{title}'", 0)
	w.await("quiesce cache status page", 0, "unknown", "most keys of the form page:{title} have no row")

	w.want("quiesce cache adopt products --target cache --prefix orm: --yes", 0)
	w.await("quiesce cache status products --check", 0) // a query cache need not have a key
}

func TestAdopt_AliasesOfATypedCacheRaiseNoDoubtAboutATemplate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	const id = "123e4567-e89b-12d3-a456-426655440000"
	w.exec(`USE shop; CREATE TABLE page (id VARCHAR(36) COLLATE utf8mb4_bin PRIMARY KEY); INSERT INTO page VALUES ('` + id + `')`)

	// The SDK stores only a header under each other spelling of an id, and no row has that spelling.
	header := "\xc1Q" + strings.Repeat("\x01", 16)
	w.set("page:"+id, header+"text")
	w.set("page:"+strings.ReplaceAll(id, "-", ""), header)

	w.want(`quiesce cache adopt page --target cache --key 'page:{id}' > plan.txt 2>&1 && ! grep 'have no row, so' plan.txt`, 0)
	w.await("quiesce cache status page --check", 0)
}

func TestAdopt_TriggersRemoveTheOtherKeysOfAnUnusableRow(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false, func(w *world) string {
		w.exec("GRANT ALL ON shop.* TO node@'%'; SET GLOBAL log_bin_trust_function_creators = 1")
		return fmt.Sprintf(`outbox: {dsn: "node:node@tcp(%s)/shop"}`, w.primary.addr)
	})
	w.exec(`USE shop; CREATE TABLE people (id INT PRIMARY KEY, login VARCHAR(20) COLLATE utf8mb4_bin UNIQUE, v INT); INSERT INTO people VALUES (4, 'ann\0', 1);
		CREATE TABLE user_roles (user_id INT, role_id INT); INSERT INTO user_roles VALUES (1, 1), (1, 2), (NULL, 3)`)
	const adopt = `quiesce cache adopt --target cache --way trigger --mysql "$DSN" `
	w.want(adopt+"people --key 'people:{id}' --key 'people:login:{login}'", 0)
	w.want(adopt+"user_roles --key 'roles:{user_id}'", 0)
	w.set("people:4", "x")
	w.set("roles:1", "x")
	w.exec("UPDATE shop.people SET v = 2; DELETE FROM shop.user_roles WHERE role_id > 1")
	w.awaitGone("people:4", "roles:1")
}
