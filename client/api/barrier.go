package api

// BarrierWaitMaxMs is the longest wait of one [Barrier].
const BarrierWaitMaxMs = 60_000

// BarrierCoversNothing is the reason of a [BarrierResult] that is Empty.
const BarrierCoversNothing = "no_cache_covered"

// Barrier asks to wait until Redis has every change that was committed before the request.
type Barrier struct {
	WaitMs uint64   `json:"wait_ms" minimum:"1" maximum:"60000" doc:"Longest time to wait"`
	Caches []string `json:"caches,omitempty" maxItems:"1000" doc:"Names of the caches. Default: all that the token may use"`
}

// BarrierResult is the answer to a [Barrier].
type BarrierResult struct {
	Current bool   `json:"current" doc:"All of the caches have those changes"`
	Cache   string `json:"cache,omitempty" doc:"The first cache that may lack some"`
	Reason  string `json:"reason,omitempty" doc:"Why it may, as a code that programs can rely on, such as paused. The status of a cache has the same codes"`
	Why     string `json:"why,omitempty" doc:"The same as a sentence, whose wording may change"`

	Incident *Incident `json:"incident,omitempty" doc:"The failure of a server that holds that cache up, if one is known"`

	Empty bool `json:"empty,omitempty" doc:"The barrier covered nothing, because the token may use none of the cluster's caches. It is then not current"`
	// Behind is a pointer, so that results can be compared with ==.
	Behind *[]string `json:"behind,omitempty" doc:"All caches that may lack some changes. The other covered caches are current"`
}
