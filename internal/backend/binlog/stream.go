package binlog

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// keptRowsMax limits the keys that wait in memory for the end of their transaction, and the rows that one event may change through
// foreign keys.
const keptRowsMax = 1_000_000

// Key names a row of a mapping, or one of its parents.
type Key struct {
	Mapping, Key string
	Shard        string // the id of the shard in which it has changed, if its delivery would have to search for that
	Changed      string // of an updated parent: the columns that have changed, joined by commas

	// Image is the row as a transaction has committed it, or nil if it has to be read. If a batch names a row several times, only
	// the last of these keys counts.
	Image *mapping.Image
}

// Held is an XA transaction that is prepared.
type Held struct {
	XID   string
	Keys  []Key
	Whole []string // mappings of which any row may change with its commit

	unabridged *Held // with the keys that Whole stands for; nil if they are unknown
}

// Request says what a stream reads.
type Request struct {
	Reader   uint32 // its server id, which no replica of the source may have
	From     string // a position
	Held     []Held // at that position
	Mappings map[string]*mapping.Mapping
	Schema   *Schema // as of that position
	After    *Stream // an ended stream of the same position or an earlier one, whose snapshots it takes over; may be nil
	Images   bool    // keys come with the images of their rows where that is possible

	// Waits reports whether a mapping does not fit its table, so that no repair of it can run.
	Waits func(mapping string) bool
	// Compare has the record of a mapping compared with its tables now, so that Waits knows about the last migration.
	Compare func(ctx context.Context, mapping string)

	// Unwatched means that nobody may have watched the server since that position, so that a crash could have gone unnoticed.
	Unwatched bool

	// Shards has the known tables of the sharded mappings, and IsShard says which others belong to one.
	Shards  map[string][]mapping.TableName
	IsShard func(spec mapping.Spec, table mapping.TableName) bool

	KeysMax, HeldMax, HeldKeysMax int // in a batch; the last is for all held transactions together
}

// Batch has what a stream has read since the batch before.
type Batch struct {
	Keys    []Key
	Whole   map[string]fsm.Harm           // mappings of which any row may have changed
	Unkeyed map[string]mapping.UnkeyedRow // by mapping: a changed row that cannot have a key
	Shards  []ShardChange                 // none of them comes later than the first key of its table

	Position string    // after the last transaction that has been read to its end
	Held     []Held    // at that position
	Offset   Offset    // of that position; later if nothing follows it, and earlier while tables are unconfirmed
	Time     time.Time // of the last transaction, by the server's clock; zero before the first

	// Reshaped has the mappings for which DDL has changed a table that they depend on. If that may have changed their values,
	// they are in Whole, too.
	Reshaped []string
	// Renamed has the columns that DDL has renamed in the tables of each mapping.
	Renamed []Renamed
	// Dependencies has those of all mappings at the position. It is nil if there was no DDL, except in the first batch.
	Dependencies map[string]Dependencies

	Unfinished bool // this batch or an earlier one has changes of a transaction that lies after Position
	Unsettled  bool // rows up to Offset may have been misread, which a later batch would report
	Urgent     bool // Position should be stored soon even without changes, because reading the same part again would cost more

	Doubted []string // the mappings that Unsettled concerns

	shapes  map[tableName]*shape // set with Dependencies
	number  uint64               // of the last transaction with changes
	commits commits
	deleted deletions // see Server.DeletedParents

	imageBytes int
}

// changes has keys, and mappings as a whole.
type changes struct {
	keys    []Key
	whole   map[string]fsm.Harm
	unkeyed map[string]mapping.UnkeyedRow
	shards  []ShardChange
	deleted deletions
}

// addRow adds the key of a row from its key columns. If it can have none, addRow returns why, unless one of them is NULL. It
// then adds the keys that do without the unusable columns.
func (c *changes) addRow(m followed, cells []mapping.Cell) (why string) {
	if m.parent != nil {
		c.addParent(m, cells)
		return ""
	}

	cells = m.rule.WithShard(cells, m.label)
	tuple, why := m.rule.RowKey(cells)
	if tuple != nil {
		key := m.rule.EventKey(tuple)
		if why = m.rule.WhyNoEvent(key, fsm.VeryLongPKBytesMax); why == "" {
			c.keys = append(c.keys, m.keyOf(key))
			return ""
		}
	}

	for _, key := range m.rule.UsableEventKeys(cells, fsm.VeryLongPKBytesMax) {
		c.keys = append(c.keys, Key{Mapping: m.name, Key: key})
	}
	return why
}

// noteUnkeyed notes that a row exists for which no event can be made. It does nothing without a reason.
func (c *changes) noteUnkeyed(m followed, cells []mapping.Cell, why string) {
	if why == "" || c.unkeyed[m.name].Why != "" {
		return
	}
	if c.unkeyed == nil {
		c.unkeyed = map[string]mapping.UnkeyedRow{}
	}
	c.unkeyed[m.name] = m.rule.UnkeyedRowOf(m.rule.WithShard(cells, m.label), why)
}

func (c *changes) need(name, why string) { c.add(name, why, fsm.OfUnknownChanges) }

