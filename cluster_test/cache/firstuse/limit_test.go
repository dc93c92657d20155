package firstuse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// withManyTables starts a node, writes shop.yaml, and returns the account of the node.
func (u *user) withManyTables() (account string) {
	file := "caches:\n"
	for i := range 24 {
		u.exec(fmt.Sprintf("CREATE TABLE shop.t%d (id INT PRIMARY KEY, v INT)", i))
		file += fmt.Sprintf("  t%d: {}\n", i)
	}
	u.Write(u.t, "shop.yaml", file)
	u.withNode("")
	return services.Value[string](u.t, u.db, `SELECT CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.user WHERE User LIKE 'quiesce\_%'`)
}

func TestApply_MakesDoWithFifteenSessions(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("ALTER USER " + u.withManyTables() + " WITH MAX_USER_CONNECTIONS 15")

	u.Run(t, "quiesce apply -f shop.yaml --yes").Want(t, 0, "The plan was applied")
}

func TestApply_NamesTheConnectionLimitOfTheAccount(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	account := u.withManyTables()

	// The node keeps the sessions that it has, and gets no further one.
	u.exec("ALTER USER " + account + " WITH MAX_USER_CONNECTIONS 1")
	out, code := u.Try(t, "quiesce apply -f shop.yaml --yes")
	if code == 0 || !strings.Contains(out, "MAX_USER_CONNECTIONS") || strings.Contains(out, "MySQL unreachable") {
		t.Errorf("got the exit code %d, want a failure that names only the limit:\n%s", code, out)
	}

	u.exec("ALTER USER " + account + " WITH MAX_USER_CONNECTIONS 0")
	u.await("quiesce apply -f shop.yaml --yes", 0)
}
