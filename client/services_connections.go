package client

import (
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
)

// connections collects the ids of the instance's connections to MySQL. With them the cluster can tell which open
// transactions belong to the instance.
type connections struct {
	mu      sync.Mutex
	readers []func() []api.SourceConnections
}

// addConnections adds the connections that read returns to each keepalive. read must not block. It must also return
// sources that have no more connections, without ids, because a missing source means no change.
func (a *App) addConnections(read func() []api.SourceConnections) { a.connections.add(read) }

func (c *connections) add(read func() []api.SourceConnections) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readers = append(c.readers, read)
}

// read returns each source once per issuer, in order, with at most as many ids as a keepalive may have.
func (c *connections) read() []api.SourceConnections {
	c.mu.Lock()
	readers := slices.Clone(c.readers)
	c.mu.Unlock()
	var all []api.SourceConnections
	for _, read := range readers {
		for _, of := range read() {
			i := slices.IndexFunc(all, func(s api.SourceConnections) bool { return s.Source == of.Source && s.Issuer == of.Issuer })
			if i < 0 && len(all) < api.SourcesShownMax {
				i, all = len(all), append(all, api.SourceConnections{Source: of.Source, IDs: []uint64{}, Issuer: of.Issuer})
			}
			if i >= 0 {
				all[i].IDs = append(all[i].IDs, of.IDs[:min(len(of.IDs), api.ConnectionsMax-len(all[i].IDs))]...)
			}
		}
	}
	for _, of := range all {
		slices.Sort(of.IDs)
	}
	return all
}
