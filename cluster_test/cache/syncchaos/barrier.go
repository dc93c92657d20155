package syncchaos

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/reader"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// readsMin is how many reads each reader must make after a barrier, in each way, around each fault of disturbReaders.
const readsMin = 20

// Barriers counts the barriers of the readers.
type Barriers struct {
	Current int            `json:"current"` // that said true, and were followed by a read
	Old     int            `json:"old"`     // of those reads
	Lost    int            `json:"lost"`    // further old reads, while Redis had lost data
	Behind  map[string]int `json:"behind"`  // that did not say true, by reason
}

type period struct{ from, to time.Time }

func (p period) overlaps(other period) bool { return p.from.Before(other.to) && p.to.After(other.from) }

// startReaders caches the tables of counters, starts a reader in each role, and waits until their barriers say true.
func (r *run) startReaders() {
	r.t.Helper()
	w := r.world
	for _, way := range reader.Ways {
		w.addCounters(way)
	}
	for _, role := range []string{reader.Writing, reader.Watching} {
		env := append(w.c.Env(), reader.EnvRole+"="+role, reader.EnvRedis+"="+w.redis.Addr, writer.EnvDSN+"="+w.mysql.MySQLDSN)
		process := harness.Exec(r.t, r.o.Writer, filepath.Join(w.dir, role+".log"), env)
		r.readers = append(r.readers, process)
	}
	r.awaitReads()
}

// disturbReaders causes faults that need no repair, and waits after each until barriers say true again. The later faults of a run
// keep the caches under repair most of the time, and a barrier that says false proves little.
func (r *run) disturbReaders() {
	r.t.Helper()
	for range 1 + r.o.For/time.Minute {
		for _, inflict := range []func() string{r.killLeaderBeforeRepeats, r.stopReader, r.stopRedis} {
			r.t.Logf("beside the readers: %s", inflict())
			r.awaitReads()
		}
	}
}

func (r *run) awaitReads() {
	r.t.Helper()
	since := time.Now()
	for _, process := range r.readers {
		harness.Eventually(r.t, goOnWithin, "barriers to say true", func() error {
			r.rest(calmMin) // each look parses the whole output
			return hasReadEnough(process, since)
		})
	}
}

func (w *world) addCounters(way ledger.Way) {
	w.t.Helper()
	table := reader.Table(way)
	rows := []string{"(1, 0)"}
	flags := []string{"--way", "outbox"}
	switch way {
	case ledger.Trigger:
		flags = []string{"--way", "trigger", "--mysql", w.mysql.MySQLDSN}
	case ledger.Captured:
		flags = []string{"--way", "binlog"}
		for id := 2; id <= reader.BulkRows; id++ {
			rows = append(rows, fmt.Sprintf("(%d, 0)", id))
		}
	}
	w.exec("CREATE TABLE "+table+" (id INT PRIMARY KEY, n BIGINT NOT NULL)", "INSERT INTO "+table+" VALUES "+strings.Join(rows, ","))
	w.cli(append([]string{"--timeout", "1m", "cache", "add", table, "--encoding", "hash"}, flags...)...)
}

func hasReadEnough(process *harness.Process, since time.Time) error {
	current := map[ledger.Way]int{}
	for _, read := range readsOf(process) {
		if read.Behind == "" && read.Committed > 0 && read.Began.After(since) {
			current[read.Way]++
		}
	}
	for _, way := range reader.Ways {
		if current[way] < readsMin {
			return fmt.Errorf("%s has %d reads:\n%s", way, current[way], tailOf(process.Output()))
		}
	}
	return nil
}

// readsOf skips the lines in which the drivers complain of lost connections.
func readsOf(process *harness.Process) (reads []reader.Read) {
	for line := range strings.Lines(process.Output()) {
		var read reader.Read
		if json.Unmarshal([]byte(line), &read) == nil {
			reads = append(reads, read)
		}
	}
	return reads
}

// endReaders kills the readers, and counts their reads.
func (r *run) endReaders() {
	r.t.Helper()
	for _, process := range r.readers {
		if !process.Running() {
			r.complain("a reader has ended by itself:\n%s", tailOf(process.Output()))
		}
		_ = process.Signal(syscall.SIGKILL) // otherwise the wait fails
		process.Wait(r.t, exitWithin)
		for _, read := range readsOf(process) {
			r.countRead(read)
		}
	}
	r.readers = nil
}

func (r *run) countRead(read reader.Read) {
	counts := &r.report.Barriers
	if read.Behind != "" {
		counts.Behind[read.Behind]++
		return
	}
	counts.Current++
	during := period{read.Began, read.Ended}
	switch {
	case read.Cached >= read.Committed:
	case slices.ContainsFunc(r.losses, during.overlaps):
		counts.Lost++
	default:
		counts.Old++
		if counts.Old <= complaintsMax {
			r.t.Logf("%s: a read got %d instead of %d, at %s", read.Way, read.Cached, read.Committed, read.Ended.Format(time.StampMilli))
		}
	}
}
