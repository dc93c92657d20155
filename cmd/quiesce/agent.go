package main

import (
	"context"
	"errors"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/agent"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// agentRun is one run of quiesce agent.
type agentRun struct {
	cli     *cli
	socket  socketFlags
	ttl     time.Duration
	verbose bool

	service string
	name    string
	address string
}

const agentLong = `Serve locks, elections and drain notices on a Unix socket, so that programs in any language can use them without a
client library. A program writes one line, such as "lock report", and holds the lock until it closes the connection.
docs/socket.md describes the protocol. quiesce run offers the same socket to its command.

Only the user who runs the agent can connect, and the members of --socket-group. They all act with the agent's
access token. The agent stores nothing, and starts even if the cluster cannot be reached.

With --service, the agent is also an instance of that service. The instance is ready while a program has a "drain"
connection open. A drain waits until those connections are closed, and then the agent exits. $QUIESCE_GRACE limits
a drain that began with a signal.

On SIGTERM or SIGINT the agent tells all holders that their locks are lost. It releases each lock when its holder
has closed the connection or has run out of time, which takes at most --ttl.`

func (c *cli) agentCommand() *cobra.Command {
	r := &agentRun{cli: c}
	cmd := &cobra.Command{
		Use:   "agent --socket PATH",
		Short: "Serve locks and drain notices on a local socket, for any language",
		Long:  agentLong,
		Example: `  quiesce agent --socket /run/quiesce/agent.sock --socket-group shop
  quiesce agent --socket /run/worker/quiesce.sock --service worker --name worker-1`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := r.validate(); err != nil {
				return err
			}
			return r.run(cmd.Context())
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&r.socket.path, "socket", c.getenv(envSocket), "`PATH` of the socket, in a directory that exists ($"+envSocket+")")
	r.socket.addAccessFlags(flags)
	flags.DurationVar(&r.ttl, "ttl", ttlDefault, "length of the lease: after this long without a keepalive, the agent's locks go to others")
	flags.StringVar(&r.service, "service", "", "register as an instance of this service, and offer drain notices")
	flags.StringVar(&r.name, "name", "",
		"name of the instance, which should stay the same across restarts (default $"+client.EnvInstance+", or the host name with a random part)")
	flags.StringVar(&r.address, "address", "", "host:port of the instance; without it, the endpoints of the service leave it out")
	flags.BoolVarP(&r.verbose, "verbose", "v", false, "report each step on standard error")
	return cmd
}

func (r *agentRun) validate() error {
	ttlMin, ttlMax := api.SessionTTLMinMs*time.Millisecond, api.SessionTTLMaxMs*time.Millisecond
	switch {
	case r.socket.path == "":
		return usage("the path of the socket is missing: use --socket PATH, or set %s", envSocket)
	case r.ttl < ttlMin || r.ttl > ttlMax:
		return usage("--ttl must be between %s and %s", ttlMin, ttlMax)
	case r.service == "" && (r.name != "" || r.address != ""):
		return usage("--name and --address need --service")
	case r.service != "" && !mapping.ValidName(r.service):
		return wrongServiceName(r.service)
	}
	return r.socket.validate()
}

func (r *agentRun) run(ctx context.Context) error {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // so that a closed log pipe does not end the agent
	server, closeSocket, err := r.cli.openSocket(r.socket, "agent", r.ttl, r.cli.logger(r.verbose))
	if err != nil {
		return err
	}
	defer closeSocket()
	if r.service != "" {
		return r.serveAsInstance(server)
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop() // before the socket is closed, so that a second signal ends the agent at once
	server.Start(nil)
	r.announce(server)
	<-ctx.Done()
	return nil
}

var (
	errNotWatched   = errors.New(`no program has a "drain" connection open`)
	errStillWatched = errors.New(`a program has not closed its "drain" connection in time`)
)

// serveAsInstance returns when the instance has been drained.
func (r *agentRun) serveAsInstance(server *agent.Server) error {
	app, err := r.join(server)
	if err != nil {
		return err
	}

	hold := func(ctx context.Context) error {
		server.Drain(ctx)
		return nil // the next phase goes on waiting
	}
	lastHold := func(ctx context.Context) error {
		server.Drain(ctx)
		if server.Watched() {
			return errStillWatched
		}
		return nil
	}

	const task = "programs"
	err = errors.Join(app.On(client.PhaseReject, task, hold), app.On(client.PhaseConsumers, task, hold),
		app.On(client.PhaseTransactions, task, hold), app.On(client.PhaseFlush, task, lastHold))
	if err != nil {
		app.Close()
		return err
	}

	server.Start(app)
	r.announce(server)
	if code := app.Run(); code != client.ExitClean {
		return silently(code) // the SDK has logged why
	}
	return nil
}

func (r *agentRun) join(server *agent.Server) (*client.App, error) {
	ready := func(context.Context) error {
		if !server.Watched() {
			return errNotWatched
		}
		return nil
	}
	options := []client.Option{client.FromEnv(), client.Addrs(r.cli.addrs...), client.Address(r.address), client.Unguarded(),
		client.ReadyCheck(ready), client.NoUndoFrom(client.PhaseReject), client.Logger(r.cli.logger(r.verbose))}
	if r.name != "" {
		options = append(options, client.Name(r.name))
	}
	options, err := r.cli.withKey(options)
	if err != nil {
		return nil, err
	}
	app, err := client.Join(r.service, options...)
	if errors.Is(err, client.ErrGrace) || errors.Is(err, client.ErrConfig) {
		return nil, usage("%w", err)
	}
	return app, err
}

// announce says that the socket accepts connections. It also tells systemd, which then starts the units that need it.
func (r *agentRun) announce(server *agent.Server) {
	r.cli.say("listening on " + server.Path())
	manager := r.cli.getenv(client.EnvNotify)
	if manager == "" {
		return
	}
	conn, err := net.Dial("unixgram", manager)
	if err == nil {
		_, err = conn.Write([]byte("READY=1"))
		_ = conn.Close()
	}
	if err != nil {
		r.cli.say("cannot tell systemd that the agent is ready: " + err.Error())
	}
}
