package binlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// ErrLost means that the log cannot be read on from a position. Changes after it are unknown.
var ErrLost = errors.New("changes in the binary log were missed")

func lost(why string) error { return fmt.Errorf("%w: %s", ErrLost, why) }

// UnfitError means that a setting of the server or a right of the account prevents capture.
type UnfitError struct {
	Why      string
	Mend     string // a statement, or what to write into the server's configuration
	Unlogged bool   // changes do not reach the log meanwhile
}

func (e *UnfitError) Error() string { return e.Why + ": " + e.Mend }

// Numbers of the servers' errors.
const (
	errorSyntax         = 1064
	errorTableDenied    = 1142
	errorNoTable        = 1146
	errorNeedsPrivilege = 1227
	errorUnreadable     = 1236 // the log is purged, damaged, or does not have the position
)

// Server is a source as its binlog account sees it.
type Server struct {
	account *mysql.Account
	source  *mysql.Source // from which rows are read
	uuid    string        // of its streams, so that the server ends the dump of one when the next begins

	rds         atomic.Pointer[rdsReading] // nil: not read yet
	shown       atomic.Pointer[settings]   // as the server has last listed them
	checkFailed atomic.Bool                // the last Check found an error
	checks      coalesce.Group[serverCheck]

	shownAt        atomic.Pointer[time.Time] // when the server has last listed its settings
	awaitStatement atomic.Value              // the result of [settings.awaitStatement] for the latest settings
}

// Open checks the configuration of the binlog account. It does not connect. The mapped tables are in the database of
// source unless their mappings name another one, and the marker table is in that of the account.
func Open(account mysql.Config, source *mysql.Source) (*Server, error) {
	opened, err := mysql.OpenAccount(account)
	if err != nil {
		return nil, fmt.Errorf("binlog: %w", err)
	}
	source.AlsoAsk(opened.Source) // it has REPLICATION CLIENT
	return &Server{account: opened, source: source, uuid: uuid.New().String()}, nil
}

// Reconnect replaces the connections of the account, because its address leads to another server now. The next look at the
// head then ends the reading of the former server's log.
func (s *Server) Reconnect() { s.account.Source.Reconnect() }

// Ping returns nil if the account is logged in, and the server answers.
func (s *Server) Ping(ctx context.Context) error { return s.account.Ping(ctx) }

// TryLogin returns nil if the account can open a new connection.
func (s *Server) TryLogin(ctx context.Context) error { return s.account.TryLogin(ctx) }

// Close ends the connections, except those of streams.
func (s *Server) Close() error { return s.account.Close() }

// Head is the end of a server's log, and the settings that matter for it. Every commit that was visible before it was
// taken lies before its offset.
type Head struct {
	Offset    Offset
	Server    string        // identifies the server
	Retention time.Duration // after which the server purges its log; 0: never. See also [RetentionUnknown] and [RetentionNone]

	position       position
	settings       settings
	doDB, ignoreDB string // the server's lists of databases to log, and to leave out

	// applied changes with each transaction that MariaDB applies as a replica without logging it. It is 0 if the server logs
	// those, and on MySQL.
	applied uint32

	// instance tells servers of MariaDB apart that have the same id, as they do by default. It may also change with a restart
	// in a container. It is 0 on MySQL.
	instance uint32
}

// Filter returns the setting by which the server leaves databases out of its log, or "". It also leaves out DDL on any table
// if the session's default database is one of those.
func (h Head) Filter() string {
	switch {
	case h.doDB != "":
		return "binlog_do_db"
	case h.ignoreDB != "":
		return "binlog_ignore_db"
	}
	return ""
}

// PartialRows returns the setting by which the server leaves columns out of the rows in its log, or "".
func (h Head) PartialRows() string {
	if image := h.settings["binlog_row_image"]; image == "MINIMAL" || image == "NOBLOB" {
		return "binlog_row_image is " + image
	}
	return ""
}

