package api

import "encoding/json"

// MappingSpec is the rule that makes cache keys and a value from a row. docs/mappings.md explains it with examples.
type MappingSpec struct {
	Source        string             `json:"source" doc:"MySQL server, as the nodes' configuration names it"`
	Target        string             `json:"target" doc:"Redis server, as the nodes' configuration names it"`
	Database      string             `json:"database,omitempty" doc:"Database of its tables; default: that of the source. Another one needs the capture method binlog"`
	Table         string             `json:"table" doc:"Table whose rows are cached"`
	PrimaryKey    []string           `json:"primary_key" doc:"Its columns in the order of the index"`
	KeyColumns    []string           `json:"key_columns,omitempty" doc:"Columns that keys are made of, and that identify the row in events; default: the primary key. Unless the mode is invalidate, they need a unique index"`
	Columns       []MappingColumn    `json:"columns,omitempty" doc:"Columns of the value. Not needed with mode invalidate"`
	Where         []MappingCondition `json:"where,omitempty" doc:"Rows that do not match all of them count as missing"`
	Key           string             `json:"key,omitempty" doc:"Template of the key, such as order:{id}. {{ and }} are literal braces"`
	Keys          []string           `json:"keys,omitempty" doc:"Several templates, instead of key"`
	GuardPrefix   string             `json:"guard_prefix,omitempty" doc:"Prefix of the guards: small hashes beside the keys, which refuse older writes; default: qg:"`
	Mode          string             `json:"mode" enum:"write_through,write_through_if_present,invalidate" doc:"write_through writes the row's value, write_through_if_present only where the key exists, invalidate deletes the key"`
	Encoding      string             `json:"encoding,omitempty" enum:"json,hash,string,raw,set,zset" doc:"json: an object, or for a group an array of them. set and zset: the only column of a group's rows. hash: a field per column. string and raw: the text or the bytes of the only column. Not needed with mode invalidate"`
	Codec         int                `json:"codec,omitempty" enum:"1,2,3" doc:"1 (default) writes JSON columns as the server prints them, 2 without insignificant spaces, and 3 also a FLOAT with the fewest digits"`
	TTLMs         int64              `json:"ttl_ms,omitempty" doc:"Time after which keys expire; absent: never"`
	TTLJitter     int                `json:"ttl_jitter,omitempty" doc:"Shortens each TTL by up to this percentage, so that keys do not expire together"`
	NegativeTTLMs int64              `json:"negative_ttl_ms,omitempty" doc:"How long null or an empty string is cached for a missing row; absent: not at all"`
	Presence      string             `json:"presence,omitempty" enum:"required,optional" doc:"Whether an absent key is a difference or a cache miss; default: optional if keys expire or are written only if present"`
	OnWrongType   string             `json:"on_wrong_type,omitempty" enum:"dead,replace,ignore" doc:"What happens to a key of another type: dead (default) makes the event a dead letter, replace overwrites the key, and in mode invalidate ignore leaves it alone"`
	Fold          string             `json:"fold,omitempty" enum:"lower,both" doc:"Required if a key column's collation ignores case. lower: keys have its text in lower case. both, in mode invalidate: the key with the text as it is stored is removed too"`
	Escape        string             `json:"escape,omitempty" enum:"percent,none" doc:"percent encodes a separator within a text of a key; with none, such a row has no key. Absent: the mapping keeps its setting"`
	OwnsPrefix    bool               `json:"owns_prefix,omitempty" doc:"No other program has keys of this form. A cache that Quiesce writes needs it to delete keys without a row. In mode invalidate, it spares you their approval"`
	Way           string             `json:"way,omitempty" enum:"binlog,trigger,outbox,direct" doc:"How changes of the table arrive; outbox means that applications report them, and direct that they do so after their commits. Absent: the mapping keeps its capture method"`
	Embed         []MappingEmbed     `json:"embed,omitempty" doc:"Rows of other tables that the value includes, read in one snapshot with their parent"`
	Group         *MappingGroup      `json:"group,omitempty" doc:"Makes one value of all rows that share the key columns"`

	Compare       []string `json:"compare,omitempty" doc:"In mode invalidate: the templates whose values consist of columns and can be read, so that they are compared with their rows"`
	RepeatAfterMs *int64   `json:"repeat_after_ms,omitempty" doc:"Unless the mode is write_through: how long a reader may take to store a row after its read or transaction has ended; default: 10,000. With 0, each change is delivered only once"`

	MayBeAbsent   []string `json:"may_be_absent,omitempty" doc:"The templates of which Redis need not have any key for the cache to be in step"`
	IgnoreChanges []string `json:"ignore_changes,omitempty" doc:"In mode invalidate: an update of only these columns invalidates no key. A parent's column is written TABLE.COLUMN"`
	Keep          []string `json:"keep,omitempty" doc:"Keys without a row that are not cached rows, and that no repair deletes. A star stands for any text"`
	Prefixes      []string `json:"prefixes,omitempty" doc:"In mode invalidate: all keys that begin with one of these texts are removed at each change. A new one must be added by a PUT of the cache"`

	AcceptSpellings bool `json:"accept_spellings,omitempty" doc:"In mode invalidate: keys that spell their row in another case than MySQL does may stay stale, and hold up no barrier"`

	Sharded    bool     `json:"sharded,omitempty" doc:"The rows are in all tables that match database and table, in which {n} stands for digits, and a star for any text. It is set for such a pattern, and for several sources"`
	Sources    []string `json:"sources,omitempty" doc:"All MySQL servers that have shards, if there are several; source is the first"`
	SkipTables []string `json:"skip_tables,omitempty" doc:"Names or patterns of tables that match, but are no shards. SOURCE:NAME is that of one source"`

	Zone string `json:"zone,omitempty" doc:"Time zone of the DATETIME and DATE columns, such as Asia/Shanghai or +08:00; default: UTC"`

	Parents []MappingParent `json:"parents,omitempty" doc:"Rows to which each row refers, and on which its keys depend. Needs the capture method binlog"`
}

