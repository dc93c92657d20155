package reaper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// cleaner has one goroutine for each running cleanup. Its fields belong to the goroutine of run.
type cleaner struct {
	task   *Task
	group  *errgroup.Group
	ended  chan uint64
	active map[uint64]context.CancelFunc
	judged uint64 // id of the newest cleanup that spare has dealt with
}

func newCleaner(t *Task, group *errgroup.Group) *cleaner {
	return &cleaner{task: t, group: group, ended: make(chan uint64), active: map[uint64]context.CancelFunc{}}
}

func (c *cleaner) run(ctx context.Context) error {
	wake, stop := c.task.Log.Watch("cleanups", "")
	defer stop()
	for {
		var again <-chan time.Time
		if err := c.spare(ctx); err != nil {
			again = time.After(c.task.config.RetryMin)
		}
		c.adjust(ctx)
		retry := c.endRemovals(ctx)
		if retry {
			again = time.After(c.task.config.RetryMin)
		}
		select {
		case <-again:
		case <-ctx.Done():
			return nil
		case <-wake:
		case id := <-c.ended:
			c.active[id]()
			delete(c.active, id)
		}
	}
}

// spare cancels the new cleanups of services that may not be gone: an instance that is merely lost serves on.
func (c *cleaner) spare(ctx context.Context) error {
	var cancels []fsm.CancelCleanup
	newest := c.judged
	c.task.Log.View(func(s *fsm.State) {
		s.Cleanups(c.judged+1, func(x fsm.Cleanup) bool {
			newest = x.ID
			if x.Service == "" || x.State != fsm.CleanupWaiting && x.State != fsm.CleanupRunning {
				return true
			}
			if v, lost := s.LostUser(x); lost {
				cancels = append(cancels, fsm.CancelCleanup{ID: x.ID, WallMs: uint64(time.Now().UnixMilli()),
					Reason: fmt.Sprintf("instance %s/%s was lost and may still serve; if it is gone, remove the keys with `quiesce cleanup new`", v.Service, v.Name)})
			}
			return true
		})
	})
	for _, cancel := range cancels {
		if _, err := c.task.propose(ctx, cancel); err != nil {
			return err
		}
		c.task.Logger.Warn("a cleanup was cancelled", "cleanup", cancel.ID, "reason", cancel.Reason)
	}
	c.judged = newest
	return nil
}

// adjust stops cleanups that are no longer running in the state, and starts new ones. A cleanup that is being stopped
// keeps its slot until it has ended.
func (c *cleaner) adjust(ctx context.Context) {
	running := c.task.runningCleanups()
	for id, cancel := range c.active {
		if _, still := running[id]; !still {
			cancel()
		}
	}
	for _, id := range slices.Sorted(maps.Keys(running)) {
		if id <= c.judged && c.active[id] == nil && len(c.active) < c.task.config.CleanupsMax {
			c.start(ctx, running[id])
		}
	}
}

func (c *cleaner) start(ctx context.Context, record fsm.Cleanup) {
	own, cancel := context.WithCancel(ctx)
	c.active[record.ID] = cancel
	c.group.Go(func() error {
		defer cancel()
		newCleanup(c.task, record).run(own)
		select {
		case c.ended <- record.ID:
		case <-ctx.Done():
		}
		return nil
	})
}

func (t *Task) runningCleanups() map[uint64]fsm.Cleanup {
	running := map[uint64]fsm.Cleanup{}
	t.Log.View(func(s *fsm.State) {
		s.Cleanups(0, func(c fsm.Cleanup) bool {
			if c.State == fsm.CleanupRunning {
				running[c.ID] = c
			}
			return true
		})
	})
	return running
}

// errOver means that the cleanup is no longer running in the state.
var errOver = errors.New("the cleanup is over")

// errNoTarget means that this node's configuration does not have the target.
var errNoTarget = errors.New("this node's configuration names no such target")

// errClaimsUnread means that a new leader does not know yet which keys belong to other clusters.
var errClaimsUnread = errors.New("the claims of other clusters have not been read")

// cleanup is one running cleanup.
type cleanup struct {
	task   *Task
	logger *slog.Logger
	at     fsm.Cleanup // the record, with progress that is not logged yet
	life   string      // Life of the target for which the cursor is valid; empty if an earlier leader logged the cursor
	began  time.Time   // when the present series of failures began
	failed int

	compiled mapping.Cache
	former   []fsm.FormerKeys // that it removes
	fields   []string         // if there are any, only these are removed from hashes
}

func newCleanup(t *Task, record fsm.Cleanup) *cleanup {
	c := &cleanup{task: t, at: record, logger: t.Logger.With("cleanup", record.ID, "target", record.Target)}
	t.Log.View(func(s *fsm.State) { c.former = formerKeysOf(s, record) })
	return c
}

// run works on the cleanup until it has ended or ctx ends.
func (c *cleanup) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.attempt(ctx)
		switch {
		case err == nil:
			c.logger.Info("cleanup done", "scanned", c.at.Scanned, "matched", c.at.Matched, "removed", c.at.Removed, "dry_run", c.at.DryRun)
			return
		case errors.Is(err, errOver) || ctx.Err() != nil:
			return
		case c.hopeless(err):
			if c.fail(ctx, err) {
				return
			}
		}
		c.wait(ctx, err)
	}
}

