package alert

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"
)

// Kind is the kind of condition that a notice reports.
type Kind string

const (
	DeadLetter       Kind = "dead_letter"          // the mapping has events that are no longer retried automatically
	Lag              Kind = "lag"                  // its oldest pending event has waited for longer than Hook.Lag
	Need             Kind = "needs_reconciliation" // a source or target was replaced or restarted: acknowledged writes may be lost
	Divergence       Kind = "divergence"           // its last reconciliation found confirmed differences, or keys without a row
	AwaitingApproval Kind = "awaiting_approval"    // a reconciliation awaits approval
	Cache            Kind = "cache"                // its status has not been "in step" for longer than Hook.Lag, whatever the reason

	CrashLoop Kind = "crash_loop"           // the instances of a service die again and again
	Outage    Kind = "service_outage"       // a service has failed most of its requests for a minute
	Rollout   Kind = "rollout_failed"       // the latest rollout of a service has failed
	Job       Kind = "job_failed"           // the last run of a scheduled job has failed, or is overdue
	Blocker   Kind = "blocking_transaction" // sessions of a source have waited long for a lock
)

// Kinds lists all kinds.
var Kinds = []Kind{DeadLetter, Lag, Need, Divergence, AwaitingApproval, Cache, CrashLoop, Outage, Rollout, Job, Blocker}

// HooksMax is the largest number of hooks.
const HooksMax = 16

const (
	lagDefault    = time.Minute
	secretBytes   = 256
	urlBytesMax   = 2_048
	noticeMax     = 16 << 10
	answerDefault = 5 * time.Second
)

// ErrConfig means that a configuration is invalid.
var ErrConfig = errors.New("alert: configuration not usable")

var errUnheard = errors.New("no answer")

// Hook is a receiver of notices.
type Hook struct {
	URL    string        // http or https
	Kinds  []Kind        // empty: all
	Lag    time.Duration // of the kinds Lag and Cache; 0: a minute
	Secret string        // signs the body: the header Quiesce-Signature is sha256= and the HMAC in hexadecimal; empty: no signature
	Format Format        // of the body; empty: FormatQuiesce
}

func (h Hook) wants(k Kind) bool { return len(h.Kinds) == 0 || slices.Contains(h.Kinds, k) }

func (h Hook) lag() time.Duration {
	if h.Lag == 0 {
		return lagDefault
	}
	return h.Lag
}

// String returns the address without parts that may be secret.
func (h Hook) String() string {
	u, err := url.Parse(h.URL)
	if err != nil {
		return "a hook"
	}
	return u.Scheme + "://" + u.Host
}

// Validate returns an error, which wraps [ErrConfig], if the hook is invalid.
func (h Hook) Validate() error {
	u, err := url.Parse(h.URL)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || len(h.URL) > urlBytesMax:
		return fmt.Errorf("%w: a hook needs an http or https address", ErrConfig)
	case h.Lag < 0 || h.Lag > 0 && h.Lag < time.Second:
		return fmt.Errorf("%w: lag %v, at least a second", ErrConfig, h.Lag)
	case h.Format != "" && !slices.Contains(Formats, h.Format):
		return fmt.Errorf("%w: format %q, one of %v", ErrConfig, h.Format, Formats)
	case len(h.Secret) > secretBytes:
		return fmt.Errorf("%w: the secret has more than %d bytes", ErrConfig, secretBytes)
	}
	for _, k := range h.Kinds {
		if !slices.Contains(Kinds, k) {
			return fmt.Errorf("%w: kind %q, one of %v", ErrConfig, k, Kinds)
		}
	}
	return nil
}

// Config has the hooks and intervals. See [Default].
type Config struct {
	Hooks         []Hook
	Every         time.Duration // between two checks of the state
	Repeat        time.Duration // between two notices of a condition that grows
	AnswerTimeout time.Duration // one request
	RetryMin      time.Duration // after a request that failed; it doubles
	RetryMax      time.Duration
}

// Default returns the intervals for production.
func Default(hooks ...Hook) Config {
	return Config{Hooks: hooks, Every: time.Second, Repeat: 5 * time.Minute, AnswerTimeout: answerDefault, RetryMin: time.Second, RetryMax: time.Minute}
}

// Validate returns all faults at once, each wrapping [ErrConfig].
func (c Config) Validate() error {
	var faults []error
	if len(c.Hooks) > HooksMax {
		faults = append(faults, fmt.Errorf("%w: %d hooks, at most %d", ErrConfig, len(c.Hooks), HooksMax))
	}
	for i, h := range c.Hooks {
		if err := h.Validate(); err != nil {
			faults = append(faults, fmt.Errorf("hook %d: %w", i+1, err))
		}
	}
	if c.Every <= 0 || c.Repeat <= 0 || c.AnswerTimeout <= 0 || c.RetryMin <= 0 || c.RetryMax < c.RetryMin {
		faults = append(faults, fmt.Errorf("%w: times must be positive", ErrConfig))
	}
	return errors.Join(faults...)
}
