package tracking

import (
	"cmp"
	"context"
	"errors"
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
	hello, err := helloOf(ctx, o)
	if err != nil {
		return err
	}
	commands := [][]string{hello}
	if o.DB != 0 {
		commands = append(commands, []string{"SELECT", strconv.Itoa(o.DB)})
	}
	commands = append(commands, []string{"CLIENT", "TRACKING", "ON"}, []string{"CLIENT", "INFO"})

	var last reply
	for _, command := range commands {
		if err := l.send(appendCommand(nil, command...)); err != nil {
			return err
		}
		last, err = l.receive()
		if command[0] == "HELLO" && last.hasCode("ERR") { // the error for an unknown command repeats the password
			return refusal("the server does not accept HELLO 3")
		}
		if err := cmp.Or(err, last.err()); err != nil {
			return err
		}
	}

	l.server = serverOf(string(last.text))
	return l.exchange(ctx, newRound())
}

func helloOf(ctx context.Context, o *redis.Options) (command []string, err error) {
	username, password := o.Username, o.Password
	switch {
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

// compareServers returns an error if the application's client has moved to another server, or was closed. After a failover by sentinels,
// the former primary goes on for seconds as if nothing had happened, so there every round compares.
func (l *link) compareServers(ctx context.Context) error {
	if l.primary.Options().Addr != sentinelAddr && time.Since(l.comparedAt) < compareEvery {
		return nil
	}
	l.comparedAt = time.Now()

	ctx, cancel := context.WithTimeout(ctx, l.store.config.Timeout)
	defer cancel()
	info, err := l.store.config.Host.Do(ctx, l.primary, "CLIENT", "INFO")
	if err == nil && serverOf(info) != l.server {
		return errOtherServer
	}
	return err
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
