package rediscache

import (
	"context"
	"time"
)

func (t *redisTarget) FollowAddress(ctx context.Context) error {
	f := t.fleet
	select {
	case f.asking <- struct{}{}:
		defer func() { <-f.asking }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if t.config.Kind != Standalone {
		if found, err := f.ask(ctx); err == nil { // otherwise the known layout stays until it causes an error
			f.keep(found)
		}
		return nil
	}

	if err := f.dialAgain(ctx); err != nil {
		return t.fail(ctx, "follow the address", err)
	}
	return nil
}

// dialAgain replaces the pool of a standalone target if a new connection leads to another server than the last one did.
func (f *fleet) dialAgain(ctx context.Context) error {
	l, fresh := f.current.Load(), newNode(f.config, f.config.Addr)
	defer fresh.client.Close()
	now, err := fresh.ask(ctx, fresh.client)
	if err != nil {
		return err
	}

	if f.lastRun == "" {
		pooled, err := l.nodes[0].ask(ctx, l.nodes[0].client)
		if err != nil {
			return err
		}
		f.lastRun = pooled.RunID
	}

	if now.RunID != f.lastRun {
		f.lastRun = now.RunID
		f.deposed(l)
	}
	return nil
}

// askAfter is how long a question waits for a further answer, or for the first one before it asks the next node.
const askAfter = 50 * time.Millisecond
