package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const startHere = `Keep Redis equal to MySQL, run jobs on one machine, and restart services without failed requests.

Start here:
  quiesce cache survey --mysql URL --redis URL   ask whether your cache is stale; this needs no node
  quiesce-node init --mysql URL --redis URL      set up a node; docs/tutorial.md shows each step
  quiesce cache add TABLE                        keep Redis in sync with a MySQL table
  quiesce lock run NAME -- COMMAND               run a command on one machine at a time
  quiesce rollout new --service NAME --start     restart a service without failed requests
  quiesce why                                    find out what is wrong, and what to do about it`

// everyday has the commands that the first help lists. The others are not marked as hidden, because cobra would not complete them.
var everyday = []string{
	"cache", "apply", "outbox",
	"lock", "agent",
	"run", "rollout", "service", "instance", "transaction",
	"status", "why", "ui", "token", "backup", "node",
}

// addSection adds commands that the help lists together.
func addSection(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

// shortenHelp makes the first help list only the everyday commands, and adds the topic that lists all.
func shortenHelp(root *cobra.Command) {
	usual := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd != root {
			return usual(cmd)
		}
		isEveryday := func(name string) bool { return slices.Contains(everyday, name) }
		_, err := fmt.Fprintf(root.OutOrStderr(), "Usage:\n  quiesce [command]\n\n%s%s\n\nFlags:\n%s\n%s\n", sections(root, isEveryday),
			`"quiesce help all" also lists the commands for rarer tasks, such as diff, mapping and upgrade.`,
			root.LocalFlags().FlagUsages(), `Use "quiesce [command] --help" for more information about a command.`)
		return err
	})
	all := sections(root, func(string) bool { return true })
	root.AddCommand(&cobra.Command{Use: "all", Short: "List all commands",
		Long: all + `"quiesce completion" prints the completion script for a shell, and "quiesce help exit-codes" explains the exit codes.`})
}

// sections returns some commands below the titles of their sections.
func sections(root *cobra.Command, listed func(name string) bool) string {
	var text strings.Builder
	for _, section := range root.Groups() {
		fmt.Fprintln(&text, section.Title)
		for _, cmd := range root.Commands() {
			if cmd.GroupID == section.ID && listed(cmd.Name()) {
				fmt.Fprintf(&text, "  %-14s %s\n", cmd.Name(), cmd.Short)
			}
		}
		fmt.Fprintln(&text)
	}
	return text.String()
}

// otherNames has the commands that people expect from other tools, with what does their job here.
var otherNames = map[string]string{
	"quiesce node ls":        "quiesce status lists the nodes",
	"quiesce node list":      "quiesce status lists the nodes",
	"quiesce node status":    "quiesce status lists the nodes",
	"quiesce cache pause":    "quiesce outbox pause --mapping NAME pauses a cache",
	"quiesce cache resume":   "quiesce outbox resume --mapping NAME resumes a cache",
	"quiesce rollout status": "quiesce rollout ls lists the rollouts, and quiesce rollout show ID shows one",
}
