package reaper

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

var (
	// ErrTransactionNotFound means that no open transaction has the id, or that this node's configuration does not have
	// the source.
	ErrTransactionNotFound = errors.New("no such transaction")
	// ErrSourceUnreachable means that the source does not answer, or that this node does not lead and so does not read
	// it.
	ErrSourceUnreachable = errors.New("source unreachable")
)

// endDoomed kills the transactions that the verdicts name, after a second reading.
func (w *watcher) endDoomed(ctx context.Context, reading mysql.Reading) error {
	var doomed []*tracked
	for _, t := range w.oldest() {
		if t.verdict.kill && len(doomed) < killsAtOnceMax {
			doomed = append(doomed, t)
		}
	}
	if len(doomed) == 0 {
		return nil
	}
	seen := make([]mysql.Seen, len(doomed))
	for i, t := range doomed {
		seen[i] = mysql.Seen{Transaction: t.Transaction, Process: t.Process, OnlyIfIdle: t.verdict.onlyIfIdle}
	}
	outcomes, err := w.reader.Kill(ctx, reading, seen)
	for i, t := range doomed {
		w.concluded(t, outcomes[i], t.verdict.cause)
	}
	return err
}

// concluded records the result of a kill. If it is unknown, the next reading shows it.
func (w *watcher) concluded(t *tracked, outcome mysql.KillOutcome, cause string) {
	t.hitch = outcome
	switch outcome {
	case mysql.KillDone:
		w.task.killed[w.name].Add(1)
		t.ended = time.Now()
		t.verdict = wait("its connection was ended, %d rows are to be undone", t.RowsModified)
		w.countEnded(t)
		w.logger.Warn("a connection was ended", "thread", t.Thread, "trx", t.Trx, "age", t.Age, "user", t.User, "rows_modified", t.RowsModified,
			"instance", t.claim.instance, "reason", cause)
	case mysql.KillDenied:
		w.lacks(privilegeKill)
	}
}

// KillVerdict is the result of Kill.
type KillVerdict struct {
	Killed bool
	Detail string
}

type killRequest struct {
	thread uint64
	trx    string
	start  string // empty if the id has none
	reason string
	answer chan killAnswer // buffered
}

type killAnswer struct {
	verdict KillVerdict
	err     error
}

// TransactionID returns the public id of a transaction: source.thread.transaction-start. It needs the start,
// because the transactions of a connection have the same number until they write.
func TransactionID(source string, thread uint64, trx string, startedAt int64) string {
	return source + "." + strconv.FormatUint(thread, 10) + "." + trx + "-" + strconv.FormatInt(startedAt, 10)
}

// parseID parses it from the end, because the name of a source may contain dots.
func parseID(id string) (source string, thread uint64, trx string, ok bool) {
	last := strings.LastIndexByte(id, '.')
	if last < 0 {
		return "", 0, "", false
	}
	middle := strings.LastIndexByte(id[:last], '.')
	if middle < 0 {
		return "", 0, "", false
	}
	thread, err := strconv.ParseUint(id[middle+1:last], 10, 64)
	return id[:middle], thread, id[last+1:], err == nil
}

// Kill kills the connection of a transaction for an operator, regardless of the policy, if it still has that
// transaction.
func (t *Task) Kill(ctx context.Context, id, reason string) (KillVerdict, error) {
	source, thread, trx, ok := parseID(id)
	if _, known := t.Sources[source]; !ok || !known {
		return KillVerdict{}, ErrTransactionNotFound
	}
	r := t.running()
	if r == nil {
		return KillVerdict{}, fmt.Errorf("%w: this node does not lead", ErrSourceUnreachable)
	}
	trx, start, _ := strings.Cut(trx, "-")
	request := &killRequest{thread: thread, trx: trx, start: start, reason: reason, answer: make(chan killAnswer, 1)}
	select {
	case r.watchers[source].manual <- request:
	case <-r.ended:
		return KillVerdict{}, fmt.Errorf("%w: this node does not lead any more", ErrSourceUnreachable)
	case <-ctx.Done():
		return KillVerdict{}, context.Cause(ctx)
	}
	select {
	case answer := <-request.answer:
		return answer.verdict, answer.err
	case <-ctx.Done():
		return KillVerdict{}, context.Cause(ctx)
	}
}

