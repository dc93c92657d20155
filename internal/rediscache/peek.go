package rediscache

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Limits of what Peek reads of one key.
const (
	PeekBytesMax  = 64 << 10
	peekFieldsMax = 200
)

// Peek is [Target.Read] for keys that may be anything, such as a queue of a million jobs. It returns each key's own type, such
// as list, the first PeekBytesMax of a string, and the fields of a small hash. It leaves out what the account may not read.
func (t *Target) Peek(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	actuals := make([]mapping.Actual, len(keys))
	err := t.spread(ctx, len(keys), func(i int) string { return keys[i] }, func(n *node, at []int) (err error) {
		for _, i := range at {
			if actuals[i], err = t.peek(ctx, n.client, keys[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, t.fail(ctx, "read", err)
	}
	return actuals, nil
}

func (t *Target) peek(ctx context.Context, client *redis.Client, key string) (mapping.Actual, error) {
	pipe := client.Pipeline()
	kind, ttl := pipe.Type(ctx, key), pipe.PTTL(ctx, key)
	if _, err := pipe.Exec(ctx); err != nil {
		return mapping.Actual{Type: mapping.TypeNone}, unlessRefused(err)
	}
	actual := mapping.Actual{Type: kind.Val(), TTLMillis: mapping.NoExpiry}
	if ttl.Val() >= 0 {
		actual.TTLMillis = ttl.Val().Milliseconds()
	}
	var err error
	switch actual.Type {
	case mapping.TypeString:
		var value *redis.StringCmd
		t.execUntouched(ctx, pipe, func() { value = pipe.GetRange(ctx, key, 0, PeekBytesMax-1) })
		actual.Value, err = value.Bytes()
	case mapping.TypeHash:
		actual.Fields, err = t.peekFields(ctx, pipe, key)
	}
	return actual, unlessRefused(err)
}

func (t *Target) peekFields(ctx context.Context, pipe redis.Pipeliner, key string) (fields []mapping.Field, err error) {
	var size *redis.IntCmd
	t.execUntouched(ctx, pipe, func() { size = pipe.HLen(ctx, key) })
	if n, err := size.Result(); err != nil || n > peekFieldsMax {
		return nil, err
	}
	var hash *redis.MapStringStringCmd
	t.execUntouched(ctx, pipe, func() { hash = pipe.HGetAll(ctx, key) })
	all, err := hash.Result()
	for name, value := range all {
		fields = append(fields, mapping.Field{Name: name, Value: []byte(value)})
	}
	return fields, err
}

// unlessRefused returns nil if a key may not be read, or has just got another type.
func unlessRefused(err error) error {
	if redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "WRONGTYPE") {
		return nil
	}
	return err
}

// Database is one of the numbered databases of a server.
type Database struct {
	Number int
	Keys   uint64
}

// Databases returns the target's own database, and then the others that have keys.
func (t *Target) Databases(ctx context.Context) ([]Database, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, "list databases", err)
	}
	all := []Database{{Number: t.config.DB}}
	for _, n := range l.nodes {
		info, err := n.client.Info(ctx, "keyspace").Result()
		if t.config.OnlyReads && isReply(err) { // the other databases stay unknown
			var size uint64
			size, err = n.client.DBSize(ctx).Uint64()
			all[0].Keys += size
		}
		if err != nil {
			t.fleet.recheck(l)
			return nil, t.fail(ctx, "list databases", err)
		}
		for line := range strings.Lines(info) {
			all = addDatabase(all, line)
		}
	}
	return all, nil
}

// addDatabase adds the keys of a line such as db1:keys=12,expires=3,avg_ttl=0.
func addDatabase(all []Database, line string) []Database {
	name, rest, _ := strings.Cut(line, ":keys=")
	count, _, _ := strings.Cut(rest, ",")
	number, numberErr := strconv.Atoi(strings.TrimPrefix(name, "db"))
	keys, countErr := strconv.ParseUint(count, 10, 64)
	if numberErr != nil || countErr != nil {
		return all
	}
	at := slices.IndexFunc(all, func(d Database) bool { return d.Number == number })
	if at < 0 {
		return append(all, Database{number, keys})
	}
	all[at].Keys += keys
	return all
}

// InDatabase calls use with the target, or with a short-lived one for another database of the same server.
func (t *Target) InDatabase(number int, use func(*Target) error) error {
	if number == t.config.DB {
		return use(t)
	}
	config := t.config
	config.DB = number
	other, err := Open(config)
	if err != nil {
		return err
	}
	defer other.Close()
	return use(other)
}
