package ordinary

import (
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const pagesWithTriggers = "pages: {adopt: ['pages:{k}'], way: trigger, repeat_after_ms: 1000}"

// A trigger converts a key column according to its type. After some migrations, it names other rows, or none.
func TestTriggers_ThatMisreadAMigratedKeyColumnLeaveNoStaleKey(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const uuid, digits = "6ccd780c-baba-1026-9564-5b8c656024db", "6ccd780cbaba102695645b8c656024db"
	toBytes := []string{"ALTER TABLE pages MODIFY k VARBINARY(36)", "UPDATE pages SET k = UNHEX(REPLACE(k, '-', ''))", "ALTER TABLE pages MODIFY k BINARY(16)"}

	for _, c := range []struct {
		name, column, value string
		migration           []string
		key                 string // after the migration
		followsAdvice       bool
	}{
		{"the new form of bytes is confirmed", "CHAR(36)", uuid, toBytes, "pages:" + digits, false},
		{"the new form of a text is confirmed", "VARBINARY(9)", "abc", []string{"ALTER TABLE pages MODIFY k VARCHAR(9)"}, "pages:abc", false},
		{"a number has become bits", "INT", "49", []string{"ALTER TABLE pages MODIFY k BIT(8)"}, "pages:49", false},
		{"the advice of the status comes first", "CHAR(36)", uuid, toBytes, "pages:" + digits, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, size{nodes: 1, triggers: true})
			w.exec("CREATE TABLE pages (id INT PRIMARY KEY, k %s, n INT NOT NULL DEFAULT 0)", c.column)
			w.exec("INSERT INTO pages (id, k) VALUES (1, '%s')", c.value)
			w.declare(pagesWithTriggers)
			w.awaitCurrent("pages")

			for _, statement := range c.migration {
				w.exec("%s", statement)
			}
			w.operator.Try(t, "quiesce cache wait pages --within 3s") // the leader checks the table
			status := w.awaitReason("pages", api.CacheWayBroken)
			w.store(c.key)
			w.exec("UPDATE pages SET n = n + 1")
			w.expectFalseBarrier("pages", "while its triggers misread the key")

			if c.followsAdvice {
				w.operator.Run(t, status.Next).Want(t, 0, "")
				w.awaitReason("pages", api.CacheTableChanged)
			}
			w.declare(pagesWithTriggers)
			w.quiesce("cache add pages --confirm-key-form")
			w.awaitCurrent("pages")
			w.expectGone(c.key)
		})
	}
}
