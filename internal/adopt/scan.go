package adopt

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// TargetError is a failure of Redis, as opposed to one of MySQL.
type TargetError struct{ Err error }

func (e *TargetError) Error() string { return e.Err.Error() }
func (e *TargetError) Unwrap() error { return e.Err }

// keysPerSecond is the pace of every scan.
const keysPerSecond = 20_000

// scan passes the keys that match a pattern to take, until that returns false, the deadline has passed or all were seen. It
// returns the cursor from which to go on, and whether it has reached the end. A zero deadline means none.
func scan(ctx context.Context, target *rediscache.Target, pattern string, cursor uint64, deadline time.Time,
	take func(keys []string) bool,
) (next uint64, ended bool, err error) {
	scanner := rediscache.Scanner{Target: target, Pattern: pattern, PerSecond: keysPerSecond, Cursor: cursor}
	defer scanner.Close()
	err = scanner.Run(ctx, func(batch rediscache.Scanned) bool {
		inTime := deadline.IsZero() || time.Now().Before(deadline)
		return take(batch.Keys) && inTime
	})
	if err != nil {
		return scanner.Cursor, false, &TargetError{err}
	}
	return scanner.Cursor, scanner.Cursor == 0, nil
}

func peek(ctx context.Context, target *rediscache.Target, keys []string) ([]mapping.Actual, error) {
	values, err := target.Peek(ctx, keys)
	if err != nil {
		return nil, &TargetError{err}
	}
	return values, nil
}

// isOurs reports whether Quiesce itself has written a key.
func isOurs(key string) bool { return mapping.ReservedForGuards(key) }
