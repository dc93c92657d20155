package reconcile

import (
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

const (
	partKeysMax = 1_000_000 // about 300 bytes each

	spotRowsPerSecondMax = 20_000

	chunkRowsMin = 50 // while the source can read that many at once; with fewer, the round trips to a distant server would limit the rate
)

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("reconcile: configuration not usable")

// Config has the task's limits. See [Default].
type Config struct {
	ReconciliationsMax int           // reconciliations that make long scans at once; others wait in the order of their start
	ChunkRowsStart     int           // rows in the first read of a reconciliation
	ChunkRowsMax       int           // rows in one read
	ChunkTime          time.Duration // reads are sized to take this long
	CheckpointEvery    time.Duration // interval between checkpoints; a full one is logged at once
	PartKeys           int           // keys of the target that are collected before their rows are read
	OpenMax            int           // differences that await confirmation; at this number the scan pauses
	ThreadsRunningMax  int           // running threads in MySQL above which reconciliations pause
	TargetLatencyMax   time.Duration // round trip to Redis above which reconciliations pause
	BacklogMax         int           // pending events from one source to one target above which their reconciliations pause
	KeysPerSecond      int           // that all reconciliations of the leader together may read; 0: as many as the load allows
	RemovalsPerSecond  int           // rows whose keys the cluster's own reconciliations may remove, all together; 0: no limit
	ThrottleEvery      time.Duration // interval between checks of the load
	SamplesPerSecond   int           // events whose keys are checked later, see Agreement; 0: none
	RelayWait          time.Duration // longest wait for the relay of an outbox table to report that it has nothing about a row; then the row gets no verdict
	RetryMin           time.Duration // first wait after a failure; each further one is twice as long
	RetryMax           time.Duration
	// Patience is for a reconciliation that a person waits for. It fails if a server refuses its account, or does not
	// answer for this time. With 0 it waits until the problem is solved.
	Patience time.Duration

	SpotRowsPerSecond int           // rows of each source that spot checks compare; 0: there are no spot checks
	SpotConfirm       time.Duration // how long a difference must last before a spot check counts it

	// AboveUsualLatency makes TargetLatencyMax count from the usual latency of each target, so that distance is not taken for load.
	AboveUsualLatency bool
}

// Default returns the limits for production. It has no spot checks, which only a node turns on.
func Default() Config {
	return Config{
		ReconciliationsMax: 2,
		ChunkRowsStart:     1_000,
		ChunkRowsMax:       mysql.ChunkRowsMax,
		ChunkTime:          300 * time.Millisecond,
		CheckpointEvery:    time.Second,
		PartKeys:           50_000,
		OpenMax:            20_000,
		ThreadsRunningMax:  25,
		TargetLatencyMax:   20 * time.Millisecond,
		BacklogMax:         50_000,
		RemovalsPerSecond:  1_000,
		ThrottleEvery:      500 * time.Millisecond,
		SamplesPerSecond:   20,
		RelayWait:          5 * time.Second,
		RetryMin:           100 * time.Millisecond,
		RetryMax:           10 * time.Second,
		SpotConfirm:        2 * time.Second,
	}
}

// Validate returns an error, which wraps [ErrConfig], for limits that contradict each other.
func (c Config) Validate() error {
	switch {
	case c.ReconciliationsMax < 1 || c.ReconciliationsMax > fsm.ReconciliationsRunningMax:
		return fmt.Errorf("%w: %d reconciliations at once, 1 to %d allowed", ErrConfig, c.ReconciliationsMax, fsm.ReconciliationsRunningMax)
	case c.ChunkRowsMax < 1 || c.ChunkRowsMax > mysql.ChunkRowsMax:
		return fmt.Errorf("%w: chunks of %d rows, 1 to %d allowed", ErrConfig, c.ChunkRowsMax, mysql.ChunkRowsMax)
	case c.ChunkRowsStart < 1 || c.ChunkRowsStart > c.ChunkRowsMax:
		return fmt.Errorf("%w: first chunk of %d rows, 1 to %d allowed", ErrConfig, c.ChunkRowsStart, c.ChunkRowsMax)
	case c.ChunkTime <= 0 || c.CheckpointEvery <= 0:
		return fmt.Errorf("%w: chunk time %v, checkpoint every %v: both must be positive", ErrConfig, c.ChunkTime, c.CheckpointEvery)
	case c.PartKeys < 1 || c.PartKeys > partKeysMax:
		return fmt.Errorf("%w: %d keys at a time, 1 to %d allowed", ErrConfig, c.PartKeys, partKeysMax)
	case c.OpenMax < 1:
		return fmt.Errorf("%w: %d open differences, at least 1 needed", ErrConfig, c.OpenMax)
	case c.ThreadsRunningMax < 1 || c.TargetLatencyMax <= 0 || c.BacklogMax < 1:
		return fmt.Errorf("%w: %d threads running, %v of latency and %d events of backlog, all must be positive", ErrConfig, c.ThreadsRunningMax, c.TargetLatencyMax, c.BacklogMax)
	case c.KeysPerSecond < 0 || c.KeysPerSecond > perSecondMax:
		return fmt.Errorf("%w: %d keys a second, 0 (no limit) to %d allowed", ErrConfig, c.KeysPerSecond, perSecondMax)
	case c.RemovalsPerSecond < 0 || c.RemovalsPerSecond > perSecondMax:
		return fmt.Errorf("%w: %d removals a second, 0 (no limit) to %d allowed", ErrConfig, c.RemovalsPerSecond, perSecondMax)
	case c.SamplesPerSecond < 0 || c.SamplesPerSecond > samplesMax:
		return fmt.Errorf("%w: %d samples a second, 0 to %d allowed", ErrConfig, c.SamplesPerSecond, samplesMax)
	case c.SpotRowsPerSecond < 0 || c.SpotRowsPerSecond > spotRowsPerSecondMax || c.SpotConfirm < 0:
		return fmt.Errorf("%w: %d rows a second for spot checks, 0 (none) to %d allowed", ErrConfig, c.SpotRowsPerSecond, spotRowsPerSecondMax)
	case c.ThrottleEvery <= 0:
		return fmt.Errorf("%w: the load is looked at every %v, it must be positive", ErrConfig, c.ThrottleEvery)
	case c.RelayWait <= 0:
		return fmt.Errorf("%w: %v to wait for a relay, it must be positive", ErrConfig, c.RelayWait)
	case c.RetryMin <= 0 || c.RetryMax < c.RetryMin:
		return fmt.Errorf("%w: retry after %v up to %v", ErrConfig, c.RetryMin, c.RetryMax)
	}
	return nil
}
