package nodecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/setup"
)

// sourceForOutbox returns the source that --name or --mysql means, or else the only one. given is the address in --mysql.
func (r *addRun) sourceForOutbox(cfg config.Config, given address.MySQL) (name string, exists bool) {
	names := slices.Sorted(maps.Keys(cfg.Sources))
	switch {
	case r.name != "":
		name = r.name
	case r.mysql != "":
		at := slices.IndexFunc(names, func(name string) bool { return isSameDatabase(addressOf(cfg.Sources[name]), given) })
		if at < 0 { // the host may have another name; the two servers are compared before anything changes
			at = slices.IndexFunc(names, func(name string) bool { return addressOf(cfg.Sources[name]).Database == given.Database })
		}
		if at >= 0 {
			name = names[at]
		}
	case len(names) == 1:
		name = names[0]
	}
	return name, slices.Contains(names, name)
}

func addressOf(source config.SourceConfig) address.MySQL {
	stored, _ := mysql.ParseAddress(source.DSN) // the configuration is valid
	return stored
}

func isSameDatabase(a, b address.MySQL) bool { return a.Addr == b.Addr && a.Database == b.Database }

// addOutbox adds the outbox to a source that the nodes have. administrator is the address in --mysql, if there is one.
func (r *addRun) addOutbox(ctx context.Context, cfg config.Config, name string, administrator address.MySQL) (err error) {
	source, exists := cfg.Sources[name]
	switch {
	case !exists:
		return usageError("name the source for the outbox with --name; the nodes have: %s", strings.Join(slices.Sorted(maps.Keys(cfg.Sources)), ", "))
	case r.databases != "":
		return usageError("--databases does not go with --outbox for a source that exists; run the command once with each")
	case r.mysql == "":
		if administrator, err = r.askForAdministrator(addressOf(source)); err != nil {
			return err
		}
	case administrator.Database != addressOf(source).Database:
		return usageError("the source %s has the database %s, and --mysql names %s", name, addressOf(source).Database, administrator.Database)
	}

	servers, err := logInOnly(ctx, administrator, address.Redis{}, r.out)
	if err != nil {
		return err
	}
	defer servers.Close()

	// The tables come first, so that no node is told of an outbox that does not exist.
	if err := r.createOutbox(ctx, servers, source); err != nil {
		return err
	}
	if err := r.writeOutbox(name); err != nil {
		return err
	}

	r.next = func(*setup.Servers) { r.sayWhatToCopy(cfg, name) }
	if r.printSQL {
		r.next(servers)
		return nil
	}
	return r.conclude(r.check(ctx), servers)
}

// askForAdministrator returns the source's address with another user. The nodes' own account suffices for printing the SQL.
func (r *addRun) askForAdministrator(stored address.MySQL) (address.MySQL, error) {
	if r.printSQL {
		return stored, nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return stored, usageError("nothing was changed; name an administrator of MySQL with --mysql mysql://root@%s/%s, or leave the SQL to one with --print-sql",
			stored.Addr, stored.Database)
	}

	fmt.Fprintf(r.out, "User name of an administrator of MySQL at %s: ", stored.Addr)
	line, _ := bufio.NewReader(r.in).ReadString('\n') // without a line, the name is empty
	stored.User = strings.TrimSpace(line)
	if stored.User == "" {
		return stored, errors.New("nothing was changed; with --print-sql, the command leaves the SQL to an administrator")
	}

	var err error
	stored.Password, err = address.AskSecret(r.out, "Password of "+stored.User+" in MySQL: ")
	return stored, err
}

func (r *addRun) createOutbox(ctx context.Context, servers *setup.Servers, source config.SourceConfig) error {
	if source.Outbox.DSN != "" { // it may have an account of its own, which lacks a table or a privilege
		source.DSN = source.Outbox.DSN
	}
	user := addressOf(source).User
	if err := servers.FindAccounts(ctx, addressOf(source), r.printSQL); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	sql, forOthers, err := servers.OutboxStatements()
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}

	// These are comments, so that nobody runs them by pasting the whole output.
	if len(forOthers.Accounts) > 0 {
		fmt.Fprintf(r.out, "\nThe other accounts of %s stay as they are. If a node logs in with one of them, it needs:\n\n    -- %s;\n",
			user, strings.Join(forOthers.Statements, ";\n    -- "))
	}

	run, err := r.confirm(servers, "The outbox needs three tables, and the nodes' account needs privileges for them:", sql)
	if err != nil {
		return err
	}
	if !run {
		fmt.Fprintln(r.out, "\nMySQL was not changed. Have an administrator run these statements before the nodes are reloaded:")
		printSQL(r.out, sql.Statements)
		return nil
	}

	if done, err := servers.Run(ctx, sql.Statements); err != nil {
		return fmt.Errorf("%s cannot run statement %d of %d, and no file was changed; use another account, or --print-sql: %w",
			servers.MySQL.User, done+1, len(sql.Statements), err)
	}
	step(r.out, "outbox", "the tables exist, and %s has the privileges above", user)
	return nil
}

func (r *addRun) writeOutbox(source string) error {
	for _, path := range setup.Configs(r.dir) {
		cfg, err := loadFile(path)
		if err != nil {
			return err
		}
		if cfg.Sources[source].Outbox.DSN != "" {
			continue
		}

		if err := setup.AddOutbox(path, source, checkFile); err != nil {
			return err
		}
		step(r.out, "folder", "added the outbox of %s to %s", source, path)
	}
	return nil
}

// sayWhatToCopy names only configurations, because the outbox uses the source's account and no further file.
func (r *addRun) sayWhatToCopy(first config.Config, source string) {
	paths := setup.Configs(r.dir)
	switch {
	case len(paths) > 1:
		fmt.Fprint(r.out, "\nCopy each node's configuration to its machine. No other file has changed:\n\n")
		for _, path := range paths {
			if cfg, err := loadFile(path); err == nil {
				fmt.Fprintf(r.out, "    %s   # %s\n", path, destinationOf(cfg, path))
			}
		}
	case len(first.Expect) > 1:
		fmt.Fprint(r.out, "\nThis folder has the configuration of only one node. Run the same command on the machines of the others.\n")
	}

	fmt.Fprintf(r.out, `
Send SIGHUP to each node, or for a service run systemctl restart quiesce-node on one machine after another. Then:

    quiesce cache add TABLE --way outbox --source %s
`, source)
}

func destinationOf(cfg config.Config, path string) string {
	node := "for " + cfg.NodeID + " at " + cfg.HTTPAddr
	if setup.IsForService(cfg.DataDir) {
		return node + ", as " + filepath.Join(setup.ServiceDir, filepath.Base(path))
	}
	return node
}
