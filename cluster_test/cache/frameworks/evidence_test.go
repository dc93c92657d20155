package frameworks

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const adoptProducts = "quiesce cache adopt products --target cache --key 'product:{id}'"

// typedValue has the header of a value that the typed cache has stored.
const typedValue = "\xc1Q0123456789abcdef"

func product(id int) string { return productAt(id, 1) }

func productAt(id, version int) string {
	return fmt.Sprintf(`{"id":%d,"name":"Product number %[1]d.","version":%d,"link":"/p/%[1]d"}`, id, version)
}

func keysOf(format string, from, to int) (keys []string) {
	for id := from; id <= to; id++ {
		keys = append(keys, fmt.Sprintf(format, id))
	}
	return keys
}

func TestAdopt_PlaceholdersAndAFewWrongKeysCostNoOtherKey(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec("ALTER TABLE shop.products ADD created_at DATETIME DEFAULT '2026-01-02 10:00:00'")
	dated := func(id, hour int) string {
		return fmt.Sprintf(`{"Id":%d,"CreatedAt":"2026-01-02T%d:00:00+08:00"}`, id, hour)
	}
	w.fill("product:%d", func(id int) string { return dated(id, 10) })
	w.fill("page:%d", pickle)
	for i, placeholder := range []string{"*", "null", "{}", pickle(4)} {
		w.set(fmt.Sprint("product:", i+1), placeholder)
	}
	w.want(adoptProducts+" --key 'page:{id}' --owns-prefix", 0, "compared with the columns id, created_at")
	w.awaitFollowing("products", "could not read the values of 4 rows")
	if got := w.status("products").Compared; got.Rows != rows || got.Different != 0 {
		t.Errorf("got the comparison %+v, want all rows without a difference", got)
	}

	for id := 45; id <= rows; id++ {
		w.set(fmt.Sprint("product:", id), dated(id, 11))
	}
	w.awaitGone(keysOf("product:%d", 45, rows)...)
	w.awaitFollowing("products")
	w.wantKept(keysOf("product:%d", 1, 44)...)
	w.wantKept(keysOf("page:%d", 1, 44)...)
}

func TestAdopt_MemberThatDiffersIsReportedAndRepairedOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	all := keysOf("product:%d", 1, rows)
	w.fill("product:%d", product)
	w.exec("UPDATE shop.products SET version = 100")
	w.want(adoptProducts, 0, "in version (12 of 12)", "link", "--exclude version")
	w.awaitGone(all...)
	w.await("quiesce cache status products --check", 0, "50 different and repaired", "slug, category_id", "before the adoption")
	w.awaitSettled("products", time.Now())
	w.want("quiesce export", 0, "compare", "version")

	w.fill("product:%d", product) // the application divides the column by 100
	w.await("quiesce cache status products", 0, "unknown", "the same difference in version", "link")
	w.want("quiesce reconciliation run products --repair || true", 0)
	w.want("quiesce cache wait products", 0)
	w.wantKept(all...)
	w.set("product:7", `{"id":7,"name":"An old name","version":1}`)
	w.awaitGone("product:7")

	w.await("quiesce cache status products", 0, "--exclude version") // until then it reports the repair of that key
	w.want("quiesce cache status products | grep '^ *quiesce ' | sh", 0, "columns: removes version")
	w.await("quiesce cache status products --check", 0, "leaves out link, version, slug, category_id")
	w.wantKept(all[7:]...)
}

