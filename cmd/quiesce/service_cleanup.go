package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) cleanupCommand() *cobra.Command {
	return group("cleanup", "Remove the Redis keys of services that no longer run", c.cleanupNew(), c.cleanupLs(),
		c.cleanupShow(), c.cleanupCancel())
}

func (c *cli) cleanupNew() *cobra.Command {
	var ask api.NewCleanup
	var delay time.Duration
	var yes bool
	cmd := &cobra.Command{
		Use:   "new --target NAME --pattern 'PREFIX*'",
		Short: "Count the keys that match a pattern, or remove them with --yes",
		Long: `Count the keys that match a pattern, and show some of them. --yes removes them.

No keys are removed while a live instance declares an overlapping pattern. The keys of caches that Quiesce
keeps up to date, and those that it keeps for itself, are neither counted nor removed.`,
		Example: `  quiesce cleanup new --target cache --pattern 'orders:*'
  quiesce cleanup new --target cache --pattern 'orders:*' --reason "orders is gone" --yes`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if ask.Target == "" || len(ask.Patterns) == 0 {
				return usage("a cleanup needs --target and --pattern")
			}
			if (ask.Mapping == "") != (len(ask.Templates) == 0) {
				return usage("--mapping and --template need each other; quiesce cache rm NAME --keys removes the present keys of a cache")
			}
			if ask.DryRun = !yes; ask.DryRun {
				return c.countKeys(cmd.Context(), ask)
			}
			ask.DelayMs = millis(delay)
			var made api.CleanupID
			if err := c.post(cmd.Context(), "/v1/cleanups", ask, &made); err != nil {
				return err
			}
			return c.show(made, func(w io.Writer) {
				fmt.Fprintf(w, "cleanup %d has been created; quiesce cleanup show %d shows its progress\n", made.ID,
					made.ID)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&ask.Target, "target", "", "Redis server, see quiesce target ls")
	flags.StringArrayVar(&ask.Patterns, "pattern", nil,
		"pattern of the keys, as in Redis SCAN MATCH; can be repeated")
	flags.StringVar(&ask.Mapping, "mapping", "", "only keys that a row of this cache's table could have")
	flags.StringArrayVar(&ask.Templates, "template", nil, "with --mapping: a former template of its keys, such as 'users:{id}'; can be repeated")
	flags.DurationVar(&delay, "delay", 0, "start after this time")
	flags.BoolVar(&yes, "yes", false, "remove the keys; without it they are only counted")
	flags.StringVar(&ask.Reason, "reason", "", "reason to show to other operators")
	return cmd
}

const cleanupLookEvery = 200 * time.Millisecond

// countKeys asks the cluster to count the keys that a cleanup would remove, and prints the result.
func (c *cli) countKeys(ctx context.Context, ask api.NewCleanup) error {
	var made api.CleanupID
	if err := c.post(ctx, "/v1/cleanups", ask, &made); err != nil {
		return err
	}
	for {
		var x api.Cleanup
		if err := c.call(ctx, http.MethodGet, "/v1/cleanups/"+number(made.ID), nil, &x); err != nil {
			return err
		}
		if x.State == api.CleanupFailed {
			return fmt.Errorf("the keys could not be counted: cleanup %d has failed: %s", x.ID, x.Why)
		}
		if x.State != api.CleanupWaiting && x.State != api.CleanupRunning {
			return c.show(x, func(w io.Writer) {
				writeCleanup(w, x)
				fmt.Fprintln(w, "\nnothing was removed; the same command with --yes removes these keys")
			})
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(cleanupLookEvery):
		}
	}
}

func (c *cli) cleanupLs() *cobra.Command {
	return ls(c, listing{short: "List cleanups", path: "/v1/cleanups"},
		func(l *api.Cleanups) (*api.Page, *[]api.Cleanup) { return &l.Page, &l.Cleanups },
		func(w io.Writer, cleanups []api.Cleanup) { cleanupTable(cleanups).write(w) })
}

func cleanupTable(cleanups []api.Cleanup) *table {
	t := &table{head: []string{"CLEANUP", "TARGET", "PATTERNS", "OF", "STATE", "SCANNED", "MATCHED", "REMOVED", "AGE", "WHY"}}
	for _, x := range cleanups {
		of := "operator"
		if x.Service != "" {
			of = x.Service
		}
		t.add(number(x.ID), x.Target, strings.Join(x.Patterns, " "), of, cleanupState(x), number(x.Scanned), number(x.Matched), number(x.Removed), span(x.AgeMs), x.Why)
	}
	return t
}

func cleanupState(x api.Cleanup) string {
	state := x.State
	if x.DryRun {
		state = "dry run, " + state
	}
	if x.State == api.CleanupWaiting && x.DueInMs > 0 {
		state += " " + span(x.DueInMs)
	}
	return state
}

func (c *cli) cleanupShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show a cleanup, with some of its keys",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := numberedPath("/v1/cleanups/", args[0])
			if err != nil {
				return err
			}
			var x api.Cleanup
			if err := c.call(cmd.Context(), http.MethodGet, path, nil, &x); err != nil {
				return err
			}
			return c.show(x, func(w io.Writer) { writeCleanup(w, x) })
		},
	}
}

