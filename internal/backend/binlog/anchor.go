package binlog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/go-mysql-org/go-mysql/replication"
)

// anchor is the place in one server's log up to which a position with GTIDs was read. A server that is restored from a copy
// keeps its id and gives out the same GTIDs again, so they alone do not show that its log continues the position.
type anchor struct {
	server  string
	offset  Offset
	created uint32 // when the file was begun, which tells it from a later one of its name
	applied uint32 // see Head

	instance uint32 // see Head; 0 if an earlier release has stored the anchor
}

const anchorWord = " at "

func parseAnchor(text string) (a anchor, err error) {
	const fieldsMin = 5 // earlier releases store no instance, and ignore it
	n, err := fmt.Sscanf(text, "%s %q %d %d %d %d", &a.server, &a.offset.File, &a.offset.Bytes, &a.created, &a.applied, &a.instance)
	if n >= fieldsMin {
		return a, nil
	}
	return a, err
}

func (a anchor) String() string {
	text := fmt.Sprintf("%s %s %d %d %d", a.server, strconv.QuoteToASCII(a.offset.File), a.offset.Bytes, a.created, a.applied)
	if a.instance == 0 {
		return text
	}
	return fmt.Sprint(text, " ", a.instance)
}

// moveAnchor moves the anchor to the stream's offset. The caller holds mu.
func (s *Stream) moveAnchor() {
	before := s.position.anchor
	wouldMoveBack := before.server == s.head.Server && s.offset.Before(before.offset) // the server may begin in an earlier file
	if s.created == 0 || wouldMoveBack {
		return
	}

	s.position.anchor = anchor{server: s.head.Server, offset: s.offset, created: s.created, applied: s.head.applied,
		instance: s.head.instance}
	if before.server != s.head.Server || before.instance != s.head.instance || before.offset.File != s.offset.File {
		s.batch.Urgent = true // the file before may be purged soon
	}
}

// checkAnchor returns an error that wraps [ErrLost] if the log of the anchor's own server no longer has what was read from it.
//
// With another server id, the GTIDs decide, because replication gives a transaction the same one everywhere. That does not
// hold among the nodes of a Galera cluster, nor for two servers with the same id, each of which counts its own commits.
func (s *Server) checkAnchor(ctx context.Context, h Head, a anchor, reader uint32) error {
	if a == (anchor{}) {
		return nil
	}

	otherInstance := a.instance != 0 && a.instance != h.instance
	if h.settings.isMariaDBGalera() && (otherInstance || a.server != h.Server) {
		return lost("the source is another Galera node now, on which the same GTIDs may name other transactions")
	}
	if a.server != h.Server {
		return nil
	}
	if a.applied != 0 && a.applied != h.applied {
		return lost(appliedUnlogged)
	}

	// A restored server reuses file names and GTIDs. Without the file's time, its new transactions could be skipped as already read.
	created, err := s.fileCreated(ctx, h, a.offset, reader)
	isSameFile := err == nil && created == a.created
	cannotTell := err != nil && !errors.Is(err, ErrLost)
	if isSameFile || cannotTell {
		return err
	}

	if otherInstance {
		return lost("the source is another server with the same server_id now, on which the same GTIDs may name other transactions")
	}
	if h.settings.isMariaDBGalera() { // a node that receives the whole state may go on with the file names of its donor
		return lost("the Galera node no longer has the part of its binary log that was read last")
	}

	var oldest string
	err = s.account.Each(ctx, "SHOW BINARY LOGS", nil, func(cell map[string]string) {
		if oldest == "" {
			oldest = cell["log_name"]
		}
	})
	if purged := a.offset.Before(Offset{File: oldest}); err != nil || purged { // then the server decides by the GTIDs
		return err
	}
	return lost("the server was restored, or has lost the end of its binary log")
}

var errStopReading = errors.New("the beginning of the file was read")

// fileCreated returns when the file of an offset was begun. The error wraps [ErrLost] if the log does not have the offset.
func (s *Server) fileCreated(ctx context.Context, h Head, at Offset, reader uint32) (created uint32, err error) {
	if at.Bytes > math.MaxUint32 { // the protocol has no room for it
		at.Bytes = firstEventAt
	}

	d, err := s.connect(ctx, &link{}, h, position{kind: kindFile, offset: at}, reader, s.uuid)
	if err != nil {
		return 0, err
	}
	defer d.close()

	nothing := func(*replication.TableMapEvent) bool { return false }
	err = newParser(h.settings, nothing, func(e *replication.BinlogEvent) error {
		if e.Header.EventType != replication.FORMAT_DESCRIPTION_EVENT {
			return nil
		}
		created = e.Header.Timestamp
		return errStopReading
	}).run(d)
	if err == errStopReading {
		return created, nil
	}
	return 0, d.explain(ctx, err)
}
