package adopt

import (
	"context"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/pause"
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
	sweep, err := target.BeginSweep(ctx)
	if err != nil {
		return cursor, false, &TargetError{err}
	}
	defer sweep.Close()
	for {
		began := time.Now()
		part, err := sweep.Scan(ctx, pattern, cursor)
		if err != nil {
			return cursor, false, &TargetError{err}
		}
		cursor = part.Cursor
		if more := take(part.Keys); !more || cursor == 0 {
			return cursor, cursor == 0, nil
		}
		if err := pause.For(ctx, time.Duration(part.Looked)*time.Second/keysPerSecond-time.Since(began)); err != nil {
			return cursor, false, err
		}
		if !deadline.IsZero() && time.Now().After(deadline) {
			return cursor, false, nil
		}
	}
}

// denied reports whether an error means that the account may not scan.
func denied(err error) bool { return errors.Is(err, rediscache.ErrDenied) }

func peek(ctx context.Context, target *rediscache.Target, keys []string) ([]mapping.Actual, error) {
	values, err := target.Peek(ctx, keys)
	if err != nil {
		return nil, &TargetError{err}
	}
	return values, nil
}

// isOurs reports whether Quiesce itself has written a key.
func isOurs(key string) bool { return mapping.ReservedForGuards(key) }
