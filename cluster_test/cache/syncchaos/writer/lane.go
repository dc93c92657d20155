package writer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
)

// Probabilities in percent.
const (
	chanceDoomed    = 8  // of transactions: rolled back on purpose
	chanceForget    = 1  // of direct changes: they are not reported
	chanceLater     = 30 // of direct changes that are reported: in the background
	chanceByHand    = 40 // of prepared changes: step by step; the others use InTx
	chanceUnsaid    = 40 // of changes step by step: the outcome is not reported
	chanceUnfenced  = 5  // of changes step by step: the transaction never begins
	chanceFirst     = 50 // of changes with the outbox table: the event is written before the row
	chanceNoNudge   = 30
	chanceLingering = 10 // of transactions: stay open for a while
	chanceLong      = 5  // of transactions step by step: stay open so long that the cluster asks the database for the outcome before they end
)

const (
	gapMax    = 12 * time.Millisecond // between a commit and its report; the process may be killed in this time
	lingerMax = 300 * time.Millisecond
	lateMax   = 1500 * time.Millisecond // before the fence of a prepared transaction; some fences are too late
	longMax   = 4 * time.Second         // after the fence; some transactions are still open when the cluster asks for their outcome, and some even after it has waited
	ttl       = time.Second
)

// errDoomed causes a rollback on purpose.
var errDoomed = errors.New("rolled back on purpose")

// lane changes rows one after the other, and reports them in one way.
type lane struct {
	*app
	way    ledger.Way
	change func(l *lane, ctx context.Context, p plan, doomed bool)
	rng    *rand.Rand
}

func (l *lane) dice(hundredths int) bool { return l.rng.IntN(100) < hundredths }

func (l *lane) some(limit time.Duration) time.Duration {
	return time.Duration(l.rng.Int64N(int64(limit)))
}

// run changes rows until ctx ends. Like the reader of a queue, it finishes the change that it has begun.
func (l *lane) run(ctx context.Context) error {
	for pause(ctx, paceMin+l.some(paceMax-paceMin)) == nil {
		work, cancel := context.WithTimeout(context.WithoutCancel(ctx), operationMax)
		if err := l.once(work); err != nil {
			_ = pause(ctx, afterError)
		}
		cancel()
	}
	return ctx.Err()
}

func (l *lane) once(ctx context.Context) error {
	p, err := newPlan(ctx, l.plain, l.rng, l.way)
	if err != nil {
		return err
	}
	doomed := l.dice(chanceDoomed)
	p.serial = fmt.Sprintf("%s.%d", l.life, l.serial.Add(1))
	if doomed {
		p.serial = DoomedPrefix + p.serial
	}
	l.note(ledger.Line{Op: ledger.Intent, Serial: p.serial, Way: l.way, Doomed: doomed})
	l.change(l, ctx, p, doomed)
	return nil
}

// work makes the change in a transaction.
func (l *lane) work(ctx context.Context, tx client.Execer, p plan, doomed bool) error {
	if err := p.apply(ctx, tx, l.rng); err != nil {
		return err
	}
	if l.dice(chanceLingering) {
		_ = pause(ctx, l.some(lingerMax))
	}
	if doomed {
		return errDoomed
	}
	return nil
}

type beginner interface {
	BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
}

// transact runs work in a transaction, and records the outcome. If unknown is true, the transaction may be committed
// although committed is false.
func (l *lane) transact(ctx context.Context, db beginner, p plan, work func(tx *sql.Tx) error) (committed, unknown bool) {
	tx, err := db.BeginTx(ctx, nil)
	if err == nil {
		if err = work(tx); err != nil {
			_ = tx.Rollback() // if it fails, the transaction is rolled back when its connection ends
		} else if err = tx.Commit(); err != nil && !errors.Is(err, client.ErrCutOff) {
			l.note(ledger.Line{Op: ledger.Unknown, Serial: p.serial})
			return false, true
		}
	}
	if err != nil {
		l.note(ledger.Line{Op: ledger.RolledBack, Serial: p.serial})
		return false, false
	}
	l.note(ledger.Line{Op: ledger.Committed, Serial: p.serial})
	return true, false
}

