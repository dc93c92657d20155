package api

// WatermarksKey is the hash in which the leaders say how current the caches of a Redis are. The field CLUSTER/TARGET has the
// [Watermarks] of one target of one cluster, as JSON. All times are milliseconds since 1970, by the clock of that Redis.
const WatermarksKey = "qg:marker:{0}watermarks"

// UnconfirmedField is the field of [WatermarksKey] with the last time at which an application answered a write without knowing that
// Redis had it.
const UnconfirmedField = "unconfirmed"

// UnconfirmedCachesField has such a time for each cache, as in "* 1798747100000 orders 1798747200000". The star stands for all caches.
// The field counts only while [UnconfirmedField] has a leading zero, which a writer that names no cache leaves out.
const UnconfirmedCachesField = "unconfirmed:caches"

// Watermarks holds the watermark of each cache of one target.
type Watermarks struct {
	Caches map[string]Watermark `json:"caches"`
	// Others has the keys of the hashes that say the same about the other primaries of a Redis Cluster.
	Others []string `json:"others,omitempty"`
}

// Watermark holds the time up to which a cache has every change.
type Watermark struct {
	// AsOfMs is a time such that Redis has every change that was committed before it. It is 0 if none is known.
	AsOfMs int64 `json:"as_of_ms"`
	// SinceMs is when this revision got its first watermark. A value that was loaded earlier may have missed a change.
	SinceMs  int64  `json:"since_ms,omitempty"`
	Revision uint64 `json:"revision"`

	// Only an adopted cache has the following fields of its [MappingSpec].
	Keys        []string `json:"keys,omitempty"`
	GuardPrefix string   `json:"guard_prefix,omitempty"`

	// KeyTypes is [Mapping.KeyTypes] of an adopted cache. A reader that trusts the watermark must spell its keys for these types.
	KeyTypes map[string]string `json:"key_types,omitempty"`
}

// WatermarkSource identifies the cluster whose watermarks a reader should use.
type WatermarkSource struct {
	Cluster   string `json:"cluster" doc:"Id of the cluster, with which its fields in the hash of watermarks begin"`
	Published bool   `json:"published" doc:"It publishes watermarks, as every real cluster does"`
}
