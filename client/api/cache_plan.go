package api

import "encoding/json"

// CacheRequest describes a cache to be planned, added or changed. Its fields are the flags of quiesce cache add. For a cache
// that exists, an absent field keeps its present setting.
type CacheRequest struct {
	Table    string   `json:"table,omitempty" maxLength:"129" doc:"TABLE or DATABASE.TABLE, where a star in either stands for any text. Default: the name of the cache"`
	Source   string   `json:"source,omitempty" maxLength:"63" doc:"MySQL server. Default: the only one"`
	Target   string   `json:"target,omitempty" maxLength:"63" doc:"Redis server. Default: the only one"`
	Key      string   `json:"key,omitempty" doc:"Template of the keys, such as order:{id}. Default: the name and the primary key"`
	Escape   string   `json:"escape,omitempty" doc:"percent encodes a separator within a text of a key, none does not. Default: percent for new keys without a given template"`
	Encoding string   `json:"encoding,omitempty" doc:"json, which is the default, or hash"`
	Way      string   `json:"way,omitempty" doc:"How changes arrive: binlog, trigger, outbox or direct. Default: binlog if the source has an account for it"`
	Columns  []string `json:"columns,omitempty" doc:"Columns of the value, or * for all that are neither excluded nor look secret. Default: *"`
	Exclude  []string `json:"exclude,omitempty" doc:"Columns to leave out; those of an embedded table or a parent as TABLE.COLUMN"`
	Embed    []string `json:"embed,omitempty" doc:"Tables whose rows the value includes, each as TABLE or TABLE:COLUMN. One empty name means none"`
	Renamed  []string `json:"renamed,omitempty" doc:"Columns that have another name now, each as OLD=NEW or TABLE.OLD=NEW. Values keep the old name"`
	TTLMs    *int64   `json:"ttl_ms,omitempty" doc:"Time after which keys expire. Default, or 0: never"`

	Mode  string   `json:"mode,omitempty" doc:"write_through, which is the default, write_through_if_present or invalidate"`
	Adopt bool     `json:"adopt,omitempty" doc:"An application fills these keys. The mode is invalidate, and the keys that Redis has now stay"`
	Keys  []string `json:"keys,omitempty" doc:"With adopt: the templates of the keys, which are added to those that the cache has"`

	Prefixes    []string `json:"prefixes,omitempty" doc:"With adopt: all keys that begin with one of these texts are removed at each change. They are added to those that the cache has"`
	MayBeAbsent []string `json:"may_be_absent,omitempty" doc:"With adopt: those of the templates of which Redis need not have any key"`

	Spec json.RawMessage `json:"spec,omitempty" doc:"A specification, instead of table, key, keys, mode, encoding, columns, embed, parents and ttl_ms. A setting that it lacks stays as it is, and null resets one. With primary_key and columns, it declares all optional settings"`

	OwnsPrefix *bool `json:"owns_prefix,omitempty" doc:"No other program has keys of this form. Default: true for a write-through cache of JSON or hashes, if a short scan shows that Redis has none; otherwise false"`
	NoSchedule bool  `json:"no_schedule,omitempty" doc:"Do not schedule a daily reconciliation for a new cache"`
	Force      bool  `json:"force,omitempty" doc:"Backfill although the rows seem too large for Redis. The backfill still ends at 90 % of maxmemory. Also accept a prefix that seems to cover more than a cache"`
	Overwrite  bool  `json:"overwrite,omitempty" doc:"Go on although Redis has these keys in another form, which their readers may need"`
	TakeOver   bool  `json:"take_over,omitempty" doc:"Go on although a cache of another cluster has claimed these keys. That cache then stops writing them"`
	Refill     bool  `json:"refill,omitempty" doc:"Compare and backfill the cache even if nothing about it changes"`

	Whole bool   `json:"whole,omitempty" doc:"The spec, with exclude, describes the whole cache. What it leaves out gets the value that a new cache would get"`
	File  string `json:"file,omitempty" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$" doc:"Name of the file that declares it, for quiesce apply. If absent, it stays as it is"`

	Revision *uint64 `json:"revision,omitempty" doc:"That of the plan. If the cache has been changed since, the request is refused"`

	Sources    []string `json:"sources,omitempty" maxItems:"64" doc:"Several MySQL servers that have shards of the table, instead of source"`
	SkipTables []string `json:"skip_tables,omitempty" doc:"Names or patterns of tables that match the pattern, but are no shards. One empty name means none"`

	Parents []string `json:"parents,omitempty" doc:"Tables to whose rows the rows refer, each as TABLE, TABLE:COLUMN or NAME=TABLE:COLUMN. One empty name means none"`

	Zone  string `json:"zone,omitempty" maxLength:"64" doc:"Time zone of the DATETIME and DATE columns, such as Asia/Shanghai or +08:00. Default: UTC"`
	Typed bool   `json:"typed,omitempty" doc:"Give columns without a format the one that a typed model decodes: rfc3339 for times, bool for TINYINT(1) and BIT(1), and base64 for bytes"`

	NoRows     bool `json:"no_rows,omitempty" doc:"The plan shows no row of the table and no key of Redis. It never does for a caller who may only read"`
	SchemaOnly bool `json:"schema_only,omitempty" doc:"The plan leaves out all that depends on rows and keys, also such obstacles. It always does for a caller who may only read"`

	IgnoreChanges   []string `json:"ignore_changes,omitempty" doc:"In mode invalidate: an update of only these columns invalidates no key. One empty name means none"`
	LiteralPrefixes bool     `json:"literal_prefixes,omitempty" doc:"Accept a prefix that looks like a template or a pattern. Unlike force, it still refuses one that covers more than a cache"`

	Keep               []string `json:"keep,omitempty" doc:"Keys without a row that are not cached rows, where a star stands for any text. They are added to those that the cache has. An empty pattern drops those first"`
	InvalidateExisting bool     `json:"invalidate_existing,omitempty" doc:"With adopt: when the cache gets a template, invalidate the keys of all rows once, unless a comparison shows them to be correct"`

	AcceptSpellings *bool `json:"accept_spellings,omitempty" doc:"In mode invalidate: keys that spell their row in another case than MySQL does may stay stale, and hold up no barrier"`

	ConfirmKeyForm bool `json:"confirm_key_form,omitempty" doc:"A person confirms that the application uses the form that a migration has given the keys of an adopted cache"`

	Beside []CacheBeside `json:"beside,omitempty" maxItems:"64" doc:"The other entries of its file for the tables that it embeds or has as parents. A column that they exclude is withheld here too"`
}

