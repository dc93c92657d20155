package binlog

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"
)

// The log has the events of all databases on the server, and these limits keep any of them from deciding how much memory
// a reader needs.
const (
	eventBytesMax  = 4 << 20   // of a larger event, only the beginning is kept
	othersBytesMax = 64 << 10  // larger rows of other tables are skipped, so that they make no garbage either
	rowsBytesMax   = 130 << 20 // for rows of a table that matters: an UPDATE has a row twice, and MySQL accepts 64 MiB by default
	windowBytesMax = 32 << 20  // of a compressed transaction; enough for zstd's levels up to 20

	tableIDBytes = 6
)

// parser reads events without holding large ones in memory. It belongs to the goroutine of [Stream.Read].
type parser struct {
	matters func(*replication.TableMapEvent) bool
	handle  func(*replication.BinlogEvent) error

	outer, inner *replication.BinlogParser // the events within a compressed transaction have no checksums
	checksums    bool
	tables       map[uint64]*replication.TableMapEvent // those of the present statement that matter
	unpacker     *zstd.Decoder                         // nil before the first compressed transaction
}

// skippedRows takes the place of rows that are too large to read. table is nil if it does not matter.
type skippedRows struct {
	replication.GenericEvent
	table *replication.TableMapEvent
}

// clippedQuery is a statement of which only the beginning was read.
type clippedQuery struct{ replication.QueryEvent }

func newParser(v settings, matters func(*replication.TableMapEvent) bool, handle func(*replication.BinlogEvent) error) *parser {
	p := &parser{matters: matters, handle: handle, outer: replication.NewBinlogParser(), inner: replication.NewBinlogParser(),
		tables: map[uint64]*replication.TableMapEvent{}}
	for _, library := range []*replication.BinlogParser{p.outer, p.inner} {
		library.SetVerifyChecksum(true)
		library.SetRowsEventDecodeFunc(keepRows)
		library.SetFlavor(gomysql.MySQLFlavor)
		if v.mariaDB() {
			library.SetFlavor(gomysql.MariaDBFlavor)
		}
	}
	return p
}

// run hands the events of a dump to the handler until something fails.
func (p *parser) run(d *dump) (err error) {
	defer func() {
		if p.unpacker != nil {
			p.unpacker.Close()
		}
		if cause := recover(); cause != nil { // the library does not check lengths
			err = fmt.Errorf("an event is malformed: %v", cause)
		}
	}()

	for err == nil {
		if err = d.next(); err == nil {
			err = p.read(d, nil)
		}
	}
	return err
}

// read takes one event. within is the header of the compressed transaction that has it, or nil.
func (p *parser) read(in io.Reader, within *replication.EventHeader) error {
	head, h := make([]byte, replication.EventHeaderSize), &replication.EventHeader{}
	if _, err := io.ReadFull(in, head); err != nil {
		return err
	}
	if err := h.Decode(head); err != nil {
		return err
	}

	library, limit := p.outer, uint32(eventBytesMax)
	if within != nil {
		library = p.inner
	}

	// The limit for a large row event depends on whether its table matters, so read the table's id ahead of the rest.
	var table *replication.TableMapEvent
	if h.EventSize > othersBytesMax && hasRows(h.EventType) {
		limit = othersBytesMax
		head = append(head, make([]byte, tableIDBytes)...)
		id := head[replication.EventHeaderSize:]
		if _, err := io.ReadFull(in, id); err != nil {
			return err
		}
		if table = p.tables[gomysql.FixedLengthInt(id)]; table != nil {
			limit = rowsBytesMax
		}
	}

	var event replication.Event
	var err error
	switch {
	case h.EventType == replication.TRANSACTION_PAYLOAD_EVENT && within == nil:
		return p.unpack(h, newBody(in, head, h, p.checksums))
	case h.EventSize > limit, h.EventType == replication.MARIADB_QUERY_COMPRESSED_EVENT:
		event, err = abridge(h, table, newBody(in, head, h, p.checksums && within == nil))
	default:
		event, err = p.parse(library, in, head, h)
	}
	if err != nil {
		return err
	}

	if within != nil {
		h.LogPos = within.LogPos
	}
	return p.handle(&replication.BinlogEvent{Header: h, Event: event})
}

// parse reads the rest of an event into memory, and lets the library decode it.
func (p *parser) parse(library *replication.BinlogParser, in io.Reader, head []byte, h *replication.EventHeader) (replication.Event, error) {
	raw := make([]byte, h.EventSize)
	if _, err := io.ReadFull(in, raw[copy(raw, head):]); err != nil {
		return nil, err
	}
	parsed, err := library.Parse(raw)
	if err != nil {
		return nil, err
	}

	switch event := parsed.Event.(type) {
	case *replication.FormatDescriptionEvent:
		p.checksums = event.ChecksumAlgorithm == replication.BINLOG_CHECKSUM_ALG_CRC32
		unchecked := slices.Clone(raw)
		unchecked[len(raw)-crc32.Size-1] = byte(replication.BINLOG_CHECKSUM_ALG_OFF)
		_, err = p.inner.Parse(unchecked)
	case *replication.TableMapEvent:
		if delete(p.tables, event.TableID); p.matters(event) {
			p.tables[event.TableID] = event
		}
	case *replication.RowsEvent:
		if event.Flags&replication.RowsEventStmtEndFlag != 0 {
			clear(p.tables)
		}
	}
	return parsed.Event, err
}

