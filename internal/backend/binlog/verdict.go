package binlog

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file decides what a statement that alters a table means for its mappings. A needless repair empties a cache, but a missed one
// leaves stale keys behind a true barrier. So a statement is harmless only if that is certain.

// judge notes what a statement means for the mappings that a table reaches. next is the table's new shape.
func (s *Stream) judge(e effect, t *watched, next *shape) {
	if !t.ahead(&s.current) {
		t.remembered = slices.SortedFunc(maps.Keys(t.columns), func(a, b string) int { return t.columns[a].index - t.columns[b].index })
		t.recalled = recollection{}
	}

	v := s.verdictOn(e, next)
	// Earlier events were read with columns or foreign keys that the table may have got only by this statement.
	keepsTracked := v.spares(t.tracked, false) || t.keepsCascades(e)
	misread := t.ahead(&s.current) && ((t.decoded && t.mayMoveKeys(e, next)) || !keepsTracked)
	next.inserted = slices.Concat(next.inserted, e.inserted)
	if e.understood && t.keepsPlaces(e) {
		next.remembered = slices.Concat(t.remembered, e.added)
		next.recalled = t.recalled.after(e, t.decoded)
	}

	for _, m := range t.mappings {
		spared := v.spares(m.uses, m.usesAll())
		damage := e.damage(m.keepsKeys(e, v, next) && !misread)
		switch {
		case m.shard != "" && spared && !misread:
			s.reshapeShard(m, t, e, next, "", damage)
		case m.shard != "":
			s.reshapeShard(m, t, e, next, "has "+e.verb+" in the binary log", damage)
		case !spared && m.onlyLoses(e, v):
			s.found.add(m.name, fmt.Sprintf("its values may still have a column that table %s has lost", t.name.table), fsm.OfDroppedColumn)
		case !spared:
			s.found.add(m.name, fmt.Sprintf("the binary log has %s for table %s", e.verb, t.name.table), damage)
		}
		if !spared {
			s.noteMigrated(m.name)
		}
		for _, rename := range e.renamed {
			rename.Table = m.other
			s.renamed = append(s.renamed, Renamed{Mapping: m.name, Rename: rename})
		}
	}

	for _, name := range t.reached() {
		sharded := s.shards[name] != nil
		if !sharded {
			s.reshaped = append(s.reshaped, name)
		}
		if misread && (!sharded || t.cascades[name] != nil) {
			s.found.need(name, fmt.Sprintf("the binary log has %s for table %s, whose definition before that is unknown", e.verb, t.name.table))
		}
	}

	maps.Copy(next.certain, v.kept)
	for _, name := range slices.Concat(v.changed, v.added) {
		delete(next.certain, name)
	}
	if len(e.dropped) > 0 { // an earlier column may have got a copy of the dropped one
		next.created = nil
	}
	next.noteCreated(e.created)
	if !v.known {
		next.certain = nil
		next.original = nil
	}

	next.original = next.original.after(e.alteration)
	next.dropped = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.dropped, e.dropped))))
}

// damage returns what a statement does to a cache whose values it may change.
func (e effect) damage(keepsKeys bool) fsm.Damage {
	switch {
	case e.verb == "DROP" && len(e.databases) > 0:
		return fsm.OfDroppedDatabase
	case e.deletes && !e.anywhere: // a TRUNCATE, or a dropped partition
		return fsm.OfTruncation
	case keepsKeys:
		return fsm.OfMigration
	}
	return fsm.OfUnknownChanges
}

// onlyLoses reports whether all that a statement does to the values of an adopted cache is to make some of their columns surplus.
func (m followed) onlyLoses(e effect, v verdict) bool {
	isKept := func(name string) bool { return !slices.Contains(e.dropped, name) || slices.Contains(v.added, name) }
	return m.rule.Spec().Mode == mapping.Invalidate && v.known && !slices.ContainsFunc(v.changed, isKept) && !overlap(v.added, m.uses)
}

// verdict has the columns whose values a statement may have changed.
type verdict struct {
	known   bool // otherwise it may have changed anything
	added   []string
	changed []string
	kept    map[string]column // the redefined columns whose values stay, as they are afterwards

	missesCascades bool
}