// called reports the change after the commit.
func (l *lane) called(ctx context.Context, p plan, doomed bool) {
	committed, unknown := l.transact(ctx, l.db, p, func(tx *sql.Tx) error { return l.work(ctx, tx, p, doomed) })
	if !committed && !unknown {
		return
	}
	_ = pause(ctx, l.some(gapMax))
	if l.dice(chanceForget) {
		l.note(ledger.Line{Op: ledger.Forgotten, Serial: p.serial})
		return
	}
	if l.dice(chanceLater) {
		if l.sync.EnqueueLater(p.changes()...) == nil {
			l.keep(ledger.Later, p.serial)
		}
		return
	}
	switch tokens, err := l.sync.Enqueue(ctx, p.changes()...); {
	case err == nil:
		l.accepted(p, tokens)
	case errors.Is(err, client.ErrKept):
		l.keep(ledger.Kept, p.serial)
	}
}

// accepted records the tokens, which are in the order of the changes.
func (l *lane) accepted(p plan, tokens []client.EventToken) {
	line := ledger.Line{Op: ledger.Accepted, Serial: p.serial}
	for i, c := range p.changes() {
		if i >= len(tokens) {
			break
		}
		e := ledger.Event{Mapping: c.Mapping, Token: tokens[i].Token}
		switch {
		case c.PK != nil:
			e.PK = fmt.Sprint(c.PK)
		case c.NewKey != nil:
			e.Key = fmt.Sprint(c.NewKey)
		default:
			e.Key = fmt.Sprint(c.OldKey)
		}
		line.Events = append(line.Events, e)
	}
	l.note(line)
}

// prepared announces the change before the transaction. If the outcome is not reported, the cluster finds it out
// itself.
func (l *lane) prepared(ctx context.Context, p plan, doomed bool) {
	if l.dice(chanceByHand) {
		l.byHand(ctx, p, doomed)
		return
	}
	tokens, err := l.InTx(ctx, l.db, p.changes(), func(tx *sql.Tx) error { return l.work(ctx, tx, p, doomed) }, client.PrepareTTL(ttl))
	switch {
	case errors.Is(err, client.ErrCommitUnknown):
		l.note(ledger.Line{Op: ledger.Unknown, Serial: p.serial})
	case err != nil:
		l.note(ledger.Line{Op: ledger.RolledBack, Serial: p.serial})
	default:
		l.note(ledger.Line{Op: ledger.Committed, Serial: p.serial})
		if len(tokens) > 0 {
			l.accepted(p, tokens)
		}
	}
}

func (l *lane) byHand(ctx context.Context, p plan, doomed bool) {
	announced, err := l.Prepare(ctx, p.changes(), client.PrepareTTL(ttl))
	if err != nil || l.dice(chanceUnfenced) {
		l.note(ledger.Line{Op: ledger.RolledBack, Serial: p.serial})
		return
	}
	if l.dice(chanceLingering) {
		_ = pause(ctx, l.some(lateMax)) // perhaps too late for the fence
	}
	long := l.dice(chanceLong)
	committed, unknown := l.transact(ctx, l.db, p, func(tx *sql.Tx) error {
		if err := announced.Fence(ctx, tx); err != nil {
			return err
		}
		if err := l.work(ctx, tx, p, doomed); err != nil || !long {
			return err
		}
		return pause(ctx, ttl+l.some(longMax-ttl))
	})
	switch {
	case unknown:
	case long || l.dice(chanceUnsaid):
		l.note(ledger.Line{Op: ledger.Forgotten, Serial: p.serial})
	case committed:
		if tokens, err := announced.Submit(ctx); err == nil && len(tokens) > 0 {
			l.accepted(p, tokens)
		}
	default:
		_ = announced.Cancel(ctx) // if it fails, the cluster finds out the outcome itself
	}
}

// outbox writes the event as a row of the same transaction.
func (l *lane) outbox(ctx context.Context, p plan, doomed bool) {
	told := func() {}
	committed, _ := l.transact(ctx, l.db, p, func(tx *sql.Tx) (err error) {
		first := l.dice(chanceFirst)
		if first {
			told, err = l.EnqueueTx(ctx, tx, Source, p.changes()...)
		}
		if err == nil {
			err = l.work(ctx, tx, p, doomed)
		}
		if err == nil && !first {
			told, err = l.EnqueueTx(ctx, tx, Source, p.changes()...)
		}
		return err
	})
	if committed && !l.dice(chanceNoNudge) {
		told()
	}
}

// triggered only changes the row. A trigger writes the event, or the binary log has it.
func (l *lane) triggered(ctx context.Context, p plan, doomed bool) {
	l.transact(ctx, l.plain, p, func(tx *sql.Tx) error { return l.work(ctx, tx, p, doomed) })
}
