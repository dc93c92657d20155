package catalog

import (
	"context"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// No trigger and no outbox row reports a TRUNCATE, so a barrier of such a cache needs a look for one that began after its own moment.
// Only InnoDB's ids show which table was truncated. Reading them goes through all tables of the server, and MySQL waits for each that DDL
// has locked. So a look asks for the server's count of TRUNCATE statements, and reads the ids only if that has changed. The server counts
// a statement when it begins, so a count stands for the ids only if no TRUNCATE was running when they were read. Most of these statements
// concern other tables, so the last reading serves again if MySQL can show without a lock that it is current.
//
// A look logs nothing. A cache with other ids than at its last check counts as unchecked, which holds up its barriers until the next one.

const truncationLookRetry = 100 * time.Millisecond

// truncations has the results of the looks at one source.
type truncations struct {
	asked chan struct{}
	begun time.Time // of the last look, unless that has failed
	last  health.Truncations

	ids    map[string]origin // by mapping
	readAt time.Time         // when the reading of the ids ended
}

// outdates reports whether a mapping's tables have got other ids since its check. t is nil for a source without an outbox account.
func (t *truncations) outdates(name string, seen sighting) bool {
	if t == nil || seen.Checked.After(t.readAt) {
		return false
	}
	ids, isListed := t.ids[name]
	return isListed && ids != seen.ids
}

// LookForTruncations has a look at a source begin after a moment. [TableChecks.Way] has the result. All callers share the next look.
// It may be called within Log.View.
func (c *TableChecks) LookForTruncations(source string, after time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.truncations[source]; t != nil && t.begun.Before(after) {
		leader.Wake(t.asked)
	}
}

// serveTruncationLooks makes the looks at one source that are asked for, until ctx ends.
func (c *TableChecks) serveTruncationLooks(ctx context.Context, source string) {
	t := c.truncations[source]
	var count string
	for {
		select {
		case <-t.asked:
		case <-ctx.Done():
			return
		}

		c.mu.Lock()
		began := time.Now()
		t.begun = began
		c.mu.Unlock()

		var err error
		count, err = c.lookForTruncations(ctx, source, count)

		c.mu.Lock()
		if err == nil {
			t.last = health.Truncations{SeenAsOf: began}
		} else {
			t.begun = time.Time{}
			t.last.Failure = PublicReason(err)
		}
		c.mu.Unlock()
		leader.Wake(c.Progress)

		if err != nil {
			_ = pause.For(ctx, truncationLookRetry) // the select looks at ctx
		}
	}
}

// lookForTruncations reads the ids unless the server still has a known count. It returns the count for which the ids stand, or "". No
// count outlasts an error, because a server that was restarted counts from zero.
func (c *TableChecks) lookForTruncations(ctx context.Context, source, knownCount string) (count string, err error) {
	outbox := c.outboxes[source]
	if count, err = outbox.Truncations(ctx); err != nil {
		return "", err
	}
	if count != "" && count == knownCount {
		return count, nil
	}

	isRunning, waiting, err := outbox.Truncating(ctx)
	if err != nil {
		return "", err
	}

	// If all further statements still wait for their locks, as behind a backup, no table has changed, and a reading would wait too.
	// The second count shows that none of them has begun after the first.
	if known, err := strconv.Atoi(knownCount); err == nil && count == strconv.Itoa(known+waiting) {
		if again, err := outbox.Truncations(ctx); err == nil && again == count {
			return knownCount, nil
		}
	}

	if err := c.readIDs(ctx, source); err != nil || isRunning {
		return "", err
	}
	return count, nil
}

// readIDs notes the ids of each cache of a source that does not follow the binary log, and has those checked whose ids have changed.
func (c *TableChecks) readIDs(ctx context.Context, source string) (err error) {
	var records []fsm.Mapping
	c.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Source == source && !m.Sharded() {
				records = append(records, m)
			}
			return true
		})
	})

	specs, tables := map[string]mapping.Spec{}, []string{outboxTable}
	for _, record := range records {
		if spec := mapping.SpecOf(record.Spec); spec.Way != mapping.WayBinlog {
			specs[record.Name] = spec
			tables = append(tables, spec.Tables()...)
		}
	}

	c.mu.Lock()
	storage := c.storage[source].Storage
	c.mu.Unlock()
	if !c.outboxes[source].IsCurrent(ctx, storage, tables) {
		if storage, err = c.storageOf(ctx, source, time.Now()); err != nil {
			return err
		}
	}

	ids := map[string]origin{}
	for name, spec := range specs {
		ids[name] = originOf(storage, spec)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.truncations[source]
	t.ids, t.readAt = ids, time.Now()
	c.Nudge()
	return nil
}
