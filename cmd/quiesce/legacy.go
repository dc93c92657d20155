package main

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quiescehq/quiesce/internal/legacy"
)

// The commands and flags of release 51764f6 are deprecated and hidden. They print no warning, because cron would mail
// it at each run.

// legacyCommands has each former command with the one that it is today.
var legacyCommands = []struct {
	name  string
	group func(*cli) *cobra.Command
	verb  string // "" for the whole group
}{
	{"drain", (*cli).instanceCommand, "drain"},
	{"instances", (*cli).instanceCommand, "ls"},
	{"pause", (*cli).instanceCommand, "pause"},
	{"plan", (*cli).rolloutCommand, ""},
	{"resume", (*cli).instanceCommand, "resume"},
	{"services", (*cli).serviceCommand, "ls"},
	{"sync", (*cli).sourceCommand, ""},
	{"transactions", (*cli).transactionCommand, ""},
	{"undo", (*cli).instanceCommand, "undo"},
}

// legacyArguments has the commands that did the work of another one, depending on their arguments.
var legacyArguments = []struct {
	name      string
	arguments *regexp.Regexp
	present   string
}{
	{"instance", regexp.MustCompile(`/|^[0-9a-f]{32}$`), "instance show"}, // any other word is a mistyped command
	{"services", regexp.MustCompile(`.`), "service show"},
	{"transactions", regexp.MustCompile(`^$`), "transaction ls"},
}

var legacyFlags = map[string]string{
	"dsn": "mysql", "extras": "orphans", "lost-hold": "lost-wait", "restart-hold": "restart-wait", "settle": "min-ready",
}

// legacyCheckEnv returns the former variables of a rollout's check.
func legacyCheckEnv(rollout, service string) []string {
	return []string{"QUIESCE_PLAN=" + rollout, "QUIESCE_PLAN_SERVICE=" + service}
}

// withLegacyFields returns an answer that has the former names of its fields, too.
func withLegacyFields(answer any) any { return legacy.Answer(answer, false) }

// withLegacyCommands adds the former commands and flags.
func (c *cli) withLegacyCommands(root *cobra.Command) *cobra.Command {
	for _, old := range legacyCommands {
		cmd := commandBelow(old.group(c), old.verb)
		cmd.Use, cmd.Aliases, cmd.Hidden = old.name+strings.TrimPrefix(cmd.Use, cmd.Name()), nil, true
		root.AddCommand(cmd)
	}
	for _, old := range legacyArguments {
		divert(commandBelow(root, old.name), old.arguments, commandBelow(root, old.present))
	}

	plan := commandBelow(root, "plan")
	plan.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd == plan && cmd.Flags().NArg() == 0 {
			return advise(usage("%w", err), "to see what apply would change, run quiesce diff -f FILE; plan is a former name of quiesce rollout")
		}
		return root.FlagErrorFunc()(cmd, err)
	})

	cleanup := commandBelow(root, "cleanup new")
	dry := cleanup.Flags().Bool("dry-run", false, "")
	cleanup.Flag("dry-run").Hidden = true
	cleanup.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if *dry && cmd.Flag("yes").Changed {
			return usage("--dry-run only counts the keys, and --yes removes them: give one of the two")
		}
		return nil
	}

	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(legacyFlags[name], name))
	})
	return root
}

func commandBelow(cmd *cobra.Command, path string) *cobra.Command {
	found, rest, err := cmd.Find(strings.Fields(path))
	if err != nil || len(rest) > 0 {
		panic("no command " + path) // the tables of this file are wrong, and every test fails
	}
	return found
}

// divert makes a command do the work of another one if its arguments match.
func divert(from *cobra.Command, arguments *regexp.Regexp, to *cobra.Command) {
	own := *from
	chosen := func(args []string) *cobra.Command {
		if arguments.MatchString(strings.Join(args, " ")) {
			return to
		}
		return &own
	}
	from.Args = func(cmd *cobra.Command, args []string) error { return chosen(args).Args(cmd, args) }
	from.RunE = func(cmd *cobra.Command, args []string) error { return chosen(args).RunE(cmd, args) }
}
