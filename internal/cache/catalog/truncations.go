package catalog

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// No trigger and no outbox row reports a TRUNCATE, so a barrier of such a cache needs a look for one that began after its own moment.
// Only InnoDB's ids show which table was truncated. Reading them goes through all tables of the server, and MySQL waits for each that DDL
// has locked. So a look asks for the server's count of TRUNCATE statements, and reads the ids only if that has changed. The server counts
// a statement when it begins, so a count stands for the ids only if no TRUNCATE was running when they were read. Most of these statements
// concern other tables, so the ids are not read either while MySQL lists the same files for all tables that matter.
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

// baseline describes a server at a time since which no table of its caches was truncated unseen. Its parts may be empty.
type baseline struct {
	count string
	files mysql.Storage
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
	var known baseline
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
		known, err = c.lookForTruncations(ctx, source, known)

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

// lookForTruncations reads the ids unless the server still fits the known baseline, and returns the next one. No baseline outlasts an
// error, because a server that was restarted counts from zero.
func (c *TableChecks) lookForTruncations(ctx context.Context, source string, known baseline) (baseline, error) {
	outbox := c.outboxes[source]
	count, err := outbox.Truncations(ctx)
	if err != nil {
		return baseline{}, err
	}
	if count != "" && count == known.count {
		return known, nil
	}

	isRunning, waiting, err := outbox.Truncating(ctx)
	if err != nil {
		return baseline{}, err
	}

	// If all further statements still wait for their locks, as behind a backup, no table has changed, and a reading would wait too.
	// The second count shows that none of them has begun after the first.
	if before, err := strconv.Atoi(known.count); err == nil && count == strconv.Itoa(before+waiting) {
		if again, err := outbox.Truncations(ctx); err == nil && again == count {
			return known, nil
		}
	}

	// The caches are listed last, so that the files of no new cache enter the baseline without a comparison.
	files, err := outbox.Tablespaces(ctx)
	specs := c.specsWithoutBinlog(source)
	if err != nil || !haveSameFiles(specs, known.files, files) { // the reading of the ids explains a missing privilege
		if err := c.readIDs(ctx, source, specs); err != nil {
			return baseline{}, err
		}
	}

	if isRunning {
		count = ""
	}
	return baseline{count, files}, nil
}

// specsWithoutBinlog returns the caches of a source that do not follow the binary log, by their names.
func (c *TableChecks) specsWithoutBinlog(source string) map[string]mapping.Spec {
	var records []fsm.Mapping
	c.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Source == source && !m.Sharded() {
				records = append(records, m)
			}
			return true
		})
	})

	specs := map[string]mapping.Spec{}
	for _, record := range records {
		if spec := mapping.SpecOf(record.Spec); spec.Way != mapping.WayBinlog {
			specs[record.Name] = spec
		}
	}
	return specs
}

// haveSameFiles reports whether the outbox table and all tables of some caches have files of their own, and still the same ones.
func haveSameFiles(specs map[string]mapping.Spec, before, now mysql.Storage) bool {
	tables := []string{outboxTable}
	for _, spec := range specs {
		tables = append(tables, spec.Tables()...)
	}

	mayDiffer := func(table string) bool {
		id := now.Of(table)
		return id == "" || id != before.Of(table)
	}
	return before.Server == now.Server && !slices.ContainsFunc(tables, mayDiffer)
}

// readIDs notes the ids of some caches, and has those checked whose ids have changed.
func (c *TableChecks) readIDs(ctx context.Context, source string, specs map[string]mapping.Spec) error {
	storage, err := c.storageOf(ctx, source, time.Now())
	if err != nil {
		return err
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