func writeCleanup(w io.Writer, x api.Cleanup) {
	cleanupTable([]api.Cleanup{x}).write(w)
	if x.Reason != "" {
		fmt.Fprintln(w, "\nreason:", plain(x.Reason))
	}
	if x.Spared > 0 {
		fmt.Fprintf(w, "\nspared: %s of caches that Quiesce keeps up to date, or with values that it has not written; "+
			"quiesce cache rm NAME --keys removes a cache\n", text.Count(x.Spared, "key"))
	}
	if len(x.Samples) > 0 {
		fmt.Fprintln(w, "\nsome of the keys:")
	}
	for _, key := range x.Samples {
		fmt.Fprintln(w, " ", plain(key))
	}
}

func (c *cli) cleanupCancel() *cobra.Command {
	return &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a cleanup; keys that it has removed stay removed",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := numberedPath("/v1/cleanups/", args[0])
			if err != nil {
				return err
			}
			if err := c.post(cmd.Context(), path+"/cancel", nil, nil); err != nil {
				return err
			}
			return c.done("cleanup %s is cancelled", args[0])
		},
	}
}

// numberedPath returns the path of an object whose id is a number.
func numberedPath(collection, id string) (string, error) {
	if n, err := strconv.ParseUint(id, 10, 64); err != nil || n == 0 || n > api.TokenMax {
		return "", usage("%q is not an id: it must be a number", id)
	}
	return collection + id, nil
}

func (c *cli) transactionCommand() *cobra.Command {
	return group("transaction", "List MySQL transactions that stay open for too long, and kill them",
		c.transactionLs(), c.transactionKill())
}

func (c *cli) transactionLs() *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List long transactions, and what will be done about each",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var found api.Transactions
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/transactions", nil, &found); err != nil {
				return err
			}
			return c.show(found, func(w io.Writer) { writeTransactions(w, found) })
		},
	}
}

func writeTransactions(w io.Writer, found api.Transactions) {
	if len(found.Transactions) == 0 {
		fmt.Fprintln(w, "no long transactions")
	} else {
		transactionTable(found.Transactions).write(w)
	}
	if len(found.Sources) > 0 {
		fmt.Fprintln(w)
		watchTable(found.Sources).write(w)
	}
}

func transactionTable(transactions []api.Transaction) *table {
	t := &table{head: []string{"TRANSACTION", "AGE", "STATE", "USER", "INSTANCE", "MODIFIED", "LOCKED", "STATEMENT", "VERDICT"}}
	for _, x := range transactions {
		state := x.State
		if x.Killed {
			state += ", killed"
		} else if x.Command == "Sleep" {
			state += ", idle"
		}
		instance := x.InstanceName
		if instance == "" {
			instance = x.Instance
		}
		t.add(x.ID, span(x.AgeMs), state, strings.Trim(x.User+"@"+x.Host, "@"), instance, number(x.RowsModified), number(x.RowsLocked), x.Statement, x.Verdict)
	}
	return t
}

func watchTable(sources []api.TransactionSource) *table {
	t := &table{head: []string{"SOURCE", "POLICY", "THRESHOLD", "READ", "KILLED", "REMARKS"}}
	for _, s := range sources {
		var remarks []string
		if !s.Reachable {
			remarks = append(remarks, "cannot be reached")
		}
		if len(s.Missing) > 0 {
			remarks = append(remarks, "the account lacks "+strings.Join(s.Missing, ", "))
		}
		if s.Detail != "" {
			remarks = append(remarks, s.Detail)
		}
		read := ""
		if s.SeenAgeMs > 0 {
			read = span(s.SeenAgeMs) + " ago"
		}
		t.add(s.Source, s.Policy, span(s.ThresholdMs), read, number(s.Killed), strings.Join(remarks, "; "))
	}
	return t
}

func (c *cli) transactionKill() *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "kill ID --reason TEXT",
		Short: "Kill a transaction",
		Long: `Close the connection of a transaction. MySQL then rolls it back, which can take as long as the transaction has
run. "quiesce transaction ls" shows it until it is over.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reason == "" {
				return usage("kill needs a --reason, for the audit log")
			}
			var verdict api.KillVerdict
			if err := c.post(cmd.Context(), "/v1/transactions/"+url.PathEscape(args[0])+"/kill", api.KillTransaction{Reason: reason}, &verdict); err != nil {
				return err
			}
			if !verdict.Killed {
				return errors.New("the transaction was not killed: " + verdict.Detail)
			}
			return c.show(verdict, func(w io.Writer) { fmt.Fprintln(w, plain(strings.TrimSuffix("killed: "+verdict.Detail, ": "))) })
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record in the audit log")
	return cmd
}
