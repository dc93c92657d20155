package node

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	logBacklogBytesMax = 1 << 20
	// logWriteWait is how long a line is waited for while the reader keeps up, so that a crash does not lose the lines before it.
	logWriteWait = 10 * time.Millisecond
	logFlushWait = 300 * time.Millisecond
	logWarnFor   = 10 * time.Minute // after the last dropped line
)

// LogSink is a writer for which a node never has to wait. If the reader of the log hangs or has ended, the sink drops lines and
// counts them. Its goroutine runs while there is something to write, and nobody joins it, because a write cannot be canceled.
type LogSink struct {
	out io.Writer

	mu         sync.Mutex
	log        *slog.Logger // is told of a gap when the reader is back; may be nil
	backlog    [][]byte
	bytes      int
	idle       chan struct{} // closed when the backlog is written; nil while no goroutine runs
	dropped    uint64
	unreported uint64
	droppedAt  time.Time
}

// NewLogSink returns a sink for [NewLogger].
func NewLogSink(out io.Writer) *LogSink { return &LogSink{out: out} }

// Write takes one line. It never fails.
func (s *LogSink) Write(line []byte) (int, error) {
	awaitIdle(s.add(line), logWriteWait)
	return len(line), nil
}

// Flush waits briefly until all lines are written. Call it before the process ends.
func (s *LogSink) Flush() {
	s.mu.Lock()
	idle := s.idle
	s.mu.Unlock()
	awaitIdle(idle, logFlushWait)
}

func awaitIdle(idle <-chan struct{}, limit time.Duration) {
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(limit):
	}
}

// add returns a channel to wait for, or nil if earlier lines are still waiting. A full backlog loses its oldest lines, so that the
// reason for the node's end is kept.
func (s *LogSink) add(line []byte) (idle <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.backlog) > 0 && s.bytes+len(line) > logBacklogBytesMax {
		s.takeLocked()
		s.countDropLocked()
	}

	s.backlog = append(s.backlog, bytes.Clone(line))
	s.bytes += len(line)
	if s.idle != nil {
		return nil
	}

	s.idle = make(chan struct{})
	go s.drain()
	return s.idle
}

func (s *LogSink) drain() {
	for line, more := s.next(); more; line, more = s.next() {
		_, err := s.out.Write(line)
		if log, gap := s.written(err); gap > 0 && log != nil {
			log.Warn("lines of this log were dropped, because its reader did not take them", "lines", gap)
		}
	}
}

func (s *LogSink) next() (line []byte, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backlog) > 0 {
		return s.takeLocked(), true
	}

	close(s.idle)
	s.idle = nil
	return nil, false
}

// written records the result of a write. Once the reader has caught up, it returns how many lines are missing from the log.
func (s *LogSink) written(err error) (log *slog.Logger, gap uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		s.countDropLocked()
	case len(s.backlog) == 0:
		gap = s.unreported
		s.unreported = 0
	}
	return s.log, gap
}

func (s *LogSink) takeLocked() []byte {
	line := s.backlog[0]
	s.backlog[0] = nil
	s.backlog = s.backlog[1:]
	s.bytes -= len(line)
	return line
}

func (s *LogSink) countDropLocked() {
	s.dropped++
	s.unreported++
	s.droppedAt = time.Now()
}

func (s *LogSink) reportGapsTo(log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = log
}

// warning returns a sentence for the status if lines are being dropped or were dropped lately, or "".
func (s *LogSink) warning(node string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unreported == 0 && time.Since(s.droppedAt) > logWarnFor {
		return ""
	}
	return fmt.Sprintf("node %s has dropped %s of its log; check the program or the file that receives its standard error",
		node, text.Count(s.dropped, "line"))
}

func (s *LogSink) metric() prometheus.Collector {
	about := prometheus.CounterOpts{Name: "quiesce_log_lines_dropped_total", Help: "Lines of the log that its reader did not take."}
	return prometheus.NewCounterFunc(about, func() float64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return float64(s.dropped)
	})
}

// logSinkOf returns the sink of a logger, or an unused sink if the logger writes elsewhere.
func logSinkOf(log *slog.Logger) *LogSink {
	if h, ok := log.Handler().(leveled); ok && h.sink != nil {
		return h.sink
	}
	return &LogSink{}
}
