package reaper

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// Transaction is a long transaction, or one that is being killed, as this leader sees it.
type Transaction struct {
	ID, Source string
	mysql.Transaction
	mysql.Process
	Instance, InstanceName string
	Killed                 bool
	Verdict                string
	Waiters                int // sessions that the server reports as waiting for its locks
}

// SourceStatus describes the observation of one source.
type SourceStatus struct {
	Source    string
	Threshold time.Duration
	Policy    Policy
	Reachable bool
	Watched   bool     // the last reading succeeded
	Missing   []string // missing privileges
	Detail    string
	Killed    uint64        // connections that this process killed
	SeenAge   time.Duration // time since the last reading; 0 if there was none
	Long      int           // transactions above the threshold
	Oldest    time.Duration // age of the oldest open transaction
	Waits     []Wait

	// IsBlind means that the server has answered each reading with an error for so long that a long wait could hide behind it.
	IsBlind bool
}

// Status is what this leader knows. It is empty on other nodes.
type Status struct {
	Transactions []Transaction // oldest first
	Sources      []SourceStatus
}

// Status returns the tracked transactions and the state of each source.
func (t *Task) Status() Status {
	out := Status{Transactions: []Transaction{}, Sources: []SourceStatus{}}
	r := t.running()
	if r == nil {
		return out
	}
	for _, name := range slices.Sorted(maps.Keys(r.watchers)) {
		status, shown := r.watchers[name].snapshot()
		status.Killed = t.killed[name].Load()
		out.Sources = append(out.Sources, status)
		out.Transactions = append(out.Transactions, shown...)
	}
	slices.SortStableFunc(out.Transactions, func(a, b Transaction) int { return -cmp.Compare(a.Age, b.Age) })
	out.Transactions = out.Transactions[:min(len(out.Transactions), shownMax)]
	return out
}

func (w *watcher) snapshot() (SourceStatus, []Transaction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	status := w.status
	status.Missing = slices.Sorted(maps.Keys(w.missing))
	if advice := cmp.Or(w.missing[privilegeProcess], w.missing[privilegeKill]); advice != "" {
		status.Detail = strings.TrimPrefix(status.Detail+"; "+advice, "; ")
	}
	if w.seenAt.IsZero() {
		return status, nil
	}
	status.SeenAge = time.Since(w.seenAt)
	shown := slices.Clone(w.shown)
	for i := range shown {
		shown[i].Age += status.SeenAge
	}
	return status, shown
}

// publish stores the results of the last reading and the verdicts for Status.
func (w *watcher) publish(reading mysql.Reading, untracked []Transaction) {
	var shown []Transaction
	long := 0
	for _, t := range w.oldest() {
		if t.long(w.watch.Threshold) {
			long++
		}
		if len(shown) < shownMax {
			shown = append(shown, Transaction{ID: TransactionID(w.name, t.Thread, t.Trx, t.StartedAt), Source: w.name, Transaction: t.Transaction, Process: t.Process,
				Instance: t.claim.instance, InstanceName: t.claim.name, Killed: !t.ended.IsZero(), Verdict: t.verdict.why})
		}
	}

	shown = append(shown, untracked...)
	for _, s := range w.waits.row.Suspects {
		if at := slices.IndexFunc(shown, func(t Transaction) bool { return t.ID == s.ID }); at >= 0 {
			shown[at].Waiters = s.Waiters
		}
	}

	var oldest time.Duration
	if len(reading.Transactions) > 0 {
		oldest = reading.Transactions[0].Age
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.IsBlind = false
	w.shown, w.seenAt, w.status.Waits = shown, time.Now(), w.waits.reports()
	w.status.Reachable, w.status.Watched, w.status.Detail, w.status.Long, w.status.Oldest = true, true, "", long, oldest
	if !reading.Whole {
		w.status.Detail = "more transactions are open than one reading shows: only the oldest are watched"
	}
}
