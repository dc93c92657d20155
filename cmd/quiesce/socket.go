package main

import (
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/pflag"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/agent"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// envSocket has the path of the local socket, for programs and for quiesce agent.
const envSocket = "QUIESCE_SOCKET"

// socketFlags are the settings of the local socket that quiesce agent and quiesce run share.
type socketFlags struct {
	path           string
	group          string
	connectionsMax int
}

// addAccessFlags adds the flags besides --socket, whose default differs between the commands.
func (f *socketFlags) addAccessFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.group, "socket-group", "", "name or number of a group whose members may use the socket, besides its owner")
	flags.IntVar(&f.connectionsMax, "max-connections", agent.ConnectionsDefault, "how many connections the socket serves at a time")
}

// connectionsLimit is the largest value of --max-connections.
const connectionsLimit = 100_000

func (f *socketFlags) validate() error {
	switch {
	case f.connectionsMax < 1 || f.connectionsMax > connectionsLimit:
		return usage("--max-connections must be between 1 and %d, not %d", connectionsLimit, f.connectionsMax)
	case f.group != "" && f.path == "":
		return usage("--socket-group needs --socket, with a path that the group can reach")
	}
	return nil
}

// openSocket creates the socket. The returned function ends its connections and removes it. The socket has a client and a
// session of its own, because the end of an instance must not release a lock that a program still relies on.
func (c *cli) openSocket(f socketFlags, command string, ttl time.Duration, log *slog.Logger) (*agent.Server, func(), error) {
	cl, err := c.client()
	if err != nil {
		return nil, nil, err
	}
	name := plain(fmt.Sprintf("%s (%s pid %d)", command, c.operator(), os.Getpid()))
	server, err := agent.Listen(agent.Config{Path: f.path, Group: f.group, ConnectionsMax: f.connectionsMax,
		Client: cl, Name: text.Clip(name, api.NameBytesMax), TTL: ttl, Log: log})
	if err != nil {
		cl.Close()
		return nil, nil, err
	}
	closeAll := func() {
		server.Close()
		cl.Close()
	}
	return server, closeAll, nil
}

// logger returns a logger for the standard error that shows only warnings and errors, unless it is verbose.
func (c *cli) logger(verbose bool) *slog.Logger {
	level := slog.LevelWarn
	if verbose {
		level = slog.LevelInfo
	}
	return slog.New(slog.NewTextHandler(c.err, &slog.HandlerOptions{Level: level}))
}
