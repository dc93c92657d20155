package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// completeFor is the longest time that completion waits for names from the cluster.
const completeFor = time.Second

// collection describes where the names of a kind of object are listed.
type collection struct {
	path  string // if it ends with =, the typed text is appended
	rows  string // field of the answer with the rows
	name  []string
	about string // field of a row that describes an id
}

// collections has the kinds of objects that commands and flags can name.
var collections = map[string]collection{
	"cleanup":        {"/v1/cleanups", "cleanups", []string{"id"}, "target"},
	"election":       {"/v1/locks?prefix=", "locks", []string{"name"}, ""},
	"instance":       {"/v1/instances", "instances", []string{"service", "name"}, ""},
	"lock":           {"/v1/locks?prefix=", "locks", []string{"name"}, ""},
	"mapping":        {"/v1/mappings", "mappings", []string{"name"}, ""},
	"node":           {"/v1/cluster", "nodes", []string{"id"}, "status"},
	"reconciliation": {"/v1/reconciliations", "reconciliations", []string{"id"}, "mapping"},
	"rollout":        {"/v1/rollouts", "rollouts", []string{"id"}, "state"},
	"service":        {"/v1/services", "services", []string{"name"}, ""},
	"session":        {"/v1/sessions", "sessions", []string{"id"}, "name"},
	"source":         {"/v1/sources", "sources", []string{"name"}, ""},
	"target":         {"/v1/targets", "targets", []string{"name"}, ""},
	"token":          {"/v1/tokens", "tokens", []string{"name"}, ""},
	"transaction":    {"/v1/transactions", "transactions", []string{"id"}, "instance_name"},
}

// completeNames makes the shell complete names from the cluster, for the first argument of cmd and of its subcommands,
// and for flags.
func (c *cli) completeNames(cmd *cobra.Command) {
	for _, below := range cmd.Commands() {
		c.completeNames(below)
	}
	for noun := range collections {
		if cmd.Flags().Lookup(noun) != nil {
			_ = cmd.RegisterFlagCompletionFunc(noun, c.offer(noun)) // fails if there is no such flag
		}
	}
	_, arguments, _ := strings.Cut(cmd.Use, " ")
	switch first, _, _ := strings.Cut(arguments, " "); {
	case cmd.ValidArgsFunction != nil, first == "FILE", strings.Contains(arguments, "COMMAND"): // the shell completes files
	case strings.Trim(first, "[]") == "CACHE":
		cmd.ValidArgsFunction = c.offer("mapping")
	case cmd.HasParent() && first != "" && first != "TICKET" && !strings.HasPrefix(first, "-"):
		cmd.ValidArgsFunction = c.offer(cmd.Parent().Name())
	default:
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
}

// offer returns the completion for names of some kinds of objects. Without an answer from the cluster it completes
// nothing.
func (c *cli) offer(nouns ...string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		c.timeout = min(c.timeout, completeFor)
		var names []string
		for _, noun := range nouns {
			if from, known := collections[noun]; known && len(args) == 0 {
				names = append(names, c.namesIn(cmd.Context(), from, typed)...)
			}
		}
		slices.Sort(names)
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

func (c *cli) namesIn(ctx context.Context, from collection, typed string) (names []string) {
	path := from.path
	if strings.HasSuffix(path, "=") {
		path += url.QueryEscape(typed)
	}
	var answer map[string]json.RawMessage
	var rows []map[string]any
	if c.call(ctx, http.MethodGet, path, nil, &answer) != nil || json.Unmarshal(answer[from.rows], &rows) != nil {
		return nil
	}
	for _, row := range rows {
		var parts []string
		for _, member := range from.name {
			parts = append(parts, textOf(row[member]))
		}
		names = append(names, strings.TrimSuffix(strings.Join(parts, "/")+"\t"+textOf(row[from.about]), "\t"))
	}
	return names
}

// textOf returns the field of a row as people type it.
func textOf(value any) string {
	switch value := value.(type) {
	case string:
		return plain(value)
	case float64:
		return number(uint64(value))
	}
	return ""
}