// spares reports whether some columns keep their values. With all, each column that the table had counts.
func (v verdict) spares(columns []string, all bool) bool {
	return v.known && !overlap(v.added, columns) && !overlap(v.changed, columns) && !(all && len(v.changed) > 0)
}

func (s *Stream) verdictOn(e effect, next *shape) verdict {
	for _, k := range e.addedKeys {
		k.parent = s.head.settings.name(k.parent.database, k.parent.table)
		if !s.head.settings.logsCascades() && !slices.ContainsFunc(next.foreignKeys(), k.equal) {
			return verdict{missesCascades: true} // it is gone again
		}
	}

	formerColumnsUnknown := !e.empty() && len(next.certain) == 0
	if !e.understood || e.anywhere || e.toUnicode || formerColumnsUnknown || next.mayHideConversion(e) {
		return verdict{}
	}

	v := verdict{known: true, added: e.added, changed: slices.Clone(e.removed), kept: map[string]column{}}
	for _, name := range e.added {
		if slices.Contains(next.dropped, name) { // it is back with other values
			v.changed = append(v.changed, name)
		}
	}

	converts := false
	for _, d := range e.redefined {
		was, existed := next.certain[d.name]
		now, keepsValues := d.applyTo(was, e.strict)
		if !existed || !keepsValues || next.columns[d.name].Collation != was.Collation {
			v.changed = append(v.changed, d.name)
			converts = true
			continue
		}

		v.kept[d.name] = now
		if now.Type != was.Type && next.feedsOthers(d.name, nil) { // an expression may depend on the type
			converts = true
		}
	}

	for name, c := range next.certain {
		if c.KeyPart > 0 && slices.Contains(v.changed, name) { // it orders the rows of lists
			return verdict{}
		}
		if c.generated && converts {
			v.changed = append(v.changed, name)
		}
	}

	recomputes := next.dependsOnSession()
	for name, c := range next.columns {
		if c.generated && recomputes {
			v.changed = append(v.changed, name)
		}
	}
	return v
}

// keepsCascades reports whether a statement leaves the foreign keys of a table and their columns alone, whatever it does to values.
func (t *watched) keepsCascades(e effect) bool {
	touches := func(name string) bool {
		c := t.columns[name]
		isRedefined := slices.ContainsFunc(e.redefined, func(d definition) bool { return d.name == name })
		isConverted := e.toUnicode && c.Collation != ""
		return isRedefined || c.generated || slices.Contains(e.added, name) || slices.Contains(e.removed, name) || isConverted
	}

	deletesUntrackedRows := e.deletes && len(t.tracked) == 0
	isKnown := (e.understood || deletesUntrackedRows) && !e.anywhere
	return isKnown && !e.dropsKeys && len(e.addedKeys) == 0 && !slices.ContainsFunc(t.tracked, touches)
}

// mayMoveKeys reports whether a statement may have moved or converted a column that is read from the rows of the log by its place. next reflects
// the statement and perhaps later ones, each of which is judged in the same way.
func (t *watched) mayMoveKeys(e effect, next *shape) bool {
	if e.moves && t.versioned {
		return true
	}
	read := t.readColumns()

	// Their values may have been read with a later type.
	isRetyped := func(d definition) bool { return slices.Contains(read, d.name) && t.certain[d.name].Name == "" }
	isConverted := func(name string) bool {
		return e.toUnicode && t.columns[name].Collation != "" && t.certain[name].Name == ""
	}
	if slices.ContainsFunc(e.redefined, isRetyped) || slices.ContainsFunc(read, isConverted) {
		return true
	}

	if t.keepsPlaces(e) {
		return false
	}
	wasExcusedWrongly := t.recalled.hasExcused && t.mayBeStored(e)
	if wasExcusedWrongly || e.reorders || overlap(e.removed, t.inserted) {
		return true
	}

	// Only the table from before the burst shows where a dropped column was.
	if len(e.dropped) > 0 {
		was := t.original
		if was == nil || overlap(was.placed, slices.Concat(read, e.dropped)) || !comeAfter(was.columns, e.dropped, read) {
			return true
		}
	}
	return !comeAfter(next.columns, e.inserted, read)
}

