// Command quiesce manages a Quiesce cluster and runs commands with its locks. docs/cli.md shows how to use it; quiesce
// help exit-codes lists the exit codes. The names of files with commands begin with lock, service, cache,
// apply, cluster or agent.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cmd/quiesce/guard"
)

const (
	addrDefault    = "http://127.0.0.1:7400" // address of quiesce-node -dev
	timeoutDefault = 10 * time.Second
	// attemptMax limits one attempt at one node, so that another node can be asked if it hangs.
	attemptMax = 3 * time.Second
	typosMax   = 2 // wrong letters in a command up to which it is still recognized
)

// guardArgument makes this program the guard of a command, see package guard. It is not for people.
const guardArgument = "__guard"

func main() {
	if len(os.Args) == 2 && os.Args[1] == guardArgument {
		os.Exit(guard.Main())
	}
	c := &cli{getenv: os.Getenv, out: os.Stdout, err: os.Stderr}
	os.Exit(c.run(os.Args[1:]))
}

// cli is one run of the program.
type cli struct {
	getenv   func(string) string
	out, err io.Writer

	addrs   []string
	key     string // file with the cluster key; empty: requests use the token from the environment
	format  string
	timeout time.Duration
	by      string
	indent  string // of the lines of a report

	firstAttempt time.Duration // the timeout of a request's first attempt, if that is more than attemptMax

	changed atomic.Bool   // the cluster has applied a request of this run
	shared  *sharedClient // nil outside run
}

// run parses the arguments, executes the command and returns the exit code.
func (c *cli) run(args []string) int {
	c.shared = &sharedClient{}
	defer c.shared.close()
	root := c.root()
	acceptDays(root)
	refuseRepeats(root)
	root.SetArgs(args)
	root.SetOut(c.out)
	root.SetErr(c.err)

	// Cobra does not pass a flag from before the command to its FlagErrorFunc, so this is the one place that sees both positions.
	err := root.Execute()
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedName() == "addr" {
		err = advise(usage("%w", unknown), "--addrs takes the addresses of the nodes")
	}
	return c.exit(err)
}

func (c *cli) root() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:           "quiesce",
		Short:         "Operate a Quiesce cluster, and run commands under its locks",
		Long:          startHere,
		SilenceErrors: true,
		SilenceUsage:  true,
		// Flags before a command belong to this program: some commands have a --key of their own.
		TraverseChildren: true,
		Args:             wantsCommand,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if showVersion {
				return c.showVersion()
			}
			return cmd.Help()
		},
		PersistentPreRunE: func(*cobra.Command, []string) error {
			return c.checkGlobals()
		},
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 { // the flag is unknown because the command is
			return wantsCommand(cmd, cmd.Flags().Args())
		}
		if repeated, is := errors.AsType[repeatedFlagError](err); is {
			err = repeated
		}
		return advise(usage("%w", err), "see %s --help", cmd.CommandPath())
	})
	root.Flags().BoolVar(&showVersion, "version", false, "show the version of this program")
	flags := root.PersistentFlags()
	flags.StringSliceVar(&c.addrs, "addrs", c.addrsFromEnv(), "addresses of nodes, separated by commas ($"+client.EnvAddrs+")")
	flags.StringVar(&c.key, "key", "", "act as administrator with the cluster key in `FILE`, instead of the access token in $"+token.Env)
	flags.StringVarP(&c.format, "output", "o", formatTable, "output format: table, json or yaml")
	flags.DurationVar(&c.timeout, "timeout", timeoutDefault,
		"how long to try to reach the cluster; this does not limit --wait")
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)) // fails if there is no such flag
	addSection(root, "Caches", c.cacheCommand(), c.applyCommand(), c.diffCommand(), c.exportCommand(), c.mappingCommand(),
		c.sourceCommand(), c.targetCommand(), c.outboxCommand(), c.keyCommand(), c.reconciliationCommand())
	addSection(root, "Locks", c.lockCommand(), c.electionCommand(), c.sessionCommand(), c.agentCommand())
	addSection(root, "Services", c.serviceCommand(), c.instanceCommand(), c.rolloutCommand(), c.runCommand(),
		c.cleanupCommand(), c.transactionCommand())
	addSection(root, "Cluster", c.statusCommand(), c.whyCommand(), c.uiCommand(), c.tokenCommand(), c.nodeCommand(), c.upgradeCommand(),
		c.backupCommand(), c.auditCommand(), c.uninstallCommand(), c.versionCommand())
	addExamples(root)
	shortenHelp(root)
	root.AddCommand(exitCodesTopic())
	c.completeNames(root)
	return root
}

func (c *cli) addrsFromEnv() []string {
	if addrs := c.getenv(client.EnvAddrs); addrs != "" {
		return strings.Fields(strings.ReplaceAll(addrs, ",", " "))
	}
	return []string{addrDefault}
}

func (c *cli) checkGlobals() error {
	c.addrs = strings.Fields(strings.Join(c.addrs, " ")) // spaces separate too, and a comma may end the list
	if !knownFormat(c.format) {
		return usage("-o must be one of %s, not %q", strings.Join(formats, ", "), c.format)
	}
	if c.timeout <= 0 {
		return usage("--timeout must be longer than 0")
	}
	return nil
}

// client returns a client whose attempts are limited by --timeout.
func (c *cli) client() (*client.Client, error) { return c.clientTrying(c.timeout) }

func (c *cli) clientTrying(retryFor time.Duration) (*client.Client, error) {
	config := client.Config{Addrs: c.addrs, RequestTimeout: min(max(attemptMax, c.firstAttempt), c.timeout), RetryFor: retryFor}
	if c.key != "" {
		t, err := c.access()
		if err != nil {
			return nil, usage("%w", err)
		}
		config.Token = t.String()
	}
	cl, err := client.New(config)
	if err != nil {
		return nil, usage("%w", err)
	}
	return cl, nil
}

// group returns a command that only has subcommands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	g := &cobra.Command{Use: use, Short: short, Args: wantsCommand, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	g.AddCommand(commands...)
	return g
}

// wantsCommand returns an error where cobra would print the help and succeed.
func wantsCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = typosMax
	err := usage("%s has no command %q", cmd.CommandPath(), args[0])
	if other := otherNames[cmd.CommandPath()+" "+args[0]]; other != "" {
		return advise(err, "%s", other)
	}
	if names := cmd.SuggestionsFor(args[0]); len(names) > 0 {
		return advise(err, "did you mean %s?", strings.Join(names, " or "))
	}
	return advise(err, "see %s --help", cmd.CommandPath())
}

// takes makes a wrong number of arguments a usage error.
func takes(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) != nil {
			return advise(usage("wrong number of arguments"), "expected: %s %s", cmd.Parent().CommandPath(), cmd.Use)
		}
		return nil
	}
}

// release is set by the linker in a release; a build from a checkout shows its revision.
var release = "0.1.0-dev"

const revisionShown = 12

func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= revisionShown {
			return release + "+" + s.Value[:revisionShown]
		}
	}
	if v := info.Main.Version; v != "" && v != "(devel)" { // go install ...@version
		return strings.TrimPrefix(v, "v")
	}
	return release
}

func (c *cli) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Show the version of this program",
		Args:  takes(cobra.NoArgs),
		RunE:  func(*cobra.Command, []string) error { return c.showVersion() },
	}
}

func (c *cli) showVersion() error {
	return c.show(map[string]string{"version": version()}, func(w io.Writer) { fmt.Fprintln(w, "quiesce", version()) })
}
