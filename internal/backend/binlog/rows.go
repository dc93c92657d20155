package binlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// keepRows takes the place of the library's decoding of rows. It leaves their bytes in the event for [Stream.rows].
func keepRows(e *replication.RowsEvent, data []byte) error {
	n, err := e.DecodeHeader(data)
	e.Rows = [][]any{{data[n:]}}
	return err
}

// layout has the indexes of the needed columns in the rows of one statement.
type layout struct {
	of      *replication.TableMapEvent
	table   *watched // nil if it does not matter
	keys    []keyReader
	tracked []columnReader // one for each tracked column of the table
	before  []field
	after   []field

	knowsWaits bool // see Stream.ignoreUncachedColumns

	earlier map[string]column // as they were at the statement, if the table was described after later DDL
}

// columnReader prints one column of rows. Its printer is nil if the log does not have the column as the table has it.
type columnReader struct {
	index   int
	printer printer
}

// keyReader makes the keys of one mapping from rows.
type keyReader struct {
	followed
	indexes  []int
	printers []printer
	charsets []string // of the printed texts; "" for UTF-8
	cells    []mapping.Cell
	unfit    string   // why the rows name no keys
	outdated bool     // a key column has another type than the mapping knows
	ignored  []int    // the places of the columns whose changes do not count
	names    []string // of the columns by their places: see layout.changedColumns

	images *imageReader // nil if the rows have to be read
}

// tableOf returns nil for a table that does not matter.
func (s *Stream) tableOf(m *replication.TableMapEvent) *watched {
	return s.tables[s.loggedName(m)]
}

func (s *Stream) layoutOf(m *replication.TableMapEvent) *layout {
	if s.layout != nil && s.layout.of == m {
		return s.layout
	}

	l := &layout{of: m, table: s.tableOf(m)}
	if s.layout = l; l.table == nil {
		return l
	}

	if l.table.ahead(&s.current) {
		l.earlier = l.table.certain
	}
	l.table.decoded = l.table.decoded || len(m.ColumnName) == 0
	l.before, l.after = make([]field, m.ColumnCount), make([]field, m.ColumnCount)

	for _, f := range l.table.mappings {
		if l.table.isUnfitShard(f) {
			continue
		}

		k := keyReader{followed: f, cells: make([]mapping.Cell, len(f.key))}
		for _, known := range f.key {
			c, found := l.column(strings.ToLower(known.Name))
			var printer printer
			if found {
				printer = printerOf(c.Column, m.ColumnType[c.index], m.ColumnMeta[c.index])
			}
			if printer == nil {
				k.unfit = fmt.Sprintf("key column %s of table %s is not in the binary log as it is in the table", known.Name, l.table.name.table)
			}
			k.indexes, k.printers = append(k.indexes, c.index), append(k.printers, printer)
			k.charsets = append(k.charsets, foreignCharset(c.Column))
			k.outdated = k.outdated || c.Type != known.Type || c.Collation != known.Collation
		}

		// If the columns may have moved, a cached column could be taken for an ignored one, and its update would be skipped.
		if k.unfit == "" && l.placesAreCertain(&s.current) {
			k.ignored = l.indexesOf(f.ignores)
		}
		k.images = s.imageReaderOf(l, f)
		l.keys = append(l.keys, k)
	}

	for _, name := range l.table.tracked {
		var r columnReader
		if c, found := l.column(name); found && c.Printable() {
			r = columnReader{c.index, printerOf(c.Column, m.ColumnType[c.index], m.ColumnMeta[c.index])}
		}
		l.tracked = append(l.tracked, r)
	}
	return l
}

// version returns the tracked columns of an image. Those that it lacks are taken from the image before. known is false if
// one of them is not in the log, or cannot be printed.
func (l *layout) version(image []field) (v version, known bool) {
	v = make(version, len(l.tracked))
	for i, r := range l.tracked {
		if r.printer == nil {
			return nil, false
		}

		f := image[r.index]
		if !f.present {
			f = l.before[r.index]
		}
		switch {
		case !f.present:
			return nil, false
		case f.null:
			v[i].Null = true
		default:
			v[i].Bytes = r.printer(nil, f.bytes)
		}
	}
	return v, true
}

// column finds a column by the names in the log, if it has them.
func (l *layout) column(name string) (column, bool) {
	c, found := l.table.columns[name]
	if was, known := l.earlier[name]; known {
		c.Column = was.Column
	}
	if names := l.of.ColumnNameString(); len(names) > 0 {
		c.index = slices.IndexFunc(names, func(logged string) bool { return strings.EqualFold(logged, name) })
	}
	return c, found && c.index >= 0 && c.index < int(l.of.ColumnCount)
}

// rows collects the keys of an event's rows.
func (s *Stream) rows(ctx context.Context, kind replication.EventType, e *replication.RowsEvent) error {
	l := s.layoutOf(e.Table)
	if l.table == nil {
		return nil
	}
	isOnlyParent := len(l.keys) == 0 && !l.table.isChild
	if isOnlyParent && e.Type() == replication.EnumRowsEventTypeInsert {
		return nil
	}

	var parents parentChanges
	if err := s.decodeRows(ctx, l, kind, e, &parents); err != nil {
		s.needRows(l.table, kind, err)
	} else {
		s.cascade(ctx, l.table, parents)
	}

	// The fields point into the event, which may be large.
	clear(l.before)
	clear(l.after)
	return s.publish()
}

var errRowsTooLarge = fmt.Errorf("one event has more than %d MiB of them", rowsBytesMax>>20)

