package binlog

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// The log has the whole new row of a change, so a key can come with an image that saves reading the row.
//
// A transaction may change a row several times, and only its last image was ever visible. So the keys of a transaction are kept
// until its commit. If it is too large for that, or has anything but plain changes of rows, its keys come without images.

const (
	// imageBytesMax limits the images of the present transaction, and those of a batch.
	imageBytesMax = 8 << 20
	// cellBytes is the memory of a cell besides its text.
	cellBytes = 32
	// keptBatchesMax limits the keys of the present transaction, in batches.
	keptBatchesMax = 10
)

// imageReader makes the images of one mapping from rows.
type imageReader struct {
	columns  []mapping.Column
	indexes  []int
	printers []valuePrinter
}

// imageReaders has those of one table, by mapping, for rows that the log describes in one way.
type imageReaders struct {
	of        *replication.TableMapEvent
	byMapping map[string]*imageReader
}

func describeAlike(a, b *replication.TableMapEvent) bool {
	return bytes.Equal(a.ColumnType, b.ColumnType) && slices.Equal(a.ColumnMeta, b.ColumnMeta) && slices.EqualFunc(a.ColumnName, b.ColumnName, bytes.Equal)
}

// whyRead returns what about the table keeps the rows of a mapping from being taken from the log, or "".
func (t *watched) whyRead(m followed) string {
	if t.versioned {
		return "its table is system-versioned"
	}

	for _, known := range m.rule.ImageColumns() {
		c, exists := t.columns[strings.ToLower(known.Name)]
		if !exists {
			return "the binlog account does not see column " + known.Name
		}
		if why := c.whyUnprinted(); why != "" {
			return "column " + c.Name + " " + why
		}
	}

	if !sameNames(t.primaryKey(), m.key) {
		return "the primary key of its table has changed"
	}
	return ""
}

// primaryKey returns the names of its columns, in lower case and in any order.
func (t *shape) primaryKey() (names []string) {
	for name, c := range t.columns {
		if c.KeyPart > 0 {
			names = append(names, name)
		}
	}
	return names
}

// planImages decides for each mapping whether its rows are taken from the log.
func (s *Stream) planImages() {
	reasons := map[string]string{}
	for name, rule := range s.request.Mappings {
		reasons[name] = rule.WhyRead()
	}
	for _, t := range s.tables {
		for _, m := range t.mappings {
			if reasons[m.name] == "" {
				reasons[m.name] = t.whyRead(m)
			}
		}
	}

	s.imaged = map[string]bool{}
	for name, why := range reasons {
		s.imaged[name] = why == "" && s.request.Images
	}
	s.whyRead.Store(&reasons)
}

// WhyRead returns why the keys of a mapping come without images, or "" if they usually have them. Any goroutine may call it.
func (s *Stream) WhyRead(mapping string) string { return (*s.whyRead.Load())[mapping] }

func (s *Stream) noteRead(mapping, why string) {
	reasons := maps.Clone(*s.whyRead.Load())
	reasons[mapping] = why
	s.whyRead.Store(&reasons)
}

// imageReaderOf returns nil if the rows of a layout give a mapping no images.
func (s *Stream) imageReaderOf(l *layout, m followed) *imageReader {
	// After an unlogged migration, a place in the row may belong to another column, whose value an image would write to Redis.
	if !s.imaged[m.name] || !l.table.isCertain(&s.current) {
		return nil
	}

	known := &l.table.images
	if known.of == nil || !describeAlike(known.of, l.of) {
		*known = imageReaders{of: l.of, byMapping: map[string]*imageReader{}}
	}

	r, made := known.byMapping[m.name]
	if !made {
		var why string
		r, why = l.newImageReader(m, &s.current)
		known.byMapping[m.name] = r
		s.noteRead(m.name, why)
	}
	return r
}

