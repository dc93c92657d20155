package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// shows waits until cache show has a sentence.
func (w *captured) shows(sentence string) {
	w.Helper()
	shell := w.c.Shell()
	harness.Eventually(w.T, time.Minute, sentence, func() error {
		if out, _ := shell.Try(w.T, "quiesce cache show stock"); !strings.Contains(out, sentence) {
			return fmt.Errorf("it prints:\n%s", out)
		}
		return nil
	})
}

// rowsFrom returns the leader's count of the rows that came one way.
func (w *captured) rowsFrom(way string) (rows int) {
	w.Helper()
	answer, err := w.c.Send(w.Context(), w.c.Leader(), harness.Request{Method: http.MethodGet, Path: "/metrics"})
	_, value, found := strings.Cut(string(answer.Body), fmt.Sprintf(`quiesce_cache_rows_total{from=%q,mapping="stock"} `, way))
	if _, unread := fmt.Sscan(value, &rows); err != nil || !found || unread != nil {
		w.Fatalf("no count of the rows from %s: %v\n%s", way, err, answer.Body)
	}
	return rows
}

func TestCapture_TellsWhereItsRowsComeFrom(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startCapturedWith(t, 3, func(o *harness.Options) { o.Nodes = 1 })
	w.shows("Changed rows are taken from the binary log.")
	harness.Eventually(t, time.Minute, "a row from the binary log", func() error { // a row that was just read is read once more
		before := w.rowsFrom("binlog")
		w.exec("UPDATE stock SET n = n + 1")
		w.equal(8)
		if after := w.rowsFrom("binlog"); after != before+8 {
			return fmt.Errorf("the count went from %d to %d", before, after)
		}
		return nil
	})

	node := w.c.Nodes[0]
	node.Settings["sources"] = strings.Replace(node.Settings["sources"], "binlog: {", "binlog: {read_rows: true, ", 1)
	node.Write()
	node.Signal(syscall.SIGHUP)
	w.shows("Changed rows are read from MySQL, because sources.main.binlog.read_rows is set.")
	taken, read := w.rowsFrom("binlog"), w.rowsFrom("select")
	w.exec("UPDATE stock SET n = n + 1")
	w.equal(8)
	if nowTaken, nowRead := w.rowsFrom("binlog"), w.rowsFrom("select"); nowTaken != taken || nowRead < read+8 {
		t.Errorf("of 8 rows, %d were taken and %d were read", nowTaken-taken, nowRead-read)
	}
}
