package node

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/internal/node/config"
)

func TestLogSink_DropsAndCountsLinesWhileItsReaderHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const lines = 3000
		reader, writer := io.Pipe()
		sink := NewLogSink(writer)
		log := NewLogger(config.Config{NodeID: "n1", LogLevel: "info"}, sink)
		began := time.Now()
		for i := range lines {
			log.Info(strings.Repeat("x", 1000), "number", i+1)
		}
		if time.Since(began) > logWriteWait || !strings.Contains(sink.warning("n1"), "node n1 has dropped") {
			t.Errorf("logging took %v, and the status says %q", time.Since(began), sink.warning("n1"))
		}
		go func() {
			sink.Flush()
			_ = writer.Close()
		}()
		all, _ := io.ReadAll(reader)
		read := string(all)
		gap := fmt.Sprintln("lines=" + fmt.Sprint(lines-strings.Count(read, "number=")))
		if !strings.HasSuffix(read, gap) || !strings.Contains(read, "number=3000") {
			t.Errorf("the log should keep its last line and end with %s, but ends with %s", gap, read[len(read)-200:])
		}
	})
}
