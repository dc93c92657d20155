package binlog

import (
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/go-mysql-org/go-mysql/replication"
)

// A file of the log ends in one of three ways: with a rotation, with a shutdown, or without a last event. After a shutdown, the file has
// every commit that anybody has seen. A file without a last event is left by a crash, or comes from the snapshot of a running server. An
// application may then have cached a commit that is gone now, and that the stream has never read. Where there are GTIDs, package failover
// compares those, unless no leader has seen the server before the restart.

const causeCrash = "the MySQL server has crashed or was restored, and without GTIDs it is unknown which commits it lacks"

// rotate moves the offset to the next file. If the former file has no rotation, the server makes one up, which has no time.
func (s *Stream) rotate(h *replication.EventHeader, e *replication.RotateEvent) {
	next := Offset{File: string(e.NextLogName), Bytes: e.Position}
	if next.File == s.offset.File {
		return
	}

	restarted := h.Timestamp == 0 && s.offset.File != ""
	if restarted {
		s.restarts++
	}
	if restarted && !s.shutDown && s.from.kind == kindFile {
		s.reportCrash()
	}

	s.offset = next
	s.created = 0
	s.shutDown = false
}

func (s *Stream) reportCrash() {
	s.needAll(causeCrash)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.addNeeds(s.found.whole)
	s.found.whole = nil
}

// ShowsCrashes reports whether a stream that begins at a position notices if the server has crashed since.
func ShowsCrashes(text string) bool {
	p, err := parsePosition(text)
	return err == nil && (p.kind == kindFile || p.anchor != anchor{})
}

// checkShutdowns returns an error that wraps [ErrLost] unless each restart since an anchor has followed a shutdown. A stream that
// begins at GTIDs may skip the end of the anchor's file, so the files before the present one are read by their offsets.
func (s *Server) checkShutdowns(ctx context.Context, h Head, a anchor, reader uint32) error {
	if a.server != h.Server || a.offset.File == h.Offset.File {
		return nil
	}
	if a.offset.Bytes > math.MaxUint32 { // the protocol has no room for it
		a.offset.Bytes = firstEventAt
	}

	crashed, err := s.hasUnfinishedFile(ctx, h, a.offset, reader)
	if errors.Is(err, ErrLost) { // the file was purged, so any restart may have been a crash
		crashed, err = s.startedAfter(ctx, a.created)
	}
	if crashed && err == nil {
		return lost("the MySQL server may have crashed or been restored while no node was watching it")
	}
	return err
}

func (s *Server) hasUnfinishedFile(ctx context.Context, h Head, from Offset, reader uint32) (found bool, err error) {
	d, err := s.connect(ctx, &link{}, h, position{kind: kindFile, offset: from}, reader, s.uuid)
	if err != nil {
		return false, err
	}
	defer d.close()

	file, shutDown := from.File, false
	noRows := func(*replication.TableMapEvent) bool { return false }
	err = newParser(h.settings, noRows, func(e *replication.BinlogEvent) error {
		shutDown = shutDown || e.Header.EventType == replication.STOP_EVENT
		rotation, rotates := e.Event.(*replication.RotateEvent)
		if !rotates || string(rotation.NextLogName) == file {
			return nil
		}

		found = e.Header.Timestamp == 0 && !shutDown
		file, shutDown = string(rotation.NextLogName), false
		if found || file == h.Offset.File {
			return errStopReading
		}
		return nil
	}).run(d)
	if errors.Is(err, errStopReading) {
		return found, nil
	}
	return false, d.explain(ctx, err)
}

// startedAfter reports whether the server has started after a second of its own clock.
func (s *Server) startedAfter(ctx context.Context, second uint32) (bool, error) {
	var now, uptime int64
	number := func(into *int64) func(map[string]string) {
		return func(cell map[string]string) { *into, _ = strconv.ParseInt(cell["value"], 10, 64) } // the server's own number
	}

	err := errors.Join(s.account.Each(ctx, "SELECT UNIX_TIMESTAMP() AS value", nil, number(&now)),
		s.account.Each(ctx, "SHOW GLOBAL STATUS LIKE 'Uptime'", nil, number(&uptime)))
	return now-uptime > int64(second), err
}
