package binlog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/fsm"
)

// flagPreparedXA is in MariaDB's GTID event of a transaction that ends with XA PREPARE.
const flagPreparedXA = 64

// transaction is a group of events that begins with a GTID event, also if the server has no GTIDs.
type transaction struct {
	number         uint64 // from 1 in each stream
	open           bool
	multiStatement bool // it ends with a commit, not with its first statement
	gtid           *gtid
	begin          Offset // after its first event
	time           uint32
	xa             bool   // it is only prepared at its end
	xid            string // of such a transaction
	commitsXID     string // the prepared transaction that it commits
	urgent         bool   // the position after it should be stored soon
	defines        bool   // it has DDL on a table that matters
	cascades       bool   // it reads from a snapshot, so its keys wait for its end
	cascaded       bool   // it has done so, even if it has ended

	changed bool     // it may have changed a table that matters
	witness *witness // or nil

	imaged     bool // its keys may get images, and wait for its commit
	imageBytes int
}

// gtid identifies a transaction of MySQL or of MariaDB.
type gtid struct {
	mysql   *replication.GTIDEvent
	mariaDB gomysql.MariadbGTID
}

func (p *position) add(id *gtid) {
	switch {
	case id == nil:
	case p.kind == kindGTID && id.mysql != nil:
		p.gtids.AddGTIDWithTag([16]byte(id.mysql.SID), id.mysql.Tag, id.mysql.GNO)
	case p.kind == kindMariaDB:
		p.domains[id.mariaDB.DomainID] = id.mariaDB
	}
}

func cloneGTIDs(set *gomysql.MysqlGTIDSet) *gomysql.MysqlGTIDSet {
	return set.Clone().(*gomysql.MysqlGTIDSet)
}

