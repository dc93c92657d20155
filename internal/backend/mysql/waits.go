package mysql

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// TableWait is a session that waits for a lock outside InnoDB: a metadata lock, a table lock, or that of a backup.
type TableWait struct {
	Thread uint64
	State  string        // as in the process list
	Time   time.Duration // the age of its statement, which may have worked before it began to wait
}

// TableWaits returns the waits that INNODB_TRX does not show. It leaves out GET_LOCK, in which a standby waits on purpose.
func (r *TransactionReader) TableWaits(ctx context.Context) (waits []TableWait, err error) {
	if r.conn == nil {
		return nil, errNoConnection
	}

	const condition = "STATE LIKE 'Waiting for % lock' OR STATE = 'Waiting for table flush'"
	err = r.source.eachSession(ctx, r.conn, "ID, STATE, TIME", condition, func(cell map[string]string) {
		if !waitingState.MatchString(cell["state"]) {
			return
		}
		thread, _ := strconv.ParseUint(cell["id"], 10, 64) // the server's own numbers
		elapsed, _ := strconv.ParseInt(cell["time"], 10, 64)
		waits = append(waits, TableWait{Thread: thread, State: cell["state"], Time: seconds(elapsed)})
	})
	return waits, r.unlessRefused(err)
}

var waitingState = regexp.MustCompile(`(?i)^Waiting for (.* lock|table flush)$`)

// RowLockWaits returns the transactions for which each waiting one waits, all by their Trx. It is empty if the server does not tell
// this account.
func (r *TransactionReader) RowLockWaits(ctx context.Context) (map[string][]string, error) {
	if r.conn == nil {
		return nil, errNoConnection
	}

	question := "SELECT REQUESTING_ENGINE_TRANSACTION_ID AS waiter, BLOCKING_ENGINE_TRANSACTION_ID AS holder FROM performance_schema.data_lock_waits"
	if r.isMariaDB() {
		question = "SELECT requesting_trx_id AS waiter, blocking_trx_id AS holder FROM information_schema.INNODB_LOCK_WAITS"
		defer r.turns.ended() // it shares its cache with INNODB_TRX
	}

	blockers := map[string][]string{}
	err := r.source.eachVia(ctx, r.conn, question+" LIMIT "+strconv.Itoa(inspectRowsMax), nil, func(cell map[string]string) {
		blockers[cell["waiter"]] = append(blockers[cell["waiter"]], cell["holder"])
	})
	r.mayNotSeeWaits = errors.Is(err, ErrDenied)
	return blockers, r.unlessRefused(err)
}

// HowToFindHolder returns advice for a wait whose holder the server has not named. It ends with a statement.
func (r *TransactionReader) HowToFindHolder(ofRow bool) string {
	const asAdministrator = "as an administrator of MySQL, run: "
	switch {
	case ofRow && r.isMariaDB():
		return "to see the holder, " + asAdministrator + "SELECT * FROM sys.innodb_lock_waits"
	case ofRow && r.hasInstruments && r.mayNotSeeWaits:
		return "to let Quiesce name the holder, " + asAdministrator + "GRANT SELECT ON performance_schema.data_lock_waits TO " + accountName(r.user)
	case ofRow:
		return "to see which transactions hold row locks, " + asAdministrator + "SHOW ENGINE INNODB STATUS"
	case r.isMariaDB(): // INSTALL SONAME would itself wait behind the lock of a backup
		return "with the setting plugin_load_add = metadata_lock_info, information_schema.METADATA_LOCK_INFO names the holder; without it, " +
			asAdministrator + "SHOW FULL PROCESSLIST"
	case !r.hasInstruments:
		return "with the setting performance_schema = ON, performance_schema.metadata_locks names the holder; without it, " +
			asAdministrator + "SHOW FULL PROCESSLIST"
	}
	return "to see the holder, " + asAdministrator + "SELECT PROCESSLIST_ID, OBJECT_TYPE, OBJECT_NAME, LOCK_TYPE, LOCK_STATUS " +
		"FROM performance_schema.metadata_locks JOIN performance_schema.threads ON THREAD_ID = OWNER_THREAD_ID"
}

func (r *TransactionReader) isMariaDB() bool { return strings.Contains(r.version, "MariaDB") }

// unlessRefused returns nil if the server has only refused a query, which then has no rows. After any other error, it closes the connection.
func (r *TransactionReader) unlessRefused(err error) error {
	if err == nil || ErrorNumber(err) != 0 {
		return nil
	}
	r.Release()
	return err
}
