package catalog

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// targetReadsMax limits the checks of mappings that read values of one target at once. Each takes a connection, of which a small Redis
// has few to spare.
const targetReadsMax = 4

// sharedLooks has the looks that are the same for all caches of a server, by its name. The requests for the caches of a file arrive
// together, so one look serves them all: see [coalesce.Group.ForRequest].
type sharedLooks struct {
	identities coalesce.Group[rediscache.Identity]
	scripts    coalesce.Group[struct{}]
	relays     coalesce.Group[string] // see relayObstacle
	scans      coalesce.Batcher[keySearch, foundKeys]

	reads map[string]*semaphore.Weighted // see enterTarget
}

func newSharedLooks(servers Servers) *sharedLooks {
	looks := &sharedLooks{reads: map[string]*semaphore.Weighted{}}
	for target := range servers.Targets {
		looks.reads[target] = semaphore.NewWeighted(targetReadsMax)
	}

	looks.scans.Size = scanCallersMax
	looks.scans.WaitMax = 2 * shortScanMax
	return looks
}

func (m Mappings) targetIdentity(ctx context.Context, target string) (rediscache.Identity, error) {
	return m.looks.identities.ForRequest(ctx, target, m.servers.Targets[target].Identity)
}

func (m Mappings) checkScripts(ctx context.Context, target string) error {
	_, err := m.looks.scripts.ForRequest(ctx, target, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, m.servers.Targets[target].CheckScripts(ctx)
	})
	return err
}

// enterTarget waits until a check may read values of a target. The caller must call leave, and must not enter again before that.
func (m Mappings) enterTarget(ctx context.Context, target string) (leave func(), err error) {
	limit := m.looks.reads[target]
	if err := limit.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	return func() { limit.Release(1) }, nil
}
