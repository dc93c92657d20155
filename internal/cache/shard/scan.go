package shard

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// A chunk ends early when it has taken this long, or has this size.
	chunkTimeMax  = 250 * time.Millisecond
	chunkBytesMax = 16 << 20

	// estimatedMax is the number of shards from which the rows of all are estimated.
	estimatedMax = 16
)

// segment is the range of one shard that a scan reads.
type segment struct {
	*table
	part mysql.Part
}

// segments returns those of a part, without the shards that do not fit. A bound that is a position lies in one shard. One with only
// the primary key holds for each.
func (l *layout) segments(m *mapping.Mapping, part mysql.Part) (all []segment) {
	isPosition := func(bound []string) bool { return len(bound) > len(m.PrimaryKey()) }
	for _, t := range l.tables {
		before := isPosition(part.From) && t.id < part.From[0]
		after := isPosition(part.To) && (t.id > part.To[0] || slices.Equal(part.To, t.beginning(m)))
		leftOut := part.Shards != nil && !slices.Contains(part.Shards, t.id)
		if before || after || leftOut || t.misfit {
			continue
		}
		own := part
		if isPosition(part.From) {
			own.From = t.cursorOf(part.From)
		}
		if isPosition(part.To) {
			own.To = t.cursorOf(part.To)
		}
		all = append(all, segment{t, own})
	}
	return all
}

// cursorOf returns the shard's own cursor for a position, or nil unless that is among its rows.
func (t *table) cursorOf(position []string) []string {
	if len(position) < 2 || position[0] != t.id || position[1] == mapping.NoValue {
		return nil
	}
	return position[1:]
}

// ReadPart reads the next rows of a part, shard after shard. A chunk may have a cursor but no rows.
func (t *Tables) ReadPart(ctx context.Context, m *mapping.Mapping, part mysql.Part, after []string, limit int) (mysql.Chunk, error) {
	l := t.layout()
	if l.unlisted != nil {
		return mysql.Chunk{}, l.unlisted
	}

	left := slices.DeleteFunc(l.segments(m, part), func(x segment) bool { return after != nil && x.id < after[0] })
	chunk := mysql.Chunk{Cursor: after}
	began := time.Now()
	bytes := 0
	for len(left) > 0 {
		x := left[0]
		read, err := t.readSegment(ctx, m, l, x, x.cursorOf(chunk.Cursor), limit-len(chunk.Rows))
		if err != nil && len(chunk.Rows) > 0 { // the next call fails
			return chunk, nil
		}
		if err != nil {
			return mysql.Chunk{}, x.failed(err)
		}

		chunk.Rows = append(chunk.Rows, read.Rows...)
		bytes += valueBytes(read.Rows)
		chunk.Cursor = x.position(read.Cursor)
		if read.Cursor == nil {
			left = left[1:]
		}
		if read.Cursor == nil && len(left) > 0 {
			chunk.Cursor = left[0].beginning(m)
		}

		isSample := part.SamplePPM%mysql.SampleWhole != 0 // its limit is on the rows that the server goes over
		isEnough := len(chunk.Rows) >= limit || bytes > chunkBytesMax || time.Since(began) > chunkTimeMax || isSample
		if isEnough && len(left) > 0 {
			return chunk, nil
		}
	}

	chunk.Cursor = nil
	return chunk, nil
}

func valueBytes(rows []mapping.Row) (n int) {
	for _, row := range rows {
		for _, cell := range row.Values {
			n += len(cell.Bytes)
		}
	}
	return n
}

// readSegment returns rows of the whole mapping, with a cursor of the shard.
func (t *Tables) readSegment(ctx context.Context, m *mapping.Mapping, l *layout, x segment, after []string, limit int) (mysql.Chunk, error) {
	source := t.reader.Servers[x.Source]
	if source == nil {
		return mysql.Chunk{}, errNoSource(x.Source)
	}
	read, err := source.ReadPart(ctx, m.InShard(NameOf(x.Shard)), x.part, after, limit)
	if err != nil {
		return read, err
	}
	for i, row := range read.Rows {
		read.Rows[i] = x.complete(m, row)
	}
	if !m.MayHaveTwins() {
		return read, nil
	}
	return read, t.markTwins(ctx, m, t.notePlaces(m, l, x.table, read.Rows))
}

// notePlaces remembers the shard of some rows, and returns those that were last seen in another one.
func (t *Tables) notePlaces(m *mapping.Mapping, l *layout, in *table, rows []mapping.Row) (moved []*mapping.Row) {
	for i, row := range rows {
		if row.Key == nil || row.Excluded {
			continue
		}
		former := l.byHash[t.reader.places.swap(t.name, placeKey(m, row.Key), in.hash)]
		if former != nil && former != in {
			moved = append(moved, &rows[i])
		}
	}
	return moved
}

// markTwins marks those of some rows that are in several shards.
func (t *Tables) markTwins(ctx context.Context, m *mapping.Mapping, rows []*mapping.Row) error {
	if len(rows) == 0 || !m.NeedsRow() { // otherwise rows may share a key
		return nil
	}
	tuples := make([][]string, len(rows))
	for i, row := range rows {
		tuples[i] = row.Key
	}
	twins, err := t.Twins(ctx, m, tuples)
	for _, row := range rows {
		row.Twin = twins[mapping.EncodeKey(row.Key)]
	}
	return err
}

// EstimateRows returns the approximate number of rows of a part.
func (t *Tables) EstimateRows(ctx context.Context, m *mapping.Mapping, part mysql.Part) (uint64, error) {
	all := t.layout().segments(m, part)
	asked := min(len(all), estimatedMax)
	var rows uint64
	for i := range asked {
		x := all[i*len(all)/asked]
		source := t.reader.Servers[x.Source]
		if source == nil {
			return 0, errNoSource(x.Source)
		}
		n, err := source.EstimateRows(ctx, m.InShard(NameOf(x.Shard)), x.part)
		if err != nil {
			return 0, x.failed(err)
		}
		rows += n
	}
	return rows * uint64(len(all)) / uint64(max(asked, 1)), nil
}

// Split returns a position that divides a part in two, or nil if it finds none. It divides between shards if it can.
func (t *Tables) Split(ctx context.Context, m *mapping.Mapping, part mysql.Part) ([]string, error) {
	all := t.layout().segments(m, part)
	if len(all) > 1 {
		return all[len(all)/2].beginning(m), nil
	}
	if len(all) == 0 || t.reader.Servers[all[0].Source] == nil {
		return nil, nil
	}
	x := all[0]
	middle, err := t.reader.Servers[x.Source].Split(ctx, m.InShard(NameOf(x.Shard)), x.part)
	if middle == nil {
		return nil, err
	}
	return x.position(middle), err
}

// ReadWindows returns no chunks, because the windows of several tables cannot be read in one statement.
func (t *Tables) ReadWindows(context.Context, *mapping.Mapping, []mysql.Window) ([]mysql.Chunk, error) {
	return nil, nil
}
