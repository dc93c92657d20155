package harness

import (
	"io"
	"log/slog"
	"sync"
	"testing"
)

// Logger returns a logger that writes into the log of a test until the test ends. It discards later messages of
// goroutines that are about to end, because package testing would panic.
func Logger(t testing.TB) *slog.Logger {
	w := &testLog{to: t.Output()}
	t.Cleanup(w.close)
	return slog.New(slog.NewTextHandler(w, nil))
}

type testLog struct {
	mu sync.Mutex
	to io.Writer
}

func (l *testLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.to.Write(b)
}

func (l *testLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = io.Discard
}
