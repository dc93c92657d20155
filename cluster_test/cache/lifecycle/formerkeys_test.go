package lifecycle

import (
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// itemsScene has a table whose cache does not exist yet.
func itemsScene(t *testing.T) *scene {
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "items")
	s.exec("CREATE TABLE @ (id INT PRIMARY KEY, sku VARCHAR(9) NOT NULL UNIQUE, price INT)", "INSERT INTO @ VALUES (1, 'a', 10), (2, 'b', 20), (3, 'c', 30)")
	return s
}

// removeFormerKeys runs the command that the status prints.
func (s *scene) removeFormerKeys() {
	s.t.Helper()
	s.quiesce(s.advice(s.quiesce("cache status @", 0), "cleanup new", "`"), 0)
}

func TestFormerKeys_AreRightUntilTheyAreRemoved(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.quiesce("cache add @ --key 'old:{id}' --columns id,price", 0)
	s.quiesce("cache add @ --key 'new:{id}' --yes", 0, "updated for another hour")
	s.exec("UPDATE @ SET price = 11 WHERE id = 1", "DELETE FROM @ WHERE id = 2", "INSERT INTO @ VALUES (4, 'd', 40)")
	s.holds("@", `{"id":1,"price":11}`, "GET", "old:1")
	s.holds("@", "0", "EXISTS", "old:2", "new:2")
	s.holds("@", `{"id":4,"price":40}`, "GET", "old:4")
	s.quiesce("export >caches.yaml && quiesce diff -f caches.yaml", 0)

	// A rollback makes the other keys the former ones.
	s.quiesce("cache add @ --key 'old:{id}' --yes", 0)
	s.exec("UPDATE @ SET price = 12 WHERE id = 1")
	s.holds("@", `{"id":1,"price":12}`, "GET", "new:1")

	s.redis.Do("SET", "new:9", "of another program")
	s.removeFormerKeys()
	s.exec("UPDATE @ SET price = 13 WHERE id = 1")
	s.holds("@", `{"id":1,"price":13}`, "GET", "old:1")
	s.holds("@", "0", "EXISTS", "new:1", "new:3", "new:4")
	s.holds("@", "of another program", "GET", "new:9")
}

func TestFormerKeys_GetNoValuesOfAnotherForm(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	const first = "key: 'old:{id}', encoding: hash, exclude: [sku]"
	s.applyEntry(first).Want(t, 0)
	s.applyEntry("key: 'new:{id}', encoding: hash, columns: [id, sku, price]").Want(t, 0, "cannot be updated beside the new ones")
	s.exec("UPDATE @ SET price = 11")
	s.holds("@", "11", "HGET", "new:1", "price")
	s.holds("@", "10", "HGET", "old:1", "price")

	s.applyEntry(first).Want(t, 0)
	s.holds("@", "11", "HGET", "old:1", "price")
	s.holds("@", "0", "HEXISTS", "old:1", "sku")
}

func TestFormerKeys_NeverMakeTheirCacheFail(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.quiesce("cache add @ --key 'old:{id}' --columns id,price", 0)
	s.quiesce("cache add @ --key 'new:{id}' --yes", 0)
	s.redis.Do("DEL", "old:1", "old:2")
	s.redis.Do("RPUSH", "old:1", "of another program")
	s.redis.Do("SET", "old:77", "counter")
	s.exec("UPDATE @ SET price = 11 WHERE id = 1")
	s.holds("@", `{"id":1,"price":11}`, "GET", "new:1")
	s.quiesce("cache repair @", 0)

	s.exec("TRUNCATE @")
	s.holds("@", "0", "EXISTS", "new:3", "old:3")
	s.holds("@", "2", "EXISTS", "old:1", "old:77")
}

func TestFormerKeys_CanGoToAnotherCache(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.quiesce("cache add @ --key 'old:{id}' --columns id,price", 0)
	s.quiesce("cache add @ --key 'new:{id}' --yes", 0)
	s.quiesce("cache add second --table @ --key 'old:{id}' --columns id,sku --yes", 0)
	s.exec("UPDATE @ SET price = 11 WHERE id = 1")
	s.holds("@", `{"id":1,"price":11}`, "GET", "new:1")
	s.holds("second", `{"id":1,"sku":"a"}`, "GET", "old:1")
}

func TestFormerKeys_ThatComeBackNeedNoPerson(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.applyEntry("keys: ['a:{id}', 'b:{id}']").Want(t, 0)
	s.applyEntry("keys: ['b:{id}']").Want(t, 0)
	s.exec("DELETE FROM @ WHERE id = 2")
	s.holds("@", "0", "EXISTS", "a:2", "b:2")
	s.applyEntry("keys: ['a:{id}', 'b:{id}']").Want(t, 0)
	s.quiesce("cache wait @ --within 1m", 0)
	s.holds("@", "4", "EXISTS", "a:1", "b:1", "a:2", "b:2", "a:3", "b:3")
}

func TestFormerKeys_OfADroppedColumnStopNothing(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.quiesce("cache add @ --key 'sku:{sku}' --columns price", 0)
	s.quiesce("cache add @ --key 'item:{id}' --yes", 0, "cannot be updated beside the new ones")
	s.exec("ALTER TABLE @ DROP COLUMN sku", "UPDATE @ SET price = 11 WHERE id = 1")
	s.holds("@", `{"price":11}`, "GET", "item:1")
	s.removeFormerKeys()
	s.holds("@", "0", "EXISTS", "sku:a", "sku:b", "sku:c")
}

func TestFormerKeys_ThatBeginWithAColumnCanBeRemoved(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.quiesce("cache add @ --key '{id}:item' --owns-prefix", 0)
	s.quiesce("cache add @ --key 'item:{id}' --yes", 0)
	s.redis.Do("SET", "7:item", "of another program")
	s.removeFormerKeys()
	s.holds("@", "0", "EXISTS", "1:item", "2:item", "3:item")
	s.holds("@", "2", "EXISTS", "7:item", "item:1")
}

func TestFormerKeys_AreListedInThePlanOfARemoval(t *testing.T) {
	tier.Full(t)
	s := itemsScene(t)
	s.applyEntry("key: 'old:{id}'").Want(t, 0)
	s.applyEntry("key: 'new:{id}'").Want(t, 0)
	s.operator.Write(t, "empty.yaml", s.named("{name: @, services: {web: {}}}"))
	s.quiesce("apply -f empty.yaml --prune --keys --yes", 0, "so are the former keys old:{id}")
	if left := s.countKeys("old:1", "new:1"); left != 0 {
		t.Errorf("%d keys are left, want none", left)
	}
}
