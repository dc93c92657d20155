package mysql

import "context"

// FoundingTable has a row for each cluster that was founded from the files of quiesce-node init.
const FoundingTable = "quiesce_founding"

// FoundingStatements returns the SQL that creates that table, and lets an account write it.
func FoundingStatements(database, account string) []string {
	table := Quote(database) + "." + FoundingTable
	return []string{
		"CREATE TABLE IF NOT EXISTS " + table + " (id VARBINARY(64) NOT NULL PRIMARY KEY, founder VARBINARY(64) NOT NULL) ENGINE=InnoDB",
		"GRANT INSERT ON " + table + " TO " + account,
	}
}

// Founder returns who has founded the cluster with an id, or "" if nobody has.
func (a *Account) Founder(ctx context.Context, id string) (founder string, err error) {
	err = a.Each(ctx, "SELECT founder FROM "+FoundingTable+" WHERE id = ?", []any{id}, func(cell map[string]string) { founder = cell["founder"] })
	return founder, err
}

// RecordFounder notes who founds the cluster with an id, unless that is noted already.
func (a *Account) RecordFounder(ctx context.Context, id, founder string) error {
	_, err := a.Exec(ctx, "INSERT IGNORE INTO "+FoundingTable+" (id, founder) VALUES (?, ?)", id, founder)
	return err
}
