package writer

import "github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"

const (
	// Source is the cluster's name for the database.
	Source = "main"
	// Service is the service whose instances are the applications.
	Service = "syncchaos"
	// DoomedPrefix begins the serials of transactions that are rolled back on purpose.
	DoomedPrefix = "x"
)

// Table returns the table of a way. Each way has its own table, with two mappings.
func Table(way ledger.Way) string       { return way.String() + "_rows" }
func MappingJSON(way ledger.Way) string { return way.String() + "-json" }
func MappingHash(way ledger.Way) string { return way.String() + "-hash" }
func PrefixJSON(way ledger.Way) string  { return way.String() + ":j:" }
func PrefixHash(way ledger.Way) string  { return way.String() + ":h:" }

// Schema returns the statements that create the tables.
func Schema() []string {
	statements := []string{"CREATE TABLE journal (seq BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, k VARCHAR(64) CHARACTER SET ascii NOT NULL, serial VARCHAR(40) CHARACTER SET ascii NOT NULL, KEY (k, seq)) ENGINE=InnoDB"}
	for way := ledger.Direct; way <= ledger.Captured; way++ {
		statements = append(statements, "CREATE TABLE "+Table(way)+` (id BIGINT PRIMARY KEY, code BIGINT NOT NULL UNIQUE, serial VARCHAR(40) NOT NULL,
			name VARCHAR(64) NOT NULL, n INT NOT NULL, price DECIMAL(8,2) NOT NULL, note VARCHAR(20) NULL) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4`)
	}
	return statements
}

// Column is a column that the mappings copy to the cache.
type Column struct {
	Name   string
	Number bool
}

// Columns returns the columns that the mappings copy to the cache.
func Columns() []Column {
	return []Column{{"id", true}, {"code", true}, {"serial", false}, {"name", false}, {"n", true}, {"price", true}, {"note", false}}
}
