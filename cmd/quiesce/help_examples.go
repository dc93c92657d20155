package main

import (
	"strings"

	"github.com/spf13/cobra"
)

// exampleArguments has the examples of the commands that need only a line or two, by the command's path. Messages send people to these
// commands, often during an incident.
var exampleArguments = map[string][]string{
	"status":         {"", "--stale    # without a leader"},
	"node admit":     {"n4"},
	"node lead":      {"n2"},
	"node ready":     {"--addrs 10.0.0.1:7400"},
	"node rm":        {"n3"},
	"upgrade finish": {""},
	"token allow":    {"shop use:orders    # for the lock, service or cache named orders", "prometheus 'read:*'"},
	"token ls":       {""},
	"token rm":       {"shop"},
	"ui":             {""},

	"source ls":       {""},
	"source tables":   {"--database shop"},
	"target ls":       {""},
	"mapping check":   {"orders"},
	"mapping grants":  {"orders"},
	"outbox dead ls":  {"--mapping orders"},
	"outbox ls":       {"--mapping orders"},
	"outbox pause":    {"--target cache --reason 'Redis is being moved'"},
	"outbox prepared": {""},
	"outbox resume":   {"--mapping orders", "--target cache"},
	"outbox stats":    {""},

	"reconciliation approve":     {"649"},
	"reconciliation cancel":      {"649"},
	"reconciliation keep":        {"649"},
	"reconciliation ls":          {"", "orders"},
	"reconciliation pause":       {"649"},
	"reconciliation resume":      {"649"},
	"reconciliation schedule ls": {""},
	"reconciliation show":        {"649"},
	"reconciliation watch":       {"649"},

	"lock cancel":  {"812    # quiesce lock show NAME lists the tickets"},
	"lock ls":      {"", "jobs/"},
	"lock release": {"nightly --force --reason 'its host is gone'"},
	"lock revoke":  {"nightly --reason 'the job hangs'"},
	"lock show":    {"nightly"},
	"session ls":   {""},

	"cleanup cancel":   {"12"},
	"cleanup ls":       {""},
	"cleanup show":     {"12"},
	"instance ls":      {"--service orders"},
	"instance resume":  {"orders/web-1"},
	"instance show":    {"orders/web-1"},
	"instance undo":    {"orders/web-1"},
	"rollout cancel":   {"7"},
	"rollout ls":       {""},
	"rollout resume":   {"7"},
	"rollout show":     {"7"},
	"rollout start":    {"7"},
	"rollout watch":    {"7"},
	"service accept":   {"orders"},
	"service ls":       {""},
	"service rm":       {"orders"},
	"service unfreeze": {"orders"},
	"transaction ls":   {""},
}

// addExamples gives a command and its subcommands their examples from exampleArguments.
func addExamples(cmd *cobra.Command) {
	var lines []string
	for _, arguments := range exampleArguments[strings.TrimPrefix(cmd.CommandPath(), "quiesce ")] {
		lines = append(lines, "  "+strings.TrimSpace(cmd.CommandPath()+" "+arguments))
	}
	if len(lines) > 0 {
		cmd.Example = strings.Join(lines, "\n")
	}

	for _, sub := range cmd.Commands() {
		addExamples(sub)
	}
}
