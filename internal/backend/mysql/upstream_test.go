package mysql_test

import (
	"database/sql"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestUpstream_TheRemedyStartsAChannelWithAName(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.Own(t)
	db, err := sql.Open("mysql", server.MySQLAdminDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	source := open(t, mysql.Config{Name: "main", DSN: server.MySQLAdminDSN + "mysql", QueryTimeout: time.Minute})
	id, err := source.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	change := "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_PORT = %s, SOURCE_USER = 'u' FOR CHANNEL 'east'"
	if id.Flavour == "mariadb" {
		change = "CHANGE MASTER 'east' TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = 'u'"
	}
	nobody := harness.FreeAddr(t)
	host, port, _ := net.SplitHostPort(nobody)
	runAndAwait := func(statement, wanted string) (remedy string) {
		services.Exec(t, db, statement)
		harness.Eventually(t, time.Minute, "the remedy to have "+wanted, func() error {
			u, err := source.Upstream(t.Context())
			if _, remedy = u.Stopped(); err == nil && !strings.Contains(remedy, wanted) {
				return fmt.Errorf("it is %q", remedy)
			}
			return err
		})
		return remedy
	}
	remedy := runAndAwait(fmt.Sprintf(change, host, port), "'east'")
	runAndAwait(strings.TrimPrefix(remedy, "run "), "make "+nobody+" reachable")
}
