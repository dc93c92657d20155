package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Seen is a transaction and its connection, as the caller has seen them.
type Seen struct {
	Transaction
	Process
	OnlyIfIdle bool // spare the connection, with KillChanged, if it has sent a statement since
}

// KillOutcome is the result of an attempt to kill a connection.
type KillOutcome string

const (
	KillDone    KillOutcome = "killed"       // the transaction is being rolled back
	KillOver    KillOutcome = "over"         // the transaction or its connection has ended by itself
	KillChanged KillOutcome = "changed"      // the connection has another transaction, or its id belongs to another connection, or that cannot be excluded because the reader's own connection was lost
	KillRolling KillOutcome = "rolling back" // it was already being rolled back
	KillDenied  KillOutcome = "denied"       // the account lacks CONNECTION ADMIN, and the connection belongs to another user
	KillUnsure  KillOutcome = "unsure"       // other readers prevent a new reading of INNODB_TRX: nothing was killed
)

// Kill kills the connections of transactions from a reading, if these are still open. It waits until INNODB_TRX can be
// up to date again, checks that it is, compares the transactions, looks up their connections, and sends KILL
// CONNECTION. It uses the connection of the first reading, which proves that the server has not restarted and that
// thread ids have not been reused. It never sends KILL QUERY, which would leave the transaction open. The outcomes are
// in the order of seen. After an error, empty outcomes are unknown.
func (r *TransactionReader) Kill(ctx context.Context, reading Reading, seen []Seen) ([]KillOutcome, error) {
	outcomes := make([]KillOutcome, len(seen))
	again, err := r.prove(ctx, func() {})
	switch {
	case errors.Is(err, ErrFrozen):
		return fill(outcomes, KillUnsure), nil
	case err != nil:
		return outcomes, r.judge(ctx, err)
	case again.Connection != reading.Connection:
		return fill(outcomes, KillChanged), nil
	}
	threads := make([]uint64, len(seen))
	for i := range seen {
		threads[i] = seen[i].Thread
	}
	processes, err := r.processes(ctx, threads)
	if err != nil {
		return outcomes, r.judge(ctx, err)
	}
	for i := range seen {
		if outcomes[i] = compare(seen[i], again.Transactions, processes); outcomes[i] != "" {
			continue
		}
		if outcomes[i], err = r.killConnection(ctx, seen[i].Thread); err != nil {
			return outcomes, r.judge(ctx, err)
		}
	}
	return outcomes, nil
}

func fill(outcomes []KillOutcome, with KillOutcome) []KillOutcome {
	for i := range outcomes {
		outcomes[i] = with
	}
	return outcomes
}

// compare returns "" if the transaction is still open and its connection the same.
func compare(seen Seen, now []Transaction, processes map[uint64]Process) KillOutcome {
	at := slices.IndexFunc(now, func(t Transaction) bool { return t.Thread == seen.Thread })
	process, connected := processes[seen.Thread]
	switch {
	case seen.Thread == 0 || at < 0 || !connected:
		return KillOver
	case !now[at].Same(seen.Transaction), process.User != seen.User, process.Host != seen.Host:
		return KillChanged
	case now[at].State == StateRollingBack:
		return KillRolling
	case seen.OnlyIfIdle && (!process.Idle() || process.Time < seen.Time):
		return KillChanged
	}
	return ""
}

func (r *TransactionReader) killConnection(ctx context.Context, thread uint64) (KillOutcome, error) {
	ctx, cancel := context.WithTimeout(ctx, transactionsTimeout)
	defer cancel()
	_, err := r.conn.ExecContext(ctx, "KILL CONNECTION "+strconv.FormatUint(thread, 10))
	switch serverError(err) {
	case errorNoSuchThread:
		return KillOver, nil
	case errorNotOwner, errorNeedsPrivilege:
		return KillDenied, nil
	}
	if err != nil {
		return "", err
	}
	return KillDone, nil
}

// MayKill reports whether the account may kill other users' connections, according to its grants. known is false if it
// might have that right through a role, whose grants the server does not list.
func (r *TransactionReader) MayKill(ctx context.Context) (may, known bool, err error) {
	may, known, err = r.mayKill(ctx)
	return may, known, r.judge(ctx, err)
}

func (r *TransactionReader) mayKill(ctx context.Context) (may, known bool, err error) {
	if r.conn == nil {
		return false, false, errNoConnection
	}
	ctx, cancel := context.WithTimeout(ctx, transactionsTimeout)
	defer cancel()
	rows, err := r.conn.QueryContext(ctx, "SHOW GRANTS")
	if err != nil {
		return false, false, err
	}
	defer rows.Close()
	known = true
	for rows.Next() {
		var grant sql.RawBytes // besides the privileges it may contain the password's hash
		if err := rows.Scan(&grant); err != nil {
			return false, false, err
		}
		privileges, global := strings.CutPrefix(string(grant), "GRANT ")
		privileges, _, _ = strings.Cut(privileges, " TO ")
		privileges, scope, onSomething := strings.Cut(privileges, " ON ")
		switch {
		case !global:
		case !onSomething:
			known = false // a role
		case scope == "*.*":
			may = may || grantsKill(privileges)
		}
	}
	if err := rows.Err(); err != nil {
		return false, false, fmt.Errorf("grants: %w", err)
	}
	return may, known || may, nil
}

// Global privileges that a [TransactionReader] needs, as MariaDB spells them.
const (
	PrivilegeProcess = "PROCESS"
	PrivilegeKill    = "CONNECTION ADMIN"
)

// HowToGrant returns advice that ends with the statement that gives the reader's account one of those privileges. The reader
// must have connected before.
func (r *TransactionReader) HowToGrant(privilege string) string {
	if privilege == PrivilegeKill && !r.isMariaDB() {
		privilege = "CONNECTION_ADMIN"
	}
	return "as an administrator of MySQL, run: GRANT " + privilege + " ON *.* TO " + accountName(r.user)
}

// grantsKill reports whether privileges allow killing connections, on MySQL or MariaDB.
func grantsKill(privileges string) bool {
	return slices.ContainsFunc(strings.Split(privileges, ","), func(p string) bool {
		p = strings.TrimSpace(p) // MySQL lists dynamic privileges without spaces
		return p == "ALL PRIVILEGES" || p == "CONNECTION ADMIN" || p == "CONNECTION_ADMIN" || p == "SUPER"
	})
}
