package survey

import (
	"context"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// probe reads two absent keys with a prefix. That fails if the account may not read such keys, which Peek does not tell. It
// also fails if the address names one node of a cluster, because the keys have different slots.
func (c *check) probe(ctx context.Context, prefix string) error {
	_, err := c.Target.Read(ctx, []rediscache.KeyRequest{
		{Key: prefix + "quiesce-probe-1", Type: mapping.TypeString, Forever: true},
		{Key: prefix + "quiesce-probe-2", Type: mapping.TypeString, Forever: true},
	})
	return err
}
