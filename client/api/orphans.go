package api

// Orphans is a page of the keys that fit the templates of a cache and have no row.
type Orphans struct {
	Keys   []Orphan `json:"keys" doc:"A page may be empty although more follow, and a key may come twice"`
	Cursor string   `json:"cursor,omitempty" doc:"Pass it to get the next page; absent on the last one"`
	Covers uint64   `json:"covers,omitempty" doc:"Only if the leader knows just some keys of the open question: their number. An approval deletes those, and then the reconciliation asks about the others"`
}

// Orphan is a key without a row.
type Orphan struct {
	Key     string `json:"key"`
	Content string `json:"content" doc:"For a string: number, JSON, text or binary. Otherwise its Redis type"`
	TTLMs   uint64 `json:"ttl_ms,omitempty" doc:"Absent if it has no expiry"`
	Spared  bool   `json:"spared,omitempty" doc:"The reconciliation awaits an approval, which would not delete this key"`
}
