// Package mysql reads rows from MySQL and MariaDB. Each statement also checks that the server is the primary.
//
// # Purpose
//
// A [Source] reads the rows of a mapping: by key for delivery ([Source.ReadRows]), and in the order of the primary key
// for reconciliation ([Source.ReadPart]), all of them or a sample. It describes tables ([Source.Columns]) and checks a
// mapping before it is accepted ([Source.Inspect], [Source.Check]). A [TransactionReader] reads the open transactions
// of a server, and kills some of them. An [OutboxSource] uses the quiesce tables with its own account: it reads,
// deletes and refuses outbox rows, and probes and purges fences; it also sees whether triggers and tables are the same as
// before. A [Schema] creates and drops triggers, with an operator's account.
//
// # Invariants
//
//   - A row counts as deleted only if the same statement shows that the server is writable. Otherwise a lagging replica
//     or a former primary would delete live keys. Without that proof, or after an error, the whole batch is unknown.
//   - Every session is the same on every node: autocommit, one isolation level, UTC, utf8mb4, one sql_mode. Session
//     variables in a DSN are refused, because two nodes could print a row differently.
//   - Values are the server's own text. The driver parses FLOAT, DOUBLE and YEAR even in the text protocol, so those
//     are selected as characters; FLOAT as col+0e0, because the server prints only six digits: 16777217 would become
//     16777200.
//   - A read by key returns only the row with that canonical tuple, even if the column's collation finds others.
//     (TestReadRows_EachKeyFindsItsOwnRowOrIsRefused)
//   - The bounds of a part are compared by the server, each column ascending: the first is in, the second out.
//     (TestReadPart_BoundsAreHalfOpenInTheServersOrder)
//   - A sample is drawn by a keyed hash of the primary key: each row as likely as any other, the same rows for the same
//     salt, and none but these leave the server. (TestReadPart_SampleIsUniformAndTheSameEachTime;
//     TestReadPart_CRCAloneWouldNotDo is the control)
//   - Identifiers come from information_schema and are quoted; literals are checked digits and dates, or hexadecimal.
//     No other text reaches a statement except as an argument.
//   - No error, and no log line, holds a DSN.
//   - Another program's connection is killed only while it is in the same transaction as before: two readings at least 250 ms apart and
//     then the process list must show that. It uses KILL CONNECTION, because KILL QUERY leaves the transaction open.
//     (TestKill_WhatIsAnotherTransactionNowIsLeftAlone, TestKill_NothingIsEndedWhileOtherReadersFreezeTheCache,
//     TestKill_QueryAloneLeavesTheTransactionToBeCommitted)
//   - Outbox rows are read without a lock and without a cursor, along the primary key, from a writable server.
//     (TestOutboxRead_GoesAlongThePrimaryKeyOnly, TestOutboxRead_SeesOnlyWhatIsCommitted)
//   - A probe is one autocommit INSERT IGNORE at READ COMMITTED that waits two seconds for a lock: it returns committed
//     or rolled back only for a transaction that has ended, or cannot commit any more, and holds no lock afterwards.
//     (TestProbe_TellsCommittedRolledBackAndOpen, TestProbe_TakenFenceRefusesTheLateTransaction)
//   - A trigger is created only by an account that can run it, and no statement waits for a table for more than a second.
//     (TestApplyTriggers_ProvesItsPrivilegesFirst, TestApplyTriggers_StandsBackForAnOpenTransaction)
//   - Other programs' statements leave this package only without literals, through [Scrub]. (FuzzScrub)
//
// # Ownership
//
// A Source owns its connection pool. Goroutines open the connections; [Source.Close] ends them and the pool. A Source is
// safe for concurrent use.
//
// # Time
//
// Each statement ends within the query timeout of [Config] or with its context, whichever comes first. The server has its
// own limits, so that an abandoned statement ends there too: nine tenths of that timeout, and a second for a lock. If a
// statement outlasts them, the connection that replaces it kills it, or is refused. So the server never works for more
// sessions than the pool has, plus one. (TestCost_AbandonedStatementsDoNotAddUp)
//
// A new connection takes about eight answers of the server. If a call cannot wait for it, the next
// call gets it, so that a distant or busy server can be used. (TestOpen_SlowServerIsReachedByLaterCalls)
//
// By default a read may run for 1.8 seconds. The outbox account waits two seconds for a row, and may run for 9. (MySQL
// applies the limit on running time only to SELECT, and MariaDB to all statements.) An idle session is closed after 90
// seconds, or ten minutes for watch, so a node that has vanished keeps no snapshot open.
//
// Each session also holds a named lock (GET_LOCK) that begins with "quiesce.". When a node replaces a connection, it uses
// that lock to find and kill the former session. If that fails, as with a commit that waits for a full disk, the node gives
// up the new connection after a second, during which it may have twice as many sessions. On a Galera server that refuses
// named locks, only the time limits apply.
//
// # Failure
//
// [Open] does not connect, because a source may be down. Calls fail with [ErrUnreachable], [ErrDenied],
// [ErrNotPrimary], [ErrTableChanged] or [ErrBatchTooLarge], each wrapping the driver's error where there is one. Only
// the pool itself retries, before a statement was sent. If an account has no session left, its pools shrink, and the login is
// repeated. (TestSessionLimit_PoolsOfAnAccountShareItsSessions)
//
// # Limits
//
// BatchRowsMax and ChunkRowsMax rows a call, SampleRowsMax that a call goes over for a sample, 8 MiB of values and
// 50,000 rows of lists a statement. A part is read again in half the size if it exceeds these or takes too long;
// ReadRows leaves that to its caller. Reads name their index. (TestCost_PlansDoNotDependOnStatistics)
// TransactionsMax transactions of a reading. Ages are those of the server's clock in its own time zone: if that is not
// UTC, they may be an hour off when summer time ends. The proof is read_only, so it does not detect a writable replica:
// a source must be the primary. On Galera a read waits until its node has what the cluster committed (wsrep_sync_wait).
// So does a read in a replication group with several primaries (group_replication_consistency).
//
// The list of a single key may have 64 MiB, and a row is always read whole. Without a named index, MySQL would scan the
// whole table for each key whenever its statistics say that the table is small, as they do after a restore. With such
// statistics it may still scan a covering index once for each read, until the time limit ends it.
//
// While a trigger waits to be created, MySQL makes other statements queue. A Schema therefore waits only one second, names
// the oldest open transaction, and tries again after two seconds, up to 20 times.
//
// To notice a replaced table, the leader checks InnoDB's id of the table and the creation times of its triggers. A rebuild
// by ALTER or OPTIMIZE changes the id too. Ids are not compared across a failover.
//
// # Not here
//
// Rendering (mapping), retries (outbox), comparison (reconcile).
package mysql
