package services

import (
	"database/sql"
	"os"
	"path/filepath"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// StartMySQLWith starts the stopped server with further options. It runs until the test ends.
func (i *Instance) StartMySQLWith(options ...string) {
	i.t.Helper()
	programs, err := os.ReadFile(filepath.Join(i.Dir, "programs"))
	if err != nil {
		i.t.Fatalf("%v", err)
	}
	program, _, _ := strings.Cut(string(programs), "\n")
	arguments := []string{"--defaults-file=" + filepath.Join(i.Dir, "mysql", "my.cnf"), "--init-file=" + os.DevNull}
	server := harness.Exec(i.t, program, filepath.Join(i.Dir, "mysql", "options.log"), nil, append(arguments, options...)...)
	db, err := sql.Open("mysql", i.MySQLDSN)
	if err != nil {
		i.t.Fatalf("%v", err)
	}
	defer db.Close()
	harness.Until(i.t, "MySQL answers", func() bool {
		if !server.Running() {
			i.t.Fatalf("MySQL has ended: %s", server.Output())
		}
		return db.Ping() == nil
	})
}
