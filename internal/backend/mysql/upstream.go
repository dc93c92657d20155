package mysql

import (
	"context"
	"slices"
	"strings"
)

// Upstream describes the replication by which a writable source gets changes from other servers. It has them only as far as
// it has applied them, and nothing in its own tables or log shows what it lacks.
//
// A peer is such a server that also replicates from the source. Either of the two may be the primary.
type Upstream struct {
	channels []channel
	replicas []string // the identities of the server's own replicas
	listed   bool     // an account may see them
	mariaDB  bool

	// Primary means that the configuration says that the application writes to this server.
	Primary bool

	// Hidden means that the account may not see the channels. MariaDB then still says whether one runs.
	Hidden  bool
	running bool
	account string // as GRANT names it; only if Hidden
}

// AlsoAsk names another account of the same server, for [Source.Upstream]. Call it before the source is used.
func (s *Source) AlsoAsk(monitor *Source) { s.monitor = monitor }

// Upstream returns the server's replication channels. What the source's own account may not see, it asks the other one.
func (s *Source) Upstream(ctx context.Context) (Upstream, error) {
	id, err := s.lastIdentity(ctx)
	if err != nil {
		return Upstream{}, err
	}
	u, err := s.upstreamByEither(ctx, id)
	if err != nil {
		s.profile.Store(nil) // another kind of server may answer by now
		return u, err
	}

	u.Primary = s.primary
	if u.running && !u.Primary {
		s.pool.closeOneIdle() // only new connections get a global privilege that is granted meanwhile
	}

	for _, account := range []*Source{s.monitor, s} { // the first usually has the privilege
		if account != nil && len(u.channels) > 0 && !u.listed {
			u.replicas, u.listed = account.listReplicas(ctx, u.mariaDB)
		}
	}
	return u, nil
}

// lastIdentity returns the identity that the server had when it was last asked, without ReadOnly.
func (s *Source) lastIdentity(ctx context.Context) (Identity, error) {
	if known := s.profile.Load(); known != nil {
		return known.id, nil
	}
	return s.Identity(ctx)
}

// upstreamByEither begins with the account that has seen the channels the last time.
func (s *Source) upstreamByEither(ctx context.Context, id Identity) (Upstream, error) {
	askMonitor := func() (u Upstream, sees bool) {
		u, err := s.monitor.upstream(ctx, id)
		sees = err == nil && !u.Hidden // capture reports an account that cannot log in
		s.asksMonitor.Store(sees)
		return u, sees
	}

	if s.asksMonitor.Load() {
		if u, sees := askMonitor(); sees {
			return u, nil
		}
		return s.upstream(ctx, id)
	}

	own, err := s.upstream(ctx, id)
	if err == nil && own.Hidden && s.monitor != nil {
		if u, sees := askMonitor(); sees {
			return u, nil
		}
	}
	return own, err
}

func (s *Source) upstream(ctx context.Context, id Identity) (u Upstream, err error) {
	u.mariaDB = id.Flavour == flavourMariaDB
	u.channels, err = s.listChannels(ctx, id)
	if serverError(err) != errorPrivilege {
		return u, err
	}
	u.Hidden = true
	var user string
	if err := s.one(ctx, "SELECT CURRENT_USER()", &user); err != nil {
		return u, s.wrap(ctx, err)
	}
	u.account = accountName(user)
	u.running, err = s.RunsApplier(ctx)
	return u, err
}

// RunsApplier reports whether MariaDB runs a thread that applies the changes of another server. That needs no privilege. For MySQL,
// the result is always false.
func (s *Source) RunsApplier(ctx context.Context) (runs bool, err error) {
	const countAppliers = "SHOW GLOBAL STATUS LIKE 'Slaves_running'"
	if err := s.each(ctx, countAppliers, nil, func(cell map[string]string) { runs = cell["value"] != "0" }); err != nil {
		return false, err
	}

	// Once its shutdown has begun, MariaDB reports one applier even if it has never replicated. It accepts no connection from that
	// moment on, so a new connection tells a replica from a primary that is being restarted.
	if runs && !s.runsApplier.Load() {
		count, err := s.askOnNewConnection(ctx, countAppliers)
		if err != nil {
			return false, s.wrap(ctx, err)
		}
		runs = count != "0"
	}

	s.runsApplier.Store(runs)
	return runs, nil
}

