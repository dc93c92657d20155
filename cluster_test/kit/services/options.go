package services

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// StartMySQLWith starts the stopped server with further options. It runs until the test ends.
func (i *Instance) StartMySQLWith(options ...string) {
	i.t.Helper()
	i.awaitMySQL(i.launchMySQL(options))
}

func (i *Instance) launchMySQL(options []string) *harness.Process {
	i.t.Helper()
	programs, err := os.ReadFile(filepath.Join(i.Dir, "programs"))
	if err != nil {
		i.t.Fatalf("cannot read where MySQL's binaries are: %v", err)
	}
	program, _, _ := strings.Cut(string(programs), "\n")
	arguments := []string{"--defaults-file=" + filepath.Join(i.Dir, "mysql", "my.cnf"), "--init-file=" + os.DevNull}
	return harness.Exec(i.t, program, filepath.Join(i.Dir, "mysql", "options.log"), nil, append(arguments, options...)...)
}

func (i *Instance) awaitMySQL(server *harness.Process) {
	i.t.Helper()
	db, err := sql.Open("mysql", i.MySQLDSN)
	if err != nil {
		i.t.Fatalf("cannot open the database: %v", err)
	}
	defer db.Close()
	harness.UntilExplained(i.t, "MySQL answers", func() (bool, string) {
		if !server.Running() {
			i.t.Fatalf("MySQL has ended: %s", server.Output())
		}
		ctx, cancel := harness.Within(i.t, 5*time.Second) // a Galera node without a cluster listens, but does not answer
		defer cancel()
		err := db.PingContext(ctx)
		return err == nil, fmt.Sprintf("%v; the server has logged:\n%s", err, server.Output())
	})
}