// CacheBeside is a cache that is declared together with the one of a [CacheRequest].
type CacheBeside struct {
	Name    string          `json:"name" maxLength:"63"`
	Spec    json.RawMessage `json:"spec,omitempty"`
	Exclude []string        `json:"exclude,omitempty" maxItems:"256" doc:"The columns that it leaves out"`
}

// CachePlan describes what a [CacheRequest] would do.
type CachePlan struct {
	Name      string          `json:"name"`
	Revision  uint64          `json:"revision" doc:"Of the present mapping; 0 if the cache is new"`
	Obstacles []CacheObstacle `json:"obstacles,omitempty" doc:"Why the request would be refused. The other fields are then incomplete"`
	Spec      json.RawMessage `json:"spec,omitempty" doc:"The mapping that would be declared"`
	Notes     []CacheNote     `json:"notes,omitempty" doc:"What was chosen, what changes, and warnings"`
	Schedules bool            `json:"schedules" doc:"A daily reconciliation would be scheduled"`
	Fills     bool            `json:"fills" doc:"A reconciliation would compare and backfill the cache, or in mode invalidate delete its keys"`
	Adopts    bool            `json:"adopts,omitempty" doc:"No key would be removed without a comparison, unless its row changes"`
	TakesOver bool            `json:"takes_over,omitempty" doc:"Any other cache that uses the keys would stop"`
	Setup     *MappingSetup   `json:"setup,omitempty" doc:"The size of the backfill, and what Redis has already"`
	Sample    *MappingSample  `json:"sample,omitempty" doc:"One row with its keys and value; absent if the table is empty, and with no_rows"`
	Triggers  []string        `json:"triggers,omitempty" doc:"For the capture method trigger, the statements that create the outbox tables and the triggers, in order. Nodes never run them"`

	Unchanged   bool      `json:"unchanged,omitempty" doc:"With whole: the cache is as the request describes it. Redis was not examined"`
	Unschedules bool      `json:"unschedules,omitempty" doc:"With whole and no_schedule: the cache has the usual daily reconciliation, which the caller should remove"`
	File        string    `json:"file,omitempty" doc:"That of the request"`
	KeyForms    []KeyForm `json:"key_forms,omitempty" doc:"The keys that the cache can have, so that several plans can be compared"`

	InvalidatesExisting bool `json:"invalidates_existing,omitempty" doc:"Although it adopts, the keys of all rows would be invalidated once, unless a comparison shows them to be correct"`

	LeavesOldKeys bool `json:"leaves_old_keys,omitempty" doc:"Redis may have keys of a new template whose values cannot be compared. The state is unknown until they have expired, or the cache is repaired"`

	AsksKeyForm     bool `json:"asks_key_form,omitempty" doc:"A migration has given the keys another form, and barriers would stay false without confirm_key_form"`
	ConfirmsKeyForm bool `json:"confirms_key_form,omitempty" doc:"The request has confirm_key_form"`

	ChangedColumns []ColumnChange `json:"changed_columns,omitempty" doc:"The cache waits after a migration of these columns, and the request would accept their new format. Its notes show a value of each"`

	AsksOwnership bool `json:"asks_ownership,omitempty" doc:"The cache adopts new keys, and the request does not say with owns_prefix whether each of them is a cached row"`

	PrefixUnknown bool `json:"prefix_unknown,omitempty" doc:"A short scan could not show that Redis has no key of this form, so the cache would not own them"`

	SchemaOnly bool `json:"schema_only,omitempty" doc:"Rows and keys were not examined"`

	Shards []string `json:"shards,omitempty" doc:"The tables of a sharded cache"`

	ChangesShards bool `json:"changes_shards,omitempty" doc:"Tables would join or leave the cache, so any of its keys may be stale"`
	AcceptsShards bool `json:"accepts_shards,omitempty" doc:"The status would no longer ask whether one of the tables is a copy"`

	Excluded       []string `json:"excluded,omitempty" doc:"Columns that stay out until a request names them. A request with this spec should have them as exclude"`
	ExcludedAbsent []string `json:"excluded_absent,omitempty" doc:"Those of them that their table does not have under any name"`
	ExcludedTables []string `json:"excluded_tables,omitempty" doc:"Tables that a command has left out, and that stay out when the cache's file is applied"`
	Renamed        []string `json:"renamed,omitempty" doc:"Columns, as OLD=NEW, that a command has called renamed. They keep their fields when the cache's file is applied"`
	Remembers      bool     `json:"remembers,omitempty" doc:"The cluster would store new values of excluded, excluded_absent, excluded_tables or renamed, even if the cache is otherwise unchanged"`
}

