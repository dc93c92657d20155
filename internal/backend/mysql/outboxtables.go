package mysql

import (
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// OutboxTables has the statements that create the outbox tables in the application's schema. Nodes never
// execute them, and their accounts have no right to.
var OutboxTables = api.OutboxTables()

var outboxTableNames = []string{"quiesce_outbox", "quiesce_refused", "quiesce_fence"}

// OutboxGrants returns statements that create the accounts of a source, with placeholders for passwords that the
// server refuses. database is the application's schema. They may be repeated, and are the same for MySQL and MariaDB.
// See [DatabaseScope] for partialRevokes.
func OutboxGrants(database string, partialRevokes bool) []string {
	schema := quote(database)
	allTables := DatabaseScope(database, partialRevokes)
	create := func(name string) string {
		return "CREATE USER IF NOT EXISTS 'quiesce_" + name + "'@'%' IDENTIFIED BY <password>"
	}
	grant := func(name, privileges, scope string) string {
		return "GRANT " + privileges + " ON " + scope + " TO 'quiesce_" + name + "'@'%'"
	}
	return []string{
		"-- the node's account that reads (dsn)",
		create("read"),
		grant("read", "SELECT", allTables),
		"-- with this it sees how long readers can still get old rows, for caches that applications fill",
		grant("read", "PROCESS", everywhere),
		"-- with this it sees whether the server is a replica that lags behind",
		grant("read", "REPLICATION CLIENT", everywhere),
		"-- the node's account for these tables (outbox)",
		create("outbox"),
		grant("outbox", "SELECT, DELETE", schema+".quiesce_outbox"),
		grant("outbox", "INSERT", schema+".quiesce_refused"),
		grant("outbox", "SELECT, INSERT, DELETE", schema+".quiesce_fence"),
		"-- with these it sees lost triggers, foreign keys, and tables that were truncated or restored",
		grant("outbox", "TRIGGER, REFERENCES", allTables),
		grant("outbox", "PROCESS", everywhere),
		"-- the node's account that watches long transactions (watch, optional)",
		create("watch"),
		grant("watch", "PROCESS", everywhere),
		"-- the account for quiesce cache add. Triggers run as this account: lock it if you like, but never drop it",
		create("triggers"),
		grant("triggers", "SELECT, TRIGGER", allTables),
		grant("triggers", "INSERT", schema+".quiesce_outbox"),
	}
}

// ReplicaMonitorGrant has the statement that lets the reading account of [OutboxGrants] see replication channels on MariaDB.
// The master user of Amazon RDS lacks that privilege, and so cannot grant it.
var ReplicaMonitorGrant = []string{
	"-- MariaDB shows how far a replica lags behind only with this",
	"GRANT REPLICATION CLIENT /*M!100509 , SLAVE MONITOR */ ON *.* TO 'quiesce_read'@'%'",
}

// KillGrant has the statement that lets the watch account of [OutboxGrants] kill the transactions of other accounts. Amazon
// RDS refuses it, so it belongs at the end of a script.
var KillGrant = []string{
	"-- where this cannot be granted, long transactions are reported but not killed",
	"GRANT PROCESS /*!80000 , CONNECTION_ADMIN */ /*M! , CONNECTION ADMIN */ ON *.* TO 'quiesce_watch'@'%'",
}

// TriggerCreatorGrant has the statement that lets the account of [OutboxGrants] create triggers while the server writes
// a binary log. Managed servers refuse it, so it belongs at the end of a script.
var TriggerCreatorGrant = []string{
	"-- where SUPER cannot be granted, set log_bin_trust_function_creators = 1 instead",
	"GRANT SUPER ON *.* TO 'quiesce_triggers'@'%'",
}

// ApplicationGrants returns the grants for an application that writes outbox rows, or fences of prepared events. account
// is user or user@host.
func ApplicationGrants(database, account string) []string {
	if !strings.Contains(account, "@") {
		account += "@%"
	}
	return []string{
		"GRANT INSERT ON " + quote(database) + ".quiesce_outbox TO " + accountName(account),
		"GRANT INSERT ON " + quote(database) + ".quiesce_fence TO " + accountName(account),
	}
}

// Use returns the statement that selects a database.
func Use(database string) string { return "USE " + quote(database) }
