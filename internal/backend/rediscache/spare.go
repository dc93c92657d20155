package rediscache

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// guardFields has all fields that a guard can have; see ApplySource and package redisquiesce.
var guardFields = []string{"t", "b", "l", "x", "c", "f"}

func (s *redisSweep) SpareGuards(ctx context.Context, keys []string) ([]string, error) {
	suspects := map[string]*guardLook{}
	pipes := make([]redis.Pipeliner, len(s.conns))
	for _, key := range keys {
		if mapping.ReservedForGuards(key) || !strings.Contains(key, "{") {
			continue
		}
		at, err := s.layout.nodeOf(slotOf(key))
		if err != nil {
			return nil, s.fail(ctx, "look for guards", err)
		}
		if pipes[at] == nil {
			pipes[at] = s.conns[at].Pipeline()
		}
		suspects[key] = &guardLook{length: pipes[at].HLen(ctx, key), fields: pipes[at].HMGet(ctx, key, guardFields...)}
	}
	if err := atOnce(len(pipes), func(at int) error {
		if pipes[at] == nil {
			return nil
		}
		_, err := pipes[at].Exec(ctx)
		return unlessOtherType(err)
	}); err != nil {
		return nil, s.fail(ctx, "look for guards", err)
	}
	var failed error
	rest := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		look := suspects[key]
		if look == nil {
			return mapping.ReservedForGuards(key)
		}
		guard, err := look.guard()
		failed = errors.Join(failed, err)
		return guard
	})
	if failed != nil {
		return nil, s.fail(ctx, "look for guards", failed)
	}
	return rest, nil
}

// guardLook has the server's replies about a key that may be a guard.
type guardLook struct {
	length *redis.IntCmd
	fields *redis.SliceCmd
}

// guard reports whether the key is a hash of guard fields only.
func (l *guardLook) guard() (bool, error) {
	if err := errors.Join(unlessOtherType(l.length.Err()), unlessOtherType(l.fields.Err())); err != nil {
		return false, err
	}
	known := int64(0)
	for _, value := range l.fields.Val() {
		if value != nil {
			known++
		}
	}
	return known > 0 && known == l.length.Val(), nil
}

// unlessOtherType returns err, or nil if err means that the key is not a hash.
func unlessOtherType(err error) error {
	if err == nil || otherType(err) == errOtherType {
		return nil
	}
	return err
}