// CacheNote is one remark of a [CachePlan].
type CacheNote struct {
	Topic string `json:"topic" doc:"Such as changes, prefix or warning"`
	Text  string `json:"text"`

	Setting string `json:"setting,omitempty" doc:"The field of the request that the text advises to change, such as exclude"`
	Fact    string `json:"fact,omitempty" doc:"With setting: the text without that advice, which names a flag"`
}

// ColumnChange is a column that a migration has changed or dropped.
type ColumnChange struct {
	Column  string `json:"column" doc:"That of an embedded table or a parent as TABLE.COLUMN"`
	WasType string `json:"was_type" doc:"For which the cache was declared"`
	Type    string `json:"type,omitempty" doc:"Absent if the column is gone"`
}

// KeyForm describes the keys of one template.
type KeyForm struct {
	Literals  []string `json:"literals" doc:"The texts before, between and after the columns"`
	Alphabets []string `json:"alphabets" doc:"The bytes that each column can have; an empty text stands for all"`
}

// CacheObstacle is a reason why a cache cannot be added as requested.
type CacheObstacle struct {
	Code string `json:"code" doc:"invalid, not_ready, no_memory, keys_in_use, keys_claimed or column_gone. Later versions may add codes"`
	Text string `json:"text"`
	Next string `json:"next,omitempty" doc:"What to do"`
}

// Codes of a [CacheObstacle].
const (
	ObstacleInvalid     = "invalid"      // the request does not fit the table or the servers
	ObstacleNotReady    = "not_ready"    // an account, a grant or a setting is missing
	ObstacleNoMemory    = "no_memory"    // the rows would not fit into Redis
	ObstacleKeysInUse   = "keys_in_use"  // another program seems to use the keys
	ObstacleKeysClaimed = "keys_claimed" // a cache of another cluster or target uses the keys
	ObstacleColumnGone  = "column_gone"  // a cached column is gone, and may only have been renamed
)
