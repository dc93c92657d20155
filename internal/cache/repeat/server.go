package repeat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

const (
	// marksMax limits the positions of the primary that are kept for a replica that is behind.
	marksMax = 256

	// namedAfter is how long a transaction holds the horizon back before its account is looked up.
	namedAfter = time.Second
)

// Server is a primary or a replica. [mysql.TransactionReader] implements it.
type Server interface {
	ReadFresh(ctx context.Context, begins func()) (mysql.Reading, error)
	Processes(ctx context.Context, threads []uint64) (map[uint64]mysql.Process, error)
	Commits(ctx context.Context) (mysql.Commits, error)
	Made(ctx context.Context, commits mysql.Commits) (bool, error)
	Applied(ctx context.Context, commits mysql.Commits) (bool, error)
	Release()
}

// transactionID identifies a transaction. Its own id would not do, because that changes at its first write.
type transactionID struct {
	thread    uint64
	startedAt int64
}

// opened is what is known of an open transaction.
type opened struct {
	after   uint64 // its snapshot has every change from before this cluster time
	account string // empty until it is looked up
}

// mark is what the primary had committed at a cluster time.
type mark struct {
	at      uint64
	commits mysql.Commits
}

// server follows the horizon of one server. It belongs to the goroutine of its source.
type server struct {
	Server
	name string // for people, such as "replica 10.0.0.7:3306"

	open     map[transactionID]opened
	previous uint64 // the server had every change from before this time at its last reading

	marks   []mark // of a replica: those that it has not applied, the oldest first
	applied uint64 // of a replica: the time of the last one that it has

	horizon uint64
	heldBy  string // what holds the horizon back, or would
	blind   bool   // the account may not see transactions
	grant   string // the statement that would let it
}

// readTransactions advances the horizon. has returns the time up to which the server has all changes, and is called just before
// the reading.
func (s *server) readTransactions(ctx context.Context, has func() uint64) {
	var current uint64
	reading, err := s.ReadFresh(ctx, func() { current = has() })
	if s.blind = errors.Is(err, mysql.ErrLacksProcess); s.blind {
		if denied, is := errors.AsType[*mysql.GrantError](err); is {
			s.grant = denied.Statement
		}
		s.horizon = has()
		return
	}
	if err != nil {
		s.heldBy = fmt.Sprintf("the transactions of %s, which cannot be read: %s", s.name, reason(err))
		return
	}

	if !reading.Whole { // the youngest ones are left out
		current = s.previous
		s.heldBy = fmt.Sprintf("more than %d open transactions on %s", mysql.TransactionsMax, s.name)
	}

	open, oldest := make(map[transactionID]opened, len(reading.Transactions)), -1
	s.horizon = current
	for i, t := range reading.Transactions {
		if t.Thread == 0 { // its client has left, as after XA PREPARE, so nobody can read through it
			continue
		}
		id := transactionID{t.Thread, t.StartedAt}
		known, seen := s.open[id]
		if !seen {
			known.after = s.previous
		}
		if open[id] = known; known.after < s.horizon {
			s.horizon, oldest = known.after, i
		}
	}

	s.open, s.previous = open, current
	if oldest >= 0 {
		s.heldBy = s.describe(ctx, reading.Transactions[oldest])
	}
}

func (s *server) describe(ctx context.Context, t mysql.Transaction) string {
	id := transactionID{t.Thread, t.StartedAt}
	known := s.open[id]
	if known.account == "" && t.Age >= namedAfter {
		if found, err := s.Processes(ctx, []uint64{t.Thread}); err == nil && found[t.Thread].User != "" {
			known.account = fmt.Sprintf(" (%s@%s)", found[t.Thread].User, found[t.Thread].Host)
			s.open[id] = known
		}
	}
	return fmt.Sprintf("the transaction of connection %d%s on %s, which has been open for %v", t.Thread, known.account, s.name, t.Age)
}

// follow advances the horizon of a replica. latest is nil if the primary could not be asked.
func (s *server) follow(ctx context.Context, latest *mark, now uint64) {
	if s.isPrimary(ctx, latest) { // which has its own reader
		s.marks = nil
		s.applied = latest.at
		s.horizon = latest.at
		s.blind = false
		return
	}

	s.remember(latest)
	s.heldBy = s.name + ", which has not applied the latest changes"
	for len(s.marks) > 0 {
		applied, err := s.Applied(ctx, s.marks[0].commits)
		if err != nil {
			s.heldBy = fmt.Sprintf("%s, which cannot be asked: %s", s.name, reason(err))
			return
		}
		if !applied {
			if behind := time.Duration(now-s.marks[0].at) * time.Millisecond; behind >= time.Second {
				s.heldBy = fmt.Sprintf("%s, which is at least %v behind", s.name, behind.Truncate(time.Second))
			}
			break
		}
		s.applied, s.marks = s.marks[0].at, s.marks[1:]
	}

	s.readTransactions(ctx, func() uint64 { return s.applied })
}

// isPrimary reports whether a replica has been promoted, and is the source now.
func (s *server) isPrimary(ctx context.Context, latest *mark) bool {
	if latest == nil {
		return false
	}
	made, err := s.Made(ctx, latest.commits)
	return err == nil && made // the next question reports a failure
}

func (s *server) remember(latest *mark) {
	if latest != nil && len(s.marks) > 0 && !latest.commits.SamePrimary(s.marks[0].commits) {
		s.marks = nil // the last commits of a former primary may never arrive
	}
	switch n := len(s.marks); {
	case latest == nil:
	case n > 1 && s.marks[n-1].commits == latest.commits: // the oldest one keeps its time, which shows how far behind it is
		s.marks[n-1].at = latest.at
	case n < marksMax:
		s.marks = append(s.marks, *latest)
	default: // without some marks, the horizon only moves in larger steps
		for i := range n / 2 {
			s.marks[i] = s.marks[2*i]
		}
		s.marks = append(s.marks[:n/2], *latest)
	}
}

// reason returns the class of a failure. It never returns the driver's text, which may have accounts in it.
func reason(err error) string {
	if failure := address.FailureOf(err); failure != nil {
		return failure.Text
	}
	switch {
	case errors.Is(err, mysql.ErrFrozen):
		return "another program reads INNODB_TRX more often than every 100 ms, so that MySQL does not update it"
	case errors.Is(err, mysql.ErrNoReplica):
		return mysql.ErrNoReplica.Error()
	case errors.Is(err, mysql.ErrUnreachable):
		return "it does not answer"
	case errors.Is(err, mysql.ErrDenied):
		return "the account may lack the privilege REPLICATION CLIENT"
	}
	return cmp.Or(mysql.QuoteError(err), "failed")
}
