package capture

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Most parents have few children. The session looks those up at once, and treats them as changed rows of the same batch. Any other
// parent is logged as a fan-out, together with the position. A goroutine of the session then reads its children page by page, so
// that no other change waits for them, and the next leader goes on where this one has stopped.

const (
	parentsPerLookup = 500
	childrenPerPage  = 1_000

	// All changes of the source wait while the session looks children up itself.
	lookupsWithin = 100 * time.Millisecond
	// lookupsRest is how long it leaves them to the fan-outs after a failure, as when a table is locked.
	lookupsRest = time.Second

	// backlogPoll is the time between two looks at a mapping whose events are not delivered yet.
	backlogPoll = 5 * time.Millisecond

	// fanOutsStalledAfter is how long the session waits for room while no fan-out ends.
	fanOutsStalledAfter = 5 * time.Second
	causeFanOutsStalled = "more parents have changed than Quiesce can remember, and their children are delivered too slowly"
)

// family has changed parents of one kind.
type family struct {
	mapping string
	of      *mapping.List
	keys    []binlog.Key
	values  [][]string
}

// lookUpChildren returns the rows of a visible batch, with the children of its parents as far as those are few and quickly found. It
// also returns the other parents.
func (s *session) lookUpChildren(ctx context.Context, keys []binlog.Key) (rows, later []binlog.Key) {
	rows, parents := splitParents(keys)
	s.countOwnRows(rows)
	if len(parents) == 0 {
		return rows, nil
	}

	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.task.lookupsWithin, lookupsWithin))
	defer cancel()
	capacity := min(childrenPerPage, fsm.EventsBatchMax-len(rows))
	for _, f := range s.familiesOf(parents) {
		if capacity <= 0 || time.Now().Before(s.lookupsAfter) {
			later = append(later, f.keys...)
			continue
		}

		query := mysql.ChildQuery{Of: f.of, Parents: f.values, Limit: capacity + 1}
		children, err := s.server.Children(ctx, f.mapping, s.rules[f.mapping], query)
		switch {
		case err != nil: // the fan-out reports it
			s.lookupsAfter = time.Now().Add(lookupsRest)
			later = append(later, f.keys...)
		case children.Cursor != nil:
			// The batch could take only some of the children. The others would stay stale, so all these parents become fan-outs.
			capacity = 0
			later = append(later, f.keys...)
		default:
			capacity -= len(children.Keys)
			s.task.Work.NoteRows(f.mapping, s.rules[f.mapping].Revision(), f.of.Spec().Table, len(children.Keys))
			rows = append(rows, children.Keys...)
		}
	}
	return rows, later
}

// countOwnRows counts the changed rows of the mappings that have parents.
func (s *session) countOwnRows(rows []binlog.Key) {
	for len(rows) > 0 {
		name, run := rows[0].Mapping, 1
		for run < len(rows) && rows[run].Mapping == name {
			run++
		}
		if rule := s.rules[name]; rule != nil && len(rule.Parents()) > 0 {
			s.task.Work.NoteRows(name, rule.Revision(), "", run)
		}
		rows = rows[run:]
	}
}

// lacksRoomFor leaves the rest of a bulk change in the binary log until the state can hold some further parents. It returns true if the
// fan-outs have stalled, because the changes of all other tables wait too.
func (s *session) lacksRoomFor(ctx context.Context, parents int) bool {
	for {
		var room int
		s.task.Log.View(func(state *fsm.State) { room = state.FanOutRoom() })
		if room >= parents || room > s.fanOutRoom.last || s.fanOutRoom.grewAt.IsZero() {
			s.fanOutRoom.grewAt = time.Now()
		}
		s.fanOutRoom.last = room

		if room >= parents || pause.For(ctx, backlogPoll) != nil { // an ended session logs nothing
			return false
		}
		if time.Since(s.fanOutRoom.grewAt) > fanOutsStalledAfter {
			return true
		}
	}
}

// replaceParents adds needs for the mappings of some parents. A parent's change removes no row of its children.
func replaceParents(needs map[string]fsm.Harm, parents []binlog.Key) map[string]fsm.Harm {
	all := map[string]fsm.Harm{}
	maps.Copy(all, needs)
	for _, parent := range parents {
		all[parent.Mapping] = all[parent.Mapping].Add(fsm.CauseDescribed.With(causeFanOutsStalled).Does(fsm.OfUpdates))
	}
	return all
}

