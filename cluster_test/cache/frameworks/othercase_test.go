package frameworks

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestAdopt_KeyInAnotherCaseIsInvalidatedAndHoldsUpBarriers(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	harmless := []string{"slug:Lamp-1", "slug:lamp-2", "slug:LAMP-3", "slug:NOBODY"}
	for _, key := range harmless {
		w.set(key, pickle(1))
	}
	w.want("quiesce cache adopt products --target cache --key 'slug:{slug}' --keep slug:LAMP-3", 0, "!another case")
	w.awaitBarrier("products", nil)

	// The scan that meets this key has also met the harmless ones, and twice.
	w.set("slug:LAMP-7", pickle(7))
	w.awaitGone("slug:LAMP-7")
	w.wantKept(harmless...)
	harness.Eventually(t, harness.ReadyWithin, "the finding", func() error {
		w.set("slug:LAMP-7", pickle(7))
		if w.barrier("products") {
			return errors.New("the barrier is true")
		}
		return w.Run(t, "quiesce cache status products").Check(0, "unknown", "slug:LAMP-7", "--accept-spellings")
	})

	// The application is corrected.
	w.awaitBarrier("products", nil)
	w.wantKept(harmless...)

	w.set("slug:LAMP-7", pickle(7))
	w.await("quiesce cache status products", 0, "--accept-spellings")
	w.want("quiesce cache add products --accept-spellings && quiesce export", 0, "accept_spellings: true")
	w.set("slug:LAMP-8", pickle(8))
	w.awaitBarrier("products", nil)
	w.wantKept("slug:LAMP-8")
}

func (w *world) approve(cache api.Cache) { w.want(cache.Next, 0) }

