package mapping

// Op is the operation of a Write. The zero value is invalid, so that an empty Write cannot delete anything.
type Op uint8

const (
	OpSet  Op = iota + 1 // SET the whole string
	OpHash               // replace the mapping's hash fields; NULL fields are removed, other programs' fields are kept
	OpDel                // UNLINK the data key: the row is missing, or the mapping only invalidates

	// The next two write only if the key exists. They advance the guard and clear the lease in any case.
	OpSetIfPresent
	OpHashIfPresent

	OpDelFields // remove only the mapping's hash fields: the row is missing, and the other fields belong to other programs

	// The next two replace the whole key. Their Value is that of [EncodeMembers].
	OpMembers
	OpScoredMembers

	OpDelUnshared // UNLINK a hash that has only the mapping's fields, and leave any other hash as it is
)

// Field is one of the mapping's hash fields. Null removes it from Redis.
type Field struct {
	Name  string
	Value []byte
	Null  bool
}

// Write is the rendering of one row for one Redis key. It has everything that the Redis side needs, and nothing of
// MySQL. Key and Guard are in the same cluster slot. TTLMillis 0 means no expiry.
type Write struct {
	Key       string
	Guard     string
	Op        Op
	Value     []byte  // OpSet, OpSetIfPresent
	Fields    []Field // OpHash, OpHashIfPresent: sorted by name, and then any former ones; OpDelFields, OpDelUnshared: only names
	TTLMillis int64
	Replace   bool   // first remove a key of another type, instead of refusing it
	Only      string // OpDel: remove only a key of this type, because one of another type belongs to another program; empty: any type
}
