package catalog

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// No trigger and no outbox row reports a TRUNCATE, a dropped partition, a swapped table or a dropped trigger. So a barrier of such a cache
// needs a look for DDL that began after its own moment. Only InnoDB's ids show which table has changed. Reading them goes through all tables
// of the server, and MySQL waits for each that DDL has locked. So a look asks for the server's counts of statements, and reads the ids, or
// lists the triggers, only if another statement of that kind may have ended. Most of these statements concern other tables, so the last
// reading of the ids serves again for each table of which the server can show without a lock that it has not changed.
//
// A look logs nothing. A cache with other ids or triggers than at its last check counts as unchecked, which holds up its barriers until the
// next one.

const (
	ddlLookRetry = 100 * time.Millisecond

	// sameStartWithin is how much two calculations of a server's start differ at most, unless it was restarted or replaced.
	sameStartWithin = 2 * time.Second
)

// ddlLooks has the results of the looks at one source.
type ddlLooks struct {
	asked chan struct{}
	begun time.Time // of the last look, unless that has failed
	last  observe.DDLLook

	ids       map[string]origin // by mapping
	idsReadAt time.Time         // when their reading ended

	triggers       map[string]bool // see mysql.OutboxSource.TriggerVersions
	triggersReadAt time.Time
}

// lookMemory is what one look leaves to the next. It belongs to the goroutine that makes them.
type lookMemory struct {
	ended       mysql.DDLCount // at least so many statements had ended before the last readings
	serverStart time.Time      // from which they are counted; zero if the count is unknown

	specs map[uint64]mapping.Spec // by revision, because decoding hundreds of them takes longer than the look
}

// outdates reports whether a mapping's tables have got other ids, or it has lost a trigger, since its check. t is nil for a source without
// an outbox account.
func (t *ddlLooks) outdates(name string, seen sighting) bool {
	if t == nil || seen.ids == (origin{}) { // its check has found it unfit, and has read no ids
		return false
	}

	if ids, isListed := t.ids[name]; isListed && ids != seen.ids && !seen.Checked.After(t.idsReadAt) {
		return true
	}
	if t.triggers == nil || seen.Checked.After(t.triggersReadAt) {
		return false
	}
	for version := range strings.Lines(seen.triggers) {
		if !t.triggers[version] {
			return true
		}
	}
	return false
}

// LookForDDL has a look at a source begin after a moment. [TableChecks.Way] has the result. All callers share the next look.
// It may be called within Log.View.
func (c *TableChecks) LookForDDL(source string, after time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.ddlLooks[source]; t != nil && t.begun.Before(after) {
		leader.Wake(t.asked)
	}
}

// serveDDLLooks makes the looks at one source that are asked for, until ctx ends.
func (c *TableChecks) serveDDLLooks(ctx context.Context, source string) {
	t := c.ddlLooks[source]
	var memory lookMemory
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

		err := c.lookForDDL(ctx, source, &memory)

		c.mu.Lock()
		if err == nil {
			t.last = observe.DDLLook{SeenAsOf: began}
		} else {
			t.begun = time.Time{}
			t.last.Failure = PublicReason(err)
		}
		c.mu.Unlock()
		leader.Wake(c.Progress)

		if err != nil {
			_ = pause.For(ctx, ddlLookRetry) // the select looks at ctx
		}
	}
}

// lookForDDL reads the ids and the triggers again, unless no statement that could change them has ended since their last reading.
func (c *TableChecks) lookForDDL(ctx context.Context, source string, memory *lookMemory) error {
	outbox := c.outboxes[source]
	begun, start, err := outbox.BegunDDL(ctx)
	if err != nil {
		return err
	}
	isComparable := !start.IsZero() && start.Sub(memory.serverStart).Abs() < sameStartWithin
	if isComparable && begun == memory.ended {
		return nil
	}

	// Some statements may still be running, such as a long ALTER TABLE, or one that waits behind a backup. A count from before the list
	// of sessions gives a lower bound of those that have ended, and a count from after it an upper bound.
	possible, certain, err := outbox.RunningDDL(ctx)
	if err != nil {
		return err
	}
	endedMin, endedMax := begun.Minus(possible), begun
	if certain != (mysql.DDLCount{}) {
		again, _, err := outbox.BegunDDL(ctx)
		if err != nil {
			return err
		}
		endedMax = again.Minus(certain)
	}

	known := memory.ended
	if !isComparable || endedMax.Tables != known.Tables {
		if err := c.readIDs(ctx, source, memory); err != nil {
			return err
		}
		known.Tables = endedMin.Tables
	}
	if !isComparable || endedMax.Triggers != known.Triggers {
		if err := c.readTriggers(ctx, source); err != nil {
			return err
		}
		known.Triggers = endedMin.Triggers
	}

	memory.ended, memory.serverStart = known, start
	return nil
}

// readTriggers notes the triggers of a source, and has the caches checked that have lost one.
func (c *TableChecks) readTriggers(ctx context.Context, source string) error {
	versions, err := c.outboxes[source].TriggerVersions(ctx)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.ddlLooks[source]
	t.triggers, t.triggersReadAt = versions, time.Now()
	c.Nudge()
	return nil
}

// readIDs notes the ids of each cache of a source that does not follow the binary log, and has those checked whose ids have changed.
func (c *TableChecks) readIDs(ctx context.Context, source string, memory *lookMemory) (err error) {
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
	decoded := map[uint64]mapping.Spec{}
	for _, record := range records {
		spec, isDecoded := memory.specs[record.Revision]
		if !isDecoded {
			spec = mapping.SpecOf(record.Spec)
		}
		decoded[record.Revision] = spec

		if spec.Way != mapping.WayBinlog {
			specs[record.Name] = spec
			tables = append(tables, spec.Tables()...)
		}
	}
	memory.specs = decoded

	c.mu.Lock()
	storage := c.storage[source].Storage
	c.mu.Unlock()
	changed, isKnown := c.outboxes[source].ChangedSince(ctx, storage, tables)
	if !isKnown {
		if storage, err = c.storageOf(ctx, source, time.Now()); err != nil {
			return err
		}
	}

	// The check of a changed table's cache reads the new ids. That may wait for a lock, which must not hold up the other caches.
	hasChanged := func(table string) bool { return slices.Contains(changed, table) }
	ids := map[string]origin{}
	for name, spec := range specs {
		ids[name] = originOf(storage, spec)
		if hasChanged(outboxTable) || slices.ContainsFunc(spec.Tables(), hasChanged) {
			ids[name] = origin{} // it differs from the ids of every check
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.ddlLooks[source]
	if len(changed) > 0 || !maps.Equal(t.ids, ids) {
		c.Nudge()
	}
	t.ids, t.idsReadAt = ids, time.Now()
	return nil
}