// logs reports whether the server logs the rows of a database.
func (h Head) logs(database string) bool {
	same := func(name string) bool { return h.settings.name(name, "") == h.settings.name(database, "") }
	lists := func(list string) bool { return slices.ContainsFunc(strings.Split(list, ","), same) }
	return (h.doDB == "" || lists(h.doDB)) && !lists(h.ignoreDB)
}

// MendFilter is what to do about [Head.Filter].
const MendFilter = "remove binlog_do_db and binlog_ignore_db from the server's configuration, and restart it"

// Position returns the position from which a stream has only later transactions.
func (h Head) Position() string { return h.position.String() }

// Continues returns an error unless h is a later head of the same log. It wraps [ErrLost] if the log went back.
func (h Head) Continues(earlier Head) error {
	switch {
	case h.Server != earlier.Server, h.instance != earlier.instance:
		return errOtherServer
	case h.Offset.Before(earlier.Offset):
		return lost(wentBack)
	case h.applied != earlier.applied:
		return lost(appliedUnlogged)
	}
	return nil
}

const appliedUnlogged = "the server has applied changes as a replica, and log_slave_updates is OFF"

var errOtherServer = fmt.Errorf("%w: its address leads to another server now", mysql.ErrNotPrimary)

// Look returns the head of the log. If the server is not fit for capture, the error is an [*UnfitError].
func (s *Server) Look(ctx context.Context) (Head, error) {
	v, err := s.settings(ctx)
	if err != nil {
		return Head{}, err
	}

	if v["read_only"] != "OFF" {
		s.account.Reconnect()
		return Head{}, fmt.Errorf("source %s: %w", s.account.Name(), mysql.ErrNotPrimary)
	}
	if faults := v.faults(); len(faults) > 0 {
		return Head{}, faults[0]
	}

	if err := s.awaitOtherPrimaries(ctx); err != nil {
		return Head{}, err
	}
	return s.head(ctx, v)
}

// End returns where the log ends now. That takes one statement, or two if there are other primaries. Unlike [Server.Look], it does not
// check that the server is still that of the earlier head.
func (s *Server) End(ctx context.Context, earlier Head) (end Offset, err error) {
	if err := s.awaitOtherPrimaries(ctx); err != nil {
		return Offset{}, err
	}
	err = s.account.Each(ctx, earlier.settings.showEnd(), nil, func(cell map[string]string) { end = offsetOf(cell) })
	if err == nil && end.Before(earlier.Offset) {
		return Offset{}, errOtherServer
	}
	return end, err
}

func (v settings) faults() (faults []*UnfitError) {
	if v["log_bin"] != "ON" {
		faults = append(faults, &UnfitError{Why: "the server keeps no binary log", Unlogged: true, Mend: v.enableLog()})
	}
	if v.isGalera() && cmp.Or(v["log_replica_updates"], v["log_slave_updates"]) != "ON" {
		faults = append(faults, &UnfitError{Why: "the binary log lacks the writes of other Galera nodes", Unlogged: true,
			Mend: v.setAtStart("log_slave_updates", "ON")})
	}
	if format, known := v["binlog_format"]; known && format != "ROW" {
		faults = append(faults, &UnfitError{Why: "binlog_format is " + format + ", so the log does not name rows; open sessions keep it until they reconnect", Mend: v.set("binlog_format", "ROW")})
	}
	if v.kind() == kindFile && v["binlog_order_commits"] == "OFF" {
		faults = append(faults, &UnfitError{Why: "binlog_order_commits is OFF and there are no GTIDs, so it is unknown when a commit is visible", Mend: v.set("binlog_order_commits", "ON")})
	}
	return faults
}

