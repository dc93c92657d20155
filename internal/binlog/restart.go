package binlog

import "github.com/go-mysql-org/go-mysql/replication"

// A file of the log ends in one of three ways: with a rotation, with a shutdown, or without a last event. After a shutdown, the file has
// every commit that anybody has seen. A file without a last event is left by a crash, or comes from the snapshot of a running server. An
// application may then have cached a commit that is gone now, and that the stream has never read. Where there are GTIDs, package failover
// compares those.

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