// MappingParent is a row to which the rows of a mapping refer. In a value it is an object, or null.
type MappingParent struct {
	As      string             `json:"as,omitempty" doc:"Name in the value; default: that of the table"`
	Table   string             `json:"table" doc:"Table of the parent"`
	On      map[string]string  `json:"on" doc:"Columns of the mapping's table, each with the column of the parent that it equals"`
	Columns []MappingColumn    `json:"columns,omitempty" doc:"Columns of the object. In mode invalidate: those whose changes count; default: all"`
	Where   []MappingCondition `json:"where,omitempty" doc:"A parent that does not match all of them counts as absent"`
}

// MappingEmbed is an array of another table's rows in a value.
type MappingEmbed struct {
	As      string             `json:"as,omitempty" doc:"Name in the value; default: that of the table"`
	Table   string             `json:"table" doc:"Table of the embedded rows"`
	On      map[string]string  `json:"on" doc:"Its columns, each with the key column of the parent that it equals"`
	Columns []MappingColumn    `json:"columns,omitempty" doc:"Columns of each embedded row. Not needed with mode invalidate"`
	Where   []MappingCondition `json:"where,omitempty" doc:"Rows that do not match all of them are left out"`
	OrderBy []string           `json:"order_by,omitempty" doc:"Columns, each perhaps followed by a space and desc; the primary key decides the rest"`
	Limit   int                `json:"limit,omitempty" doc:"Take only this many rows, at most 10,000"`
	Max     int                `json:"max,omitempty" doc:"Without a limit: more rows make a dead letter; default: 1,000"`
}

