package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// ErrBehind means that a replica has not applied the requested changes yet. It will apply them, unless the error is
// ErrStopped.
var ErrBehind = errors.New("the replica is behind its source")

// ErrStopped means that a replica does not receive or apply changes. Its data may be older by any amount.
var ErrStopped = errors.New("the replica has stopped replicating")

const (
	replicaPoll             = 20 * time.Millisecond
	replicaWait             = time.Second // after this time the caller can report that it waits
	errorSyntax             = 1064
	errorPrivilege          = 1227
	replicationRunning      = "Yes"
	replicationStopped      = "No"
	replicationConnecting   = "Connecting"
	channelIdleBegin        = "waiting for "
	channelIdleEnd          = " to send event"
	mariaDBReplicationQuery = "SHOW ALL SLAVES STATUS"
	replicationQuery        = "SHOW REPLICA STATUS"
	oldReplicationQuery     = "SHOW SLAVE STATUS" // of MySQL before 8.0.22
)

// Received is a position in the binary logs of a replica's sources, by channel. It is empty for a server that is no
// replica.
type Received map[string]logPosition

// logPosition is a position in a binary log.
type logPosition struct {
	file     string
	position uint64
}

// reaches reports whether a position in a source's log is at or after another one. Log files are numbered. The files of
// a replaced source are not comparable with the old ones.
func (p logPosition) reaches(o logPosition) bool {
	if p.file == o.file {
		return p.position >= o.position
	}
	name, number := numbered(p.file)
	otherName, otherNumber := numbered(o.file)
	return name == otherName && number > otherNumber
}

func numbered(file string) (name string, number uint64) {
	dot := strings.LastIndexByte(file, '.')
	number, _ = strconv.ParseUint(file[dot+1:], 10, 64)
	return file[:max(dot, 0)], number
}

// channel is one of a replica's connections to a source.
type channel struct {
	name              string
	source            string // its server_id
	received, applied logPosition
	idle              bool // it has received everything that its source has
	stopped           string
	alone             bool // it cannot reach its source

	connected bool   // it receives changes
	address   string // of its source
	identity  string // of its source: see identityOf
}

// hasStopped reports whether no changes arrive through the channel.
func (c channel) hasStopped() bool { return c.stopped != "" || c.alone }

// Received returns how far the replica has received the changes of its sources, once it has received everything that
// they had when Received was called. It returns nothing for a source that must be the primary.
func (s *Source) Received(ctx context.Context) (Received, error) {
	if !s.anyServer {
		return nil, nil
	}
	var out Received
	err := s.poll(ctx, func(channels []channel) bool {
		for _, c := range channels {
			if _, known := out[c.name]; c.idle && !known {
				if out == nil {
					out = Received{}
				}
				out[c.name] = c.received
			}
		}
		return len(out) == len(channels)
	})
	return out, err
}

// AwaitApplied waits until the replica has applied what it had received. After a second it returns [ErrBehind]; then
// call it again.
func (s *Source) AwaitApplied(ctx context.Context, to Received) error {
	left := maps.Clone(to)
	if len(left) == 0 {
		return nil
	}
	return s.poll(ctx, func(channels []channel) bool {
		for _, c := range channels {
			if position, waits := left[c.name]; waits && c.applied.reaches(position) {
				delete(left, c.name)
			}
		}
		return len(left) == 0
	})
}

// poll reads the channels until done returns true.
func (s *Source) poll(ctx context.Context, done func([]channel) bool) error {
	ticker := time.NewTicker(replicaPoll)
	defer ticker.Stop()
	for begun := time.Now(); ; {
		channels, err := s.channels(ctx)
		if err != nil || done(channels) {
			return err
		}
		if time.Since(begun) > replicaWait {
			return fmt.Errorf("source %s: %w", s.name, ErrBehind)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
}

// channels returns the server's replication channels. A primary may still have an old channel, which has stopped and is
// ignored.
func (s *Source) channels(ctx context.Context) ([]channel, error) {
	id, err := s.Identity(ctx)
	if err != nil {
		return nil, err
	}
	out, err := s.listChannels(ctx, id)
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok && server.Number == errorPrivilege {
		if !id.ReadOnly {
			return nil, nil // a primary, as far as the account can see
		}
		return nil, fmt.Errorf("source %s: %w: the server is read-only, and whether it is behind is only visible to an account with REPLICATION CLIENT (MariaDB: SLAVE MONITOR)", s.name, ErrDenied)
	}
	if err != nil {
		return nil, err
	}
	if !id.ReadOnly {
		out = slices.DeleteFunc(out, channel.hasStopped)
	}
	for _, c := range out {
		if c.alone && id.ReadOnly {
			return nil, fmt.Errorf("source %s: %w: the replica has no connection to its own source", s.name, ErrUnreachable)
		}
		if c.stopped != "" {
			return nil, fmt.Errorf("source %s: %w: %s; start it, or compare with the primary", s.name, ErrStopped, c.stopped)
		}
	}
	return out, nil
}

func (s *Source) listChannels(ctx context.Context, id Identity) (out []channel, err error) {
	take := func(cell map[string]string) { out = append(out, channelOf(cell)) }
	if id.Flavour == flavourMariaDB {
		err = s.each(ctx, mariaDBReplicationQuery, nil, take)
		return out, err
	}
	err = s.each(ctx, replicationQuery, nil, take)
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok && server.Number == errorSyntax {
		err = s.each(ctx, oldReplicationQuery, nil, take)
	}
	return out, err
}

// channelOf reads one row of the server's answer, whose column names depend on the version.
func channelOf(cell map[string]string) channel {
	get := func(names ...string) string {
		for _, name := range names {
			if value := cell[name]; value != "" {
				return value
			}
		}
		return ""
	}
	position := func(names ...string) uint64 {
		n, _ := strconv.ParseUint(get(names...), 10, 64)
		return n
	}
	state := strings.ToLower(get("replica_io_state", "slave_io_state"))
	out := channel{name: get("channel_name", "connection_name"), source: get("source_server_id", "master_server_id"),
		received: logPosition{get("source_log_file", "master_log_file"), position("read_source_log_pos", "read_master_log_pos")},
		applied:  logPosition{get("relay_source_log_file", "relay_master_log_file"), position("exec_source_log_pos", "exec_master_log_pos")},
		idle:     strings.HasPrefix(state, channelIdleBegin) && strings.HasSuffix(state, channelIdleEnd)}
	receives, applies := get("replica_io_running", "slave_io_running"), get("replica_sql_running", "slave_sql_running")
	out.connected = receives == replicationRunning
	out.address = net.JoinHostPort(get("source_host", "master_host"), get("source_port", "master_port"))
	out.identity = identityOf(out.source, get("source_uuid", "master_uuid"))
	out.alone = receives == replicationConnecting
	switch {
	case applies != replicationRunning:
		out.stopped = "it applies no changes" + because(get("last_sql_error"))
	case receives == replicationStopped:
		out.stopped = "it receives no changes" + because(get("last_io_error"))
	}
	return out
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + text.Clip(reason, findingTextMax)
}
