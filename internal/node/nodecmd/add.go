package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/setup"
)

const addHelp = `usage: quiesce-node add [FOLDER] --mysql URL [--name NAME] [FLAGS]
       quiesce-node add [FOLDER] --redis URL --name NAME
       quiesce-node add [FOLDER] --outbox [--name NAME] [--mysql URL]

Adds a MySQL or a Redis to each configuration in FOLDER, as init has added the first ones. FOLDER is ~/` + initFolder + ` or,
if that has none, ` + setup.ServiceDir + `. For a MySQL it shows the SQL that creates one account, and runs it after a yes.
Running the command again changes nothing that works.

With --outbox, it adds the outbox tables to a source that the nodes have, or to the new one. Without --mysql, it asks for
the name and the password of an administrator of that source.
`

// addRun is one run of the command "add".
type addRun struct {
	initRun
	name string
}

func addServer(args []string, getenv func(string) string, stdin io.Reader, stdout, stderr io.Writer) int {
	r := &addRun{getenv: getenv, in: stdin, out: stdout}
	r.service = true // so that only the servers are tried
	r.next = r.sayReload

	err := r.parseFlags(args)
	if err == nil {
		err = r.run(context.Background())
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		return failCommand(stderr, "add", err)
	}
	return 0
}

func (r *addRun) parseFlags(args []string) error {
	flags := flag.NewFlagSet("quiesce-node add", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&r.name, "name", "", "`name` by which caches choose the server (default for a MySQL: its database)")
	if err := r.parseCommonFlags(flags, args, "add", addHelp); err != nil {
		return err
	}

	switch {
	case r.redis != "" && r.outbox:
		return usageError("--outbox is for a MySQL, so it does not go with --redis")
	case (r.mysql == "") == (r.redis == "") && !r.outbox:
		return usageError("add takes either --mysql URL or --redis URL, or --outbox")
	case r.mysql == "" && (r.triggers || r.databases != ""):
		return usageError("--triggers and --databases go with --mysql")
	}

	named := r.dir != ""
	if err := r.chooseFolder(); err != nil || len(setup.Configs(r.dir)) > 0 {
		return err
	}
	if named || len(setup.Configs(setup.ServiceDir)) == 0 {
		return usageError("%s has no configuration that this user may read; name the folder that quiesce-node init has written", r.dir)
	}
	r.dir = setup.ServiceDir
	return nil
}

func (r *addRun) run(ctx context.Context) error {
	cfg, err := loadFile(setup.Configs(r.dir)[0])
	if err != nil {
		return err
	}

	source, target, err := r.parseToStore(r.getenv, r.out)
	if err != nil {
		return err
	}

	if r.outbox {
		if name, exists := r.sourceForOutbox(cfg, source); exists || r.mysql == "" {
			return r.addOutbox(ctx, cfg, name, source)
		}
	}

	r.name = cmp.Or(r.name, source.Database)
	if !mapping.ValidName(r.name) {
		return usageError("give the server a --name of 1 to 63 characters of a-z, 0-9, dot, underscore and hyphen, the first a letter or digit")
	}
	if err := reachableByAll(nodesOf(cfg), source, target); err != nil {
		return err
	}

	servers, err := r.logIn(ctx, source, target, r.out)
	if err != nil {
		return err
	}
	defer servers.Close()

	if r.redis != "" {
		return r.addTarget(ctx, cfg, servers)
	}
	if err := r.addDatabases(ctx, servers); err != nil {
		return err
	}
	return r.addSource(ctx, cfg, servers)
}

func nodesOf(cfg config.Config) (nodes []setup.Node) {
	for _, peer := range cfg.Expect {
		host, _, _ := net.SplitHostPort(peer.PeerAddr) // the configuration is valid
		nodes = append(nodes, setup.Node{ID: peer.ID, Host: host})
	}
	return nodes
}

func (r *addRun) addTarget(ctx context.Context, cfg config.Config, servers *setup.Servers) error {
	present, exists := cfg.Targets[r.name]
	isSame := slices.Contains(append(present.Addrs, present.Addr), servers.Redis.Addrs[0]) && present.DB == servers.Redis.DB
	if exists && !isSame {
		return usageError("the nodes have another Redis with the name %s; choose another --name", r.name)
	}

	has := func(c config.Config) bool { return c.Targets[r.name].Addr != "" || len(c.Targets[r.name].Addrs) > 0 }
	if err := r.write(setup.TargetAddition(r.name, servers.Redis), has); err != nil {
		return err
	}
	return r.conclude(r.check(ctx), servers)
}

func (r *addRun) addSource(ctx context.Context, cfg config.Config, servers *setup.Servers) error {
	has := func(c config.Config) bool { return c.Sources[r.name].DSN != "" }
	for name, present := range cfg.Sources {
		stored := addressOf(present)
		account := setup.Account{User: stored.User, Password: stored.Password}
		isSame := isSameDatabase(stored, servers.MySQL)
		switch {
		case name != r.name && isSame:
			return usageError("the nodes have this database already, as the source %s", name)
		case name != r.name:
		case !isSame || !account.MadeByInit():
			return usageError("the nodes have another source with the name %s; choose another --name", name)
		default: // an earlier run may have ended before the last file, or before the SQL
			capture := setup.Capture{Triggers: present.Binlog.DSN == "", Outbox: present.Outbox.DSN != ""}
			if err := r.write(setup.SourceAddition(name, stored, capture), has); err != nil {
				return err
			}
			return r.completeAccount(ctx, servers, name, present, account)
		}
	}

	account := servers.NewAccount()
	run, err := r.confirmSQL(servers, account)
	if err != nil {
		return err
	}

	own := servers.MySQL
	own.User = account.User
	own.Password = account.Password
	if err := r.write(setup.SourceAddition(r.name, own, r.capture()), has); err != nil { // first, so that no password is lost
		return fmt.Errorf("MySQL was not changed: %w", err)
	}
	return r.finish(ctx, servers, account, run)
}

// write adds a server to each configuration that does not have it.
func (r *addRun) write(server setup.Addition, has func(config.Config) bool) error {
	added := false
	for _, path := range setup.Configs(r.dir) {
		cfg, err := loadFile(path)
		if err != nil {
			return err
		}
		if has(cfg) {
			continue
		}

		if err := server.AddTo(path, setup.IsForService(cfg.DataDir), checkFile); err != nil {
			return err
		}
		step(r.out, "folder", "added %s to %s", r.name, path)
		added = true
	}

	if added {
		r.sayCopies(server)
	}
	return nil
}

func checkFile(path string) error {
	_, err := loadFile(path)
	return err
}

func (r *addRun) sayReload(*setup.Servers) {
	flag := "--source"
	if r.redis != "" {
		flag = "--target"
	}

	r.sayHowToLinkDropIn()
	fmt.Fprintf(r.out, `
Every node needs its changed configuration and the files beside it, such as %s. Send SIGHUP to each node, or for a
service run systemctl restart quiesce-node on one machine after another. Then:

    quiesce cache add TABLE %s %s%s
`, config.PasswordsFile, flag, r.name, r.wayFlag())
}
