package mysql_test

import (
	"errors"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestReadRows_KeyAsAnEmbeddedRowSpellsItFindsTheFaultOfTheParent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const text = "VARCHAR(20) COLLATE utf8mb4_general_ci"
	f.exec("CREATE TABLE orders (id "+text+" PRIMARY KEY)", "CREATE TABLE items (id INT PRIMARY KEY, o "+text+", FOREIGN KEY (o) REFERENCES orders (id))",
		"INSERT INTO orders VALUES ('José'), ('René')", "INSERT INTO items VALUES (1, 'Jose'), (2, 'RENÉ')")
	m, err := f.inspected(ordersSpec(t, documentHead+`"fold": "lower", "embed": [{"table": "items", "on": {"o": "id"}, "columns": [{"name": "id"}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	row, err := f.source.ReadRow(t.Context(), m, []string{"jose"})
	if _, fault := m.Render([]string{"jose"}, row, 1); err != nil || !errors.Is(fault, mapping.ErrSpelling) || !errors.Is(fault, mapping.ErrUnrenderable) {
		t.Errorf("the child's spelling gives %+v, %v, and is rendered with %v", row, err, fault)
	}
	if row, err := f.source.ReadRow(t.Context(), m, []string{"rene"}); row != nil || err != nil {
		t.Errorf("a spelling that no row has gives %+v, %v", row, err)
	}
	if _, err := f.source.ReadRows(t.Context(), m, [][]string{{"gone"}, {"jose"}}); !errors.Is(err, mysql.ErrBatchTooLarge) {
		t.Errorf("among other keys it gives %v", err)
	}
}
