package binlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const lookupValuesMax = 500 // parents in one query

var (
	errCascadeTooLarge = fmt.Errorf("they are more than %d", keptRowsMax)
	errParentUnknown   = errors.New("the binary log lacks a column of a foreign key, or has it in a type that cannot be read")
)

// change is the update of a row or, if after is nil, its deletion.
type change struct{ before, after version }

// parentChanges has the changes in one event that foreign keys may carry on to other rows.
type parentChanges struct {
	all      []change
	weight   int
	unknown  error    // why all is incomplete
	updates  bool     // they are updates, not deletions
	mappings []string // that they may reach
}

// noteCascades takes a row of an event for what it means to cascades: it may be a new child, or a parent that has changed.
func (s *Stream) noteCascades(l *layout, deleted, updated bool, into *parentChanges) {
	t := l.table
	if updated && !l.changesAny(t.tracked) {
		return
	}

	var after version
	known := true
	switch {
	case updated:
		after, known = l.version(l.after)
	case !deleted:
		after, known = l.version(l.before)
	}

	// The snapshots may lack this version of the row. Unless they learn of it, a later cascade from its parent would leave its key stale.
	if t.isChild && !known {
		s.past.lose(&s.current, t)
	} else if t.isChild && !deleted {
		s.past.remember(&s.current, t.name, after)
	}

	cascades := slices.ContainsFunc(t.children, func(k *cascadingKey) bool {
		cascadesUpdate := updated && acts(k.onUpdate) && l.changesAny(k.referenced)
		return (deleted && k.deletes) || cascadesUpdate
	})
	if !cascades {
		return
	}

	into.updates = updated
	for name, c := range t.cascades {
		reached := (deleted && c.deletes) || (updated && l.changesAny(c.columns))
		if reached && !slices.Contains(into.mappings, name) {
			into.mappings = append(into.mappings, name)
		}
	}

	before, complete := l.version(l.before)
	switch into.weight += before.weight(); {
	case !known || !complete:
		into.unknown = errParentUnknown
	case into.weight > keptRowsMax:
		into.unknown = errCascadeTooLarge
	default:
		into.all = append(into.all, change{before, after})
	}
}

// cascade adds the keys of the rows that foreign keys have changed with some rows of a table. If these rows are unknown, the
// mappings that they may belong to need reconciliation.
func (s *Stream) cascade(ctx context.Context, parent *watched, changes parentChanges) {
	if len(changes.all) == 0 && changes.unknown == nil {
		return
	}

	err := changes.unknown
	if err == nil {
		err = s.followCascade(ctx, parent, changes)
	}
	s.current.urgent = true // a later stream would have no snapshot from before this transaction
	if err == nil {
		return
	}

	if changes.updates { // unknown children have new values now
		s.past.lose(&s.current, parent)
	} else {
		s.noteDeleted(parent, changes.all)
	}
	for _, name := range changes.mappings {
		why := fmt.Sprintf("the server does not log the rows that may have cascaded from a change of table %s, and %v", parent.name.table, err)
		s.found.add(name, why, fsm.OfDeletions)
	}
}

func (s *Stream) followCascade(ctx context.Context, parent *watched, changes parentChanges) error {
	// A snapshot that sees this transaction no longer has the children under their old parent, so their keys would be missed.
	from := s.past.before(&s.current)
	if from == nil {
		return errNoSnapshot
	}

	from.serve(&s.current)
	if s.head.settings.mariaDB() {
		from.limitLocks()
	}

	s.current.cascades = true
	s.current.cascaded = true
	w := walk{from: from, into: &s.found, seen: map[visit]bool{}, steps: []step{{table: parent, changes: changes.all}}, budget: keptRowsMax}
	err := w.run(ctx)
	if err != nil { // the next events must not wait for the same failure
		s.past.drop(from)
	}
	err = cmp.Or(err, w.skipped)

	// Even if some rows are unknown, each that was found is one key less about which a repair has to ask.
	for _, step := range w.steps[1:] {
		for _, c := range step.changes {
			step.table.addKeys(&s.found, c.before, false)
			if c.after != nil {
				step.table.addKeys(&s.found, c.after, true)
				// The log does not have this new version of the child, so a second cascade finds it only if it is remembered here.
				s.past.remember(&s.current, step.table.name, c.after)
			}
		}
	}
	return err
}

