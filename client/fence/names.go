package fence

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/internal/mysqlerr"
)

const (
	// NamesDefault is the table of names.
	NamesDefault = "fence_tokens"
	// NamesSchema creates the table. Names are bytes, because a collation would treat different names as equal.
	NamesSchema = "CREATE TABLE IF NOT EXISTS " + NamesDefault +
		" (name VARBINARY(256) NOT NULL PRIMARY KEY, token BIGINT UNSIGNED NOT NULL) ENGINE=InnoDB"
	// NameBytesMax is the longest name, as for locks.
	NameBytesMax = 256
)

// Names is a table of tokens by name, for data without a row of its own. It must be in the same database as the data,
// because one transaction checks the token and changes the data.
type Names struct{ statements statements }

// NewNames returns a table of names; "" is NamesDefault. It checks the name, but does not access the table.
func NewNames(table string) (*Names, error) {
	if table == "" {
		table = NamesDefault
	}
	quoted, err := quote(table)
	if err != nil {
		return nil, fmt.Errorf("table: %w", err)
	}
	return &Names{statements: statements{
		look: "SELECT token FROM " + quoted + " WHERE name = ? FOR UPDATE",
		// The insert comes first, because it locks the row whether or not it exists. Reading a missing row first would
		// lock a gap, and two new names could then deadlock.
		insert: "INSERT INTO " + quoted + " (name, token) VALUES (?, ?) ON DUPLICATE KEY UPDATE token = GREATEST(token, ?)",

		setup:   strings.Replace(NamesSchema, NamesDefault, quoted, 1),
		missing: mysqlerr.NoTable,
	}}, nil
}

// Name returns the fence of a name, preferably that of the lock. Its row is created at the first use, and stays.
func (n *Names) Name(name string) Fence {
	f := Fence{statements: &n.statements, key: []any{[]byte(name)}, resource: fmt.Sprintf("%q", name)}
	if len(name) == 0 || len(name) > NameBytesMax {
		f.wrong = fmt.Errorf("%w: a name of %d bytes, not 1 to %d", ErrKey, len(name), NameBytesMax)
	}
	return f
}
