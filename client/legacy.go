package client

import (
	"database/sql"

	"github.com/quiescehq/quiesce/client/api"
)

// Names of release 51764f6.
var (
	// Deprecated: Use [ErrLockBusy], which also matches a wait that timed out.
	ErrLockHeld = refusal(api.CodeLockHeld)
	// Deprecated: Use [ErrLockBusy].
	ErrLockWaitTimeout = refusal(api.CodeLockWaitTimeout)
	// Deprecated: The cluster no longer refuses a semaphore for its limit.
	ErrLimitMismatch = &Error{Code: "limit_mismatch", Status: 409, Detail: "the semaphore is held with another limit"}
	// Deprecated: Use [ErrBacklog].
	ErrEnqueueBacklog = ErrBacklog
)

// AdoptDB calls ManageDB.
//
// Deprecated: Use [App.ManageDB].
func (a *App) AdoptDB(pool *sql.DB, name string) error { return a.ManageDB(pool, name) }
