package firstuse

import (
	"database/sql"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var advisedGrant = regexp.MustCompile(`GRANT .* TO \S+`)

func TestTransactions_AMissingPrivilegeComesWithTheStatementThatGrantsIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.want(`quiesce-node init made --yes --mysql "$M" --redis "$R" --port `+freePort(t), 0)
	account, _, _ := strings.Cut(u.loginOf("made"), ":")
	u.exec("REVOKE PROCESS ON *.* FROM " + account)
	u.start("quiesce-node --config made/node.yaml", "ready=true")
	u.withEnv("made")

	app, err := sql.Open("mysql", "app:app@tcp("+u.addr+")/shop")
	must(t, err)
	defer app.Close()
	tx, err := app.Begin()
	must(t, err)
	_, err = tx.Exec("UPDATE orders SET item = 'bed'")
	must(t, err)
	id := u.ask("SELECT CONCAT_WS('.', 'main', trx_mysql_thread_id, trx_id) FROM information_schema.INNODB_TRX " +
		"WHERE trx_rows_modified > 0 AND trx_mysql_thread_id > 0") // InnoDB writes its statistics without a connection
	kill := "quiesce transaction kill " + id + " --reason test"

	for _, privilege := range []string{"PROCESS", "CONNECTION"} {
		out, code := u.Try(t, kill)
		grant := advisedGrant.FindString(out)
		if code == 0 || !strings.HasPrefix(grant, "GRANT "+privilege) {
			t.Fatalf("want a statement that grants %s, got exit code %d and: %s", privilege, code, out)
		}
		u.await("quiesce transaction ls", 0, grant)
		if privilege == "PROCESS" {
			u.want("quiesce-node check made/node.yaml", 0, grant)
		}
		u.exec(grant)
	}
	u.want(kill, 0, "killed")
	if tx.Commit() == nil {
		t.Error("the transaction has committed")
	}
	u.await("quiesce transaction ls | grep -c GRANT", 1, "0")
}
