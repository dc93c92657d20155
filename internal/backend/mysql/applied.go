package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ErrNoReplica means that a server does not replicate from the primary in a way that shows how far it has come.
var ErrNoReplica = errors.New("it does not replicate directly from the source, and without GTIDs nothing else shows how far it has come")

var errNoBinlog = fmt.Errorf("%w: the source writes no binary log", ErrNoReplica)

// Commits names everything that a primary had committed at some moment. Equal values name the same commits.
type Commits struct {
	primary string // see whichServer

	mariaDB bool
	gtids   string // if the server gives its commits GTIDs

	server string // server_id
	end    logPosition
}

// Commits returns what the primary has committed by now. Without GTIDs the account needs REPLICATION CLIENT.
func (r *TransactionReader) Commits(ctx context.Context) (Commits, error) {
	c, err := r.aside.commits(ctx)
	if err == nil {
		err = r.aside.wrap(ctx, r.aside.one(ctx, whichServer, &c.primary))
	}
	return c, err
}

// SamePrimary reports whether the same server has made two sets of commits.
func (c Commits) SamePrimary(other Commits) bool { return c.primary == other.primary }

// Made reports whether the reader's server is the primary that has made the commits.
func (r *TransactionReader) Made(ctx context.Context, c Commits) (bool, error) {
	var own string
	err := r.aside.one(ctx, whichServer, &own)
	return own == c.primary, r.aside.wrap(ctx, err)
}

func (s *Source) commits(ctx context.Context) (Commits, error) {
	id, err := s.Identity(ctx)
	if err != nil {
		return Commits{}, err
	}

	c, logged := Commits{mariaDB: id.Flavour == flavourMariaDB}, false
	question := "SELECT @@global.gtid_mode = 'ON', @@global.gtid_executed"
	if c.mariaDB {
		question = "SELECT @@global.log_bin, @@global.gtid_binlog_pos"
	}
	if err := s.one(ctx, question, &logged, &c.gtids); err != nil || logged {
		return c, s.wrap(ctx, err)
	}

	// Without GTIDs, the end of the binary log stands for the commits.
	c = Commits{server: strconv.FormatUint(id.ServerID, 10)}
	take := func(cell map[string]string) {
		c.end.file = cell["file"]
		c.end.position, _ = strconv.ParseUint(cell["position"], 10, 64) // the server's own number
	}
	if err = s.each(ctx, "SHOW BINARY LOG STATUS", nil, take); serverError(err) == errorSyntax {
		err = s.each(ctx, "SHOW MASTER STATUS", nil, take) // before MySQL 8.2
	}
	if err == nil && c.end.file == "" {
		err = errNoBinlog
	}
	return c, err
}

// Applied reports whether the reader's server, a replica, has applied a primary's commits. It compares no clocks.
func (r *TransactionReader) Applied(ctx context.Context, c Commits) (applied bool, err error) {
	s := r.aside
	id, err := s.Identity(ctx)
	if err != nil {
		return false, err
	}

	if c.server == "" {
		question := "SELECT GTID_SUBSET(?, @@global.gtid_executed)"
		if c.mariaDB {
			question = "SELECT MASTER_GTID_WAIT(?, 0) = 0"
			c.gtids = withoutServer(c.gtids, id.ServerID)
		}
		bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
		defer cancel()
		err = s.pool.QueryRowContext(bounded, question, c.gtids).Scan(&applied)
		return applied, s.wrap(ctx, err)
	}

	if strconv.FormatUint(id.ServerID, 10) == c.server { // it has become the primary
		return true, nil
	}
	channels, err := s.listChannels(ctx, id)
	for _, channel := range channels {
		if channel.source == c.server {
			return channel.applied.reaches(c.end), nil
		}
	}
	if err == nil {
		err = ErrNoReplica
	}
	return false, err
}

// withoutServer removes a server's own commits from a position of MariaDB. A former primary has them, but MASTER_GTID_WAIT
// counts only what it has replicated.
func withoutServer(position string, serverID uint64) string {
	own := "-" + strconv.FormatUint(serverID, 10) + "-"
	gtids := slices.DeleteFunc(strings.Split(position, ","), func(gtid string) bool { return strings.Contains(gtid, own) })
	return strings.Join(gtids, ",")
}