// handle takes an event as the server has sent it.
func (s *Stream) handle(ctx context.Context, e *replication.BinlogEvent) error {
	if beat, ok := e.Event.(*replication.HeartbeatEvent); !ok || strings.HasSuffix(beat.Filename, s.offset.File) {
		s.advance(e.Header.LogPos)
	}

	switch event := e.Event.(type) {
	case *replication.RotateEvent:
		s.rotate(e.Header, event)
	case *replication.FormatDescriptionEvent:
		s.created = e.Header.Timestamp
		// After a reset or a restore, another file can have the same name. Reading it from the stored offset would skip its earlier changes.
		if s.offset.File == s.from.offset.File && s.from.created != 0 && s.from.created != s.created {
			return lost(wentBack)
		}
		if s.from.kind == kindMariaDB && s.current.number == 0 {
			s.link.silence.Store(int64(searchMax))
		}
	case *replication.HeartbeatEvent:
		s.link.silence.Store(int64(silenceMax))
	default:
		s.keepSnapshots(ctx)
		if err := s.decode(ctx, e); err != nil {
			return err
		}
	}

	if s.current.open || s.shutDown { // a stream that began after the shutdown event would take the restart for a crash
		return nil
	}

	if s.failed = s.confirmIfDue(ctx); s.failed != nil {
		return s.failed
	}
	if s.failed = s.finishSchemaCatchUp(ctx); s.failed != nil {
		return s.failed
	}
	s.renewSnapshots(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.reach()
	return nil
}

// advance moves the offset to the end of an event. Events have only 32 bits of it, or none.
func (s *Stream) advance(end uint32) {
	if end == 0 {
		return
	}

	next := s.offset.Bytes&^(1<<32-1) | uint64(end)
	if next+1<<31 < s.offset.Bytes {
		next += 1 << 32
	}
	s.offset.Bytes = max(s.offset.Bytes, next)
}

// reach notes that everything before the offset is in a batch. The caller holds mu.
func (s *Stream) reach() {
	if s.position.kind == kindFile {
		if s.position.offset.File != s.offset.File || s.created != 0 {
			s.batch.Urgent = s.batch.Urgent || s.position.created != s.created // the stored position must identify the present file
			s.position.created = s.created
		}
		s.position.offset = s.offset
	} else {
		s.moveAnchor()
	}

	s.batch.Doubted = s.doubted
	isAheadOfStream := s.schemaCaughtUpAt != Offset{}
	confirmed := s.offset
	// Rows of an unconfirmed table may have been decoded into the wrong keys. The offset stands still, so that no barrier passes them.
	if len(s.unconfirmed.tables) > 0 {
		confirmed = s.batch.Offset
	}
	if s.batch.Offset != confirmed || s.batch.Unsettled != isAheadOfStream || s.batch.Urgent {
		s.batch.Offset = confirmed
		s.batch.Unsettled = isAheadOfStream
		signal(s.ready)
	}
}

// decode takes an event of a transaction.
func (s *Stream) decode(ctx context.Context, e *replication.BinlogEvent) error {
	switch event := e.Event.(type) {
	case *replication.GTIDEvent:
		return s.begin(e.Header, transaction{gtid: &gtid{mysql: event}})
	case *replication.GtidTaggedLogEvent:
		return s.begin(e.Header, transaction{gtid: &gtid{mysql: &event.GTIDEvent}})
	case *replication.MariadbGTIDEvent:
		isXA := event.Flags&flagPreparedXA != 0
		return s.begin(e.Header, transaction{gtid: &gtid{mariaDB: event.GTID}, multiStatement: !event.IsStandalone(), xa: isXA})
	case *replication.TableMapEvent:
		if err := s.joinByRows(ctx, event); err != nil {
			return err
		}
		s.noteID(event)
	case *replication.RowsEvent:
		return s.rows(ctx, e.Header.EventType, event)
	case *replication.XIDEvent:
		s.commitImages()
		return s.end(nil)
	case *replication.QueryEvent:
		return s.query(ctx, event, true)
	case *clippedQuery:
		return s.query(ctx, &event.QueryEvent, false)
	case *skippedRows:
		if event.table != nil {
			s.needRows(s.tableOf(event.table), e.Header.EventType, errRowsTooLarge)
		}
	case *replication.ExecuteLoadQueryEvent:
		s.loseAllRows()
		s.needAll("LOAD DATA was logged as a statement: its session's binlog_format is not ROW")
	case *replication.GenericEvent:
		return s.other(e.Header, event.Data)
	}
	return nil
}

// other takes an event that the library does not decode, or that was too large to read.
func (s *Stream) other(h *replication.EventHeader, data []byte) error {
	switch h.EventType {
	case replication.XA_PREPARE_LOG_EVENT:
		if onePhase := len(data) > 0 && data[0] != 0; onePhase {
			s.current.xa = false
			return s.end(nil)
		}
		return s.prepare()
	case replication.INCIDENT_EVENT:
		return lost("the server says that it could not log some")
	case replication.STOP_EVENT:
		s.shutDown = true
		return nil
	case replication.RAND_EVENT, replication.USER_VAR_EVENT, replication.APPEND_BLOCK_EVENT, replication.DELETE_FILE_EVENT, replication.IGNORABLE_EVENT,
		replication.TRANSACTION_CONTEXT_EVENT, replication.VIEW_CHANGE_EVENT, replication.MARIADB_START_ENCRYPTION_EVENT,
		replication.ROWS_QUERY_EVENT, replication.MARIADB_ANNOTATE_ROWS_EVENT, replication.BEGIN_LOAD_QUERY_EVENT:
		return nil
	}

	// An unknown event may have changed rows, so skipping it could leave keys stale unless the server marks it as ignorable.
	if h.Flags&replication.LOG_EVENT_IGNORABLE_F != 0 {
		return nil
	}
	return lost(fmt.Sprintf("an event has the unknown type %d", h.EventType))
}

func (s *Stream) begin(h *replication.EventHeader, t transaction) error {
	if s.current.open {
		return lost("a transaction has no end")
	}

	s.link.silence.Store(int64(silenceMax))
	t.number, t.open, t.begin, t.time = s.current.number+1, true, s.offset, h.Timestamp
	t.imaged = s.request.Images && !t.xa
	s.current = t
	return nil
}

// end moves the position past the transaction. hold, if not nil, changes a copy of the prepared transactions.
func (s *Stream) end(hold func([]Held) []Held) error {
	// The needs of a DDL statement must be in the same batch as its altered tables. Otherwise the reader would not note the
	// tables' new times of creation, and would take them for a restore outside the log.
	t := &s.current
	s.dropImages() // unless it was an ordinary commit
	if t.cascades {
		t.cascades = false
		s.past.endServing(t)
	}

	var withAltered map[string]fsm.Harm
	if t.defines {
		withAltered, s.found.whole = s.found.whole, nil
	}

	// Publish the keys before the position moves, or a batch could be stored with a position after changes that it does not have.
	if err := s.publish(); err != nil {
		return err
	}

	t.open = false
	s.mu.Lock()
	if hold != nil {
		s.batch.Held = hold(slices.Clone(s.batch.Held))
	}
	if t.defines { // which is visible already
		s.publishPlan()
		s.addNeeds(withAltered)
	}

	s.position.add(t.gtid)
	s.batch.Urgent = s.batch.Urgent || t.urgent
	s.partial, s.batch.Time = nil, time.Unix(int64(t.time), 0)
	s.reach()
	s.mu.Unlock()

	signal(s.ready)
	return nil
}

// query takes a statement. whole is false if the event has only its beginning.
func (s *Stream) query(ctx context.Context, event *replication.QueryEvent, whole bool) error {
	t := &s.current
	text := string(event.Query)
	if text != "BEGIN" && !strings.HasPrefix(text, "SAVEPOINT ") { // any other statement may change rows, or undo changes
		s.dropImages()
	}

	switch verb, xid := cutXA(text); {
	case text == "BEGIN":
		t.multiStatement = true
		return nil
	case text == "COMMIT", text == "ROLLBACK":
		t.xa = false
		return s.end(nil)
	case verb == "START", verb == "END":
		t.multiStatement, t.xa, t.xid = true, true, xid
		return nil
	case verb == "COMMIT", verb == "ROLLBACK":
		return s.release(xid, verb == "COMMIT")
	}

	e := effectOf(string(event.Schema), text)
	e.strict = isStrict(event.StatusVars)
	// The part of a statement that was cut off may name any table, whose keys would stay stale if only the beginning counted.
	e.anywhere = e.anywhere || (!whole && e.verb != "")
	if err := s.statement(ctx, e); err != nil {
		return err
	}

	startsTransaction := strings.HasPrefix(text, "CREATE TABLE") && strings.HasSuffix(text, "START TRANSACTION")
	t.multiStatement = t.multiStatement || startsTransaction
	if t.multiStatement {
		return nil
	}
	return s.end(nil)
}

// cutXA splits an XA statement as the server writes it.
func cutXA(text string) (verb, xid string) {
	if rest, ok := strings.CutPrefix(text, "XA "); ok {
		verb, xid, _ = strings.Cut(rest, " ")
	}
	return verb, strings.ToLower(xid)
}

// statement notes what a statement means for the tables that matter.
func (s *Stream) statement(ctx context.Context, e effect) error {
	if len(e.tables) > 0 && !e.writes && !e.ifAbsent {
		s.current.urgent = true // or a cache that is added right after a migration would meet it, and need a repair
	}

	var altered []*watched
	for name, t := range s.tables {
		exists := len(t.columns) > 0
		switch {
		case !e.concerns(s.head.settings, name), e.ifAbsent && exists && !e.anywhere:
		case e.writes:
			s.loseRows(t)
			for _, name := range t.reached() {
				s.found.need(name, "a write was logged as a statement: its session's binlog_format is not ROW")
			}
		default:
			altered = append(altered, t)
		}
	}

	if len(altered) > 0 || len(s.namedNewcomers(e)) > 0 {
		s.failed = s.define(ctx, e, altered)
	}
	return s.failed
}

// loseRows notes that the snapshots may lack rows of a table.
func (s *Stream) loseRows(t *watched) {
	s.current.changed = true
	if len(t.tracked) > 0 {
		s.past.lose(&s.current, t)
	}
}

func (s *Stream) loseAllRows() {
	for _, t := range s.tables {
		s.loseRows(t)
	}
}

func (s *Stream) needAll(cause string) {
	for name := range s.request.Mappings {
		s.found.need(name, cause)
	}
}
