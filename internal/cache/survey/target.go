package survey

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// readersMax is how many keys are read at once. Each takes a few round trips, because its size is asked for first.
const readersMax = 8

// readValues reads keys without blocking Redis for a large one: see adopt.IsCut.
func (c *check) readValues(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	shares := slices.Collect(slices.Chunk(keys, len(keys)/readersMax+1))
	values := make([][]mapping.Actual, len(shares))
	var readers errgroup.Group
	for i, share := range shares {
		readers.Go(func() (err error) {
			values[i], err = c.Target.Peek(ctx, share)
			return err
		})
	}
	err := readers.Wait()
	return slices.Concat(values...), err
}

// probe reads two absent keys with a prefix. That fails if the account may not read such keys, which readValues does not tell. It
// also fails if the address names one node of a cluster, because the keys have different slots.
func (c *check) probe(ctx context.Context, prefix string) error {
	_, err := c.Target.Read(ctx, []rediscache.KeyRequest{
		{Key: prefix + "quiesce-probe-1", Type: mapping.TypeString, Forever: true},
		{Key: prefix + "quiesce-probe-2", Type: mapping.TypeString, Forever: true},
	})
	return err
}
