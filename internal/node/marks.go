package node

// relayMarks has the methods of the reader of outbox tables. Its marks count its readings.
type relayMarks interface {
	Mark(source string) uint64
	Drained(source string, mark uint64) bool
	Absent(source string, mark uint64) bool
	Failed(source string, mark uint64) bool
}

// captureMarks has the methods of the reader of binary logs. Its marks wrap around.
type captureMarks interface {
	Serves(source string) bool
	Mark(source string) uint32
	Drained(source string, mark uint32) bool
}

// jointMarks joins the marks of both readers. A joint mark has the lower 32 bits of the relay's, and then that of capture. It is
// valid for 2^31 readings.
type jointMarks struct {
	Relay   relayMarks
	Capture captureMarks

	ignoresFailingRelay bool
	needsTable          bool
}

// Mark returns a mark for the present moment.
func (m jointMarks) Mark(source string) uint64 {
	return m.Relay.Mark(source)<<32 | uint64(m.Capture.Mark(source))
}

// Drained reports whether every change that was visible in the source at the mark has become events, or was refused.
func (m jointMarks) Drained(source string, mark uint64) bool {
	now := m.Relay.Mark(source)
	readingsSince := uint32(now) - uint32(mark>>32)
	relayMark := now - uint64(readingsSince)

	// Only a cache that needs the outbox table creates it. If it was dropped, the relay has given those caches a gap.
	hasNoTable := !m.needsTable && m.Capture.Serves(source) && m.Relay.Absent(source, relayMark)
	isIgnored := m.ignoresFailingRelay && m.Relay.Failed(source, relayMark)
	return (hasNoTable || isIgnored || m.Relay.Drained(source, relayMark)) && m.Capture.Drained(source, uint32(mark))
}

// forBinlog returns the marks for a cache that follows the binary log. Applications may report its rows too, so it waits for a relay
// that works. It does not depend on one, so it goes on while the outbox is broken.
func (m jointMarks) forBinlog() jointMarks {
	m.ignoresFailingRelay = true
	return m
}

// forOutbox returns the marks for the barriers of a cache whose changes come through the outbox table. No change can be reported
// while that is missing.
func (m jointMarks) forOutbox() jointMarks {
	m.needsTable = true
	return m
}
