package outbox

import "time"

// Config has the limits and intervals. Start from [Default].
type Config struct {
	BatchRowsMax int // rows in one statement; at most mysql.BatchRowsMax and fsm.EventsBatchMax
	BatchesMax   int // concurrent batches, for all mappings together
	ProbeRows    int // rows of the first batch after a breaker was open

	CallTimeout    time.Duration // one call to a source or target
	AttemptTimeout time.Duration // one batch, from begin to its last outcome
	ProposeTimeout time.Duration // one log entry; afterwards the outcome is unknown

	AttemptsMax uint32        // failed attempts after which an event becomes a dead letter
	BackoffBase time.Duration // longest delay after the first failure; each further failure doubles it
	BackoffMax  time.Duration

	BreakerFailures uint32        // successive failures that open a breaker
	BreakerOpen     time.Duration // pause before a probe

	RecentRowsMax int // settlements that Recent remembers
}

// Default returns the configuration for production.
func Default() Config {
	return Config{
		BatchRowsMax: 500, BatchesMax: 4, ProbeRows: 10,
		CallTimeout: 3 * time.Second, AttemptTimeout: 10 * time.Second, ProposeTimeout: 10 * time.Second,
		AttemptsMax: 25, BackoffBase: 100 * time.Millisecond, BackoffMax: 30 * time.Second,
		BreakerFailures: 3, BreakerOpen: time.Second,
		RecentRowsMax: 65_536,
	}
}