// MappingGroup selects and orders the rows that share a key.
type MappingGroup struct {
	OrderBy []string `json:"order_by,omitempty" doc:"Columns, each perhaps followed by a space and desc; the primary key decides the rest"`
	Limit   int      `json:"limit,omitempty" doc:"Take only this many rows, at most 10,000"`
	Max     int      `json:"max,omitempty" doc:"Without a limit: more rows make a dead letter; default: 1,000"`
	Score   string   `json:"score,omitempty" doc:"In encoding zset: a column of numbers, or of times, which count in milliseconds since 1970"`
}

// MappingColumn is one column of the value.
type MappingColumn struct {
	Name   string `json:"name" doc:"Name in the table"`
	As     string `json:"as,omitempty" doc:"Name in the value; default: the column's name"`
	String bool   `json:"string,omitempty" doc:"Write a number as a string, for readers that would round it"`
	Binary string `json:"binary,omitempty" enum:"hex,base64" doc:"Form of binary values"`
	Mask   bool   `json:"mask,omitempty" doc:"Never show its values"`
	Format string `json:"format,omitempty" enum:"bool,iso8601,unix_ms,uuid,rfc3339" doc:"Form of its values; default: as the server prints them. Times are in the mapping's zone"`
}

// MappingCondition is one condition on a row.
type MappingCondition struct {
	Column string `json:"column" doc:"Of the table"`
	Op     string `json:"op" enum:"=,!=,<,<=,>,>=,in,is_null,not_null" doc:"Comparison operator"`
	Value  any    `json:"value,omitempty" doc:"Value to compare with; not for in, is_null and not_null"`
	Values []any  `json:"values,omitempty" doc:"Values for in"`
}

// MappingVersion is the answer to the PUT of a mapping, whose body is the specification itself.
type MappingVersion struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"`

	PrefixUnowned bool   `json:"prefix_unowned,omitempty" doc:"After a PUT of a cache that Quiesce writes: it does not own its prefix, so repairs leave keys without a row"`
	Note          string `json:"note,omitempty" doc:"The same as a sentence, with the request that changes it"`
}

// Mapping is a declared mapping from rows to keys.
type Mapping struct {
	Name     string          `json:"name"`
	Revision uint64          `json:"revision"`
	Spec     json.RawMessage `json:"spec"`
	Pending  int             `json:"pending" doc:"Events that are not delivered yet"`
	Dead     int             `json:"dead" doc:"Dead letters"`
	Index    uint64          `json:"index" doc:"Revision of its last change"`
	Changed  string          `json:"changed,omitempty" doc:"How the table has changed so that the mapping no longer fits, and what to do; until then, no value is written"`

	File          string   `json:"file,omitempty" doc:"Name of the file that has declared it, with quiesce apply"`
	Excluded      []string `json:"excluded,omitempty" doc:"Columns that stay out of the cache until a request names them"`
	FormerColumns []string `json:"former_columns,omitempty" doc:"With changed: the columns that the table had while the mapping fitted"`

	KeyTypes map[string]string `json:"key_types,omitempty" doc:"Only in a list: MySQL's type of each column that the keys are made of, which decides how a key spells it"`

	IgnoredInParents []string `json:"ignored_in_parents,omitempty" doc:"Only in a list: the names that a value may give to the columns of parents whose changes invalidate no key"`
	IgnoredIfNested  []string `json:"ignored_if_nested,omitempty" doc:"Only in a list: further such names, which the cache's own table has too"`
}

// Mappings is a page of mappings.
type Mappings struct {
	Page
	Mappings []Mapping `json:"mappings"`
}

// Finding is one result of a check.
type Finding struct {
	Level  string `json:"level" enum:"error,warning,note" doc:"error: the mapping would be refused"`
	Field  string `json:"field,omitempty" doc:"Path in the specification"`
	Reason string `json:"reason"`

	Example string `json:"example,omitempty" doc:"The part of the reason that comes from a row"`
}

