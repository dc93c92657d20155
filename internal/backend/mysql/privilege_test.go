package mysql_test

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestDatabaseScope_NamesOneDatabase(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("é", 60)
	for _, c := range []struct {
		database       string
		partialRevokes bool
		want           string
	}{
		{"shop", false, "`shop`.*"},
		{"shop_1", false, "`shop\\_1`.*"},
		{"a%b\\c`d", false, "`a\\%b\\\\c``d`.*"},
		{"shop_1%", true, "`shop_1%`.*"},
		{long + "_a_", false, "`" + long + "\\_a_`.*"},
	} {
		if got := mysql.DatabaseScope(c.database, c.partialRevokes); got != c.want {
			t.Errorf("%s, partial_revokes %t: %s, want %s", c.database, c.partialRevokes, got, c.want)
		}
	}
}
