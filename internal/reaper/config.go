package reaper

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Policy determines which transactions the leader kills by itself. An operator can kill any.
type Policy string

const (
	KillNever Policy = "never"
	KillOwned Policy = "owned" // of connections that were reported by an instance that is lost, forced, or past the deadline of its transactions
	KillAll   Policy = "all"   // these, and all above the threshold, but only of the listed users

	// KillAbandoned is like KillOwned, but spares the transactions of a lost instance unless they have been idle since.
	KillAbandoned Policy = "abandoned"
)

// Bounds of Watch.KillIdle. The server reports idle times in whole seconds, and a reaping must outlast the wait.
const (
	killIdleMin = 5 * time.Second
	killIdleMax = 5 * time.Minute
)

const (
	killsAtOnceMax = 100  // per reading; the next one continues
	linesAtOnceMax = 20   // log lines per reading
	lookedUpMax    = 2000 // transactions per reading that are checked, the oldest first
	shownMax       = 200  // transactions in a Status

	killAgainAfter = 30 * time.Second // if the transaction still exists after its connection was killed
	grantsEvery    = time.Minute      // between two checks of the account's privileges
)

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("reaper: configuration not usable")

// Watch configures how the transactions of one source are observed.
type Watch struct {
	Threshold time.Duration // age from which on a transaction counts as long
	Every     time.Duration // between two readings
	Kill      Policy
	KillUsers []string      // with KillAll: the users whose transactions may be killed; otherwise the same, if there are any
	KillIdle  time.Duration // with KillAbandoned: how long the transaction of a lost instance must stay idle
}

// DefaultWatch returns the settings of a source without settings of its own.
func DefaultWatch() Watch {
	return Watch{Threshold: time.Minute, Every: time.Second, Kill: KillAbandoned, KillIdle: 30 * time.Second}
}

// Validate returns an error, which wraps [ErrConfig], for invalid settings.
func (w Watch) Validate() error {
	switch {
	case w.Threshold < time.Second || w.Threshold > 24*time.Hour:
		return fmt.Errorf("%w: threshold %v, 1s to 24h allowed", ErrConfig, w.Threshold)
	case w.Every < mysql.TransactionReadsEvery || w.Every > time.Minute:
		return fmt.Errorf("%w: read every %v, %v to 1m allowed: faster readers see a cache that they keep from being filled", ErrConfig, w.Every, mysql.TransactionReadsEvery)
	case !slices.Contains([]Policy{KillNever, KillAbandoned, KillOwned, KillAll}, w.Kill):
		return fmt.Errorf("%w: kill policy %q, one of never, abandoned, owned, all", ErrConfig, w.Kill)
	case w.KillIdle < killIdleMin || w.KillIdle > killIdleMax:
		return fmt.Errorf("%w: kill_idle is %v, and must be between %v and %v", ErrConfig, w.KillIdle, killIdleMin, killIdleMax)
	case w.Kill == KillAll && len(w.KillUsers) == 0:
		return fmt.Errorf("%w: kill policy all needs the list of users whose transactions may be ended", ErrConfig)
	case len(w.KillUsers) > 100 || slices.Contains(w.KillUsers, ""):
		return fmt.Errorf("%w: up to 100 users, none empty", ErrConfig)
	}
	return nil
}

// Config has the task's limits. See [Default].
type Config struct {
	// OutageMax is the longest time for which the cluster may have been without a leader. Cluster time stops meanwhile,
	// so a report to an earlier leader may be older than it seems by up to this time.
	OutageMax time.Duration

	// PoolsSettle is how long a server must have been running before reported connections are trusted. A connection
	// pool notices late that the server has restarted, and reports old connections until then.
	PoolsSettle time.Duration

	RollbackMax    time.Duration // how long a reaping waits for transactions to be rolled back
	UnreachableMax time.Duration // how long a reaping waits for a source that does not answer
	CleanupsMax    int           // cleanups that run at once; others wait in the order of their creation
	CleanupRetry   time.Duration // a cleanup fails when its target has not answered for this time
	ProposeTimeout time.Duration // for one log entry; afterwards the outcome is unknown
	RetryMin       time.Duration // first wait after a failure; each further one is twice as long
	RetryMax       time.Duration
}

// Default returns the limits for production.
func Default() Config {
	return Config{OutageMax: time.Hour, PoolsSettle: 10 * time.Second, RollbackMax: 10 * time.Minute, UnreachableMax: time.Hour, CleanupsMax: 4, CleanupRetry: 5 * time.Minute,
		ProposeTimeout: 10 * time.Second, RetryMin: 250 * time.Millisecond, RetryMax: 10 * time.Second}
}

// Validate returns an error, which wraps [ErrConfig], for limits that contradict each other.
func (c Config) Validate() error {
	switch {
	case c.OutageMax < 0 || c.OutageMax > 30*24*time.Hour:
		return fmt.Errorf("%w: outage of %v, 0 to 720h allowed", ErrConfig, c.OutageMax)
	case c.PoolsSettle < 0 || c.PoolsSettle > time.Hour:
		return fmt.Errorf("%w: pools settle for %v, 0 to 1h allowed", ErrConfig, c.PoolsSettle)
	case c.RollbackMax <= 0 || c.UnreachableMax <= 0 || c.CleanupRetry <= 0 || c.ProposeTimeout <= 0:
		return fmt.Errorf("%w: waits of %v, %v, %v and %v must be positive", ErrConfig, c.RollbackMax, c.UnreachableMax, c.CleanupRetry, c.ProposeTimeout)
	case c.CleanupsMax < 1 || c.CleanupsMax > 64:
		return fmt.Errorf("%w: %d cleanups at once, 1 to 64 allowed", ErrConfig, c.CleanupsMax)
	case c.RetryMin <= 0 || c.RetryMax < c.RetryMin:
		return fmt.Errorf("%w: retry after %v up to %v", ErrConfig, c.RetryMin, c.RetryMax)
	}
	return nil
}

// backoff returns the wait after the given number of consecutive failures.
func (c Config) backoff(failures int) time.Duration {
	return pause.Doubled(c.RetryMin, c.RetryMax, failures-1)
}
