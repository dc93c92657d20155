package binlog

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	witnessReads  = 2                      // the first may come just before the commit
	witnessWithin = 500 * time.Millisecond // for all reads
	witnessWaits  = 50 * time.Millisecond  // for a locked table, while the changes of all others wait
	witnessRest   = 10 * time.Second       // of a table, after a read of it has failed
)

// witness is a row that shows whether a transaction is visible. It saves the commit of the marker on MySQL without GTIDs.
//
// A transaction locks a row before it changes it, and InnoDB releases locks only after their transaction is visible. So once
// the transaction is in the log, a read returns the row as it was just before, as the transaction left it, or newer. If
// it returns what the transaction wrote, and that differs from what was there before, the transaction is visible. So are
// all earlier ones, because commits become visible in the order of the log.
//
// Only the first change of a transaction can be its witness. A later one may restore what was there before the transaction.
type witness struct {
	lookup mysql.Lookup
	absent bool          // the row was deleted
	value  *mapping.Cell // of the selected column, if the row was updated
}

// considerWitness makes the present row the witness of its transaction, if it is its first change and can be recognized.
func (s *Stream) considerWitness(l *layout, deleted, updated bool) {
	t := &s.current
	// A later change may restore the value from before the transaction. A read would then match while the commit is still invisible.
	first := !t.changed
	t.changed = true

	// The log lacks the cascades that reach a table, but it has their causes for the tables of mappings.
	// A later migration may have moved the changed column, and another column's value would prove nothing.
	if first && s.from.kind == kindFile && !t.xa && l.table.hasOwnRows() && !l.table.ahead(t) {
		t.witness = l.witness(deleted, updated)
	}
}

// witness returns nil if the primary key has changed, or if no changed column can be compared.
func (l *layout) witness(deleted, updated bool) *witness {
	w := &witness{absent: deleted, lookup: mysql.Lookup{Database: l.table.name.database, Table: l.table.name.table, Limit: 1,
		Within: witnessWaits}}
	var key []mapping.Cell
	var compared column

	for name := range l.table.columns {
		c, found := l.column(name)
		changed := found && updated && l.changed(c.index)
		if c.KeyPart > 0 {
			if !found || changed || !c.Printable() {
				return nil
			}
			cell, known := l.print(c, l.before)
			if !known {
				return nil
			}
			w.lookup.By, key = append(w.lookup.By, c.Column), append(key, cell)
		} else if changed && (w.value == nil || c.index < compared.index) {
			if value := l.newValue(c); value != nil {
				w.value, compared = value, c
			}
		}
	}

	// An updated row also exists before the commit, so finding it without comparing a changed value would prove nothing.
	if len(key) == 0 || (updated && w.value == nil) {
		return nil
	}

	if !updated {
		compared.Column = w.lookup.By[0]
	}
	w.lookup.Select, w.lookup.Values = []string{compared.Name}, [][]mapping.Cell{key}
	return w
}

// newValue returns what a SELECT returns for an updated column, or nil if that may also be what it returned before.
func (l *layout) newValue(c column) *mapping.Cell {
	before, knownBefore := l.print(c, l.before)
	after, knownAfter := l.print(c, l.after)
	asSelected := c.Printable() || c.Base() == "enum" || c.Base() == "set"
	if !knownBefore || !knownAfter || !asSelected || c.generated || sameCell(before, after) {
		return nil
	}
	return &after
}

// print returns a column of an image as a text. known is false if the image lacks it, or its type has no printer.
func (l *layout) print(c column, image []field) (cell mapping.Cell, known bool) {
	f, printer := image[c.index], printerOf(c.Column, l.of.ColumnType[c.index], l.of.ColumnMeta[c.index])
	switch {
	case !f.present || printer == nil:
		return cell, false
	case f.null:
		return mapping.Cell{Null: true}, true
	case c.Kind == mapping.KindDecimal:
		return mapping.Cell{Bytes: withoutLeadingZeros(printer(nil, f.bytes))}, true
	}
	return mapping.Cell{Bytes: printer(nil, f.bytes)}, true
}

// withoutLeadingZeros shortens a decimal number in place.
func withoutLeadingZeros(number []byte) []byte {
	first := 0
	if number[0] == '-' {
		first = 1
	}

	end := first
	for end+1 < len(number) && number[end] == '0' && number[end+1] != '.' {
		end++
	}
	return slices.Delete(number, first, end)
}

func sameCell(a, b mapping.Cell) bool { return a.Null == b.Null && bytes.Equal(a.Bytes, b.Bytes) }

// witnessed reports whether a read shows that the transaction of a witness is visible. False proves nothing: the row may
// have changed again.
func (s *Stream) witnessed(ctx context.Context, w *witness) bool {
	if w == nil {
		return false
	}
	table := tableName{w.lookup.Database, w.lookup.Table}
	if time.Now().Before(s.witnessAfter[table]) {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, witnessWithin)
	defer cancel()
	for read := 1; ; read++ {
		seen := w.absent
		err := s.server.account.Find(ctx, w.lookup, func(cells []mapping.Cell) bool {
			seen = !w.absent && (w.value == nil || sameCell(cells[0], *w.value))
			return true
		})
		if err != nil {
			s.witnessAfter[table] = time.Now().Add(witnessRest)
			return false
		}
		if seen || read == witnessReads || pause.For(ctx, visiblePollMin) != nil {
			return seen
		}
	}
}
