package releases

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// fenceless is a cluster with the cache notes, whose source has none of the outbox tables.
type fenceless struct {
	*harness.Cluster
	t     *testing.T
	db    *sql.DB
	admin *mysql.Config
}

// startFenceless gives the outbox account some privileges on the whole database.
func startFenceless(t *testing.T, privileges string) *fenceless {
	pair, cache := services.Own(t), services.OwnRedis(t)
	admin, err := mysql.ParseDSN(pair.MySQLDSN)
	must(t, err)
	outbox := admin.Clone()
	outbox.User, outbox.Passwd = "relay", "secret"

	db := services.Open(t, pair.MySQLDSN)
	services.ExecAll(t, db, services.MarkerTable, "CREATE TABLE notes (id INT PRIMARY KEY, n INT)", "INSERT INTO notes VALUES (1, 0)",
		"CREATE USER relay IDENTIFIED BY 'secret'", "GRANT PROCESS ON *.* TO relay",
		"GRANT "+privileges+" ON "+admin.DBName+".* TO relay")

	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Outbox: outbox.FormatDSN(), Redis: cache.Addr})
	c.Shell().Must(t, "quiesce cache add notes --way binlog")
	return &fenceless{Cluster: c, t: t, db: db, admin: admin}
}

func prepareBody(ttlMs int) json.RawMessage {
	return fmt.Appendf(nil, `{"events":[{"mapping":"notes","pk":[1]}],"ttl_ms":%d}`, ttlMs)
}

func (f *fenceless) prepare(ttlMs int) (prepared api.Prepared) {
	f.t.Helper()
	f.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepare", Body: prepareBody(ttlMs)}, &prepared)
	return prepared
}

// abandon prepares an event that nobody ends, and returns the status once that quotes an error of MySQL.
func (f *fenceless) abandon(mysqlError string) api.Cache {
	f.t.Helper()
	if warning := f.prepare(1000).Warning; !strings.Contains(warning, "quiesce_fence") {
		f.t.Errorf("got the warning %q, want one that names the table", warning)
	}
	return f.awaitFault(api.CacheTransactionOpen, mysqlError)
}

func (f *fenceless) awaitFault(reason, mysqlError string) (status api.Cache) {
	f.t.Helper()
	harness.UntilExplained(f.t, "the status names the table", func() (bool, string) {
		status = f.status()
		isNamed := strings.Contains(status.Why, "quiesce_fence") && strings.Contains(status.Why, mysqlError)
		return status.Reason == reason && isNamed, status.Why
	})
	return status
}

func (f *fenceless) status() (status api.Cache) {
	f.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/notes"}, &status)
	return status
}

// run runs an advised command as it stands, for an administrator whose mysql knows the server.
func (f *fenceless) run(command string) {
	f.t.Helper()
	host, port, err := net.SplitHostPort(f.admin.Addr)
	must(f.t, err)
	login := fmt.Sprintf(`mysql() { %q --no-defaults -h %s -P %s -u %s "$@"; }; `, services.Client(f.t), host, port, f.admin.User)
	f.Shell().With("MYSQL_PWD="+f.admin.Passwd).Must(f.t, login+command)
}

func (f *fenceless) awaitRecovery() {
	f.t.Helper()
	harness.UntilExplained(f.t, "the event is resolved, and the cache is in step", func() (bool, string) {
		status := f.status()
		return status.State == api.CacheInStep && !stateOf(f.t, f.Cluster).HasPrepared("notes"), status.Why
	})
	if warning := f.prepare(600_000).Warning; warning != "" {
		f.t.Errorf("got the warning %q with a usable table, want none", warning)
	}
}

// 70544487 and earlier releases accepted these requests.
func TestPrepared_AreAcceptedWithoutAFenceTable(t *testing.T) {
	t.Parallel()
	f := startFenceless(t, "ALL")

	for action, want := range map[string]string{"submit": api.PreparedSubmitted, "cancel": api.PreparedCanceled} {
		prepared := f.prepare(600_000)
		var end api.PreparedEnd
		f.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepared/" + prepared.ID + "/" + action}, &end)
		if end.State != want || !strings.Contains(prepared.Warning, "quiesce_fence") {
			t.Errorf("got the state %q and the warning %q, want %q and the table's name", end.State, prepared.Warning, want)
		}
	}

	var batch struct{ Results []api.BatchResult }
	ops := []api.BatchOp{{Op: api.OpPrepare, Body: prepareBody(600_000)}}
	f.Must(harness.Request{Method: http.MethodPost, Path: "/v1/batch", Body: api.Batch{Ops: ops}}, &batch)
	if got := batch.Results[0]; got.Status != http.StatusOK || !strings.Contains(string(got.Body), `"warning"`) {
		t.Errorf("got %d %s in a batch, want 200 with a warning", got.Status, got.Body)
	}

	sdk, err := client.New(f.Config())
	must(t, err)
	defer sdk.Close()
	prepared, err := sdk.Prepare(t.Context(), []client.Change{{Mapping: "notes", PK: 1}})
	must(t, err)
	if tokens, err := prepared.Submit(t.Context()); err != nil || len(tokens) != 1 {
		t.Errorf("got the tokens %v and the error %v from the SDK, want one token", tokens, err)
	}
}

func TestPrepared_AdviceResolvesThoseAbandonedWithoutAFenceTable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	// MySQL checks privileges first, so the second account is not told that the table is missing too.
	for privileges, mysqlError := range map[string]string{"ALL": "1146", "SELECT, TRIGGER, REFERENCES": "1142"} {
		t.Run(mysqlError, func(t *testing.T) {
			f := startFenceless(t, privileges)
			status := f.abandon(mysqlError)
			if printed, _ := f.Shell().Try(t, "quiesce cache status notes"); !strings.Contains(printed, status.Next) {
				t.Errorf("got the output %q, want the command %q in it", printed, status.Next)
			}

			f.run(status.Next)
			f.awaitRecovery()
		})
	}
}

func TestPrepared_AdviceRestoresTheFenceTableOfACacheWithTriggers(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := startFenceless(t, "ALL")
	f.run("quiesce source tables --no-accounts | mysql " + f.admin.DBName)
	f.Shell().With("QUIESCE_MYSQL_DSN="+f.admin.FormatDSN()).Must(t, "quiesce cache add notes --way trigger")
	services.Exec(t, f.db, "DROP TABLE quiesce_fence")

	f.run(f.abandon("1146").Next)
	f.awaitRecovery()
}

func TestPrepared_StatusNamesAColumnThatTheFenceTableLacks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := startFenceless(t, "ALL")
	services.Exec(t, f.db, "CREATE TABLE quiesce_fence (id VARCHAR(64) PRIMARY KEY)")
	f.abandon("Unknown column 'probe'")

	services.Exec(t, f.db, "ALTER TABLE quiesce_fence ADD probe TINYINT NOT NULL DEFAULT 0")
	f.awaitRecovery()
}

func TestPrepared_RemovalSaysThatItWaitsForAFenceTable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := startFenceless(t, "ALL")
	f.prepare(1000)
	f.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/caches/notes?keys=true"}, nil)

	f.run(f.awaitFault(api.CacheRemoving, "1146").Next)
	harness.Until(t, "the cache is removed", func() bool {
		_, exists := stateOf(t, f.Cluster).Mapping("notes")
		return !exists
	})
}
