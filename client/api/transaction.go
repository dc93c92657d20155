package api

import "time"

// Transactions lists the long transactions that the leader sees in the sources.
type Transactions struct {
	Transactions []Transaction       `json:"transactions" doc:"Oldest first, at most 200"`
	Sources      []TransactionSource `json:"sources" doc:"State of the observation of each source"`
}

// Transaction is a transaction that has been open for longer than the threshold of its source, or that a [LockWait] names.
type Transaction struct {
	ID           string    `json:"id" doc:"source.thread.transaction, for kill"`
	Source       string    `json:"source"`
	Thread       uint64    `json:"thread" doc:"Connection id"`
	Trx          string    `json:"trx" doc:"Transaction id"`
	State        string    `json:"state" doc:"As reported by the server: RUNNING, LOCK WAIT, ROLLING BACK or COMMITTING"`
	User         string    `json:"user,omitempty"`
	Host         string    `json:"host,omitempty"`
	Command      string    `json:"command,omitempty" doc:"Sleep: the transaction is idle"`
	StartedAt    time.Time `json:"started_at"`
	AgeMs        uint64    `json:"age_ms"`
	RowsModified uint64    `json:"rows_modified"`
	RowsLocked   uint64    `json:"rows_locked"`
	Statement    string    `json:"statement,omitempty" doc:"The running statement, without literals"`
	Instance     string    `json:"instance,omitempty" doc:"Id of the instance that reported the connection"`
	InstanceName string    `json:"instance_name,omitempty"`
	Killed       bool      `json:"killed,omitempty" doc:"The leader has killed its connection and waits for the rollback"`
	Verdict      string    `json:"verdict" doc:"Decision of the kill policy, with the reason"`
	Waiters      int       `json:"waiters,omitempty" doc:"Sessions that the server reports as waiting for its row locks"`
}

// TransactionSource describes the observation of one source.
type TransactionSource struct {
	Source      string   `json:"source"`
	ThresholdMs uint64   `json:"threshold_ms"`
	Policy      string   `json:"policy" enum:"never,abandoned,owned,all"`
	Reachable   bool     `json:"reachable"`
	Missing     []string `json:"missing,omitempty" doc:"Privileges that the account lacks"`
	Detail      string   `json:"detail,omitempty"`
	Blind       bool     `json:"blind,omitempty" doc:"For ten seconds, the server has refused to list its transactions. The detail quotes its error"`
	Killed      uint64   `json:"killed" doc:"Connections that this leader has killed"`
	SeenAgeMs   uint64   `json:"seen_age_ms,omitempty" doc:"Time since the last reading"`

	Waits []LockWait `json:"waits,omitempty" doc:"At most one for row locks, and one for all other locks"`
}

// LockWait describes the sessions of a source that have waited for a lock for at least ten seconds.
type LockWait struct {
	Sessions   int      `json:"sessions" doc:"How many sessions wait"`
	LongestMs  uint64   `json:"longest_ms" doc:"Time for which the first of them has waited"`
	State      string   `json:"state,omitempty" doc:"Of the longest waiter, as in the process list. Absent for row locks"`
	Holders    []string `json:"holders,omitempty" doc:"Ids of the transactions that the server names as holders"`
	Candidates []string `json:"candidates,omitempty" doc:"If it names none: ids of the oldest transactions that could hold the lock"`
	Advice     string   `json:"advice,omitempty" doc:"If it names none: how to find the holder"`

	Unlisted   int  `json:"unlisted,omitempty" doc:"Number of younger transactions that could hold the lock too"`
	CannotKill bool `json:"cannot_kill,omitempty" doc:"The account lacks the privilege to end the holders"`
}

// KillTransaction is the request to end a transaction.
type KillTransaction struct {
	Reason string `json:"reason" minLength:"1" maxLength:"256"`
}

// KillVerdict is the answer to KillTransaction.
type KillVerdict struct {
	Killed bool   `json:"killed"`
	Detail string `json:"detail" doc:"Such as: the transaction has ended, or the connection has another one"`
}
