package statement

import (
	"context"
	"database/sql/driver"
	"errors"
	"strings"
	"sync/atomic"
	"time"
)

// Observer receives a table that a query reads, with Quiesce's name for its server or "". It must not block.
type Observer func(source string, table Table)

// Trace records what one loader does in the instance's pools. The statements of a nested loader count for the outer loaders too.
type Trace struct {
	parent  *Trace
	request *Request // may be nil
	observe Observer // may be nil
	began   time.Time

	loan     *Loan // may be nil
	onBorrow func()

	connections               atomic.Int32
	queried, borrowed, failed atomic.Bool
}

type traceKey struct{}

// Start returns the context for a loader, and its trace. parent, observe and loan may be nil. onBorrow is called before the loader's
// first query in an older transaction, and must not block.
func Start(ctx context.Context, parent *Trace, observe Observer, loan *Loan, onBorrow func()) (context.Context, *Trace) {
	t := &Trace{parent: parent, observe: observe, loan: loan, onBorrow: onBorrow, began: time.Now()}
	if r, isRequest := ctx.Value(RequestKey{}).(interface{ request() *Request }); isRequest {
		t.request = r.request()
		t.request.loader.Store(t)
	}
	return context.WithValue(ctx, traceKey{}, t), t
}

// TraceOf returns the trace of a context, or nil.
func TraceOf(ctx context.Context) *Trace {
	t, _ := ctx.Value(traceKey{}).(*Trace)
	return t
}

var errCallerLeft = errors.New("a cache's loader may not use its caller's connection, because that caller has returned")

// Admit is called before each statement, with the time at which its connection was taken from the pool. t may be nil.
func (t *Trace) Admit(takenAt time.Time) error {
	for outer := t; outer != nil; outer = outer.parent {
		if outer.loan != nil && !takenAt.After(outer.began) && !outer.loan.Borrow() {
			t.noteTransaction(takenAt) // the loader may overlook the error, so nobody else may have its result
			return errCallerLeft
		}
	}
	return nil
}

// AddConnections counts the connections that the loader has got or returned. t may be nil.
func (t *Trace) AddConnections(n int32) {
	for ; t != nil; t = t.parent {
		t.connections.Add(n)
	}
}

// HasConnection reports whether the loader uses a connection, or did when its time was over.
func (t *Trace) HasConnection() bool { return t.connections.Load() > 0 }

// NoteQuery takes the time at which the transaction of a query began, which is zero outside a transaction. t may be nil.
func (t *Trace) NoteQuery(txBegan time.Time) {
	t.noteTransaction(txBegan)
	for ; t != nil; t = t.parent {
		t.queried.Store(true)
	}
}

func (t *Trace) noteTransaction(began time.Time) {
	for ; t != nil; t = t.parent {
		isOlder := !began.IsZero() && !began.After(t.began)
		if isOlder && t.borrowed.CompareAndSwap(false, true) {
			t.onBorrow()
		}
	}
}

// NoteError takes the result of a call of the driver. It ignores the errors after which database/sql tries again. t may be nil.
func (t *Trace) NoteError(err error) {
	if err == nil || errors.Is(err, driver.ErrSkip) || errors.Is(err, driver.ErrBadConn) {
		return
	}
	for ; t != nil; t = t.parent {
		t.failed.Store(true)
	}
}

// HasFailed reports whether a statement of the loader, or its attempt to connect, has failed.
func (t *Trace) HasFailed() bool { return t.failed.Load() }

// NoteTables passes the tables of a successful query to the observer. t may be nil.
func (t *Trace) NoteTables(source, query string) {
	if t == nil || t.observe == nil {
		return
	}
	for _, table := range Tables(query) {
		t.observe(source, table)
	}
}

// HasQueried reports whether a pool has seen a query with the loader's context.
func (t *Trace) HasQueried() bool { return t.queried.Load() }

// UsedOlderTransaction reports whether the loader has read in a transaction that began before it. Such a transaction may have
// uncommitted changes, and an older snapshot.
func (t *Trace) UsedOlderTransaction() bool {
	if t.request != nil {
		if q := t.request.last.Load(); q != nil && !q.at.Before(t.began) && !q.txBegan.After(t.began) {
			return true
		}
	}
	return t.borrowed.Load()
}

// RequestKey is the context key of a value that embeds a [Request].
type RequestKey struct{}

// Request remembers the last query in the transactions of one request. It reveals a loader that uses such a transaction without
// passing its own context on, as is usual with GORM.
type Request struct {
	last   atomic.Pointer[txQuery]
	loader atomic.Pointer[Trace] // that has started last
}

type txQuery struct{ txBegan, at time.Time }

func (r *Request) request() *Request { return r }

// NoteQuery takes the time at which the transaction of a query began.
func (r *Request) NoteQuery(txBegan time.Time) {
	r.last.Store(&txQuery{txBegan, time.Now()})
	r.loader.Load().noteTransaction(txBegan)
}

// Boundary reports whether a statement begins or ends a transaction.
func Boundary(query string) (begins, ends bool) {
	query = strings.Trim(query, " \t\r\n;")
	startsWith := func(words string) bool {
		return len(query) >= len(words) && strings.EqualFold(query[:len(words)], words)
	}

	begins = startsWith("BEGIN") || startsWith("START TRANSACTION") || startsWith("XA START")
	ends = strings.EqualFold(query, "COMMIT") || strings.EqualFold(query, "ROLLBACK")
	return begins, ends
}