// MappingCheck is the result of a check of the specification in the body, or of the present mapping if there is no
// body.
type MappingCheck struct {
	OK       bool            `json:"ok" doc:"There are no errors"`
	Findings []Finding       `json:"findings"`
	Source   json.RawMessage `json:"source,omitempty" doc:"The server that responded"`
	Explain  string          `json:"explain,omitempty" doc:"How the server reads a batch of keys"`
	Sample   *MappingSample  `json:"sample,omitempty" doc:"One row with its keys and value; absent if the table is empty"`
	Grants   []string        `json:"grants,omitempty" doc:"Statements for MySQL and the ACL command for Redis that give the nodes' accounts exactly the permissions that this mapping needs"`
	Setup    *MappingSetup   `json:"setup,omitempty" doc:"Whether its cache could be backfilled and kept consistent; absent if it would be refused"`

	Shards []string `json:"shards,omitempty" doc:"The tables of a sharded mapping"`
}

// MappingSetup has the facts that cache add checks before it fills a cache.
type MappingSetup struct {
	Obstacles []string `json:"obstacles,omitempty" doc:"Why changes would not reach Redis, each with what to do"`
	Rows      uint64   `json:"rows" doc:"Of the table, as the server estimates them; 0 unless the mode is write_through"`
	Bytes     uint64   `json:"bytes" doc:"Memory that a backfill would add in Redis, estimated from the first rows"`
	FreeBytes *uint64  `json:"free_bytes,omitempty" doc:"Memory up to 90 % of maxmemory; absent without a limit"`
	Evicted   uint64   `json:"evicted" doc:"Keys that Redis has evicted since its start"`

	NoOutbox      bool `json:"no_outbox,omitempty" doc:"The way is outbox, but the source has no outbox account, so only direct events work"`
	NoOutboxTable bool `json:"no_outbox_table,omitempty" doc:"It has that account, but no outbox table that the account may read"`

	Existing   *ExistingKeys `json:"existing,omitempty" doc:"Absent if Redis seems to have no such key, or the present mapping has written them"`
	Unexamined bool          `json:"unexamined,omitempty" doc:"The keys that Redis has could not be examined, for one of the obstacles"`
	ScanDenied bool          `json:"scan_denied,omitempty" doc:"The account may not use SCAN, so only the keys of the table's first rows were examined"`

	PrefixUnused bool   `json:"prefix_unused,omitempty" doc:"A scan of all keys has found none of the mapping's form, except those of present mappings"`
	PrefixKey    string `json:"prefix_key,omitempty" doc:"A key of the mapping's form that no present mapping has written"`

	OwnedBefore bool `json:"owned_before,omitempty" doc:"A cache has owned these keys and left them behind"`
	OtherType   bool `json:"other_type,omitempty" doc:"Quiesce has written these keys with another Redis type"`
}

// ExistingKeys describes a sample of the keys that Redis has already, and that a mapping would write or remove.
type ExistingKeys struct {
	Read  int      `json:"read" doc:"Keys in the sample"`
	Types []string `json:"types" doc:"Their types in Redis, such as string"`
	Other int      `json:"other" doc:"Those that have another form than the mapping writes, so that their readers may fail; 0 in mode invalidate"`
	Key   string   `json:"key,omitempty" doc:"One of these"`
	Holds string   `json:"holds,omitempty" doc:"What it holds, in words"`

	Templates int `json:"templates" doc:"How many of the mapping's key templates have a key in the sample"`

	Orphan string `json:"orphan,omitempty" doc:"A key in the sample that has the mapping's form, but no row; never in mode invalidate"`
}

// MappingSample is one row with its keys and value.
type MappingSample struct {
	PK    []string `json:"pk"`
	Keys  []string `json:"keys"`
	Value string   `json:"value,omitempty" doc:"As it would be written, for a hash as a JSON object; truncated after 4 KiB"`
	TTLMs int64    `json:"ttl_ms,omitempty"`
}
