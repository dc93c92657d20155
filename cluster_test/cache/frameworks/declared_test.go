package frameworks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestSurvey_ChecksTheTemplatesOfAFile(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	survey := w.surveyCommand() + " --confirm 50ms"
	w.exec(accountsTable)
	w.fillAccounts()
	w.fill("p%dx", func(id int) string { return productAt(id, 100) }) // the application computes the version
	w.set("p900x", product(900))
	w.set("search:lamp", "[]")
	w.set("product:ranking", "1,2")
	w.exec("UPDATE shop.products SET name = 'New' WHERE id = 3")

	w.want(survey+" --write guess.yaml", 65)
	w.want("sed -n '/No template above/,$p' guess.yaml", 0, "!user:", "!user_")

	check := func(entries string, code int, says ...string) {
		t.Helper()
		w.Must(t, `echo "caches: {$1}" >caches.yaml`, entries)
		w.want(survey+" -f caches.yaml", code, says...)
	}
	const users = "users: {adopt: ['user:{username}', 'user_{username}', 'usr:{id}']}"
	check(users+", products: {adopt: ['p{id}x'], exclude: [version], prefixes: ['search:']}, mirror: {table: users}", 65,
		"p{id}x products 51 50 1 1 name (1)", "usr:{id} users 0 0", "Not covered by the file: product:ranking (1 key)",
		"products: 1 key without a row (p900x) will stay unless you approve", "At risk:", "search:* (1 key): each change",
		"Protected:", "users: 4 keys without a row (user:lock, user:next_id, user_cart_7, user_session_*) will stay unless you approve",
		"mirror was not checked", "!"+sessionID)
	check("products: {adopt: ['p{id}x'], exclude: [version, name], keep: ['p9*']}", 0, "none of the examined keys at risk")

	check("products: {adopt: ['p{number}x']}", 64, "caches.yaml", "{number}")
	check("prodcts: {adopt: ['p{id}x']}", 64, "no table")
	check("products: {}", 64, "adopts no keys")
	w.want(survey+" -f caches.yaml --exclude name", 64, "into its entries")
}

func TestSurvey_StaleKeysThatItFindsAreGoneAfterTheApply(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE settings (id INT PRIMARY KEY, kind VARCHAR(20), content VARCHAR(50));
		INSERT INTO settings SELECT id, CONCAT('kind', id), CONCAT('Setting number ', id) FROM products;
		CREATE TABLE comments (id INT PRIMARY KEY, post_id INT, body VARCHAR(50), KEY (post_id));
		INSERT INTO comments SELECT 100 + id, id, CONCAT('Comment number ', id) FROM products`)
	w.fill("settings:kind%d", func(id int) string {
		return fmt.Sprintf(`{"id":%d,"kind":"kind%[1]d","content":"Setting number %[1]d"}`, id)
	})
	w.fill("post:%d:comments", func(id int) string {
		return fmt.Sprintf(`[{"id":%d,"post_id":%d,"body":"Comment number %[2]d"}]`, 100+id, id)
	})
	w.set("post:900:comments", `[{"body":"A draft"}]`)
	w.fill("product:%d", func(id int) string { return productAt(id, 100) })
	w.exec("USE shop; UPDATE settings SET content = 'New' WHERE id = 2; UPDATE comments SET body = 'New' WHERE id = 103; " +
		"UPDATE products SET name = 'New' WHERE id = 4")

	survey := w.surveyCommand() + " --confirm 50ms"
	w.want(survey+" --exclude products.version --write caches.yaml", 65, "found 3 stale keys")
	w.want("grep -v invalidate_existing caches.yaml | "+survey+" -f -", 65, "found 3 stale keys", "invalidate_existing: true to the cache comments")
	w.want("quiesce apply --yes -f caches.yaml && quiesce cache wait", 0, "!cannot read")
	w.wantGone("settings:kind2", "post:3:comments", "product:4")
	w.wantKept("post:900:comments", "product:5")
	w.want("quiesce diff -f caches.yaml", 0)
}

func TestSurvey_DoubtfulKeysAreComments(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE video_stats (video_id INT PRIMARY KEY, plays INT, likes INT); INSERT INTO video_stats SELECT id, id, 3 FROM products;
		CREATE TABLE tags (id INT PRIMARY KEY, title VARCHAR(30)); INSERT INTO tags VALUES (1, 'Web servers'), (2, 'Databases')`)
	for id := 1; id <= rows; id++ {
		w.redis.Do("HSET", fmt.Sprint("video:stats:", id), "video_id", id, "plays", id+id%2, "likes", 3)
	}
	w.set("tag_nginx_1", `[{"id":1,"title":"Web servers"}]`)
	w.fill("product:%d", product)
	w.set("product:1", `{"id":1,"name":"`+strings.Repeat(`<a href=\"/\">`, 6000)+`"}`)

	w.want(w.surveyCommand()+" --confirm 50ms --write caches.yaml", 65, "too large to read")
	w.want("cat caches.yaml", 0, "# - 'video:stats:{video_id}' # 50 keys: These keys never expire")
	w.want(activeLines, 0, "product:{id}", "!video", "!tag_")
}
