package failover

import (
	"log/slog"
	"testing"

	"github.com/quiescehq/quiesce/internal/mysql"
)

func TestSource_RestartWithoutAHistoryNeedsReconciliation(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	task := &Task{Parts: Parts{Log: m, Logger: slog.New(slog.DiscardHandler)}, config: Default()}
	for _, life := range []string{"", "db/3306/1", "db/3306/1", "db/3306/2"} { // each seen by another leader, the first of an older version
		(&sourceWatch{task: task, name: "main", source: &scripted{position: mysql.Position{Server: "1", Life: life}}}).look(t.Context())
		if _, need := m.need("orders"); need != (life == "db/3306/2") {
			t.Errorf("%q: in need of reconciliation: %t", life, need)
		}
	}
}
