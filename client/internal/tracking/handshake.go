package tracking

import (
	"cmp"
	"context"
	"errors"
	"net"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	connectWithin = 5 * time.Second
	compareEvery  = time.Second

	// sentinelAddr stands in the options of a go-redis client that asks sentinels for its server.
	sentinelAddr = "FailoverClient"
)

var errOtherServer = errors.New("the client uses another server or database than the tracking connection")

// handshake logs in as the application's client does, and turns tracking on.
func (l *link) handshake(ctx context.Context) error {
	o := l.primary.Options()
	hello, err := l.helloOf(ctx, o)
	if err != nil {
		return err
	}
	greeting, err := l.call(hello)
	if greeting.hasCode("ERR") { // the error for an unknown command repeats the password
		return refusal("the server does not accept HELLO 3")
	}
	if err == nil && o.DB != 0 {
		_, err = l.call([]string{"SELECT", strconv.Itoa(o.DB)})
	}
	if err != nil {
		return err
	}

	info, err := l.call([]string{"CLIENT", "INFO"})
	if err != nil {
		return err
	}
	l.server = serverOf(string(info.text))
	if err := l.startTracking(); err != nil {
		return err
	}

	// From now on the connection may be idle, and each round has its own timeout.
	return cmp.Or(l.compareServers(ctx), l.conn.SetDeadline(time.Time{}))
}

// call sends commands during the handshake, and returns the first reply.
func (l *link) call(commands ...[]string) (reply, error) {
	var encoded []byte
	for _, command := range commands {
		encoded = appendCommand(encoded, command...)
	}
	if err := l.conn.SetDeadline(time.Now().Add(l.store.config.Timeout)); err != nil {
		return reply{}, err
	}
	if _, err := l.conn.Write(encoded); err != nil {
		return reply{}, err
	}

	r, err := l.receive()
	return r, cmp.Or(err, r.err())
}

func (l *link) helloOf(ctx context.Context, o *redis.Options) (command []string, err error) {
	username, password := o.Username, o.Password
	switch provider := streamingProviderOf(o); {
	case provider.IsValid() && !provider.IsNil():
		password, err = "", l.logInWith(ctx, provider)
	case o.CredentialsProviderContext != nil:
		username, password, err = o.CredentialsProviderContext(ctx)
	case o.CredentialsProvider != nil:
		username, password = o.CredentialsProvider()
	}

	command = []string{"HELLO", "3"}
	if password != "" {
		command = append(command, "AUTH", cmp.Or(username, "default"), password)
	}
	return append(command, "SETNAME", "quiesce-tracking"), err
}

// streamingProviderOf returns a field that older versions of go-redis lack.
func streamingProviderOf(o *redis.Options) reflect.Value {
	return reflect.ValueOf(o).Elem().FieldByName("StreamingCredentialsProvider")
}

// logInWith lets a temporary client of go-redis log in on the connection, because this package cannot name the types of a streaming
// provider. If the server closes the connection when the credentials expire, the next connection gets new ones.
func (l *link) logInWith(ctx context.Context, provider reflect.Value) error {
	dial := func(context.Context, string, string) (net.Conn, error) { return keptOpen{l.conn}, nil }
	o := &redis.Options{Dialer: dial, Protocol: 2, PoolSize: 1, MaxRetries: -1}
	streamingProviderOf(o).Set(provider)
	temporary := redis.NewClient(o)
	defer temporary.Close()

	_, err := l.store.config.Host.Do(ctx, temporary, "PING")
	return err
}

// keptOpen is a connection that outlives the client that uses it.
type keptOpen struct{ net.Conn }

func (keptOpen) Close() error { return nil }

// beginComparison reports whether the next round must compare the servers. After a failover by sentinels, the former primary goes on for
// seconds as if nothing had happened, so there every round does.
func (l *link) beginComparison() bool {
	if time.Since(l.comparedAt) < compareEvery {
		return l.primary.Options().Addr == sentinelAddr
	}
	l.comparedAt = time.Now()
	l.comparedPool.Store(nil)
	return true
}

// poolState changes when the application's client opens or drops a connection.
type poolState struct{ misses, stale, total uint32 }

func (l *link) poolState() poolState {
	stats := l.primary.PoolStats()
	return poolState{stats.Misses, stats.StaleConns, stats.TotalConns}
}

// compareServers returns an error if the application's client has moved to another server, or was closed.
func (l *link) compareServers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.store.config.Timeout)
	defer cancel()

	// CLIENT INFO is expensive. A client that has moved cannot send a PING without replacing a connection.
	if compared := l.comparedPool.Load(); compared != nil && *compared == l.poolState() {
		_, err := l.store.config.Host.Do(ctx, l.primary, "PING")
		if err != nil || *compared == l.poolState() {
			return err
		}
	}

	before := l.poolState()
	info, err := l.store.config.Host.Do(ctx, l.primary, "CLIENT", "INFO")
	if err != nil {
		return err
	}
	if serverOf(info) != l.server {
		return errOtherServer
	}
	l.comparedPool.Store(&before)
	return nil
}

// serverOf returns the server's own address and the database from a reply to CLIENT INFO.
func serverOf(info string) (server string) {
	for field := range strings.FieldsSeq(info) {
		if strings.HasPrefix(field, "laddr=") || strings.HasPrefix(field, "db=") {
			server += field
		}
	}
	return server
}
