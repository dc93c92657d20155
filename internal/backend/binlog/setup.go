package binlog

import "github.com/quiescehq/quiesce/internal/backend/mysql"

const (
	accountName = "'quiesce_binlog'@'%'"
	markerTable = "quiesce_marker"
)

// Setup returns the statements that create a source's binlog account and its marker table, with a placeholder for the
// password that the server refuses. They are the same for MySQL and MariaDB, and may be repeated. database is the
// application's schema. See [mysql.DatabaseScope] for partialRevokes.
func Setup(database string, partialRevokes bool) []string {
	return append([]string{
		"-- the node's account that reads the binary log (binlog)",
		"CREATE USER IF NOT EXISTS " + accountName + " IDENTIFIED BY <password>",
		"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + accountName,
		describeGrant(database, partialRevokes, accountName),
		"-- only MySQL without GTIDs uses this table",
	}, MarkerStatements(database, accountName)...)
}

// describeGrant lets an account see columns and foreign keys. With SELECT alone, MariaDB hides the rules of the latter.
func describeGrant(database string, partialRevokes bool, account string) string {
	return "GRANT SELECT, REFERENCES ON " + mysql.DatabaseScope(database, partialRevokes) + " TO " + account
}

// MarkerStatements returns the statement that creates the marker table, and the one that lets an account write it and
// create it again. That grant outlasts the table and its database.
func MarkerStatements(database, account string) []string {
	table := mysql.Quote(database) + "." + markerTable
	return []string{
		"CREATE TABLE IF NOT EXISTS " + table + " (reader INT UNSIGNED NOT NULL PRIMARY KEY, commits BIGINT UNSIGNED NOT NULL) ENGINE=InnoDB",
		"GRANT SELECT, INSERT, UPDATE, CREATE ON " + table + " TO " + account,
	}
}