func (s *Server) head(ctx context.Context, v settings) (Head, error) {
	h := Head{Server: cmp.Or(v["server_uuid"], v["server_id"]), Retention: v.retention(), settings: v}
	var gtids string
	if v.mariaDB() {
		h.instance = crc32.ChecksumIEEE([]byte(v.server()+v["server_uid"])) | 1
		// The GTIDs are read before the offset, so that these transactions are visible when the offset is.
		if err := s.account.Each(ctx, "SELECT @@global.gtid_binlog_pos AS gtids", nil, func(cell map[string]string) { gtids = cell["gtids"] }); err != nil {
			return Head{}, err
		}
	}

	take := func(cell map[string]string) {
		h.Offset, h.doDB, h.ignoreDB = offsetOf(cell), cell["binlog_do_db"], cell["binlog_ignore_db"]
		gtids = cmp.Or(cell["executed_gtid_set"], gtids)
	}
	err := s.account.Each(ctx, v.showEnd(), nil, take)
	switch {
	case mysql.ErrorNumber(err) == errorNeedsPrivilege:
		s.account.Reconnect() // open sessions do not get new rights
		return Head{}, &UnfitError{Why: "the binlog account may not ask where the log ends", Mend: "GRANT REPLICATION CLIENT ON *.* TO " + s.accountName(ctx)}
	case mysql.ErrorNumber(err) == errorSyntax:
		return Head{}, &UnfitError{Why: "the server has version " + v["version"], Mend: "use MySQL 8.0 or later, or MariaDB"}
	case err != nil:
		return Head{}, err
	}

	for _, database := range []string{s.source.Database(), s.account.Database()} {
		if !h.logs(database) {
			return Head{}, &UnfitError{Why: "the server leaves database " + database + " out of its binary log", Unlogged: true, Mend: MendFilter}
		}
	}
	if err := s.checkReplication(ctx, &h); err != nil {
		return Head{}, err
	}

	if v.kind() == kindFile {
		h.position = position{kind: kindFile, server: h.Server, offset: h.Offset}
		return h, nil
	}
	h.position, err = parsePosition(v.kind() + " " + strings.ReplaceAll(gtids, "\n", ""))
	return h, err
}

// checkReplication refuses a server that applies the changes of another one without logging them, and sets h.applied.
func (s *Server) checkReplication(ctx context.Context, h *Head) (err error) {
	setting := "log_slave_updates"
	if _, renamed := h.settings["log_replica_updates"]; renamed {
		setting = "log_replica_updates"
	}
	if h.settings[setting] != "OFF" {
		return nil
	}

	running := false
	if h.settings.mariaDB() { // which lets only accounts with more rights show its replication
		h.applied = crc32.ChecksumIEEE([]byte(h.settings["gtid_slave_pos"])) | 1
		running, err = s.account.RunsApplier(ctx)
	} else {
		take := func(cell map[string]string) {
			running = running || cmp.Or(cell["replica_sql_running"], cell["slave_sql_running"]) == "Yes"
		}
		if err = s.account.Each(ctx, "SHOW REPLICA STATUS", nil, take); mysql.ErrorNumber(err) == errorSyntax { // before MySQL 8.0.22
			err = s.account.Each(ctx, "SHOW SLAVE STATUS", nil, take)
		}
	}

	if running {
		return &UnfitError{Why: "the server replicates from another one, and its binary log lacks those changes", Unlogged: true,
			Mend: h.settings.setAtStart(setting, "ON")}
	}
	return err
}

// showEnd returns the statement that shows where the log ends.
func (v settings) showEnd() string {
	if v.mariaDB() || strings.HasPrefix(v["version"], "8.0.") || strings.HasPrefix(v["version"], "8.1.") {
		return "SHOW MASTER STATUS"
	}
	return "SHOW BINARY LOG STATUS"
}

// offsetOf reads the answer to the statement of showEnd.
func offsetOf(cell map[string]string) Offset {
	bytes, _ := strconv.ParseUint(cell["position"], 10, 64) // the server's own number
	return Offset{File: cell["file"], Bytes: bytes}
}

