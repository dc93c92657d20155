package nodecmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/setup"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const initHelp = `usage: quiesce-node init [FOLDER] --mysql URL --redis URL [FLAGS]

Sets up a secured node in FOLDER (default ~/` + initFolder + `). It logs in to both servers, and shows the SQL that creates
one MySQL account for the node. After a yes it runs that SQL, writes the key, the configuration and a token, and tries
them. The account in --mysql must be able to create users; it is not stored. Running init again changes nothing that works.

With --outbox, it also creates the tables for the transactional outbox and for prepared events.

With --service, the files are those of the systemd unit in the packages, and one node's go to ` + setup.ServiceDir + `.
`

const initFolder = "quiesce-node"

// initRun is one run of the command "init".
type initRun struct {
	serverFlags
	dir, nodes    string
	databases     string
	port          int
	yes, printSQL bool
	outbox        bool
	service       bool
	resumes       bool                 // the folder names the account already, so MySQL may have it too
	next          func(*setup.Servers) // says what to do afterwards

	getenv func(string) string
	in     io.Reader
	out    io.Writer
}

func initNode(args []string, getenv func(string) string, stdin io.Reader, stdout, stderr io.Writer) int {
	r := &initRun{getenv: getenv, in: stdin, out: stdout}
	r.next = r.sayNext

	err := r.parseFlags(args)
	if err == nil {
		err = r.run(context.Background())
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		return failCommand(stderr, "init", err)
	}
	return 0
}

func (r *initRun) parseFlags(args []string) error {
	flags := flag.NewFlagSet("quiesce-node init", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&r.nodes, "nodes", "127.0.0.1", "`hosts` of the nodes, separated by commas, as clients and the other nodes reach them; each may be HOST:PORT")
	flags.IntVar(&r.port, "port", devPort, "`port` of each node's API; the nodes talk to each other on the next port")
	flags.BoolVar(&r.service, "service", false, "write the files for the systemd unit of the packages")
	if err := r.parseCommonFlags(flags, args, "init", initHelp); err != nil {
		return err
	}

	switch {
	case r.mysql == "" || r.redis == "":
		return usageError("init needs --mysql and --redis, as in: quiesce-node init --mysql mysql://root@127.0.0.1/shop --redis redis://127.0.0.1")
	case r.dir == "" && r.service && len(r.hosts()) == 1:
		r.dir = setup.ServiceDir
	}
	return r.chooseFolder()
}

// parseCommonFlags adds the flags that init and add both have, and reads the arguments.
func (r *initRun) parseCommonFlags(flags *flag.FlagSet, args []string, command, help string) error {
	r.flags(flags)
	flags.StringVar(&r.databases, "databases", "", "further `databases` whose tables you want to cache, separated by commas; shop_* stands for all that begin with shop_, also future ones")
	flags.BoolVar(&r.outbox, "outbox", false, "create the outbox tables, through which an application can report its changes itself")
	flags.BoolVar(&r.yes, "yes", false, "run the SQL without asking")
	flags.BoolVar(&r.printSQL, "print-sql", false, "do not run the SQL, but print it for an administrator")

	err := flags.Parse(args)
	if err == nil && flags.NArg() > 0 {
		r.dir = flags.Arg(0)
		err = flags.Parse(flags.Args()[1:])
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(r.out, help, "\n")
		flags.SetOutput(r.out)
		flags.PrintDefaults()
		return err
	case err != nil:
		return usageError("%w (%s -h lists the flags)", err, command)
	case flags.NArg() > 0 || address.IsURL(r.dir):
		return usageError("%s takes one folder; give the servers with --mysql URL and --redis URL", command)
	case r.yes && r.printSQL:
		return usageError("--yes runs the SQL and --print-sql does not; give only one of them")
	}
	return nil
}

func (r *initRun) chooseFolder() (err error) {
	if r.dir == "" && r.getenv("HOME") == "" {
		return usageError("name the folder for the node, because $HOME is not set")
	}
	r.dir, err = filepath.Abs(cmp.Or(r.dir, filepath.Join(r.getenv("HOME"), initFolder)))
	return err
}

func (r *initRun) hosts() []string {
	return strings.FieldsFunc(r.nodes, func(r rune) bool { return r == ',' || r == ' ' })
}

func (r *initRun) parseNodes() (nodes []setup.Node, err error) {
	taken := map[string]bool{}
	for i, item := range r.hosts() {
		n := setup.Node{ID: fmt.Sprint("n", i+1), Host: strings.Trim(item, "[]"), Port: r.port}
		if host, port, err := net.SplitHostPort(item); err == nil {
			n.Host = host
			n.Port, _ = strconv.Atoi(port)
		}
		if n.Port < 1 || n.Port > 65534 || n.Host == "" || strings.ContainsAny(n.Host, "/@$") || net.ParseIP(n.Host).IsUnspecified() {
			return nil, usageError("--nodes: %q is not a host at which others can reach a node, or its port is not between 1 and 65534", item)
		}

		for _, port := range []int{n.Port, n.Port + 1} {
			addr := net.JoinHostPort(n.Host, strconv.Itoa(port))
			if taken[addr] {
				return nil, usageError("--nodes: two nodes would use %s; each takes its port and the next one", addr)
			}
			taken[addr] = true
		}
		nodes = append(nodes, n)
	}

	if len(nodes)%2 == 0 || len(nodes) > setup.NodesMax {
		return nil, usageError("--nodes names %d hosts; name one, or three to survive the loss of one", len(nodes))
	}
	return nodes, nil
}

func (r *initRun) run(ctx context.Context) error {
	nodes, err := r.parseNodes()
	if err != nil {
		return err
	}
	if name := setup.Foreign(r.dir); name != "" && len(setup.Configs(r.dir)) == 0 {
		return usageError("%s has %s already, which init did not make; name a new folder", r.dir, name)
	}

	source, target, err := r.parseToStore(r.getenv, r.out)
	if err != nil {
		return err
	}
	if err := reachableByAll(nodes, source, target); err != nil {
		return err
	}

	servers, err := r.logIn(ctx, source, target, r.out)
	if err != nil {
		return err
	}
	defer servers.Close()
	if err := r.addDatabases(ctx, servers); err != nil {
		return err
	}

	if len(setup.Configs(r.dir)) > 0 {
		return r.resume(ctx, servers, nodes)
	}

	servers.RecordsFounding = true
	account := servers.NewAccount()
	run, err := r.confirmSQL(servers, account)
	if err != nil {
		return err
	}

	folder := setup.Folder{Dir: r.dir, Nodes: nodes, MySQL: source, Redis: target, Capture: r.capture(), Service: r.service}
	folder.MySQL.User, folder.MySQL.Password = account.User, account.Password
	if err := folder.Write(); err != nil { // first, so that no account exists whose password is lost
		return fmt.Errorf("cannot write the folder, and MySQL was not changed: %w", err)
	}

	step(r.out, "folder", "wrote the key, the configuration and a token into %s", r.dir)
	for _, server := range folder.Servers() {
		r.sayCopies(server)
	}
	return r.finish(ctx, servers, account, run)
}

func (r *initRun) capture() setup.Capture {
	return setup.Capture{Triggers: r.triggers, Outbox: r.outbox}
}

func (r *initRun) sayCopies(server setup.Addition) {
	for _, c := range server.Copies() {
		step(r.out, "folder", "copied %s to %s; when you renew the file, replace that copy", c.From, c.Name)
	}
}

// addDatabases finds the further databases that the account is to read.
func (r *initRun) addDatabases(ctx context.Context, servers *setup.Servers) error {
	names := strings.FieldsFunc(r.databases, func(r rune) bool { return r == ',' })
	if len(names) == 0 {
		return nil
	}
	if r.triggers {
		return errDatabasesWithTriggers
	}

	all, err := servers.AddDatabases(ctx, names)
	if errors.Is(err, setup.ErrNoDatabase) {
		return usageError("--databases: %w", err)
	} else if err != nil {
		return err
	}

	for _, covered := range all {
		step(r.out, "databases", "%s", describeCoverage(covered))
	}
	step(r.out, "databases", "name their tables as DATABASE.TABLE")
	return nil
}

var errDatabasesWithTriggers = usageError("--databases needs the binary log; with triggers, each database needs a source of its own")

func describeCoverage(c setup.Coverage) string {
	present := c.Name + " matches " + text.Count(uint64(len(c.Present)), "database")
	if len(c.Present) == 0 {
		present = "no database matches " + c.Name + " yet"
	}

	switch {
	case c.Future:
		return present + "; the node may read all that match, also those that you create later"
	case c.WhyNotAll != "":
		return present + "; the node may read only those that exist now, because " + c.WhyNotAll + ", so run this command again for each new one"
	}
	return "the node may also read " + c.Name
}

// reachableByAll refuses servers that mean "this machine" if the nodes are on several.
func reachableByAll(nodes []setup.Node, source address.MySQL, target address.Redis) error {
	spread := slices.ContainsFunc(nodes, func(n setup.Node) bool {
		return n.Host != nodes[0].Host && !address.Local(net.JoinHostPort(n.Host, "1"))
	})
	if spread && (source.Socket != "" || address.Local(source.Addr) || slices.ContainsFunc(target.Addrs, address.Local)) {
		return usageError("--mysql or --redis names this machine only, and the nodes are on several; give addresses that all of them reach")
	}
	return nil
}

// resume continues with a folder that exists. It changes no file.
func (r *initRun) resume(ctx context.Context, servers *setup.Servers, nodes []setup.Node) error {
	configs := setup.Configs(r.dir)
	cfg, err := loadFile(configs[0])
	if err != nil {
		return fmt.Errorf("%s has a configuration already, and init never replaces one; correct it, or name another folder: %w", r.dir, err)
	}

	source, target := cfg.Sources[setup.MainSource], cfg.Targets[setup.MainTarget]
	stored, _ := mysql.ParseAddress(source.DSN)
	same := stored.Addr == servers.MySQL.Addr && stored.Database == servers.MySQL.Database && len(configs) == len(nodes) &&
		slices.Contains(append(target.Addrs, target.Addr), servers.Redis.Addrs[0]) && target.DB == servers.Redis.DB
	account := setup.Account{User: stored.User, Password: stored.Password}
	if !same || !account.MadeByInit() {
		return fmt.Errorf("%s is for other servers or nodes, or was not written by init; nothing was changed. "+
			"Name another folder, or add a server to this one with quiesce-node add", configs[0])
	}

	servers.RecordsFounding = cfg.Founding.ID != ""
	return r.completeAccount(ctx, servers, setup.MainSource, source, account)
}

// completeAccount creates the account of a source that the folder has, unless it works already.
func (r *initRun) completeAccount(ctx context.Context, servers *setup.Servers, name string, source config.SourceConfig, account setup.Account) error {
	asksForOutbox := r.triggers || r.outbox
	r.outbox = source.Outbox.DSN != ""
	if asksForOutbox && !r.outbox {
		return usageError("--triggers and --outbox cannot change a folder that exists; to add the outbox, run: %s %s",
			mapping.OutboxCommand(name), text.Shell(r.dir))
	}

	r.resumes = true
	r.triggers = source.Binlog.DSN == ""
	if r.triggers && servers.GrantsMore() {
		return errDatabasesWithTriggers
	}

	step(r.out, "folder", "%s is set up already, and stays as it is", r.dir)
	findings := r.check(ctx)
	sqlMayHelp := slices.ContainsFunc(findings, func(f node.Finding) bool { return failed(f) && f.Setting != "data_dir" })
	if !sqlMayHelp && !servers.GrantsMore() {
		return r.conclude(findings, servers)
	}

	if !account.FitsStatement() {
		return fmt.Errorf("the MySQL password in %s is empty, or has a backslash or a control character, so init cannot create its account; "+
			"write another one there", r.dir)
	}
	if err := servers.FindAccounts(ctx, addressOf(source), r.printSQL); err != nil {
		return fmt.Errorf("MySQL was not changed: %w", err)
	}
	run, err := r.confirmSQL(servers, account)
	if err != nil {
		return err
	}
	return r.finish(ctx, servers, account, run)
}

// confirmSQL reports whether init may run the SQL, or is to print it.
func (r *initRun) confirmSQL(servers *setup.Servers, account setup.Account) (run bool, err error) {
	account.Password = "(a random password)"
	return r.confirm(servers, "The node needs an account in MySQL:", servers.Statements(account, r.capture()))
}

// confirm shows statements below a heading, and reports whether they may be run, or are to be printed for an administrator.
func (r *initRun) confirm(servers *setup.Servers, heading string, sql *mysql.Script) (run bool, err error) {
	if r.printSQL && !sql.HasRefusals {
		return false, nil
	}

	fmt.Fprintln(r.out, "\n"+heading)
	printSQL(r.out, sql.Statements)
	if sql.HasRefusals {
		return false, errors.New("MySQL was not changed, because the effect of a GRANT is uncertain; have an administrator run the statements " +
			"above and follow their comments, and then run this command again")
	}
	if r.yes {
		return true, nil
	}

	fmt.Fprintf(r.out, "Run these statements as %s? [y/N] ", servers.MySQL.User)
	answer, err := bufio.NewReader(r.in).ReadString('\n')
	fmt.Fprintln(r.out)
	switch answer = strings.ToLower(strings.TrimSpace(answer)); {
	case answer == "y" || answer == "yes":
		return true, nil
	case answer == "" && err != nil:
		return false, usageError("nobody has answered, so nothing was changed; add --yes to run the statements, or --print-sql to leave them to an administrator")
	}
	return false, errors.New("nothing was changed; with --print-sql, the command writes the configuration and leaves the statements to an administrator")
}

func (r *initRun) finish(ctx context.Context, servers *setup.Servers, account setup.Account, run bool) error {
	statements := servers.Statements(account, r.capture()).Statements
	if !run {
		fmt.Fprintln(r.out, "\nMySQL was not changed. Have an administrator run these statements, which contain the account's password:")
		printSQL(r.out, statements)
		fmt.Fprintln(r.out, "Afterwards, try the configuration with: quiesce-node check --config", text.Shell(setup.Configs(r.dir)[0]))
		r.next(servers)
		return nil
	}

	done, err := servers.Run(ctx, statements)
	if mysql.ErrorNumber(err) == mysql.ErrorPasswordPolicy {
		return fmt.Errorf("the password policy of MySQL refuses the password of %s; replace it in %s, and run the command again (%w)",
			account.User, filepath.Join(filepath.Dir(setup.Configs(r.dir)[0]), config.PasswordsFile), err)
	}
	if err != nil {
		fmt.Fprintln(r.out, "\nHave an administrator run the rest, or run init again with an administrator's account in --mysql:")
		printSQL(r.out, statements[done:])
		return fmt.Errorf("%s cannot run statement %d of %d: %w", servers.MySQL.User, done+1, len(statements), err)
	}

	if r.resumes {
		step(r.out, "account", "%s has the privileges above", account.User)
	} else {
		step(r.out, "account", "created %s", account.User)
	}
	return r.conclude(r.check(ctx), servers)
}

// loadFile reads a configuration for a command that starts no node.
func loadFile(path string) (config.Config, error) {
	return config.LoadFile(path, filepath.Join(filepath.Dir(path), setup.KeyFile), os.Getenv)
}

func failed(f node.Finding) bool { return f.Verdict == node.Failed }

// check tries the first configuration. Of several nodes or a service, the folders and addresses may belong to other machines or do not answer yet.
func (r *initRun) check(ctx context.Context) []node.Finding {
	configs := setup.Configs(r.dir)
	cfg, err := loadFile(configs[0])
	if err != nil {
		return []node.Finding{{Verdict: node.Failed, Setting: "configuration", Detail: err.Error()}}
	}

	if len(configs) > 1 || r.service {
		return node.CheckServers(ctx, cfg)
	}
	return node.Check(ctx, cfg)
}

func (r *initRun) conclude(findings []node.Finding, servers *setup.Servers) error {
	passed := 0
	for _, f := range findings {
		if f.Verdict == node.Passed {
			passed++
		} else {
			step(r.out, string(f.Verdict), "%s: %s", f.Setting, strings.ReplaceAll(f.Detail, "\n", "; "))
		}
	}

	step(r.out, "check", "%d of %d checks passed", passed, len(findings))
	if slices.ContainsFunc(findings, failed) {
		return errors.New("the node cannot work yet; fix the checks that are marked FAILED, and run the command again")
	}
	r.next(servers)
	return nil
}

func (r *initRun) sayNext(servers *setup.Servers) {
	if r.service {
		r.sayHowToEnable()
	} else {
		r.sayHowToStart()
	}
	fmt.Fprintf(r.out, "\nThen, in another terminal:\n\n    . %s\n    %s\n", text.Shell(filepath.Join(r.dir, setup.EnvFile)),
		firstCache(servers, r.triggers)+r.wayFlag())
}

// wayFlag returns the flag with which a new cache uses the outbox, or "". Triggers have an outbox too, but fill it themselves.
func (r *initRun) wayFlag() string {
	if r.outbox && !r.triggers {
		return " --way outbox"
	}
	return ""
}

func (r *initRun) sayHowToEnable() {
	for _, path := range setup.Configs(r.dir) {
		dir := filepath.Dir(path)
		if cfg, err := loadFile(path); err == nil && dir != setup.ServiceDir {
			fmt.Fprintf(r.out, "\nCopy the files in %s to %s on the machine of %s.", dir, setup.ServiceDir, cfg.HTTPAddr)
		}
	}
	r.sayHowToLinkDropIn()
	fmt.Fprint(r.out, "\nStart the service:\n\n    systemctl enable --now quiesce-node\n")
}

// sayHowToLinkDropIn advises a link, so that systemd also sees the files of servers that are added later.
func (r *initRun) sayHowToLinkDropIn() {
	if !setup.HasDropIn(setup.Configs(r.dir)[0]) {
		return
	}
	fmt.Fprintf(r.out, `
The service can read its files for TLS only if systemd hands them over. For that, run this on each machine:

    mkdir -p %[1]s
    ln -sf %[2]s %[1]s/
    systemctl daemon-reload
`, setup.DropInDir, filepath.Join(setup.ServiceDir, setup.DropInFile))
}

func (r *initRun) sayHowToStart() {
	configs := setup.Configs(r.dir)
	if len(configs) == 1 {
		fmt.Fprint(r.out, "\nStart the node:\n\n")
	} else {
		fmt.Fprint(r.out, "\nCopy the folder to the machine of each node, and start the nodes:\n\n")
	}

	for _, path := range configs {
		line := "    quiesce-node --config " + text.Shell(path)
		if cfg, err := loadFile(path); err == nil && len(configs) > 1 {
			line += "   # at " + cfg.HTTPAddr
		}
		fmt.Fprintln(r.out, line)
	}
}
