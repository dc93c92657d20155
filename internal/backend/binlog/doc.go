// Package binlog reads the binary log of MySQL and MariaDB as a replica does, and says which keys of mappings changed.
//
// # Purpose
//
// A [Server] is a source as its binlog account sees it. [Server.Look] returns the end of its log, [Server.Follow] a
// [Stream] from a position, and [Server.Check] what the server lacks. A stream collects keys in a [Batch], with the
// images of their rows if it can.
//
// # Invariants
//
//   - A key from the log is byte for byte the key from a SELECT. (TestKeys_AreThoseOfASelect)
//   - So is an image, and it is always the last one of its row in a committed transaction.
//     (TestImages_AreByteForByteWhatASelectReturns, TestImages_AreOnlyWhatWasCommitted)
//   - A row has an image only while the definition of its table is certain. (TestImages_AreAbsentUntilANewIDOfTheirTableIsConfirmed)
//   - A server sends a transaction before it is visible. After [Stream.AwaitVisible], every read sees the changes of a
//     batch. (TestVisible_CommitThatIsHeldBackIsAwaited) On MySQL without GTIDs, a read of one changed row usually proves that,
//     and otherwise a commit in the marker table. (TestWitness_RowThatProvesNothingLeavesTheWaitToTheMarker)
//   - A position is never inside a transaction. The keys of a large transaction come in several batches before it.
//   - What names no keys names whole mappings: DDL, statements in place of rows, and rows that cannot be decoded. DDL that
//     is known to change no value does not. What cannot be read at all is [ErrLost].
//   - Each row that has existed since a snapshot is in it, or is remembered with it, or its table is marked as lacking rows. So
//     the rows of an unlogged cascade are found, or it names whole mappings. (TestCascade_RandomStatementsNameEachChangedRow)
//   - An update is left out for a mapping only if the log proves that it has changed nothing but columns of its ignore_changes.
//     (TestIgnore_OnlyUpdatesOfOtherColumnsCount, TestIgnore_NoOtherColumnTakesThePlaceOfAnIgnoredOne)
//   - A changed parent names itself, unless only columns have changed that its mapping does not use. [Server.Children] finds its rows.
//     (TestParents_OnlyChangesThatMatterNameTheChildren)
//   - The rows of an XA transaction come with its commit.
//   - After DDL a stream describes the table anew, and notes where the log ended then. A statement before that place may be
//     reflected in the description already, and names whole mappings unless it is harmless either way.
//     (TestDDL_CascadeIsNotMissedWhenTheSchemaHasMovedOn)
//   - A stream that stays behind describes all shards together. Such a description serves only statements that were visible before it.
//     (TestShards_ReaderThatIsBehindDescribesThemTogether, TestEarlyShape_ServesOnlyAStatementThatWasVisibleBeforeItsDescription)
//   - No error holds a password, a row or a statement of the application.
//
// # Visibility
//
// MariaDB, and MySQL with GTIDs, can be asked whether a commit is visible. On MySQL without GTIDs, the leader reads one row
// that the last transaction of a batch has changed, and sees whether it has its new value. That proves nothing if the row
// has changed again, or if only columns such as TEXT, JSON or FLOAT were changed. The leader then commits a row of
// quiesce_marker, at most 200 times a second unless its batches are full.
//
// # Cascades
//
// MySQL 8 and MariaDB do not log the rows that a foreign key deletes or changes. (MySQL 9.7 does, unless
// innodb_native_foreign_keys is on.) The leader finds these rows in a snapshot that is slightly older than the parent's
// change, and takes newer children from the log. This works for CASCADE and SET NULL, on delete and on update, through any
// number of tables, including system-versioned ones. A parent without children costs one query for each foreign key.
//
// If no snapshot is old enough, the log still proves which parents were deleted: see [Server.DeletedParents].
//
// A new snapshot is opened every two seconds and usually replaces the last one at once, so InnoDB's purge is delayed only briefly.
// A stream that is up to a minute behind keeps its snapshots, each for about two minutes at most.
// If the leader freezes, the server ends its session after ten seconds. On MySQL a snapshot holds no lock between queries.
// The watch for long transactions ignores these sessions.
//
// # Sources
//
// If the character set is not UTF-8, latin1 or ascii, following the binary log costs one more query for each changed row
// whose key is not plain ASCII, because MySQL has to convert it.
//
// A new leader ends the connection on which the former one read the log, so a frozen node does not keep the server from
// purging old files.
//
// The leader compares the definition of a table whenever the table has a new id in the log, and takes no value from the log
// meanwhile.
//
// The rules for the retention of managed servers come from the user guides of Amazon RDS, Aurora and AWS DMS, Microsoft's
// page on the server parameters of a flexible server, Google's pages on point-in-time recovery, and Alibaba's release note
// on local binary logs and its page on minor versions.
//
// # Ownership
//
// A Server is safe for concurrent use. [Stream.Read] decodes, and waits while the batch is full. It also takes and reads
// the snapshots, and describes tables. One other goroutine takes the batches.
//
// # Failure
//
// A stream never reconnects, and kills no connection but that of its reader's former dump. A server that sends nothing for ten
// seconds, not even a heartbeat, is unreachable. Errors wrap those of package mysql, [ErrLost] or [*UnfitError].
//
// # Limits
//
// In memory are one batch, up to ten more of the present transaction, 8 MiB of images for each of the two, one event of at most
// 130 MiB, and at most 32 MiB for unpacking a compressed transaction. Larger
// events are skipped: rows then name their whole mappings, and a statement all mappings. Each of two snapshots remembers at most
// 500,000 rows, and a cascade has at most a million. A row counts once more for each
// 256 bytes of its keys. Up to a million keys wait for the end of a transaction with cascades, as many for their delivery, and as
// many for the commits of XA transactions.
//
// # Not here
//
// The replicated log, retries and the pace (outbox/capture).
package binlog
