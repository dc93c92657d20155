package adopt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// TargetError is a failure of Redis, as opposed to one of MySQL.
type TargetError struct{ Err error }

func (e *TargetError) Error() string { return e.Err.Error() }
func (e *TargetError) Unwrap() error { return e.Err }

// ConcernsOneTable reports whether other tables may be read after an error, such as a missing privilege or a lock.
func ConcernsOneTable(ctx context.Context, err error) bool {
	classes := []error{mysql.ErrDenied, mysql.ErrTableChanged, mysql.ErrLocked, mysql.ErrTooSlow, mysql.ErrBatchTooLarge}
	return ctx.Err() == nil && slices.ContainsFunc(classes, func(class error) bool { return errors.Is(err, class) })
}

// keysPerSecond is the pace of the scans for a plan, a survey or a hint.
const keysPerSecond = 20_000

// scan passes the keys that match a pattern to take, until that returns false, the time is over or all were seen. It reports whether
// it has reached the end.
func scan(ctx context.Context, target rediscache.Target, pattern string, within time.Duration, take func(keys []string) bool) (ended bool, err error) {
	_, ended, err = scanWith(ctx, &rediscache.Scanner{Target: target, Pattern: pattern, PerSecond: keysPerSecond}, time.Now().Add(within), take)
	return ended, err
}

// scanWith is scan for any scanner, and also returns the cursor from which to go on. A zero deadline means none.
func scanWith(ctx context.Context, scanner *rediscache.Scanner, deadline time.Time, take func(keys []string) bool) (next uint64, ended bool, err error) {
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

func peek(ctx context.Context, target rediscache.Target, keys []string) ([]mapping.Actual, error) {
	values, err := target.Peek(ctx, keys)
	if err != nil {
		return nil, &TargetError{err}
	}
	return values, nil
}

// keysWhose returns the keys whose type and expiry pass a test.
func keysWhose(ctx context.Context, target rediscache.Target, keys []string, passes func(mapping.Actual) bool) (passed []string, err error) {
	values, err := target.PeekTypes(ctx, keys)
	if err != nil {
		return nil, &TargetError{err}
	}

	for i, value := range values {
		if value.Denied {
			return nil, &TargetError{errors.New("the account may not read the type or the expiry of a key")}
		}
		if passes(value) {
			passed = append(passed, keys[i])
		}
	}
	return passed, nil
}

// isRemovable reports whether a key exists, and has a type that an adopted cache removes.
func isRemovable(rule *mapping.Mapping, value mapping.Actual) bool {
	return value.Type != mapping.TypeNone && (rule.Removes() == "" || value.Type == rule.Removes())
}

// IsCut reports whether a value was too large for [rediscache.Target.Peek].
func IsCut(value mapping.Actual) bool {
	return len(value.Value) == rediscache.PeekBytesMax || (value.Type == mapping.TypeHash && value.Fields == nil)
}

func sizeOf(value mapping.Actual) int {
	size := len(value.Value)
	for _, field := range value.Fields {
		size += len(field.Value)
	}
	return size
}

// isOurs reports whether Quiesce itself has written a key.
func isOurs(key string) bool { return mapping.ReservedForGuards(key) }

// WhyUnreadable explains an error for which [ConcernsOneTable] is true. It leaves the error's text out, which may have an address.
func WhyUnreadable(err error) string {
	switch {
	case errors.Is(err, mysql.ErrDenied):
		return "the account may not read it"
	case errors.Is(err, mysql.ErrTableChanged):
		return "it has changed meanwhile, or the account may not read it"
	case errors.Is(err, mysql.ErrLocked):
		return "another session has locked it"
	}
	return "its rows are too large or too slow to read"
}
