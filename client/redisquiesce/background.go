package redisquiesce

import "context"

// inBackground runs work in a goroutine that Close waits for. Its context also ends when the instance stops.
func (c *Cache) inBackground(work func(context.Context)) {
	parent := c.serving()
	c.spawn(func() {
		ctx, cancel := context.WithCancel(parent)
		defer cancel()
		defer context.AfterFunc(c.life, cancel)()
		work(ctx)
	})
}

// spawn runs work in a goroutine that Close waits for, unless the Cache is closed. It reports whether it does.
func (c *Cache) spawn(work func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.joined.Go(work)
	}
	return !c.closed
}

// serving returns a context that ends when no more background work is wanted.
func (c *Cache) serving() context.Context {
	if c.app != nil {
		return c.app.Context()
	}
	return c.life
}