// add notes why any row of a mapping may have changed.
func (c *changes) add(name, why string, damage fsm.Damage) {
	if c.whole == nil {
		c.whole = map[string]fsm.Harm{}
	}
	c.whole[name] = c.whole[name].Add(fsm.CauseDescribed.With(why).Does(damage))
}

// Stream reads the log from one position on.
type Stream struct {
	server  *Server
	head    Head
	request Request
	from    position
	ready   chan struct{} // receives when the batch has changed
	emptied chan struct{} // receives when it was taken
	visible uint64        // the number of the last transaction that is known to be visible; belongs to the taker

	whyRead atomic.Pointer[map[string]string] // by mapping

	witnessAfter map[tableName]time.Time // no witness of a table is read before; belongs to the taker

	stored atomic.Pointer[Offset] // no later stream begins before this offset

	// These belong to the goroutine of Read, which holds handling for each event.
	handling   sync.Mutex
	done       <-chan struct{}
	queries    context.Context // it ends a moment after done
	link       link
	offset     Offset          // after the last event
	created    uint32          // of its file
	shutDown   bool            // the last event was the server's shutdown
	uncompared map[string]bool // the mappings whose values a migration has changed since their last Compare
	restarts   int             // of the server, in the part of the log that was read
	current    transaction
	layout     *layout
	found      changes // not yet in the batch
	failed     error   // of a query, which has ended the reading

	tables           map[tableName]*watched
	imaged           map[string]bool    // the mappings whose keys may come with images
	shards           map[string]members // by mapping
	dependencies     map[string]Dependencies
	reshaped         []string  // not yet in the batch
	renamed          []Renamed // likewise
	schemaCaughtUpAt Offset    // see Stream.settle; zero if nothing waits for that
	doubted          []string  // the mappings whose rows may have been misread
	knownEnd         Offset    // of the log, at the last description
	visibleTo        Offset    // all earlier commits are visible; only known without GTIDs
	unconfirmed      unconfirmed
	early            earlyShapes
	past             past

	mu       sync.Mutex
	batch    Batch // without Position and the GTIDs of commits, which Take prints
	backlog  backlog
	position position
	partial  *gtid // of the transaction that is being read, if the batch has changes of it
}

// Follow prepares a stream. When it returns, all transactions before the position are visible, so a comparison that
// begins afterwards sees whatever the stream will not report. The error wraps [ErrLost] if the log does not continue the
// position. The caller must call [Stream.Close].
func (s *Server) Follow(ctx context.Context, h Head, r Request) (*Stream, error) {
	from, err := parsePosition(r.From)
	if err != nil {
		return nil, lost("this version cannot read the stored position")
	}

	if err := s.sameServer(ctx, h); err != nil {
		return nil, err
	}
	if why := h.position.lacks(from); why != "" {
		return nil, lost(why)
	}

	// A commit before the position may not be visible yet. A backfill would then read the old row, and the stream would never report it.
	if err := s.awaitVisible(ctx, from.kind, commits{gtids: from.set(), offset: h.Offset}); err != nil {
		return nil, err
	}
	if err := s.checkAnchor(ctx, h, from.anchor, r.Reader); err != nil {
		return nil, err
	}

	if r.Unwatched {
		if err := s.checkShutdowns(ctx, h, from.anchor, r.Reader); err != nil {
			return nil, err
		}
	}

	stream := &Stream{server: s, head: h, request: r, from: from, ready: make(chan struct{}, 1), emptied: make(chan struct{}, 1),
		batch: Batch{Held: r.Held, Offset: from.offset}, witnessAfter: map[tableName]time.Time{}}
	stream.position, _ = parsePosition(r.From) // a copy that moves
	stream.shards = map[string]members{}
	for name, tables := range r.Shards {
		stream.shards[name] = members{}
		for _, table := range tables {
			stream.shards[name][s.resolve(h.settings, table)] = table
		}
	}

	stream.takeOver(r.After)
	stream.request.After = nil // or all former streams would stay in memory
	err = stream.replan(ctx, r.Schema.knownTo(h))
	if err == nil {
		err = stream.confirm(ctx) // the former stream may have ended before it could
	}
	if err != nil {
		stream.Close()
		return nil, err
	}

	stream.publishPlan()
	stream.batch.Unsettled = stream.schemaCaughtUpAt != Offset{}
	stream.batch.Doubted = stream.doubted
	r.Schema.Advance(stream.batch)
	return stream, nil
}

// Close ends the stream's snapshots. Call it after Read has returned, or in place of Read.
func (s *Stream) Close() { s.past.close() }

// Read fills batches until ctx ends or the server sends no more, and returns why. It may be called once.
func (s *Stream) Read(ctx context.Context) error {
	s.done = ctx.Done()
	d, err := s.server.connect(ctx, &s.link, s.head, s.from, s.request.Reader, s.server.uuid)
	if err != nil {
		return err
	}
	defer d.close()

	// Queries outlive ctx for a moment, because canceling one would close a snapshot that the next stream may take over.
	queries, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(queriesEndWithin, cancel) })
	defer stop()
	s.queries = queries

	handle := func(e *replication.BinlogEvent) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.handling.Lock()
		defer s.handling.Unlock()
		return s.handle(queries, e)
	}
	err = newParser(s.head.settings, s.matters, handle).run(d)
	if s.failed != nil {
		return s.failed
	}
	return d.explain(ctx, err)
}

