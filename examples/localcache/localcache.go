// Package localcache keeps values of Redis in the memory of a process. Redis says when one has changed (CLIENT TRACKING),
// whoever changed it. Copy this file into your program.
//
// It is for plain reads of a write-through cache. A typed cache has the option redisquiesce.InMemory instead, which also reads its own writes.
package localcache

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	valuesMax = 100_000
	pingEvery = 2 * time.Second // a dead connection leaves old values for at most twice as long
)

// Cache has the values of the keys with one prefix, of one Redis server.
type Cache struct {
	redis  *redis.Client
	prefix string

	mu     sync.Mutex
	values map[string]*string // nil while changes would go unnoticed
}

// New returns a cache that keeps nothing until Run runs.
func New(client *redis.Client, prefix string) *Cache { return &Cache{redis: client, prefix: prefix} }

// reading marks a value that is being read.
func reading() *string { return new("") }

// Get returns the value of prefix + id, or redis.Nil.
func (c *Cache) Get(ctx context.Context, id string) (string, error) {
	key, mark := c.prefix+id, reading()
	c.mu.Lock()
	have := c.values[key]
	if have != nil && *have != "" {
		defer c.mu.Unlock()
		return *have, nil
	}

	if len(c.values) >= valuesMax {
		clear(c.values)
	}
	if c.values != nil {
		c.values[key] = mark
	}
	c.mu.Unlock()

	value, err := c.redis.Get(ctx, key).Result()

	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && c.values[key] == mark { // otherwise it has changed meanwhile, and this value may be the old one
		*mark = value
	}
	return value, err
}

// Run follows the changes until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	for ctx.Err() == nil {
		c.follow(ctx)
		c.reset(nil) // messages are lost while there is no connection
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

func (c *Cache) reset(values map[string]*string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values = values
}

// follow removes changed keys until its connection fails. A flush arrives as a message that go-redis takes for an error.
func (c *Cache) follow(ctx context.Context) {
	options := *c.redis.Options()
	options.Protocol, options.PushNotificationProcessor = 2, nil
	options.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		id, err := conn.ClientID(ctx).Result()
		if err != nil {
			return err
		}
		return conn.Do(ctx, "CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST", "PREFIX", c.prefix).Err()
	}

	own := redis.NewClient(&options)
	defer own.Close()
	changes := own.Subscribe(ctx, "__redis__:invalidate")
	defer changes.Close()

	for pinged := false; ctx.Err() == nil; {
		message, err := changes.ReceiveTimeout(ctx, pingEvery)
		if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && !pinged {
			pinged, err = true, changes.Ping(ctx)
		} else {
			pinged = false
		}
		if err != nil {
			return
		}

		switch message := message.(type) {
		case *redis.Subscription:
			c.reset(map[string]*string{})
		case *redis.Message:
			c.mu.Lock()
			for _, key := range message.PayloadSlice {
				delete(c.values, key)
			}
			c.mu.Unlock()
		}
	}
}
