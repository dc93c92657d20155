package mysql

import (
	"context"
	"database/sql/driver"
	"time"
)

// whichServer distinguishes two servers, also if one is a copy of the other. Its answer does not depend on the session's character set.
const whichServer = "SELECT HEX(CONCAT_WS(' ', @@server_id, @@hostname, @@port, @@datadir))"

// FollowAddress asks over a new connection which server the source's address leads to. If that is another one than before,
// it replaces the open connections and returns true. They would otherwise stay with the former server for as long as that
// answers. It must not be called concurrently.
func (s *Source) FollowAddress(ctx context.Context) (moved bool, err error) {
	now, err := s.serverNow(ctx)
	if err == nil && s.lastServer == "" {
		err = s.one(ctx, whichServer, &s.lastServer)
	}
	if err != nil {
		return false, s.wrap(ctx, err)
	}
	if moved = now != s.lastServer; moved {
		s.lastServer = now
		s.Reconnect()
	}
	return moved, nil
}

// Ping returns nil if the server answers. It uses a new connection if all of the pool are busy, as they are while a table
// is locked.
func (s *Source) Ping(ctx context.Context) (err error) {
	if pool := s.pool.db.Stats(); pool.InUse < pool.MaxOpenConnections {
		err = s.one(ctx, "SELECT 1", new(int))
	} else {
		_, err = s.serverNow(ctx)
	}
	if err != nil {
		return s.wrap(ctx, err)
	}
	return nil
}

func (s *Source) serverNow(ctx context.Context) (string, error) {
	return s.askOnNewConnection(ctx, whichServer)
}

// askOnNewConnection is askOn with a connection that it opens and closes.
func (s *Source) askOnNewConnection(ctx context.Context, question string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, openingMax)
	defer cancel()
	select {
	case s.server.probes <- struct{}{}:
		defer func() { <-s.server.probes }()
	case <-ctx.Done():
		return "", ctx.Err()
	}

	var conn driver.Conn
	err := s.LogInAside(ctx, func() (err error) {
		conn, err = s.pool.dial.Connect(ctx)
		return err
	})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return askOn(ctx, conn, question)
}

// balanceProbes is how many connections show whether an address leads to several servers.
const balanceProbes = 4

// IsBalanced reports whether new connections lead to different servers. It keeps them open together, because some balancers
// choose the server with the fewest connections.
func (s *Source) IsBalanced(ctx context.Context) (bool, error) {
	bounded, cancel := context.WithTimeout(ctx, openingMax)
	defer cancel()
	servers := map[string]bool{}
	for range balanceProbes {
		conn, err := s.pool.dial.Connect(bounded)
		if err != nil {
			return false, s.wrap(ctx, err)
		}
		defer conn.Close()
		server, err := askOn(bounded, conn, whichServer)
		if err != nil {
			return false, s.wrap(ctx, err)
		}
		servers[server] = true
	}
	return len(servers) > 1, nil
}

// askOn returns the text in the last column of the first row of a query.
func askOn(ctx context.Context, conn driver.Conn, question string) (string, error) {
	rows, err := conn.(driver.QueryerContext).QueryContext(ctx, question, nil)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	answer := make([]driver.Value, len(rows.Columns()))
	if err := rows.Next(answer); err != nil {
		return "", err
	}
	text, _ := answer[len(answer)-1].([]byte)
	return string(text), nil
}

// Reconnect replaces the idle connections now, and those that are in use when their calls have ended.
func (s *Source) Reconnect() {
	s.reconnect()
	time.AfterFunc(s.queryTimeout+reconnectFor, s.reconnect)
}

// Reconnect is [Source.Reconnect] for the outbox account.
func (o *OutboxSource) Reconnect() { o.source.Reconnect() }

// Ping is [Source.Ping] for the outbox account.
func (o *OutboxSource) Ping(ctx context.Context) error { return o.source.Ping(ctx) }