// familiesOf groups parents for their lookups. It leaves out those of an earlier revision, which a prepared transaction may have:
// that makes their mapping need a reconciliation anyway.
func (s *session) familiesOf(parents []binlog.Key) (families []*family) {
	seen := map[binlog.Key]bool{}
	open := map[*mapping.List]*family{}
	for _, key := range parents {
		rule := s.rules[key.Mapping]
		if rule == nil {
			continue
		}
		of, values := rule.ParentOf(key.Key)
		if of == nil {
			continue
		}

		if key.Changed != "" {
			s.task.Work.NoteUpdate(key.Mapping, rule.Revision(), of.Spec().Table, key.Changed)
		}
		if key.Changed = ""; seen[key] {
			continue
		}
		seen[key] = true

		if open[of] == nil || len(open[of].keys) == parentsPerLookup {
			open[of] = &family{mapping: key.Mapping, of: of}
			families = append(families, open[of])
		}
		open[of].keys = append(open[of].keys, key)
		open[of].values = append(open[of].values, values)
	}
	return families
}

func isParent(key binlog.Key) bool { return mapping.IsParentKey(key.Key) }

// splitParents returns the keys of rows, and those of parents.
func splitParents(all []binlog.Key) (rows, parents []binlog.Key) {
	if !slices.ContainsFunc(all, isParent) {
		return all, nil
	}

	for _, key := range all {
		if isParent(key) {
			parents = append(parents, key)
		} else {
			rows = append(rows, key)
		}
	}
	return rows, parents
}

// fanOutWorker works off the fan-outs of one mapping. It belongs to the goroutine of [session.fanOut].
type fanOutWorker struct {
	*reader
	name string
	rule *mapping.Mapping

	together   int           // how many parents are expected to have no more children than fit into a page
	last       string        // the parent that has had the last page, so that each gets its turn
	retryAt    time.Time     // after a failure
	retryAfter time.Duration // grows with each failure of a series
}

