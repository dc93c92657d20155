package mapping

// TableName identifies a table of a source. An empty Database is the source's own.
type TableName struct{ Database, Table string }

// String returns the name as users write it: TABLE or DATABASE.TABLE.
func (n TableName) String() string {
	if n.Database == "" {
		return n.Table
	}
	return n.Database + "." + n.Table
}

// TableName returns the name of the mapping's own table.
func (s Spec) TableName() TableName { return TableName{Database: s.Database, Table: s.Table} }