// server returns a text that differs between any two servers that run at the same time.
func (v settings) server() string {
	if v.mariaDB() {
		return strings.Join([]string{v["server_id"], v["hostname"], v["port"], v["datadir"]}, " ")
	}
	return v["server_uuid"]
}

// selectServer returns the query whose answer is [settings.server].
func (v settings) selectServer() string {
	if v.mariaDB() {
		return "SELECT CONCAT_WS(' ', @@server_id, @@hostname, @@port, @@datadir) AS server"
	}
	return "SELECT @@server_uuid AS server"
}

// endVia returns where the log ends now. It returns errOtherServer unless the snapshot is on the server of the head.
func (h Head) endVia(ctx context.Context, via *mysql.Snapshot) (end Offset, err error) {
	var server string
	if err := via.Each(ctx, h.settings.selectServer(), nil, func(cell map[string]string) { server = cell["server"] }); err != nil {
		return Offset{}, err
	}

	err = via.Each(ctx, h.settings.showEnd(), nil, func(cell map[string]string) { end = offsetOf(cell) })
	if err == nil && (server != h.settings.server() || end.Before(h.Offset)) {
		return Offset{}, errOtherServer
	}
	return end, err
}

// accountName returns the account as a GRANT names it.
func (s *Server) accountName(ctx context.Context) string {
	name := accountName
	_ = s.account.Each(ctx, "SELECT CURRENT_USER() AS name", nil, func(cell map[string]string) { // otherwise the usual name is the best advice
		if user, host, found := strings.CutLast(cell["name"], "@"); found {
			name = mysql.Quote(user) + "@" + mysql.Quote(host)
		}
	})
	return name
}

// sameServer returns an error unless rows are read from the server of the log. On another one they may not be visible.
func (s *Server) sameServer(ctx context.Context, h Head) error {
	id, err := s.source.Identity(ctx)
	if err != nil {
		return err
	}
	if id.ReadOnly {
		return fmt.Errorf("source %s: %w", s.source.Name(), mysql.ErrNotPrimary)
	}

	sameUUID := cmp.Or(h.settings["server_uuid"], h.settings["server_uid"]) == id.UUID
	same := sameUUID && h.settings["server_id"] == strconv.FormatUint(id.ServerID, 10)
	if !same || h.settings.isGalera() { // behind a balancer, the two accounts may have met the same node by chance
		if err := s.refuseBalancing(ctx); err != nil {
			return err
		}
	}

	if !same {
		s.account.Reconnect()
		return &UnfitError{Why: "the source's dsn and its binlog dsn lead to different servers", Mend: "give both the address of the primary"}
	}
	return nil
}

// refuseBalancing returns an error if the address of one of the two accounts leads to several servers.
func (s *Server) refuseBalancing(ctx context.Context) error {
	for _, account := range []*mysql.Source{s.account.Source, s.source} {
		balanced, err := account.IsBalanced(ctx)
		if err != nil {
			return err
		}
		if balanced {
			return &UnfitError{Why: "a load balancer spreads the connections to the source over several servers, each with a binary log of its own",
				Mend: "give the source's dsn and its binlog dsn an address that leads to one server at a time, such as the balancer's port for writers"}
		}
	}
	return nil
}

// Between returns the bytes of the log from an offset to a head.
func (s *Server) Between(ctx context.Context, from Offset, to Head) (uint64, error) {
	total := to.Offset.Bytes
	var err error
	if from.File != to.Offset.File {
		err = s.account.Each(ctx, "SHOW BINARY LOGS", nil, func(cell map[string]string) {
			size, _ := strconv.ParseUint(cell["file_size"], 10, 64)
			if end := (Offset{cell["log_name"], size}); !end.Before(from) && end.Before(Offset{File: to.Offset.File}) {
				total += size
			}
		})
	}
	return total - min(total, from.Bytes), err
}
