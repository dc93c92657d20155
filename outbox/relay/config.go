package relay

import (
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("relay: configuration not usable")

// rowsCeiling is the largest RowsMax. A row may have two keys.
const rowsCeiling = min(mysql.OutboxRowsMax, fsm.EventsBatchMax/2)

// Config has the task's limits and intervals. Start from [Default].
type Config struct {
	RowsMax int // in one reading, which becomes one log entry

	PollMin time.Duration // between two readings while there are new rows
	PollMax time.Duration // and after a time without any

	FullWait       time.Duration // before the next attempt while the outbox is full
	StuckAfter     time.Duration // without room, after which a crowded mapping gets a reconciliation in place of events; 0: 5 s
	ProposeTimeout time.Duration // one log entry; afterwards the outcome is unknown
	RetryMin       time.Duration // first wait after a failure; each further one is twice as long
	RetryMax       time.Duration

	ProbesAtOnce int           // concurrent probes of fences; each open transaction takes two seconds
	OpenMin      time.Duration // until the next probe of an open transaction; each further wait is twice as long
	OpenMax      time.Duration

	PurgeEvery     time.Duration // between two purges of the fences
	CommittedAfter time.Duration // age at which a committed fence may be deleted if its prepared events have ended
	TransactionMax time.Duration // longest time that a transaction can be open; then a fence of a probe may be deleted
}

// Default returns the configuration for production.
func Default() Config {
	return Config{RowsMax: rowsCeiling, PollMin: 5 * time.Millisecond, PollMax: 50 * time.Millisecond,
		FullWait: 500 * time.Millisecond, ProposeTimeout: 10 * time.Second, RetryMin: 100 * time.Millisecond, RetryMax: 10 * time.Second,
		ProbesAtOnce: 8, OpenMin: time.Second, OpenMax: 30 * time.Second,
		PurgeEvery: 30 * time.Second, CommittedAfter: time.Minute, TransactionMax: 24 * time.Hour}
}

// Validate returns an error, which wraps [ErrConfig], for limits that contradict each other.
func (c Config) Validate() error {
	switch {
	case c.RowsMax < 1 || c.RowsMax > rowsCeiling:
		return fmt.Errorf("%w: %d rows at a time, 1 to %d allowed", ErrConfig, c.RowsMax, rowsCeiling)
	case c.PollMin < time.Millisecond || c.PollMax < c.PollMin || c.PollMax > time.Minute:
		return fmt.Errorf("%w: read every %v to %v, 1ms to 1m allowed", ErrConfig, c.PollMin, c.PollMax)
	case c.FullWait <= 0 || c.ProposeTimeout <= 0:
		return fmt.Errorf("%w: waits of %v and %v must be positive", ErrConfig, c.FullWait, c.ProposeTimeout)
	case c.RetryMin <= 0 || c.RetryMax < c.RetryMin:
		return fmt.Errorf("%w: retry after %v up to %v", ErrConfig, c.RetryMin, c.RetryMax)
	case c.ProbesAtOnce < 1 || c.ProbesAtOnce > 64:
		return fmt.Errorf("%w: %d probes at once, 1 to 64 allowed", ErrConfig, c.ProbesAtOnce)
	case c.OpenMin < time.Millisecond || c.OpenMax < c.OpenMin || c.OpenMax.Milliseconds() > fsm.WaitMaxMs:
		return fmt.Errorf("%w: open fences are looked at again after %v up to %v", ErrConfig, c.OpenMin, c.OpenMax)
	case c.PurgeEvery <= 0 || c.CommittedAfter <= 0:
		return fmt.Errorf("%w: purge every %v of what is older than %v", ErrConfig, c.PurgeEvery, c.CommittedAfter)
	case c.TransactionMax < time.Minute || c.TransactionMax > 30*24*time.Hour:
		return fmt.Errorf("%w: transactions of up to %v, 1m to 720h allowed", ErrConfig, c.TransactionMax)
	}
	return nil
}
