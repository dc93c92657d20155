package binlog

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	visibleWithin  = time.Second // then the wait fails, and its caller begins again
	visiblePollMin = 200 * time.Microsecond
)

var errInvisible = fmt.Errorf("%w: a commit is in the binary log, but does not become visible", mysql.ErrUnreachable)

// commits names transactions of the log, in the terms of each kind of server.
type commits struct {
	gtids  string   // MySQL with GTIDs: all of them, since commits may not be ordered
	offset Offset   // MariaDB: within the last of them
	xids   []string // MariaDB: those that are XA transactions

	witness *witness // MySQL without GTIDs: of the last of them; nil if it has none
}

// awaitVisible returns nil when every later read sees the commits.
func (s *Server) awaitVisible(ctx context.Context, kind string, c commits) error {
	err := s.awaitCommits(ctx, kind, c)
	if err != nil && s.waitsForReplica(ctx) {
		return &UnfitError{Why: "commits are in the binary log, but wait for a semi-synchronous replica to acknowledge them",
			Mend: "check the replicas of the source; capture goes on by itself when the commits have ended"}
	}
	return err
}

// waitsForReplica reports whether a session waits for the acknowledgement of a semi-synchronous replica.
func (s *Server) waitsForReplica(ctx context.Context) (waits bool) {
	const sessions = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%_wait_sessions'"
	_ = s.account.Each(ctx, sessions, nil, func(cell map[string]string) { waits = waits || cell["value"] != "0" }) // otherwise the first error stands
	return waits
}

func (s *Server) awaitCommits(ctx context.Context, kind string, c commits) error {
	switch kind {
	case kindGTID:
		timedOut := true
		err := s.account.Each(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?) AS late", []any{c.gtids, int(visibleWithin.Seconds())},
			func(cell map[string]string) { timedOut = cell["late"] != "0" })
		if err == nil && timedOut {
			return errInvisible
		}
		return err
	case kindFile:
		return s.commitMarker(ctx)
	}

	if err := poll(ctx, func() (bool, error) { return s.snapshotHas(ctx, c.offset) }); err != nil || len(c.xids) == 0 {
		return err
	}

	// MariaDB logs XA COMMIT first and commits afterwards. An XID that stays prepared belongs to a later transaction.
	if err := poll(ctx, func() (bool, error) { return s.nonePrepared(ctx, c.xids) }); err != errInvisible {
		return err
	}
	return nil
}

// snapshotHas reports whether MariaDB has made the commits up to an offset visible. Its GTID variables do not say that.
func (s *Server) snapshotHas(ctx context.Context, offset Offset) (bool, error) {
	var visible Offset
	err := s.account.Each(ctx, "SHOW STATUS LIKE 'binlog_snapshot_%'", nil, func(cell map[string]string) {
		if strings.EqualFold(cell["variable_name"], "binlog_snapshot_file") {
			visible.File = cell["value"]
		} else {
			visible.Bytes, _ = strconv.ParseUint(cell["value"], 10, 64)
		}
	})
	return !visible.Before(offset), err
}

func (s *Server) nonePrepared(ctx context.Context, xids []string) (bool, error) {
	none := true
	err := s.account.Each(ctx, "XA RECOVER", nil, func(cell map[string]string) {
		n, _ := strconv.Atoi(cell["gtrid_length"])
		data := []byte(cell["data"])
		n = min(n, len(data))
		none = none && !slices.Contains(xids, "x'"+hex.EncodeToString(data[:n])+"',x'"+hex.EncodeToString(data[n:])+"',"+cell["formatid"])
	})
	return none, err
}

func poll(ctx context.Context, done func() (bool, error)) error {
	began := time.Now()
	for wait := visiblePollMin; time.Since(began) < visibleWithin; wait += wait / 2 {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := pause.For(ctx, wait); err != nil {
			return err
		}
	}
	return errInvisible
}