// needRows notes that unknown rows of a table have changed.
func (s *Stream) needRows(t *watched, kind replication.EventType, err error) {
	why := fmt.Sprintf("rows of table %s in the binary log cannot be decoded: %v", t.name.table, err)
	damage := fsm.OfUnknownChanges
	if insertsRows(kind) {
		damage = fsm.OfMigration
	}

	s.loseRows(t)
	for _, name := range t.reached() {
		s.found.add(name, why, damage)
	}
}

func (s *Stream) decodeRows(ctx context.Context, l *layout, kind replication.EventType, e *replication.RowsEvent,
	parents *parentChanges) (err error) {
	r := rowReader{table: e.Table, data: e.Rows[0][0].([]byte)}
	if kind >= replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1 {
		switch size, packed := mariaDBPacked(r.data); {
		case size > rowsBytesMax:
			return errRowsTooLarge
		case len(packed) == 0:
			return errRowCut
		}
		if r.data, err = gomysql.DecompressMariadbData(r.data); err != nil {
			return err
		}
	}

	if e.ColumnCount != e.Table.ColumnCount {
		return errors.New("they have another number of columns than their table")
	}
	if l.table.versioned && l.table.rowEnd >= int(e.ColumnCount) {
		return errors.New("they lack the time at which a row of a system-versioned table ends")
	}

	update, deleted := e.ColumnBitmap2 != nil, e.Type() == replication.EnumRowsEventTypeDelete
	partialJSON := kind == replication.PARTIAL_UPDATE_ROWS_EVENT
	if update {
		s.ignoreUncachedColumns(ctx, l)
	}

	for len(r.data) > 0 {
		left := len(r.data)
		err = r.image(e.ColumnBitmap1, l.before)
		if err == nil && partialJSON {
			err = r.skipOptions()
		}
		if err == nil && update {
			err = r.image(e.ColumnBitmap2, l.after)
		}
		if err == nil && len(r.data) == left {
			err = errors.New("a row has no columns")
		}
		if err != nil {
			return err
		}

		s.considerWitness(l, deleted, update)
		for i := range l.keys {
			k := &l.keys[i]
			if update && l.changesOnly(k.ignored, partialJSON) {
				continue
			}
			moved := update && k.unfit == "" && slices.ContainsFunc(k.indexes, l.changed)
			switch {
			case moved:
				// A key column has changed. Name the old key too, or it would keep the value of a row that is no longer there.
				s.readKey(ctx, k, l.before, l.before, false)
				s.readKey(ctx, k, l.after, l.before, true)
			case update:
				found := len(s.found.keys)
				s.readKey(ctx, k, l.after, l.before, true)
				if k.parent != nil && len(s.found.keys) > found {
					s.found.keys[found].Changed = l.changedColumns(k)
				}
			default:
				s.readKey(ctx, k, l.before, l.before, !deleted)
			}
		}

		if len(l.table.tracked) > 0 {
			ended := update && l.endsRow()
			s.noteCascades(l, deleted || ended, update && !ended, parents)
		}

		if len(s.found.keys) >= s.request.KeysMax && s.publish() != nil {
			return nil // the stream has ended, which the caller's own call of publish returns
		}
	}
	return nil
}

// endsRow reports whether an UPDATE in the log stands for the deletion of a row of a system-versioned table.
func (l *layout) endsRow() bool { return l.table.versioned && l.changed(l.table.rowEnd) }

// changed reports whether an UPDATE may have given a column another value.
func (l *layout) changed(index int) bool {
	before, after := l.before[index], l.after[index]
	return after.present && (!before.present || before.null != after.null || !bytes.Equal(before.bytes, after.bytes))
}

func (l *layout) changesAny(columns []string) bool {
	return slices.ContainsFunc(columns, func(name string) bool {
		c, found := l.column(name)
		return !found || l.changed(c.index)
	})
}

// readKey adds the key of an image, with its values if the mapping can use them. The columns that it lacks are those of the image before. exists reports whether the row
// has this key after the event.
func (s *Stream) readKey(ctx context.Context, k *keyReader, image, before []field, exists bool) {
	into := &s.found
	if k.unfit != "" {
		into.need(k.name, k.unfit)
		return
	}

	for i, index := range k.indexes {
		f := image[index]
		if !f.present {
			f = before[index]
		}
		if !f.present {
			into.need(k.name, "the binary log lacks key column "+k.key[i].Name+": binlog_row_image is not FULL")
			return
		}

		if k.cells[i].Null = f.null; !f.null {
			k.cells[i].Bytes = k.printers[i](k.cells[i].Bytes[:0], f.bytes)
		}

		if f.null || k.charsets[i] == "" {
			continue
		}
		var err error
		if k.cells[i].Bytes, err = s.server.toUTF8(ctx, k.charsets[i], k.cells[i].Bytes); err != nil {
			k.unfit = "the server did not convert the text of key column " + k.key[i].Name + ": " + Reason(err)
			into.need(k.name, k.unfit)
			return
		}
	}

	found := len(into.keys)
	switch why := into.addRow(k.followed, k.cells); {
	case why == "" && len(into.keys) > found:
		s.addImage(k.images, image, before, exists)
	case why != "" && k.outdated:
		into.need(k.name, "the table changed: "+why)
	case exists, k.rule.Spec().Mode == mapping.Invalidate: // only an application can have given the former row a key
		into.noteUnkeyed(k.followed, k.cells, why)
	}
}
