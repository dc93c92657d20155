package rediscache

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Limits of what Peek reads of one key.
const (
	PeekBytesMax     = 64 << 10
	peekFieldsMax    = 200
	peekHashBytesMax = 4 * PeekBytesMax // in the memory of Redis
)

// peekedAtOnce limits the keys of one pipeline, and so the replies that Redis has to buffer.
const peekedAtOnce = 64

func (t *redisTarget) Peek(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	return t.peekBy(ctx, keys, (*peek).askType, (*peek).askValue, (*peek).askFields)
}

func (t *redisTarget) PeekTypes(ctx context.Context, keys []string) ([]mapping.Actual, error) {
	return t.peekBy(ctx, keys, (*peek).askType)
}

func (t *redisTarget) peekBy(ctx context.Context, keys []string, steps ...peekStep) ([]mapping.Actual, error) {
	actuals := make([]mapping.Actual, len(keys))
	err := t.spread(ctx, len(keys), func(i int) string { return keys[i] }, func(n *node, at []int) error {
		for some := range slices.Chunk(at, peekedAtOnce) {
			peeks := make([]*peek, len(some))
			for j, i := range some {
				peeks[j] = &peek{key: keys[i], actual: &actuals[i]}
			}
			if err := t.peekAll(ctx, n.client.Pipeline(), peeks, steps); err != nil {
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

// peek reads one key in three steps. A step queues its commands, and returns the function that takes their replies, or nil.
type peek struct {
	key         string
	actual      *mapping.Actual
	isSmallHash bool
}

type peekStep func(*peek, context.Context, redis.Pipeliner) (take func() error)

// peekAll takes each step for all keys in one round trip.
func (t *redisTarget) peekAll(ctx context.Context, pipe redis.Pipeliner, peeks []*peek, steps []peekStep) error {
	for _, step := range steps {
		takes := map[*peek]func() error{}
		t.execUntouched(ctx, pipe, func() {
			for _, p := range peeks {
				if take := step(p, ctx, pipe); take != nil {
					takes[p] = take
				}
			}
		})
		for p, take := range takes {
			switch err := take(); {
			case redis.HasErrorPrefix(err, "NOPERM"):
				p.actual.Denied = true
			case redis.HasErrorPrefix(err, "WRONGTYPE"): // the key has just got another type
			case err != nil:
				return err
			}
		}
	}
	return nil
}

func (p *peek) askType(ctx context.Context, pipe redis.Pipeliner) func() error {
	kind, ttl := pipe.Type(ctx, p.key), pipe.PTTL(ctx, p.key)
	return func() error {
		if err := cmp.Or(kind.Err(), ttl.Err()); err != nil {
			p.actual.Type = mapping.TypeNone
			return err
		}
		*p.actual = mapping.Actual{Type: kind.Val(), TTLMillis: mapping.NoExpiry}
		if ttl.Val() >= 0 {
			p.actual.TTLMillis = ttl.Val().Milliseconds()
		}
		return nil
	}
}

// askValue reads a string, or measures a hash. If the server refuses MEMORY USAGE, only the number of fields counts.
func (p *peek) askValue(ctx context.Context, pipe redis.Pipeliner) func() error {
	switch p.actual.Type {
	case mapping.TypeString:
		value := pipe.GetRange(ctx, p.key, 0, PeekBytesMax-1)
		return func() (err error) {
			p.actual.Value, err = value.Bytes()
			return err
		}
	case mapping.TypeHash:
		fields, bytes := pipe.HLen(ctx, p.key), pipe.MemoryUsage(ctx, p.key, peekFieldsMax)
		return func() error {
			p.isSmallHash = fields.Err() == nil && fields.Val() <= peekFieldsMax && bytes.Val() <= peekHashBytesMax
			return fields.Err()
		}
	}
	return nil
}

func (p *peek) askFields(ctx context.Context, pipe redis.Pipeliner) func() error {
	if !p.isSmallHash {
		return nil
	}
	hash := pipe.HGetAll(ctx, p.key)
	return func() error {
		for name, value := range hash.Val() {
			p.actual.Fields = append(p.actual.Fields, mapping.Field{Name: name, Value: []byte(value)})
		}
		return hash.Err()
	}
}

// Database is one of the numbered databases of a server.
type Database struct {
	Number int
	Keys   uint64
}

func (t *redisTarget) Databases(ctx context.Context) ([]Database, error) {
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

func (t *redisTarget) InDatabase(number int, use func(Target) error) error {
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
