package outbox

import (
	"math"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// jitter returns a random number in [0, n). In production it is that of math/rand.
type jitter func(n uint64) uint64

// backoffCeiling returns the base delay, doubled for each previous failure, up to the limit.
func (c Config) backoffCeiling(failuresBefore uint32) time.Duration {
	return pause.Doubled(c.BackoffBase, c.BackoffMax, int(min(failuresBefore, math.MaxInt32)))
}

// upTo returns a random delay between one millisecond and the ceiling. This is full jitter, because otherwise rows that
// failed together would be retried together.
func (j jitter) upTo(ceiling time.Duration) (delayMs uint64) {
	return 1 + j(uint64(max(ceiling.Milliseconds(), 1)))
}