func TestAdopt_KeyInAnotherCaseTakesNoHarmlessKeyWithIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE links (id INT PRIMARY KEY, code VARCHAR(20), KEY (code));
		INSERT INTO links VALUES (1, '001Vm9r'), (2, '001Vm9R'), (3, 'aBc123'), (4, 'typed'), (5, 'ann')`)
	harmless := map[string]string{
		"link:001Vm9r": pickle(1), "link:001Vm9R": pickle(2), "link:ABC123": "null", "link:TYPED": typedValue,
		"link:ann": pickle(5), "draft:ANN": pickle(5), "draft:ann": pickle(5),
	}
	for key, value := range harmless {
		w.set(key, value)
	}
	w.want("quiesce cache adopt links --target cache --key 'link:{code}' --key 'draft:{code}' --keep 'draft:*'", 0, "!another case")

	// The scan that meets this key has also met the harmless ones.
	w.set("link:ANN", pickle(5))
	w.await("quiesce cache status links", 0, "in another case")
	w.awaitGone("link:ANN")

	w.awaitBarrier("links", nil)
	for key := range harmless {
		w.wantKept(key)
	}
}

func TestAdopt_KeyInAnotherCaseWithoutAnExpiryAwaitsAPerson(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.set("slug:LAMP-7", pickle(7))
	w.redis.Do("SET", "slug:LAMP-8", "a counter")
	w.want("quiesce cache adopt products --target cache --key 'slug:{slug}'", 0, "2 keys in another case")
	w.awaitGone("slug:LAMP-7")
	w.wantKept("slug:LAMP-8")
	w.want("quiesce cache status products", 0, "without an expiry", "slug:LAMP-8", "--keep")

	w.Run(t, "quiesce cache repair products --yes")
	question := w.awaitQuestion("products")
	w.wantKept("slug:LAMP-8")

	w.approve(question)
	w.awaitBarrier("products", nil)
	w.wantGone("slug:LAMP-8")
}

func TestAdopt_KeyInAnotherCaseWithoutAnExpiryOutlastsTheLeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.set("slug:lamp-7", pickle(7))
	w.redis.Do("SET", "slug:LAMP-8", pickle(8))
	w.want("quiesce cache adopt products --target cache --key 'slug:{slug}'", 0)
	w.await("quiesce cache status products", 0, "without an expiry", "slug:LAMP-8")

	// The next leader's scan needs a while to meet the key again.
	w.redis.Do("EVAL", "for n = 1, 100000 do redis.call('SET', 'other:' .. n, '') end return 0", 0)
	node := w.cluster.Nodes[0]
	node.Term()
	node.Wait()
	node.Start()
	w.cluster.AwaitReady()
	for range 10 {
		if w.barrier("products") {
			t.Fatal("got a true barrier over the stale key after a restart, want a false one")
		}
		time.Sleep(200 * time.Millisecond)
	}

	// The harmless twin: the finding ends by itself when the key is gone.
	w.redis.Do("DEL", "slug:LAMP-8")
	w.awaitBarrier("products", nil)
}

func TestAdopt_UUIDInCapitalsIsAnotherSpelling(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	const id = "0199c82c-c000-7abc-8def-0123456789ab"
	templates := map[string]string{"packed": "packed:{id:uuid}"}
	w.exec("USE shop; CREATE TABLE packed (id BINARY(16) PRIMARY KEY); INSERT INTO packed VALUES (UNHEX(REPLACE('" + id + "', '-', '')))")
	if strings.Contains(services.Value[string](t, w.primary.DB, "SELECT VERSION()"), "MariaDB") {
		templates["native"] = "native:{id}"
		w.exec("USE shop; CREATE TABLE native (id UUID PRIMARY KEY); INSERT INTO native VALUES ('" + id + "')")
	}

	for table, template := range templates {
		exact, capitals := table+":"+id, table+":"+strings.ToUpper(id)
		w.set(exact, pickle(1))
		w.set(capitals, pickle(1))
		w.want("quiesce cache adopt "+table+" --target cache --key '"+template+"'", 0, "1 key in another case")
		w.awaitGone(capitals)
		w.wantKept(exact)
		if w.barrier(table) {
			t.Errorf("the barrier of %s is true right after a finding, want false", table)
		}

		// A repair finds such a key by itself, and ends the state.
		w.set(capitals, pickle(1))
		w.Run(t, "quiesce cache repair --yes "+table)
		w.wantGone(capitals)
		if got := w.status(table); got.Reason == api.CacheOtherSpelling {
			t.Errorf("the status after a repair is %+v, want another reason", got)
		}
	}
}

func TestAdopt_TenCachesShareOneScan(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const caches, otherKeys, namesInScan = 10, 20_000, 500
	w := newWorld(t, 1, false)
	w.redis.Do("EVAL", "for n = 1, ARGV[1] do redis.call('SET', 'other:' .. n, '') end return 0", 0, otherKeys)
	file := "caches:\n"
	for n := range caches {
		w.fill(fmt.Sprintf("c%d:lamp-%%d", n), pickle)
		file += fmt.Sprintf("  c%d: {table: products, target: cache, adopt: ['c%[1]d:{slug}']}\n", n)
	}
	w.Write(t, "caches.yaml", file)
	w.want("quiesce apply --yes -f caches.yaml", 0)
	for n := range caches {
		w.await(fmt.Sprint("quiesce cache status c", n), 0, "expires within")
	}

	misspelled := keysOf("c%d:LAMP-7", 0, caches-1)
	for _, key := range misspelled {
		w.set(key, pickle(7))
	}
	before := w.redis.Calls("scan")
	w.awaitGone(misspelled...)

	// One pass finds the keys, and the scan goes on while they are confirmed.
	if passes := (w.redis.Calls("scan") - before) * namesInScan / otherKeys; passes > 3 {
		t.Errorf("Redis has examined each name %d times, want at most 3", passes)
	}
}

func TestAdopt_EmptyResultInAnotherCaseGoesAfterItsRowHasArrived(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const insert = " VALUES (3, 'ann@example.test')"
	for name, arrival := range map[string]string{
		"by an INSERT":       "INSERT INTO sales" + insert,
		"in a swapped table": "CREATE TABLE fresh LIKE sales; INSERT INTO fresh" + insert + "; RENAME TABLE sales TO former, fresh TO sales",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, false)
			w.exec(`USE shop; CREATE TABLE sales (id INT PRIMARY KEY, email VARCHAR(40), KEY (email));
				INSERT INTO sales VALUES (1, 'ann@example.test')`)
			w.want("quiesce cache adopt sales --target cache --key 'sale:{id}' --key 'open:{email}'", 0)
			w.redis.Do("SET", "open:Ann@example.test", "[]")
			w.set("open:Eve@example.test", "[]")

			w.exec("USE shop; " + arrival)
			w.awaitGone("open:Ann@example.test")
			w.wantKept("open:Eve@example.test")
			w.want("quiesce cache status sales", 0, "!another case")
		})
	}
}

func TestAdopt_UUIDInCapitalsWithoutARowIsNotDeletedUnasked(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	const own, other = "packed:0199c82c-c000-7abc-8def-0123456789ab", "packed:0199C82C-C000-7ABC-8DEF-0123456789AC"
	w.exec("USE shop; CREATE TABLE packed (id BINARY(16) PRIMARY KEY)")
	w.want("quiesce cache adopt packed --target cache --key 'packed:{id:uuid}' --owns-prefix", 0)
	w.set(own, pickle(1))
	w.set(other, "data of another program")

	w.Run(t, "quiesce cache repair packed --yes")
	w.awaitGone(own)
	w.wantKept(other)
}
