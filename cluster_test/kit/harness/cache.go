package harness

import (
	"fmt"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// WaitCache returns nil when the cache of a mapping has all changes that were committed before the call. After at most a
// minute, it returns why not.
func (c *Cluster) WaitCache(mapping string, within time.Duration) error {
	var waited api.CacheWaited
	c.Must(Request{Method: http.MethodPost, Path: "/v1/caches/" + mapping + "/wait", Parks: within, Body: api.WaitCache{WaitMs: uint64(within.Milliseconds())}}, &waited)
	if !waited.Current {
		return fmt.Errorf("cache %s is %s: %s", mapping, waited.Cache.State, waited.Cache.Why)
	}
	return nil
}
