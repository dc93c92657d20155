package reaper

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// key identifies a transaction over several readings of one source. While the transaction has a connection, its own id
// is not part of the key, because it changes with the first write.
type key struct {
	thread  uint64
	started int64
	trx     string
}

func keyOf(t mysql.Transaction) key {
	if t.Thread != 0 {
		return key{thread: t.Thread, started: t.StartedAt}
	}
	return key{started: t.StartedAt, trx: t.Trx}
}

// tracked is a transaction that is long, or must be killed, or was killed.
type tracked struct {
	mysql.Transaction
	mysql.Process
	connected bool // it was in the process list
	claim     claim
	claimed   bool
	atLoss    mysql.Transaction // as it was in the first reading after its instance was lost; zero if that did not have it
	activity  activity

	verdict verdict
	ended   time.Time // when its connection was killed; zero if it was not
	hitch   mysql.KillOutcome
	saidAt  time.Duration // its age when it was last logged
}

func (t *tracked) long(threshold time.Duration) bool { return t.Age >= threshold }

// take evaluates a reading, and kills what must be killed. instances must be from before the reading, so that a loss is only noted
// with a reading that shows what was open at that time.
func (w *watcher) take(ctx context.Context, reading mysql.Reading, instances []fsm.Instance) error {
	w.noteLife(reading)
	if err := w.lookAtGrants(ctx, reading); err != nil {
		return err
	}
	now := w.task.Log.Now()
	claims := w.roster.claims(w.name, reading.Issuer, threadsOf(reading))
	w.track(reading, claims)
	w.noteLosses(instances)
	if err := w.lookUp(ctx); err != nil {
		return err
	}
	for _, t := range w.tracked {
		t.verdict = w.judge(t, reading, now)
	}
	w.tellLong()
	err := w.endDoomed(ctx, reading)
	if err == nil {
		err = w.lookAtWaits(ctx, reading)
	}
	var untracked []Transaction
	if err == nil {
		untracked, err = w.untrackedSuspects(ctx, claims)
	}
	w.publish(reading, untracked)
	return err
}

// track keeps the transactions that are long, must be killed, or were killed.
func (w *watcher) track(reading mysql.Reading, claims map[uint64]claim) {
	next := map[key]*tracked{}
	w.partial = !reading.Whole
	for _, t := range reading.Transactions {
		c, claimed := claims[t.Thread]
		before := w.before(t)
		switch {
		case t.Age < w.watch.Threshold && c.doom == "" && (before == nil || before.ended.IsZero()):
		case len(next) == lookedUpMax:
			w.partial = true
		default:
			next[keyOf(t)] = w.renew(before, t, c, claimed)
		}
	}
	w.tellEnds(next)
	w.tracked = next
}

// noteLosses marks the transactions of instances that were lost since the last reading.
func (w *watcher) noteLosses(instances []fsm.Instance) {
	for _, t := range w.tracked {
		if t.claim.lost && !w.lost[t.claim.instance] {
			t.atLoss = t.Transaction
		}
	}
	w.lost = map[string]bool{}
	for _, v := range instances {
		if v.State == fsm.InstanceLost {
			w.lost[v.ID] = true
		}
	}
}

func threadsOf(reading mysql.Reading) map[uint64]bool {
	threads := make(map[uint64]bool, len(reading.Transactions))
	for _, t := range reading.Transactions {
		threads[t.Thread] = t.Thread != 0
	}
	return threads
}

// noteLife records since when this leader knows that the server has not restarted.
func (w *watcher) noteLife(reading mysql.Reading) {
	if w.life != reading.Life {
		w.life, w.lifeSince = reading.Life, w.task.Log.Now()
	}
}

// before returns a transaction from the last reading. If it is being rolled back, it may have lost its connection
// meanwhile.
func (w *watcher) before(t mysql.Transaction) *tracked {
	if had := w.tracked[keyOf(t)]; had != nil || t.Thread != 0 {
		return had
	}
	for _, had := range w.tracked {
		if !had.ended.IsZero() && had.Trx == t.Trx && had.StartedAt == t.StartedAt {
			return had
		}
	}
	return nil
}

func (w *watcher) renew(before *tracked, t mysql.Transaction, c claim, claimed bool) *tracked {
	renewed := &tracked{}
	if before != nil {
		*renewed = *before
	}
	renewed.Transaction = t
	if t.Thread != 0 {
		renewed.claim, renewed.claimed = c, claimed
	}
	return renewed
}

// lookUp reads the connections of the tracked transactions.
func (w *watcher) lookUp(ctx context.Context) error {
	var threads []uint64
	for _, t := range w.tracked {
		if t.Thread != 0 {
			threads = append(threads, t.Thread)
		}
	}
	if len(threads) == 0 {
		return nil
	}
	asked := time.Now()
	processes, err := w.reader.Processes(ctx, threads)
	if err != nil {
		return err
	}
	answered := time.Now()
	for _, t := range w.tracked {
		p, connected := processes[t.Thread]
		if t.connected = connected; connected {
			t.Process = p
			t.noteActivity(asked, answered)
		}
	}
	return nil
}

// oldest returns the tracked transactions, oldest first.
func (w *watcher) oldest() []*tracked {
	list := make([]*tracked, 0, len(w.tracked))
	for _, t := range w.tracked {
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b *tracked) int {
		if a.StartedAt != b.StartedAt {
			return int(a.StartedAt - b.StartedAt)
		}
		return int(int64(a.Thread) - int64(b.Thread))
	})
	return list
}

// tellLong logs a transaction when it becomes long, and each time its age has doubled.
func (w *watcher) tellLong() {
	lines, more := 0, 0
	for _, t := range w.oldest() {
		if !t.long(w.watch.Threshold) || t.saidAt != 0 && t.Age < 2*t.saidAt {
			continue
		}
		t.saidAt = t.Age
		if lines == linesAtOnceMax {
			more++
			continue
		}
		lines++
		w.logger.Warn("a transaction has been open for too long", "thread", t.Thread, "trx", t.Trx, "age", t.Age, "state", t.State, "user", t.User, "command", t.Command,
			"rows_modified", t.RowsModified, "statement", t.Statement, "instance", t.claim.instance, "verdict", t.verdict.why)
	}
	if more > 0 {
		w.logger.Warn("more transactions have been open for too long", "count", more)
	}
}

// tellEnds logs the end of killed transactions.
func (w *watcher) tellEnds(next map[key]*tracked) {
	for k, t := range w.tracked {
		if t.ended.IsZero() || next[k] != nil {
			continue
		}
		moved := false
		for _, n := range next {
			moved = moved || n.Trx == t.Trx && n.StartedAt == t.StartedAt && n.ended.Equal(t.ended)
		}
		if !moved {
			w.logger.Info("the transaction of an ended connection is undone", "thread", t.Thread, "trx", t.Trx, "took", time.Since(t.ended))
		}
	}
}
