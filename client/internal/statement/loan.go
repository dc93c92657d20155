package statement

import "sync/atomic"

// Loan decides whether a loader may use a connection that its caller holds. Whichever comes first stands: either the loader borrows the
// connection, and the caller waits for it, or the caller leaves, and the loader is refused.
type Loan struct{ state atomic.Int32 }

const (
	loanOpen = iota
	loanBorrowed
	loanEnded
)

// Borrow reports whether the loader may use the connection.
func (l *Loan) Borrow() bool { return l.state.CompareAndSwap(loanOpen, loanBorrowed) || l.IsBorrowed() }

// End reports whether the caller may leave.
func (l *Loan) End() bool { return l.state.CompareAndSwap(loanOpen, loanEnded) || !l.IsBorrowed() }

// IsBorrowed reports whether the loader has used the connection.
func (l *Loan) IsBorrowed() bool { return l.state.Load() == loanBorrowed }