// addKeys adds the keys that a row has in the mappings of its table. exists reports whether the row has them from now on.
func (t *watched) addKeys(into *changes, v version, exists bool) {
	for _, m := range t.mappings {
		cells := make([]mapping.Cell, len(m.key))
		for i, c := range m.key {
			cells[i] = v[slices.Index(t.tracked, strings.ToLower(c.Name))]
		}
		if why := into.addRow(m, cells); exists || m.rule.Spec().Mode == mapping.Invalidate {
			into.noteUnkeyed(m, cells, why)
		}
	}
}

// walk finds the changes that follow from those of its first step, as InnoDB has made them. It may find more, because a
// snapshot also has rows that were deleted or moved since.
type walk struct {
	from  *snapshot
	into  *changes // gets the keys of deleted rows that no step needs, which saves most of the memory of a large cascade
	steps []step
	seen  map[visit]bool // foreign keys may form cycles

	budget  int   // for further rows; negative if there were too many
	skipped error // why the children of some foreign key are unknown, although the snapshot can be read
}

// step has changes of one table.
type step struct {
	table   *watched
	changes []change
}

type visit struct {
	table         *watched
	before, after string
}

func (w *walk) run(ctx context.Context) error {
	for i := 0; i < len(w.steps); i++ {
		parent := w.steps[i]
		for _, e := range parent.table.children {
			switch err := w.descend(ctx, e, parent); {
			case err == errUntracked, err == errNoIndex: // the other foreign keys can still be followed
				w.skipped = err
			case err != nil:
				return err
			}
		}
	}
	return nil
}

// descend adds the steps that one foreign key makes of a step of its parent.
func (w *walk) descend(ctx context.Context, e *cascadingKey, parent step) error {
	var deleted, nulled []version // the values whose children are deleted, or lose their parent
	for _, c := range parent.changes {
		old := parent.table.cells(c.before, e.referenced)
		var next version
		if c.after != nil {
			next = parent.table.cells(c.after, e.referenced)
		}

		switch {
		case old.hasNull(), next == nil && !e.deletes, next != nil && next.id() == old.id():
		case next == nil && e.onDelete == ruleCascade:
			deleted = append(deleted, old)
		case next == nil, e.onUpdate == ruleSetNull:
			nulled = append(nulled, old)
		case e.onUpdate == ruleCascade:
			if err := w.change(ctx, e, []version{old}, func(v version) version { return e.child.with(v, e.columns, next) }); err != nil {
				return err
			}
		}
	}

	if err := w.change(ctx, e, deleted, func(version) version { return nil }); err != nil {
		return err
	}
	return w.change(ctx, e, nulled, func(v version) version { return e.child.with(v, e.columns, nil) })
}

// change adds a step for the rows that refer to some values. becomes returns what the foreign key makes of such a row.
func (w *walk) change(ctx context.Context, e *cascadingKey, values []version, becomes func(version) version) error {
	next := step{table: e.child}
	take := func(v version) bool {
		c := change{before: v, after: becomes(v)}
		if c.after == nil && len(e.child.children) == 0 {
			e.child.addKeys(w.into, v, false)
		} else if id := (visit{e.child, c.before.id(), c.after.id()}); !w.seen[id] {
			w.seen[id] = true
			next.changes = append(next.changes, c)
		}
		w.budget -= v.weight()
		return w.budget >= 0
	}

	for some := range slices.Chunk(values, lookupValuesMax) {
		if err := w.from.children(ctx, e, some, w.budget+1, take); err != nil {
			return err
		}
		if w.budget < 0 {
			return errCascadeTooLarge
		}
	}

	if len(next.changes) > 0 {
		w.steps = append(w.steps, next)
	}
	return nil
}