// fanOut works off the fan-outs of the session's mappings until ctx ends. It runs beside the session, and only uses fields that
// never change.
func (s *session) fanOut(ctx context.Context) {
	var workers []*fanOutWorker
	for _, name := range slices.Sorted(maps.Keys(s.rules)) {
		if len(s.rules[name].Parents()) > 0 {
			workers = append(workers, &fanOutWorker{reader: s.reader, name: name, rule: s.rules[name],
				together: parentsPerLookup})
		}
	}
	if len(workers) == 0 {
		return
	}

	changed, stop := s.task.Log.Watch("fan_outs", "")
	defer stop()
	for ctx.Err() == nil {
		var worked, waits bool
		for _, f := range workers {
			advanced, remains := f.step(ctx)
			worked = worked || advanced
			waits = waits || remains
		}

		switch {
		case worked:
		case waits:
			_ = pause.For(ctx, backlogPoll) // the loop looks at ctx
		default:
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// step delivers or logs one page of children, unless the mapping still has as many events. remains reports whether it has fan-outs.
func (f *fanOutWorker) step(ctx context.Context) (advanced, remains bool) {
	due, backlog := f.due()
	if len(due) == 0 || backlog >= childrenPerPage || time.Now().Before(f.retryAt) {
		return false, len(due) > 0
	}

	err := f.advance(ctx, due)
	if ctx.Err() == nil {
		f.report(err)
	}
	return err == nil, true
}

// due returns the fan-outs whose turn it is, and the number of the mapping's pending events.
func (f *fanOutWorker) due() (due []fsm.FanOut, backlog int) {
	f.task.Log.View(func(state *fsm.State) {
		backlog = state.Pending(f.name)
		most := parentsPerLookup
		if backlog >= childrenPerPage {
			most = 1
		}

		take := func(x fsm.FanOut) bool {
			due = append(due, x)
			return len(due) < most
		}
		state.FanOuts(f.name, f.last, take)
		if len(due) == 0 {
			state.FanOuts(f.name, "", take)
		}
	})
	return due, backlog
}

// advance fills one page from some fan-outs, delivers what it can without events, and logs the rest with the progress.
func (f *fanOutWorker) advance(ctx context.Context, due []fsm.FanOut) error {
	c := fsm.AdvanceFanOuts{Mapping: f.name, Revision: f.rule.Revision()}
	for len(due) > 0 && len(c.Events) < childrenPerPage {
		f.last = due[0].Parent // a parent whose lookup fails must not keep the others from their turn
		pages, rows, err := f.read(ctx, due, childrenPerPage-len(c.Events))
		if _, isInvalid := errors.AsType[*mapping.KeyError](err); isInvalid || errors.Is(err, mysql.ErrNoIndex) {
			// No retry would find these children, so their keys would stay stale without a reconciliation.
			c.Need = fsm.CauseDescribed.With("a parent has changed, and " + err.Error())
			break
		}
		if err != nil {
			return err
		}

		if of, _ := f.rule.ParentOf(due[0].Parent); of != nil {
			f.task.Work.NoteRows(f.name, f.rule.Revision(), of.Spec().Table, len(rows))
		}
		c.Pages = append(c.Pages, pages...)
		c.Events = append(c.Events, rows...)
		due = due[len(pages):]
		last := pages[len(pages)-1]
		f.last = last.Parent
		if last.To != "" || len(pages) > 1 { // the next lookup of several parents needs a whole page
			break
		}
	}

	// Deliver before the cursor is logged. In the other order, a leader that dies in between would leave this page of children stale.
	if len(c.Events) > 0 {
		c.Events = f.task.Deliver(ctx, c.Events, 0)
	}

	c.LongKeys, c.VeryLongKeys = fsm.HasLongKeys(c.Events), fsm.HasVeryLongKeys(c.Events)
	result, err := f.propose(ctx, c)
	if err == nil && result.Refused() {
		return fmt.Errorf("%w: %s", errNotLogged, result.Detail)
	}
	return err
}

// read returns all children of as many of the first fan-outs as fit into a page, or else the next children of the first one.
func (f *fanOutWorker) read(ctx context.Context, due []fsm.FanOut, limit int) ([]fsm.FanOutPage, []fsm.RowRef, error) {
	for {
		query, pages := f.lookupOf(due[:min(len(due), f.together)])
		if len(pages) < 2 {
			page, rows, err := f.readPage(ctx, due[0], limit)
			f.noteFill(len(rows), page.From != "")
			return []fsm.FanOutPage{page}, rows, err
		}

		query.Limit = limit + 1
		children, err := f.server.Children(ctx, f.name, f.rule, query)
		if err == nil && children.Cursor != nil {
			f.together = len(pages) / 2
			continue
		}

		if err != nil { // fewer parents may take less time
			f.together = len(pages) / 2
			return nil, nil, err
		}

		f.noteFill(len(children.Keys), false)
		return pages, rowsOf(children.Keys), nil
	}
}

// lookupOf returns a query for the first fan-outs that are of one kind and have not begun their pass, and the pages that end them.
func (f *fanOutWorker) lookupOf(due []fsm.FanOut) (query mysql.ChildQuery, pages []fsm.FanOutPage) {
	for _, x := range due {
		of, values := f.rule.ParentOf(x.Parent)
		isOtherKind := query.Of != nil && of != query.Of
		if of == nil || isOtherKind || x.Cursor != "" {
			break
		}

		query.Of = of
		query.Parents = append(query.Parents, values)
		pages = append(pages, fsm.FanOutPage{Parent: x.Parent, Token: x.Token})
	}
	return query, pages
}

// noteFill lets the next lookup have more parents if twice the children of this one would fit into a page.
func (f *fanOutWorker) noteFill(children int, isRest bool) {
	if !isRest && children <= childrenPerPage/2 {
		f.together = min(2*f.together, parentsPerLookup)
	}
}

// readPage returns the next children of a parent.
func (f *fanOutWorker) readPage(ctx context.Context, x fsm.FanOut, limit int) (page fsm.FanOutPage, rows []fsm.RowRef, err error) {
	of, values := f.rule.ParentOf(x.Parent)
	if of == nil {
		return page, nil, &mapping.KeyError{Part: -1, Reason: "names no parent of the cache"}
	}

	query := mysql.ChildQuery{Of: of, Parents: [][]string{values}, Limit: limit, Paged: true}
	_ = json.Unmarshal([]byte(x.Cursor), &query.After) // without a cursor, the pass begins
	children, err := f.server.Children(ctx, f.name, f.rule, query)

	page = fsm.FanOutPage{Parent: x.Parent, Token: x.Token, From: x.Cursor}
	if children.Cursor != nil {
		cursor, _ := json.Marshal(children.Cursor) // it has only texts
		page.To = string(cursor)
	}
	return page, rowsOf(children.Keys), err
}

func rowsOf(keys []binlog.Key) (rows []fsm.RowRef) {
	for _, key := range keys {
		rows = append(rows, fsm.RowRef{Mapping: key.Mapping, PK: key.Key})
	}
	return rows
}

// report puts the next step off after a failure, and logs the first one of a series.
func (f *fanOutWorker) report(err error) {
	if err == nil || errors.Is(err, mysql.ErrDenied) || errors.Is(err, mysql.ErrUnreachable) {
		f.task.Incidents.Note(incident.Attempt{Kind: fsm.ServerSource, Server: f.reader.name, Activity: incident.ReadingRows, Cache: f.name}, err)
	}
	if err == nil {
		f.retryAfter = 0
		return
	}

	if f.retryAfter == 0 {
		f.logger.Warn("cannot update the rows that refer to a changed parent row; retrying", "mapping", f.name, "error", err)
	}

	f.retryAfter = min(max(2*f.retryAfter, f.task.config.RetryMin), f.task.config.RetryMax)
	f.retryAt = time.Now().Add(f.retryAfter)
}