func insertsRows(kind replication.EventType) bool {
	return kind == replication.WRITE_ROWS_EVENTv1 || kind == replication.WRITE_ROWS_EVENTv2 || kind == replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1
}

func hasRows(kind replication.EventType) bool {
	isVersion1 := kind >= replication.WRITE_ROWS_EVENTv1 && kind <= replication.DELETE_ROWS_EVENTv1
	isVersion2 := kind >= replication.WRITE_ROWS_EVENTv2 && kind <= replication.DELETE_ROWS_EVENTv2
	isCompressed := kind >= replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1 && kind <= replication.MARIADB_DELETE_ROWS_COMPRESSED_EVENT_V1
	return isVersion1 || isVersion2 || isCompressed || kind == replication.PARTIAL_UPDATE_ROWS_EVENT
}

// unpack takes the events of a compressed transaction one by one.
func (p *parser) unpack(h *replication.EventHeader, b *body) (err error) {
	packed := bufio.NewReader(b)
	for { // the fields before the data have a type and a length; type 0 ends them
		kind, err := packed.ReadByte()
		if err == nil && kind == 0 {
			break
		}
		length, _ := packed.ReadByte() // the next call fails, too
		if _, failed := packed.Discard(int(length)); err != nil || failed != nil {
			return io.ErrUnexpectedEOF
		}
	}

	if p.unpacker == nil {
		p.unpacker, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(windowBytesMax))
		if err != nil {
			return err
		}
	}
	if err := p.unpacker.Reset(packed); err != nil {
		return err
	}

	for events := bufio.NewReader(p.unpacker); err == nil; {
		if _, err = events.Peek(1); err == io.EOF {
			return b.finish()
		}
		if err == nil {
			err = p.read(events, h)
		}
	}

	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return lost("a transaction is compressed at a level above 20, and unpacking it would take too much memory")
	}
	return err
}

// abridge returns what a stream needs of an event that may be too large for memory.
func abridge(h *replication.EventHeader, table *replication.TableMapEvent, b *body) (event replication.Event, err error) {
	switch {
	case hasRows(h.EventType):
		event = &skippedRows{table: table}
	case h.EventType == replication.QUERY_EVENT, h.EventType == replication.MARIADB_QUERY_COMPRESSED_EVENT:
		if event, err = beginningOfQuery(h, b); err != nil {
			return nil, err
		}
	case h.EventType == replication.EXECUTE_LOAD_QUERY_EVENT:
		event = &replication.ExecuteLoadQueryEvent{}
	default:
		event = &replication.GenericEvent{}
	}
	return event, b.finish()
}

func beginningOfQuery(h *replication.EventHeader, b *body) (replication.Event, error) {
	data, err := io.ReadAll(io.LimitReader(b, eventBytesMax))
	if err != nil {
		return nil, err
	}

	var query replication.QueryEvent
	if err := query.Decode(data); err != nil || h.EventType == replication.QUERY_EVENT {
		return &clippedQuery{query}, err
	}

	size, packed := mariaDBPacked(query.Query)
	text, err := zlib.NewReader(io.MultiReader(bytes.NewReader(packed), b))
	if err != nil {
		return nil, err
	}

	query.Query = make([]byte, min(size, eventBytesMax))
	if _, err := io.ReadFull(text, query.Query); err != nil || size > eventBytesMax {
		return &clippedQuery{query}, err
	}
	return &query, nil
}

// mariaDBPacked splits what MariaDB has compressed into its original size and the data for zlib. Both are empty if
// it is too short.
func mariaDBPacked(data []byte) (size uint64, packed []byte) {
	if len(data) == 0 || len(data) <= int(data[0]&7) {
		return 0, nil
	}
	end := 1 + int(data[0]&7)
	return gomysql.BFixedLengthInt(data[1:end]), data[end:]
}

// body is the unread part of an event, without its checksum.
type body struct {
	io.Reader
	in  io.Reader
	sum hash.Hash32 // nil if the event has no checksum
}

// newBody continues an event of which head was read.
func newBody(in io.Reader, head []byte, h *replication.EventHeader, checksum bool) *body {
	left := int64(h.EventSize) - int64(len(head))
	if !checksum {
		return &body{Reader: io.LimitReader(in, left)}
	}

	sum := crc32.NewIEEE()
	sum.Write(head)
	return &body{Reader: io.TeeReader(io.LimitReader(in, left-crc32.Size), sum), in: in, sum: sum}
}

// finish skips the rest of the event, and verifies its checksum.
func (b *body) finish() error {
	if _, err := io.Copy(io.Discard, b); err != nil || b.sum == nil {
		return err
	}

	var stored uint32
	if err := binary.Read(b.in, binary.LittleEndian, &stored); err != nil || stored == b.sum.Sum32() {
		return err
	}
	return replication.ErrChecksumMismatch
}