// Ready returns a channel that receives when there is something to take.
func (s *Stream) Ready() <-chan struct{} { return s.ready }

// Take returns what has been read, and makes room for more. It does not wait.
func (s *Stream) Take() Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	signal(s.emptied)
	if len(s.backlog.batches) > 0 {
		signal(s.ready)
		return s.backlog.next()
	}
	return s.cutBatch(s.visible)
}

// cutBatch returns the present batch, and begins the next one. visible is a transaction that is known to be visible. The caller holds mu.
func (s *Stream) cutBatch(visible uint64) Batch {
	b := s.batch
	s.batch = Batch{Held: b.Held, Offset: b.Offset, Time: b.Time, Unsettled: b.Unsettled, Doubted: b.Doubted}
	b.Position, b.Unfinished = s.position.String(), s.partial != nil

	if s.position.kind == kindGTID && b.number > visible {
		// Include the transaction that is still being read. The position lacks its GTID, so its keys could be delivered before it is visible.
		b.commits.gtids = s.gtidsWith(s.partial)
	}
	return b
}

// gtidsWith returns MySQL's GTIDs of the position, and one more unless that is nil. The caller holds mu.
func (s *Stream) gtidsWith(more *gtid) string {
	all := position{kind: kindGTID, gtids: cloneGTIDs(s.position.gtids)}
	all.add(more)
	return all.set()
}

// AwaitVisible returns nil when every later read sees the changes of a batch.
func (s *Stream) AwaitVisible(ctx context.Context, b Batch) error {
	if b.number <= s.visible {
		return nil
	}

	if !s.witnessed(ctx, b.commits.witness) {
		if err := s.server.awaitVisible(ctx, s.from.kind, b.commits); err != nil {
			return err
		}
	}
	s.visible = b.number
	return nil
}

// publish moves what was found into the batch, and waits while that is full. It keeps the changes of an XA transaction, and
// those that may have images.
func (s *Stream) publish() error {
	// An XA transaction is logged when it is prepared. A delivery now would read the old rows, and its commit does not name them again.
	if s.current.xa {
		s.limitHeld()
		return nil
	}

	// A snapshot would not outlast the wait for a full batch, so read all cascades of a transaction first.
	readsSnapshot := s.current.cascades && len(s.found.keys) < keptRowsMax
	if s.keepsKeys() || readsSnapshot {
		return nil
	}

	for keys := s.found.keys; len(keys) > 0 || len(s.found.whole)+len(s.found.unkeyed)+len(s.found.shards) > 0; {
		s.mu.Lock()
		b := &s.batch
		n := min(len(keys), s.request.KeysMax-len(b.Keys))
		b.addKeys(keys[:n])
		keys = keys[n:]

		s.addNeeds(s.found.whole)
		if b.Unkeyed == nil {
			b.Unkeyed = s.found.unkeyed
		} else {
			maps.Copy(b.Unkeyed, s.found.unkeyed)
		}
		s.found.whole, s.found.unkeyed = nil, nil
		b.Shards = append(b.Shards, s.found.shards...)
		s.found.shards = nil
		b.deleted.take(&s.found.deleted)

		// Note the commit under the same lock as its keys, or they could be taken and delivered without waiting until it is visible.
		s.noteCommit()
		mustWait := len(keys) > 0 && !s.setAside()
		s.mu.Unlock()
		signal(s.ready)

		if mustWait && !s.awaitRoom() {
			return context.Canceled
		}
	}

	clear(s.found.keys) // their images
	s.found.keys = s.found.keys[:0]
	if cap(s.found.keys) > 2*keptBatchesMax*s.request.KeysMax {
		s.found.keys = nil
	}
	return nil
}

// awaitRoom waits until the batch was taken, and keeps the snapshots meanwhile. It returns false if the reading has ended.
func (s *Stream) awaitRoom() bool {
	for {
		s.keepSnapshots(s.queries)
		select {
		case <-s.emptied:
			return true
		case <-s.done:
			return false
		case <-time.After(keepEvery):
		}
	}
}

// addNeeds adds mappings that need reconciliation to the batch. The caller holds mu.
func (s *Stream) addNeeds(needs map[string]fsm.Harm) {
	for name, harm := range needs {
		if s.batch.Whole == nil {
			s.batch.Whole = map[string]fsm.Harm{}
		}
		s.batch.Whole[name] = s.batch.Whole[name].Add(harm)
	}
}

// noteCommit makes the batch wait for the present transaction. The caller holds mu.
func (s *Stream) noteCommit() {
	t, b := &s.current, &s.batch
	b.number, b.commits.offset, s.partial = t.number, t.begin, t.gtid
	b.commits.witness = t.witness
	if t.commitsXID != "" && !slices.Contains(b.commits.xids, t.commitsXID) {
		b.commits.xids = append(b.commits.xids, t.commitsXID)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
