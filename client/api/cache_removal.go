package api

// CacheRemoval is the response to DELETE /v1/caches/NAME.
type CacheRemoval struct {
	Removed bool `json:"removed" doc:"The cache is gone. Otherwise the leader deletes its keys first, and its status has the reason removing"`
	Events  int  `json:"events" doc:"Pending events and dead letters at the time of the request, which are discarded with the cache"`

	Cleanup        uint64   `json:"cleanup,omitempty" doc:"Id of the cleanup that deletes its keys. Cancel it to keep the cache"`
	FormerCleanups []uint64 `json:"former_cleanups,omitempty" doc:"Ids of the cleanups that delete its former keys"`

	Warning string `json:"warning,omitempty" doc:"Never set, because a request with a body is refused"`
}
