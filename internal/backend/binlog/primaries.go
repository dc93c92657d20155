package binlog

import (
	"context"
	"fmt"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// With several primaries, another node confirms a commit before this server has applied and logged it. The sessions of package mysql
// wait for such commits before a read, but not before the SHOW that asks where the log ends. So a read must come first.
//
// Galera waits before every SELECT. Group Replication waits only before a SELECT of a table outside of performance_schema and sys.
const (
	awaitGalera = "SELECT @@session.wsrep_sync_wait & 1 AS waited"
	awaitGroup  = "SELECT @@session.group_replication_consistency = 'BEFORE' AND NOT @@global.read_only AS waited " +
		"FROM information_schema.ENGINES LIMIT 1"
)

// errNotWaited means that the server has left its group, or that the session is from before the group got several primaries.
var errNotWaited = fmt.Errorf("%w: the server has not waited for the commits of the other primaries", mysql.ErrUnreachable)

// awaitStatement returns the read that waits for the commits of other primaries, or "" if the server is the only primary.
func (v settings) awaitStatement() string {
	switch {
	case v.isGalera():
		return awaitGalera
	case v["group_replication_single_primary_mode"] == "OFF":
		return awaitGroup
	}
	return ""
}

// awaitOtherPrimaries returns nil when the log has all commits that any primary confirmed before the call. It sends nothing to a server
// that is the only primary.
func (s *Server) awaitOtherPrimaries(ctx context.Context) error {
	statement, _ := s.awaitStatement.Load().(string)
	if statement == "" {
		return nil
	}

	waited := false
	err := s.account.Glance(ctx, statement, nil, func(cell map[string]string) { waited = cell["waited"] == "1" })
	if err != nil {
		return fmt.Errorf("wait for the commits of the other primaries: %w", err)
	}

	if !waited {
		s.account.Reconnect()
		return errNotWaited
	}
	return nil
}