func (w *watcher) killManually(ctx context.Context, request *killRequest) killAnswer {
	verdict, err := w.killOne(ctx, request)
	if errors.Is(err, errKillDenied) { // a global privilege that was just granted may apply only to new connections
		w.reader.Release()
		verdict, err = w.killOne(ctx, request)
	}
	switch {
	case errors.Is(err, errKillDenied):
		return killAnswer{verdict: KillVerdict{Detail: w.whyDenied(ctx, request.thread)}}
	case errors.Is(err, mysql.ErrLacksProcess):
		err = fmt.Errorf("%w: %s; %s", ErrSourceUnreachable, reason(err), w.reader.HowToGrant(privilegeProcess))
	case err != nil && !errors.Is(err, ErrTransactionNotFound):
		err = fmt.Errorf("%w: %s", ErrSourceUnreachable, reason(err))
	}
	return killAnswer{verdict, err}
}

// errKillDenied means that the server has not allowed the account to end a connection.
var errKillDenied = errors.New("the account may not end the connections of other users")

// whyDenied says what to do about that. MySQL protects the connections of an account with SYSTEM_USER even from one that may kill.
func (w *watcher) whyDenied(ctx context.Context, thread uint64) string {
	if may, _, err := w.reader.MayKill(ctx); err == nil && may {
		w.has(privilegeKill)
		return fmt.Sprint("its user is protected from the account; as an administrator of MySQL, run: KILL CONNECTION ", thread)
	}
	return errKillDenied.Error() + "; " + w.reader.HowToGrant(privilegeKill)
}

func (w *watcher) killOne(ctx context.Context, request *killRequest) (KillVerdict, error) {
	reading, err := w.reader.Read(ctx, w.watch.Threshold)
	if err != nil {
		return KillVerdict{}, err
	}
	t, later := w.find(reading, request)
	if later {
		return KillVerdict{Detail: manualDetail[mysql.KillOver]}, nil
	}
	if t == nil {
		return KillVerdict{}, ErrTransactionNotFound
	}
	processes, err := w.reader.Processes(ctx, []uint64{t.Thread})
	if err != nil {
		return KillVerdict{}, err
	}
	process, connected := processes[t.Thread]
	switch {
	case !connected || t.Thread == 0:
		return KillVerdict{Detail: "it has no connection that could be ended"}, nil
	case ofTheServer(process):
		return KillVerdict{Detail: "it belongs to the server itself"}, nil
	}
	t.Process = process
	outcomes, err := w.reader.Kill(ctx, reading, []mysql.Seen{{Transaction: t.Transaction, Process: process}})
	if err != nil {
		return KillVerdict{}, err
	}
	w.concluded(t, outcomes[0], "an operator: "+request.reason)
	w.poke()
	switch outcomes[0] {
	case mysql.KillDenied:
		return KillVerdict{}, errKillDenied
	case mysql.KillDone:
		w.has(privilegeKill)
	}
	return KillVerdict{Killed: outcomes[0] == mysql.KillDone, Detail: manualDetail[outcomes[0]]}, nil
}

// find returns the transaction, and tracks it from then on. later means that the connection may be in a later
// transaction with the same number. An id without a start identifies only one that has written or is listed.
func (w *watcher) find(reading mysql.Reading, request *killRequest) (_ *tracked, later bool) {
	for _, t := range reading.Transactions {
		if t.Thread == request.thread && t.Trx == request.trx {
			found := w.tracked[keyOf(t)]
			if request.start == "" && found == nil && t.RowsModified == 0 || request.start != "" && request.start != strconv.FormatInt(t.StartedAt, 10) {
				start, _ := strconv.ParseInt(request.start, 10, 64)
				return nil, start < t.StartedAt
			}
			if found == nil {
				found = &tracked{}
				w.tracked[keyOf(t)] = found
			}
			found.Transaction = t
			return found, false
		}
	}
	return nil, false
}

var manualDetail = map[mysql.KillOutcome]string{
	mysql.KillDone:    "its connection was ended; its rollback is watched",
	mysql.KillOver:    "it is over",
	mysql.KillChanged: "its connection is in another transaction now, or is another one",
	mysql.KillRolling: "it is being undone already",
	mysql.KillUnsure:  "it could not be looked at again, for other readers freeze INNODB_TRX; nothing was done",
}