// readColumns returns the columns that are read from the rows of the log by their places.
func (t *watched) readColumns() []string {
	read := slices.Clone(t.tracked)
	for _, m := range t.mappings {
		read = append(read, m.keyNames()...)
	}
	return read
}

// keepsPlaces reports whether those columns are where they were before the burst, and a statement only concerns later places.
func (t *watched) keepsPlaces(e effect) bool {
	last := -1
	for _, name := range t.readColumns() {
		at := slices.Index(t.remembered, name)
		if c, exists := t.columns[name]; !exists || c.index != at {
			return false
		}
		last = max(last, at)
	}
	if last < 0 || t.mayBeStored(e) {
		return false
	}

	leading := t.remembered[:last+1]
	entersLeading := slices.Contains(e.anchors, "") || overlap(e.anchors, leading[:last])
	return !entersLeading && !overlap(slices.Concat(e.removed, e.moved), leading)
}

// comeAfter reports whether each of some columns is known to follow all of some others.
func comeAfter(columns map[string]column, later, earlier []string) bool {
	for _, name := range later {
		c, exists := columns[name]
		mayFollow := func(other string) bool { return columns[other].Name == "" || columns[other].index >= c.index }
		if !exists || slices.ContainsFunc(earlier, mayFollow) {
			return false
		}
	}
	return true
}

func (m followed) keyNames() (names []string) {
	for _, c := range m.key {
		names = append(names, strings.ToLower(c.Name))
	}
	return names
}

// keepsKeys reports whether each row of the table is still there after a statement, with the same keys.
func (m followed) keepsKeys(e effect, v verdict, next *shape) bool {
	identifying := m.keyNames()
	for _, condition := range m.rule.Spec().Where {
		identifying = append(identifying, strings.ToLower(condition.Column))
	}
	isGenerated := func(name string) bool { return next.columns[name].generated }
	if !e.understood || e.anywhere || v.missesCascades || overlap(e.added, identifying) || slices.ContainsFunc(identifying, isGenerated) {
		return false
	}

	return !slices.ContainsFunc(e.redefined, func(d definition) bool {
		_, keepsValues := v.kept[d.name]
		was, isKnown := next.certain[d.name]
		return slices.Contains(identifying, d.name) && !keepsValues && (!isKnown || !d.keepsTexts(was, e.strict))
	})
}

// noteCreated makes the columns that a statement has added certain, so that the next statement of a migration can be judged.
func (t *shape) noteCreated(created []definition) {
	for _, d := range created {
		t.created = append(slices.Clip(t.created), d.name)
		c, exists := t.columns[d.name]
		if !exists || t.certain == nil {
			continue
		}

		// The description may already have the type and the attributes of a later statement.
		declared, attributes := d.split()
		collation := c.Collation
		c.Column = mapping.NewColumn(c.Name, plainType(declared), false)
		c.Collation = collation
		c.counter = has(attributes, "AUTO_INCREMENT")
		if now, isPlain := d.applyTo(c, true); isPlain {
			t.certain[d.name] = now
		}
	}
}

// usesSession matches the functions and operators whose results depend on the time zone, the locale or the precision of a session.
var usesSession = regexp.MustCompile(`(?i)/|unixtime|unix_timestamp|convert_tz|date_format|monthname|dayname|week`)

// dependsOnSession reports whether a stored generated column may get other values whenever a session copies the table. The statement
// does not show whether it has done that.
func (t *shape) dependsOnSession() bool {
	stores, depends := false, false
	for name, c := range t.columns {
		stores = stores || c.stored
		usesTimeZone := c.Base() == "timestamp" && t.feedsOthers(name, nil)
		depends = depends || usesSession.MatchString(c.expression) || usesTimeZone
	}
	return stores && depends
}

// mayHideConversion reports whether a statement changes the table's character set after a column of this burst has taken the
// former one. A later statement could convert that column back before any description has seen it.
func (t *shape) mayHideConversion(e effect) bool {
	for _, c := range t.certain {
		if e.setsCharset && c.inheritsCharset && c.Collation != "" {
			return true
		}
	}
	return false
}
