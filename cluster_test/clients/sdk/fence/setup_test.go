package fence_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/fence"
)

func TestFence_ThatIsNotSetUpNamesAStatementThatWorks(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.exec("CREATE TABLE `order` (id INT PRIMARY KEY, n INT)")
	s.exec("INSERT INTO `order` VALUES (1, 0)")
	byName, err1 := fence.NewNames("own_tokens")
	byRow, err2 := fence.NewTable(fence.Spec{Table: "order"})
	byColumn, err3 := fence.NewTable(fence.Spec{Table: "order", Column: "key"})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	for _, use := range []func() error{
		func() error { return byName.Name("a").Do(t.Context(), s.db, 1, nil) },
		func() error { return byRow.Row(1).Do(t.Context(), s.db, 1, nil) },
		func() error { return byColumn.Row(1).Update(t.Context(), s.db, 1, "n = 1") },
	} {
		text, statement, advises := strings.Cut(fmt.Sprint(use()), "run: ")
		if !advises {
			t.Fatalf("got %q, want an error with a statement to run", text)
		}
		s.exec(statement)
		if err := use(); err != nil {
			t.Errorf("after %s: %v", statement, err)
		}
	}
}
