package mysql

import (
	"context"
	"slices"
)

// Upstream describes the replication by which a writable source gets changes from other servers. It has them only as far as
// it has applied them, and nothing in its own tables or log shows what it lacks.
type Upstream struct {
	channels []channel

	// Hidden means that the account may not see the channels. MariaDB then still says whether one runs.
	Hidden  bool
	running bool
}

// AlsoAsk names another account of the same server, for [Source.Upstream]. Call it before the source is used.
func (s *Source) AlsoAsk(monitor *Source) { s.monitor = monitor }

// Upstream returns the server's replication channels. If the source's own account may not see them, it tries the other one.
func (s *Source) Upstream(ctx context.Context) (Upstream, error) {
	u, err := s.upstream(ctx)
	if err != nil || !u.Hidden || s.monitor == nil {
		return u, err
	}
	if seen, err := s.monitor.upstream(ctx); err == nil { // capture reports an account that cannot log in
		return seen, nil
	}
	return u, nil
}

func (s *Source) upstream(ctx context.Context) (u Upstream, err error) {
	id, err := s.Identity(ctx)
	if err != nil {
		return u, err
	}
	u.channels, err = s.listChannels(ctx, id)
	if serverError(err) != errorPrivilege {
		return u, err
	}
	u.Hidden = true
	err = s.each(ctx, "SHOW GLOBAL STATUS LIKE 'Slaves_running'", nil, func(cell map[string]string) { u.running = cell["value"] != "0" })
	return u, err
}

// Active reports whether the server receives changes from another one now.
func (u Upstream) Active() bool {
	return u.running || slices.ContainsFunc(u.channels, func(c channel) bool { return c.connected })
}

// Absent reports whether the server certainly has no channel, not even one that has stopped.
func (u Upstream) Absent() bool { return !u.Hidden && len(u.channels) == 0 }

// Name returns the replication in words.
func (u Upstream) Name() string {
	if len(u.channels) != 1 {
		return "replication"
	}
	return "replication from " + u.channels[0].address
}

// Stopped returns why changes do not arrive through some channel, or "".
func (u Upstream) Stopped() string {
	for _, c := range u.channels {
		switch {
		case c.alone:
			return "it cannot reach that server"
		case c.stopped != "":
			return "it receives or applies no changes" // the server's own error may have values of rows
		}
	}
	return ""
}

// HasApplied reports whether the server has applied all that it had received at an earlier look. A channel that reads another
// log than then has been pointed at another server, and waits for nothing.
func (u Upstream) HasApplied(earlier Upstream) bool {
	for _, c := range u.channels {
		for _, was := range earlier.channels {
			sameLog := was.name == c.name && was.source == c.source && c.received.reaches(was.received)
			if sameLog && !c.applied.reaches(was.received) {
				return false
			}
		}
	}
	return true
}
