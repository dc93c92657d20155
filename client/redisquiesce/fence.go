package redisquiesce

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/fence"
)

const (
	// HashFieldsMax is the largest number of fields of one HSet. Redis limits the arguments of a script, and a script
	// blocks all other clients while it runs.
	HashFieldsMax = 1_000
	// KeyBytesMax is the length of the longest key.
	KeyBytesMax = 1_024
)

var (
	// ErrKey means that no guard is possible for a key.
	ErrKey = errors.New("invalid key")
	// ErrValue means that an argument is out of bounds.
	ErrValue = errors.New("invalid argument")
	// ErrGuard means that the guard's key has a value that no Fence has written.
	ErrGuard = errors.New("the guard holds no token")
)

// Fence protects keys by fencing tokens. Create one with NewFence.
type Fence struct {
	client   redis.UniversalClient
	guardTTL time.Duration
}

// Option configures a Fence.
type Option func(*Fence)

// GuardTTL sets how long after their last use guards expire; 0, the default, keeps them for ever. A former holder that
// is stopped for longer is no longer refused.
func GuardTTL(d time.Duration) Option { return func(f *Fence) { f.guardTTL = max(d, 0) } }

// NewFence returns a Fence that uses any kind of client. All writers of a key must use the same options.
func NewFence(client redis.UniversalClient, options ...Option) *Fence {
	f := &Fence{client: client}
	for _, o := range options {
		o(f)
	}
	return f
}

// Advance stores a token without writing the key. From then on no holder with a lower token can write. Call it first
// after getting a lock, before reading. There is no check without an effect, because an older holder could write
// between the check and the next write.
func (f *Fence) Advance(ctx context.Context, token uint64, key string) error {
	_, err := f.run(ctx, advance, token, key)
	return err
}

// Set is SET: it replaces the key's value of any type. If ttl is 0, the key does not expire; a ttl below a millisecond
// is refused.
func (f *Fence) Set(ctx context.Context, token uint64, key string, value any, ttl time.Duration) error {
	if ttl < 0 || ttl > 0 && ttl < time.Millisecond {
		return fmt.Errorf("fence %q: %w: a ttl of %s", key, ErrValue, ttl)
	}
	_, err := f.run(ctx, set, token, key, value, ttl.Milliseconds())
	return err
}

// HSet is HSET: it writes these fields of a hash. Other fields and the key's expiry stay unchanged.
func (f *Fence) HSet(ctx context.Context, token uint64, key string, fields map[string]any) error {
	if n := len(fields); n == 0 || n > HashFieldsMax {
		return fmt.Errorf("fence %q: %w: %d fields, not 1 to %d", key, ErrValue, n, HashFieldsMax)
	}
	arguments := make([]any, 0, 2*len(fields))
	for field, value := range fields {
		arguments = append(arguments, field, value)
	}
	_, err := f.run(ctx, hset, token, key, arguments...)
	return err
}

// Del removes the key, and reports whether it existed. The guard remains, so that an earlier holder cannot create the
// key again.
func (f *Fence) Del(ctx context.Context, token uint64, key string) (bool, error) {
	removed, err := f.run(ctx, del, token, key)
	return removed == 1, err
}

// run calls a script, and returns the number in its result.
func (f *Fence) run(ctx context.Context, script *redis.Script, token uint64, key string, arguments ...any) (int64, error) {
	guard, err := GuardKey(key)
	if err == nil {
		err = fence.CheckToken(token)
	}
	if err != nil {
		return 0, fmt.Errorf("fence %q: %w", key, err)
	}
	arguments = append([]any{token, f.guardTTL.Milliseconds()}, arguments...)
	for i, argument := range arguments {
		if b, ok := argument.([]byte); ok {
			arguments[i] = string(b) // the command may be sent after the caller has its bytes back
		}
	}
	answer, err := runScript(ctx, f.client, script, []string{key, guard}, arguments...).Slice()
	if err != nil {
		return 0, fmt.Errorf("fence %q: %w", key, err)
	}
	n, err := verdict(answer, token)
	if err != nil {
		return 0, fmt.Errorf("fence %q: %w", key, err)
	}
	return n, nil
}

// verdict reads {"written", n} or {"fenced", token as text} or {"foreign"}.
func verdict(answer []any, token uint64) (int64, error) {
	var word, seen string
	var n int64
	if len(answer) > 0 {
		word, _ = answer[0].(string)
	}
	if len(answer) > 1 {
		n, _ = answer[1].(int64)
		seen, _ = answer[1].(string)
	}
	switch word {
	case "written":
		return n, nil
	case "fenced":
		stored, err := strconv.ParseUint(seen, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%w: %w", ErrGuard, err)
		}
		return 0, &fence.FencedError{Token: token, Seen: stored}
	}
	return 0, ErrGuard
}