func TestAdopt_KeysThatDoNotFitSpeakAgainstATemplate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE page (id INT PRIMARY KEY, title VARBINARY(255) UNIQUE); INSERT INTO page VALUES (1, 0x1984), (2, 'Oak'), (3, 'Elm')`)
	const adopt = "quiesce cache adopt --target cache "
	w.set("page:1984", "text")
	w.want(adopt+"page --key 'page:{title}'", 0)
	w.awaitFollowing("page")
	w.set("page:Oak", "text")
	w.set("page:Elm", "text")
	w.want(adopt+"page --name again --key 'page:{title}'", 0, "2 of 3 keys")
	w.await("quiesce cache status again", 0, "unknown", "2 of 3 keys", "do not fit")
	w.fill("page:Topic_%d", pickle)
	w.await("quiesce cache status page", 0, "unknown", "do not fit")

	w.fill("slug:LAMP-%d", pickle) // MySQL finds their rows, but no change would remove them
	w.want(adopt+"products --name upper --key 'slug:{slug}'", 0, "have no row", "50 keys in another case")
	w.await("quiesce cache status upper", 0, "unknown", "in another case")

	for _, id := range []int{7, 10, 11, 12} {
		w.set(fmt.Sprintf("product:%02d", id), pickle(id))
	}
	w.fill("product:%d:draft", pickle)
	w.want(adoptProducts, 0, "1 of 4 keys", "product:07")
	w.awaitFollowing("products", "1 of 4 keys", "product:07")
}

func TestAdopt_ComparesTheColumnsThatAMigrationLeaves(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.fill("product:%d", func(id int) string { return fmt.Sprintf(`{"name":"Product number %d.","version":1}`, id) })
	w.want(adoptProducts, 0)
	w.shorten("products")
	w.exec("ALTER TABLE shop.products DROP name")
	w.want("quiesce cache wait products", 0)
	w.await("quiesce cache status products --check", 0)
	w.set("product:3", `{"version":0}`)
	w.awaitGone("product:3")

	w.exec("ALTER TABLE shop.products DROP version")
	w.want("quiesce cache wait products", 0)
	w.await("quiesce cache status products --check", 0, "cannot compare the values")
}

func TestAdopt_KeyThatThePlanHasSeenCountsAfterItsRemoval(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	var names []string
	for id := range 4 { // the leader looks for keys twice a second, so a single attempt could pass by chance
		name := fmt.Sprint("page", id)
		names = append(names, name)
		w.set(name+":3", typedValue)
		w.want(fmt.Sprintf("quiesce cache adopt products --target cache --name %s --key '%[1]s:{id}' >/dev/null 2>&1 &", name), 0)
		harness.Eventually(t, harness.ReadyWithin, "the cache", func() error { return w.Run(t, "quiesce mapping show "+name).Check(0) })
		w.redis.Do("DEL", name+":3")
	}
	w.await("quiesce cache status --check", 0, names...)
	w.want("test $(quiesce cache status | grep -c 'before the adoption') = 1", 0)
}

func TestAdopt_EachDoubtAboutAPrefixIsToldAndARepairEmptiesIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	const adopt = "quiesce cache adopt products --target cache --name lists --yes --prefix "
	w.set("app:session:1", "x")
	w.want("quiesce cache adopt products --target cache --key 'app:product:{id}'", 0)
	w.want(adopt+"'route:{id}:' --prefix app:", 64, "has {id}", "app:session:*", "the keys of the cache products")
	w.want(adopt+"'session:{id}:' --literal-prefixes", 1, "may be sessions")
	w.want(adopt+"'route:{id}:' --ignore-changes verison", 64, `no column "verison"`)
	w.want(adopt+"'route:{id}:' --literal-prefixes --ignore-changes version", 0, "changes only version")

	w.set("route:{id}:1", "x")
	w.want("quiesce cache repair lists", 0, "route:{id}:")
	if w.has("route:{id}:1") > 0 {
		t.Error("the repair has left a key with the prefix")
	}
}

func TestAdopt_CacheWithParentsComparesItsOwnColumns(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec("ALTER TABLE shop.categories ADD name VARCHAR(20) DEFAULT 'Lamps'")
	nested := func(id int) string {
		return fmt.Sprintf(`{"id":%d,"name":"Product number %[1]d.","version":1,"category":{"id":%d,"name":"Lamps"}}`, id, 1+id%4)
	}
	w.fill("product:%d", nested)
	w.fill("joined:%d", func(id int) string { return fmt.Sprintf(`{"id":%d,"name":"Lamps","version":1}`, id) })

	w.want(adoptProducts, 0, "compared with the columns id, name, version")
	w.await("quiesce cache status products --check", 0)
	w.want("quiesce cache add products --parent categories", 0, "!compare:")
	w.want("quiesce cache adopt products --target cache --name joined --key 'joined:{id}' --parent categories", 0,
		"compared with the columns id, version")
	w.await("quiesce cache status --check", 0)

	w.set("product:7", productAt(7, 0))
	w.set("joined:7", `{"id":7,"name":"Lamps","version":0}`)
	w.awaitGone("product:7", "joined:7")
	w.wantKept(keysOf("product:%d", 8, rows)...)
	w.wantKept(keysOf("joined:%d", 8, rows)...)

	// A value that equals its row is not spared, because its parent may be old.
	w.exec("UPDATE shop.categories SET name = 'Lights' WHERE id = 1")
	w.awaitGone("product:8", "joined:8")
}

func TestAdopt_LongKeyIsCheckedAndRepairedLikeAnyOther(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	url := strings.Repeat("a", 700)
	w.exec("CREATE TABLE shop.pages (url VARCHAR(750) COLLATE utf8mb4_bin PRIMARY KEY, version INT); INSERT INTO shop.pages VALUES ('" + url + "', 1), ('b', 1)")
	w.set("page:b", `{"version":1}`)
	w.want("quiesce cache adopt pages --target cache --key 'page:{url}'", 0, "compared with the columns version")
	w.await("quiesce cache status pages --check", 0)

	w.set("page:"+url, `{"version":1}`)
	w.want("quiesce key check pages "+url, 0, "equal")
	w.set("page:"+url, `{"version":0}`)
	w.awaitGone("page:" + url)
	w.want("quiesce key timeline pages "+url, 0)
	w.wantKept("page:b")
}

func TestAdopt_UnreadableKeysAreInDoubtUntilTheyExpireOrAreRepaired(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	adopt := func(name string) string {
		return fmt.Sprintf("quiesce cache adopt products --target cache --name %s --key '%[1]s:{id}'", name)
	}
	w.fill("old:%d", pickle)
	w.want(adopt("old"), 0, "![y/N]")
	w.await("quiesce cache status old --check", 65, "unknown", "before the adoption", "expires within", "quiesce cache repair old")
	w.awaitBarrier("old", nil)
	w.wantKept(keysOf("old:%d", 1, rows)...)
	w.want("quiesce cache repair old", 0)
	w.await("quiesce cache status old --check", 0, "!before the adoption")

	w.redis.Do("SET", "brief:1", pickle(1), "EX", 10)
	w.want(adopt("brief"), 0)
	w.want(adopt("empty"), 0)
	w.set("empty:1", pickle(1))
	w.set("brief:2", typedValue)
	w.set("typed:1", typedValue)
	w.want(adopt("typed"), 0)
	w.await("quiesce cache status --check", 0)
	w.wantKept("empty:1", "typed:1")

	if runtime.GOOS != "linux" { // the rest needs its command script
		return
	}
	w.set("declined:1", pickle(1))
	w.want(`printf 'n\nn\n' | script -qec "`+adopt("declined")+`" /dev/null`, 0, "[y/N]")
	w.set("accepted:1", pickle(1))
	w.want(`printf 'n\ny\n' | script -qec "`+adopt("accepted")+`" /dev/null`, 0, "[y/N]", "has started")
	w.await("quiesce cache status accepted --check", 0)
	w.awaitGone("accepted:1")
	w.wantKept("declined:1")
}
