package api

// Table describes a table of a source.
type Table struct {
	Name        string        `json:"name" doc:"As the server spells it"`
	Database    string        `json:"database,omitempty" doc:"Absent if it is the source's own"`
	View        bool          `json:"view,omitempty" doc:"It is a view, which cannot be cached"`
	Columns     []TableColumn `json:"columns" doc:"Those that the nodes may read"`
	UniqueKeys  [][]string    `json:"unique_keys,omitempty" doc:"Columns of each unique index without NULL, shorter ones first"`
	ForeignKeys []ForeignKey  `json:"foreign_keys,omitempty" doc:"Those that refer to tables of the same database"`

	Shards int `json:"shards,omitempty" doc:"If the name is a pattern, the number of tables that match. The columns are those that most of them have"`

	LowerCase bool `json:"lower_case,omitempty" doc:"The name is a pattern, and its servers keep the names of all tables in lower case"`
}

// Tables lists tables of a source.
type Tables struct {
	Names []string `json:"names" doc:"At most 200, in order. The tables of Quiesce itself are left out"`
	More  int      `json:"more,omitempty" doc:"Number of further tables; a longer prefix finds them"`
}

// ForeignKey is a reference from the rows of a table to those of another.
type ForeignKey struct {
	Parent string            `json:"parent" doc:"Table that it refers to"`
	On     map[string]string `json:"on" doc:"Its columns, each with that of the parent"`
}

// TableColumn is one column of a table.
type TableColumn struct {
	Name      string `json:"name" doc:"In the table"`
	Type      string `json:"type" doc:"As the server prints it, such as bigint unsigned"`
	Nullable  bool   `json:"nullable,omitempty" doc:"It may be NULL"`
	Collation string `json:"collation,omitempty" doc:"Of a column of text"`
	KeyPart   int    `json:"key_part,omitempty" doc:"Position in the primary key, or in the unique index that stands in for it, from 1"`
}
