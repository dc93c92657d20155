package capture_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// imitationOfRDS has the table and the procedures by which Amazon RDS keeps its settings.
var imitationOfRDS = []string{
	"CREATE TABLE mysql.rds_configuration (name VARCHAR(100) PRIMARY KEY, value VARCHAR(100), description VARCHAR(300))",
	"INSERT INTO mysql.rds_configuration VALUES ('binlog retention hours', NULL, ''), ('source delay', '0', '')",
	"CREATE PROCEDURE mysql.rds_set_configuration(setting VARCHAR(30), n INT) UPDATE mysql.rds_configuration SET value = n WHERE name = setting",
	"CREATE PROCEDURE mysql.rds_show_configuration() SELECT * FROM mysql.rds_configuration",
}

// retains requires the only warning of a check to have a text, or that there is none, and the head to have a retention.
func (w *world) retains(want time.Duration, says string) (warning string) {
	w.Helper()
	found := w.findings(mapping.Spec{}, mysql.LevelWarning)
	warning = strings.Join(found, "\n")
	if len(found) != min(1, len(says)) || !strings.Contains(warning, says) {
		w.Fatalf("the warnings are %q, want %q", found, says)
	}
	if got := must(w.server.Look(w.Context())).Retention; got != want {
		w.Fatalf("the retention is %v, want %v", got, want)
	}
	return warning
}

func TestCheck_ReadsTheRetentionOfRDSAndItsRemediesWork(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, own := ownWorld(t, append([]string{itemsTable}, imitationOfRDS...)...)
	const week = 7 * 24 * time.Hour

	// An account that may call the procedure needs nothing else, and shows by it that this is RDS.
	w.exec("GRANT EXECUTE ON PROCEDURE mysql.rds_show_configuration TO " + w.user())
	w.retains(binlog.RetentionNone, "as soon as it can")
	w.exec("REVOKE EXECUTE ON PROCEDURE mysql.rds_show_configuration FROM " + w.user())

	own.StopMySQL()
	own.StartMySQLWith("--log-bin=mysql-bin-changelog")
	w.connect(w.dsn.Addr, nil)
	w.mend(w.retains(binlog.RetentionUnknown, "it is unknown how long"))
	w.mend(w.retains(binlog.RetentionNone, "as soon as it can"))
	w.retains(week, "")
	w.exec("CALL mysql.rds_set_configuration('binlog retention hours', 2)")
	w.mend(w.retains(2*time.Hour, "after 2h"))
	w.retains(week, "")

	w.follow("items")
	harness.Until(w, "the status has the retention", func() bool { return w.task.Status()[0].Retention == week })
	w.exec("SET GLOBAL binlog_format = MIXED")
	if next := w.awaitFault("items", "binlog_format is MIXED"); !strings.Contains(next, "parameter group") {
		t.Errorf("the remedy is %q", next)
	}
}
