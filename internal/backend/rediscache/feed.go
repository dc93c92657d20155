package rediscache

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/push"
)

// redisFeed implements [Feed] with go-redis.
type redisFeed struct {
	*redisSweep

	refusal   string
	clients   []*redis.Client
	listeners []*listener
}

// listener collects the reports of one connection.
type listener struct {
	prefix string
	names  []string
}

// HandlePushNotification implements push.NotificationHandler. After a flush, a report has no names.
func (l *listener) HandlePushNotification(_ context.Context, _ push.NotificationHandlerContext, report []any) error {
	names, _ := report[len(report)-1].([]any)
	for _, name := range names {
		if key, isText := name.(string); isText && strings.HasPrefix(key, l.prefix) {
			l.names = append(l.names, key)
		}
	}
	return nil
}

func (t *redisTarget) BeginFeed(ctx context.Context, prefix string) (Feed, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, "track keys", err)
	}
	f := &redisFeed{redisSweep: &redisSweep{target: t, layout: l, sizes: make([]uint64, len(l.nodes))}}
	servers := make([]Server, len(l.nodes))
	for at := range l.nodes {
		if servers[at], err = f.connect(ctx, at, prefix); err != nil {
			f.Close()
			return nil, f.fail(ctx, "track keys", err)
		}
	}
	f.identity = t.identify(l, servers)
	return f, nil
}

func (f *redisFeed) connect(ctx context.Context, at int, prefix string) (server Server, err error) {
	options := clientOptions(f.target.config, f.layout.nodes[at].addr)
	options.Protocol = 3 // only this one carries reports and replies on one connection
	options.Dialer = feedDialer(options)
	client := newClient(f.target.config, options)
	conn := client.Conn()

	reports := &listener{prefix: prefix}
	f.clients = append(f.clients, client)
	f.conns = append(f.conns, conn)
	f.listeners = append(f.listeners, reports)
	if err := conn.RegisterPushNotificationHandler("invalidate", reports, false); err != nil {
		return server, err
	}

	server, f.sizes[at], err = f.introduce(ctx, at)
	if err != nil {
		return server, err
	}

	err = track(ctx, conn, prefix)
	if _, refused := errors.AsType[redis.Error](err); refused {
		f.refusal = err.Error()
		return server, nil
	}
	return server, err
}

// feedConn gives a report as much time as a reply. By itself, go-redis closes the connection if a report between two calls takes
// more than 50 ms to read, which one with thousands of names does on a busy machine or a slow network.
//
// It also hides the socket, so that go-redis reads between calls only if it has the start of a report, and never waits in vain.
type feedConn struct{ net.Conn }

// SetReadDeadline implements net.Conn.
func (c feedConn) SetReadDeadline(deadline time.Time) error {
	earliest := time.Now().Add(readTimeout)
	if !deadline.IsZero() && deadline.Before(earliest) {
		deadline = earliest
	}
	return c.Conn.SetReadDeadline(deadline)
}

func feedDialer(options *redis.Options) func(context.Context, string, string) (net.Conn, error) {
	dial := redis.NewDialer(options)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return feedConn{conn}, nil
	}
}

// track turns the reports on. The client has fallen back to the older protocol if the server lacks the newer one. Such a server
// may accept tracking and then report nothing, so the protocol is asked for again.
func track(ctx context.Context, conn *redis.Conn, prefix string) error {
	if err := conn.Do(ctx, "hello", 3).Err(); err != nil {
		return err
	}
	return conn.Do(ctx, "client", "tracking", "on", "bcast", "prefix", prefix, "noloop").Err()
}

func (f *redisFeed) Refusal() string { return f.refusal }

func (f *redisFeed) Reported() (names []string) {
	for _, l := range f.listeners {
		names = append(names, l.names...)
		l.names = nil
	}
	return names
}

func (f *redisFeed) Poll(ctx context.Context) error {
	if err := f.Receive(ctx); err != nil {
		return err
	}
	return f.Receive(ctx)
}

func (f *redisFeed) Receive(ctx context.Context) error {
	err := atOnce(len(f.conns), func(at int) error { return f.conns[at].Time(ctx).Err() })
	if err != nil {
		return f.fail(ctx, "track keys", err)
	}
	return nil
}

func (f *redisFeed) Verify(ctx context.Context) error {
	now, err := f.target.fleet.layout(ctx)
	if err == nil && !slices.Equal(now.nodes, f.layout.nodes) {
		err = fmt.Errorf("%w: the target has other servers now", ErrNotPrimary)
	}
	if err == nil {
		err = f.unmoved(ctx)
	}
	if err != nil {
		return f.fail(ctx, "track keys", err)
	}
	return nil
}

func (f *redisFeed) Close() {
	f.redisSweep.Close()
	for _, client := range f.clients {
		_ = client.Close() // errors of calls were returned by those calls
	}
}