// listReplicas returns the identities of the replicas that are connected to the server. That needs REPLICATION SLAVE on MySQL, and
// REPLICATION MASTER ADMIN on MariaDB. After any error, listed is false.
func (s *Source) listReplicas(ctx context.Context, mariaDB bool) (replicas []string, listed bool) {
	take := func(cell map[string]string) {
		replicas = append(replicas, identityOf(cell["server_id"], cell["replica_uuid"]+cell["slave_uuid"]))
	}
	if !mariaDB {
		err := s.each(ctx, "SHOW REPLICAS", nil, take)
		if serverError(err) != errorSyntax { // MySQL knows that statement since 8.0.22
			return replicas, err == nil
		}
	}
	err := s.each(ctx, "SHOW SLAVE HOSTS", nil, take)
	return replicas, err == nil
}

// identityOf returns what identifies a server among those that replicate. MariaDB has no UUID.
func identityOf(serverID, uuid string) string {
	if uuid != "" {
		return uuid
	}
	return serverID
}

// Active reports whether the server receives changes from another one now.
func (u Upstream) Active() bool {
	return u.running || slices.ContainsFunc(u.channels, func(c channel) bool { return c.connected })
}

// Absent reports whether the server certainly has no channel, not even one that has stopped.
func (u Upstream) Absent() bool { return !u.Hidden && len(u.channels) == 0 }

// Addresses returns the addresses of the servers from which the channels replicate.
func (u Upstream) Addresses() (addresses []string) {
	for _, c := range u.channels {
		addresses = append(addresses, c.address)
	}
	return addresses
}

// Peers returns those of [Upstream.Addresses] whose servers are seen to replicate from this one now.
func (u Upstream) Peers() []string {
	return u.without(func(c channel) bool { return !u.isPeer(c) }).Addresses()
}

func (u Upstream) isPeer(c channel) bool { return slices.Contains(u.replicas, c.identity) }

// OneWay returns those of [Upstream.Addresses] whose servers have sent changes since an earlier look, and are seen not to
// replicate from this one.
func (u Upstream) OneWay(earlier Upstream) (addresses []string) {
	for _, c := range u.channels {
		hasReceived := slices.ContainsFunc(earlier.channels, func(was channel) bool { return was.name == c.name && was.received != c.received })
		if hasReceived && u.listed && !u.isPeer(c) {
			addresses = append(addresses, c.address)
		}
	}
	return addresses
}

// WithoutStopped returns the replication without the channels from some addresses, as far as they have stopped.
func (u Upstream) WithoutStopped(addresses []string) Upstream {
	return u.without(func(c channel) bool { return c.hasStopped() && slices.Contains(addresses, c.address) })
}

func (u Upstream) without(unwanted func(channel) bool) Upstream {
	u.channels = slices.DeleteFunc(slices.Clone(u.channels), unwanted)
	return u
}

// Name returns the replication in words.
func (u Upstream) Name() string {
	if len(u.channels) != 1 {
		return "replication"
	}
	return "replication from " + u.channels[0].address
}

// Stopped returns why changes do not arrive through some channel, and what makes them arrive again. Both are empty if they do arrive.
func (u Upstream) Stopped() (why, remedy string) {
	for _, c := range u.channels {
		switch {
		case c.stopped != "": // the server's own error may have values of rows
			return "it receives or applies no changes", "run " + u.startStatement(c)
		case c.alone:
			return "it cannot reach that server", "make " + c.address + " reachable from it"
		}
	}
	return "", ""
}

// startStatement starts one channel, because others may have been stopped on purpose.
func (u Upstream) startStatement(c channel) string {
	name := "'" + strings.ReplaceAll(c.name, "'", "''") + "'"
	switch {
	case u.mariaDB && c.name != "":
		return "START REPLICA " + name
	case u.mariaDB, c.name == "" && len(u.channels) == 1:
		return "START REPLICA"
	}
	return "START REPLICA FOR CHANNEL " + name
}

// Grant returns the statement that lets the source's account see a replication that is hidden.
func (u Upstream) Grant() string {
	if u.mariaDB {
		return "GRANT SLAVE MONITOR ON *.* TO " + u.account
	}
	return "GRANT REPLICATION CLIENT ON *.* TO " + u.account
}

// PrimaryAdvice returns the advice for a source that replicates, or did so, although it is the primary.
func PrimaryAdvice(source string) string {
	return "if your application writes to this server, set sources." + source + ".primary: true on every node"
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