// newImageReader returns a reader, or why there is none.
func (l *layout) newImageReader(m followed, in *transaction) (r *imageReader, why string) {
	if !l.placesAreCertain(in) {
		return nil, "its table has hidden columns, and binlog_row_metadata is not FULL"
	}

	r = &imageReader{}
	for _, known := range m.rule.ImageColumns() {
		c, found := l.column(strings.ToLower(known.Name))
		var printer valuePrinter
		if found {
			printer = valuePrinterOf(c.Column, l.of.ColumnType[c.index], l.of.ColumnMeta[c.index])
		}
		if printer == nil {
			return nil, "column " + known.Name + " is not in the binary log as it is in the table"
		}

		r.columns = append(r.columns, c.Column)
		r.indexes = append(r.indexes, c.index)
		r.printers = append(r.printers, printer)
	}
	return r, ""
}

// read returns the image of a row, or nil if the log lacks one of its columns or a value is not certain. The columns that fields
// lacks are those of before.
func (r *imageReader) read(fields, before []field) *mapping.Image {
	const textOverhead = 16 // a printed number or time needs up to this many bytes more than its binary form
	size := 0
	for _, index := range r.indexes {
		size += len(fields[index].bytes) + textOverhead
	}

	image := &mapping.Image{Columns: r.columns, Cells: make([]mapping.Cell, len(r.indexes))}
	arena := make([]byte, 0, size)
	for i, index := range r.indexes {
		f := fields[index]
		if !f.present {
			f = before[index]
		}
		if !f.present {
			return nil
		}
		if f.null {
			image.Cells[i].Null = true
			continue
		}

		longer, certain := r.printers[i](arena, f.bytes)
		if !certain {
			return nil
		}
		image.Cells[i].Bytes = slices.Clip(longer[len(arena):])
		arena = longer
	}
	return image
}

// addImage sets the image of the last key that was found. exists is false if the row was deleted or has another key now.
func (s *Stream) addImage(r *imageReader, fields, before []field, exists bool) {
	if r == nil || !s.current.imaged {
		return
	}

	key := &s.found.keys[len(s.found.keys)-1]
	if exists {
		key.Image = r.read(fields, before)
	} else {
		key.Image = &mapping.Image{Columns: r.columns}
	}

	s.current.imageBytes += sizeOf(key.Image)
	if s.current.imageBytes > imageBytesMax {
		s.dropImages()
	}
}

func sizeOf(image *mapping.Image) (size int) {
	if image == nil {
		return 0
	}
	for _, cell := range image.Cells {
		size += len(cell.Bytes) + cellBytes
	}
	return size
}

// keepsKeys reports whether the keys of the present transaction wait for its commit. If they are too many, it drops their images.
func (s *Stream) keepsKeys() bool {
	if len(s.found.keys) > keptBatchesMax*s.request.KeysMax {
		s.dropImages()
	}
	return s.current.imaged
}

// dropImages makes all rows of the present transaction be read.
func (s *Stream) dropImages() {
	if !s.current.imaged {
		return
	}
	s.current.imaged = false
	for i := range s.found.keys {
		s.found.keys[i].Image = nil
	}
}

// commitImages replaces each image of a committed transaction with the last one of its row. A row has none if any change lacks one,
// because the log may have a cascade in another order than it has happened.
func (s *Stream) commitImages() {
	// The transaction also has changes whose rows are unknown, so the last image of a row may not be what was committed.
	if len(s.found.whole) > 0 {
		s.dropImages()
	}
	hasImages := s.current.imaged && slices.ContainsFunc(s.found.keys, func(k Key) bool { return k.Image != nil })
	s.current.imaged = false
	if !hasImages || len(s.found.keys) == 1 {
		return
	}

	type row struct{ mapping, key string }
	last := make(map[row]*mapping.Image, len(s.found.keys))
	for _, k := range s.found.keys {
		if earlier, seen := last[row{k.Mapping, k.Key}]; !seen || earlier != nil {
			last[row{k.Mapping, k.Key}] = k.Image
		}
	}

	for i, k := range s.found.keys {
		s.found.keys[i].Image = last[row{k.Mapping, k.Key}]
	}
}

// addKeys adds keys to the batch, without the images for which it has no room.
func (b *Batch) addKeys(keys []Key) {
	for _, k := range keys {
		b.imageBytes += sizeOf(k.Image)
		if b.imageBytes > imageBytesMax {
			// Keep the key without its image, so that the row is read. Otherwise an earlier image of that row in the batch would count.
			k.Image = nil
		}
		b.Keys = append(b.Keys, k)
	}
}