func (c *cleanup) wait(ctx context.Context, err error) {
	if c.failed++; c.failed == 1 {
		c.began = time.Now()
		c.logger.Warn("the cleanup failed, retrying", "error", err)
	}
	timer := time.NewTimer(c.task.config.backoff(c.failed))
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// hopeless reports whether the cleanup must fail, because an error of the target has lasted too long or cannot pass by
// itself.
func (c *cleanup) hopeless(err error) bool {
	return errors.Is(err, errTarget) && (errors.Is(err, rediscache.ErrDenied) || errors.Is(err, errNoMapping) || errors.Is(err, errTemplate) ||
		c.failed > 0 && time.Since(c.began) > c.task.config.CleanupRetry)
}

// errTarget marks errors of the target, in contrast to those of the log.
var errTarget = errors.New("target")

func (c *cleanup) fail(ctx context.Context, err error) bool {
	why := "the target failed"
	for _, class := range []error{errNoTarget, errClaimsUnread, errNoMapping, errTemplate, rediscache.ErrUnreachable, rediscache.ErrDenied, rediscache.ErrNotPrimary, rediscache.ErrSnooze} {
		if errors.Is(err, class) {
			why = class.Error()
		}
	}
	c.logger.Warn("cleanup failed", "error", err)
	return c.checkpoint(ctx, func(p *fsm.CheckpointCleanup) { p.Failed = why }) == nil
}

// attempt works until the cleanup has ended or an error occurs. After an error, keys that were removed since the last
// checkpoint are missing in the count.
func (c *cleanup) attempt(ctx context.Context) error {
	target := c.task.Targets[c.at.Target]
	if target == nil {
		return fmt.Errorf("%w: %w", errTarget, errNoTarget)
	}
	sweep, err := target.BeginSweep(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errTarget, err)
	}
	defer sweep.Close()
	if !c.task.HasReadClaims(c.at.Target) {
		return fmt.Errorf("%w: %w", errTarget, errClaimsUnread)
	}
	if err := c.stopKeeping(ctx); err != nil {
		return err
	}
	c.enter(sweep.Identity())
	for {
		// Logged before each batch, so that nothing more is removed if this node was deposed or an instance was
		// registered.
		if err := c.checkpoint(ctx, func(p *fsm.CheckpointCleanup) { p.Done = c.at.Pattern == len(c.at.Patterns) }); err != nil {
			return err
		}
		if c.at.Pattern == len(c.at.Patterns) {
			return nil
		}
		if err := c.batch(ctx, sweep); err != nil {
			return fmt.Errorf("%w: %w", errTarget, err)
		}
		c.failed = 0
	}
}

// enter starts the scan of a pattern again if the server may have restarted since the cursor was stored, because then
// its keys are in another order.
func (c *cleanup) enter(server rediscache.Identity) {
	same := c.life == server.Life
	if c.life == "" {
		same = server.Uptime > millis(c.task.Log.Now(), c.at.CreatedAt)+c.task.config.OutageMax
	}
	if !same {
		c.at.Cursor = 0
	}
	c.life = server.Life
}

func (c *cleanup) batch(ctx context.Context, sweep Sweep) error {
	part, err := sweep.Scan(ctx, c.at.Patterns[c.at.Pattern], c.at.Cursor)
	if err != nil {
		return err
	}
	if part.Keys, err = sweep.SpareGuards(ctx, part.Keys); err != nil {
		return err
	}
	if part.Keys, err = c.removable(ctx, sweep, part.Keys); err != nil {
		return err
	}
	if !c.at.DryRun {
		removed, err := c.remove(ctx, sweep, part.Keys)
		if err != nil {
			return err
		}
		c.at.Removed += removed
	}
	c.at.Scanned += part.Looked
	c.at.Matched += uint64(len(part.Keys))
	c.sample(part.Keys)
	if c.at.Cursor = part.Cursor; part.Cursor == 0 {
		c.at.Pattern++
	}
	return nil
}

func (c *cleanup) sample(keys []string) {
	samples := append([]string(nil), c.at.Samples...) // a copy, because the log has the present list
	for _, key := range keys[:min(len(keys), fsm.CleanupSamplesMax-min(len(samples), fsm.CleanupSamplesMax))] {
		samples = append(samples, text.Clip(key, fsm.SampleBytesMax))
	}
	c.at.Samples = samples
}

func (c *cleanup) checkpoint(ctx context.Context, change func(*fsm.CheckpointCleanup)) error {
	p := fsm.CheckpointCleanup{ID: c.at.ID, Pattern: c.at.Pattern, Cursor: c.at.Cursor, Scanned: c.at.Scanned, Matched: c.at.Matched,
		Removed: c.at.Removed, Spared: c.at.Spared, Samples: c.at.Samples}
	change(&p)
	if p.Done {
		p.Emptied = c.emptied()
	}
	results, err := c.task.propose(ctx, p)
	switch {
	case err != nil:
		return fmt.Errorf("checkpoint: %w", err)
	case results[0].Code == fsm.CodeCleanupEnded || results[0].Code == fsm.CodeCleanupNotFound:
		return errOver
	case results[0].Refused():
		return fmt.Errorf("checkpoint refused: %s: %s", results[0].Code, results[0].Detail)
	}
	return nil
}
