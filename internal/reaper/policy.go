package reaper

import (
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// verdict is the policy's decision about a transaction.
type verdict struct {
	kill  bool
	wait  bool   // it is already ending, or may soon have to be killed
	cause string // for kill
	why   string // as shown to operators

	onlyIfIdle bool // a statement before the kill cancels it
}

func wait(format string, args ...any) verdict {
	v := leave(format, args...)
	v.wait = true
	return v
}

func leave(format string, args ...any) verdict {
	return verdict{why: "left alone: " + fmt.Sprintf(format, args...)}
}

// judge returns the decision about one transaction. If it is not certain whose transaction it is, it is not killed.
func (w *watcher) judge(t *tracked, reading mysql.Reading, now uint64) verdict {
	doomed := t.claimed && t.claim.doom != ""
	onlyOwned := w.watch.Kill != KillAll
	switch {
	case t.State == mysql.StateRollingBack:
		return wait("it is being undone, %d rows are left", t.RowsModified)
	case t.Thread == 0:
		return wait("it has no connection that could be ended")
	case !t.connected:
		return wait("its connection is not in the process list")
	case ofTheServer(t.Process):
		return leave("it belongs to the server itself")
	case !t.ended.IsZero() && time.Since(t.ended) < killAgainAfter:
		return wait("its connection was ended, %d rows are to be undone", t.RowsModified)
	case w.watch.Kill == KillNever:
		return leave("the policy is never")
	case doomed && (onlyOwned || !t.long(w.watch.Threshold) || !w.listed(t)):
		return w.judgeOwned(t, reading, now)
	case onlyOwned && t.claimed:
		return leave("its instance %s may have it", t.claim.name)
	case onlyOwned:
		return leave("no instance reported its connection")
	case !t.long(w.watch.Threshold):
		return leave("it is not long")
	case !w.listed(t):
		return leave("its user is not on the list")
	}
	return w.toEnd(t, "it is long, and its user is on the list")
}

func (w *watcher) judgeOwned(t *tracked, reading mysql.Reading, now uint64) verdict {
	switch doubt := w.doubt(t, reading, now); {
	case doubt != "":
		return leave("%s, but %s", t.claim.doom, doubt)
	case w.watch.Kill != KillAll && len(w.watch.KillUsers) > 0 && !w.listed(t):
		return leave("%s, but its user is not on the list", t.claim.doom)
	case w.watch.Kill == KillAbandoned && t.claim.lost:
		return w.judgeLost(t)
	}
	return w.toEnd(t, t.claim.doom)
}

func (w *watcher) toEnd(t *tracked, cause string) verdict {
	v := verdict{kill: true, cause: cause, why: "to be ended: " + cause}
	switch t.hitch {
	case mysql.KillDenied:
		v.why += "; the account lacks " + privilegeKill
	case mysql.KillUnsure:
		v.why += "; it could not be looked at again, for other readers freeze INNODB_TRX"
	}
	return v
}

// doubt returns why the transaction may not be one that its instance has left behind, or "".
func (w *watcher) doubt(t *tracked, reading mysql.Reading, now uint64) string {
	if doubt := w.doubtConnection(t.claim, reading, now); doubt != "" {
		return doubt
	}
	const rounding = time.Second // ages are differences of whole seconds
	ended := millis(now, t.claim.endedAt)
	unwitnessed := !t.claim.proved && t.claim.reportedAt < w.lifeSince
	switch {
	case t.claim.endedAt == 0:
	case (t.claim.lost || unwitnessed) && t.Age+2*rounding < ended:
		return "it began after its instance had ended"
	case !t.claim.lost:
	case t.Age-rounding < ended && !t.atLoss.Same(t.Transaction),
		t.claim.reaped && t.claim.endedAt < w.lifeSince: // cluster time stops without a leader, so ended may be too short
		return "it may have begun after its instance had ended"
	}
	return ""
}

// doubtConnection returns why a reported connection may not be this one, or "". After a restart the server issues its
// ids again. Without an issuer in the report, the server must have been up when the id was first reported. Reports to
// an earlier leader, or from before this one watched the server, may be older than they seem, because cluster time
// stops without a leader.
func (w *watcher) doubtConnection(c claim, reading mysql.Reading, now uint64) string {
	settled := millis(now, c.reportedAt) + w.task.config.PoolsSettle
	switch {
	case c.proved:
	case c.foreign:
		return "its connection was reported for another server, or for an earlier start of this one"
	case c.reportedAt >= w.lifeSince && reading.Uptime < settled:
		return "its connection was reported too soon after a start of the server"
	case c.reportedAt < w.lifeSince && reading.Uptime < settled+w.task.config.OutageMax:
		return "its connection was reported to an earlier leader, too soon after a start of the server"
	}
	return ""
}

func millis(now, then uint64) time.Duration {
	if then >= now {
		return 0
	}
	return time.Duration(now-then) * time.Millisecond
}

func (w *watcher) listed(t *tracked) bool { return slices.Contains(w.watch.KillUsers, t.User) }

// ofTheServer reports whether a process belongs to the server itself, such as replication.
func ofTheServer(p mysql.Process) bool {
	return p.User == "system user" || p.User == "event_scheduler" || p.Command == "Daemon" || p.Command == "Binlog Dump" || p.Command == "Binlog Dump GTID"
}
