package main

import (
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
)

func (c *cli) sessionCommand() *cobra.Command {
	return group("session", "List and close sessions (the leases of lock holders and instances)",
		c.sessionLs(), c.sessionShow(), c.sessionClose())
}

func (c *cli) sessionLs() *cobra.Command {
	return ls(c, listing{short: "List the open sessions", path: "/v1/sessions"},
		func(l *api.Sessions) (*api.Page, *[]api.Session) { return &l.Page, &l.Sessions },
		func(w io.Writer, sessions []api.Session) { sessionTable(sessions).write(w) })
}

func sessionTable(sessions []api.Session) *table {
	t := &table{head: []string{"NAME", "TTL", "LEASE", "LOCKS", "WAITS", "SESSION"}}
	for _, s := range sessions {
		t.add(s.Name, span(s.TTLMs), spanIf(s.RemainingMs), number(s.Locks), number(s.Waits), s.ID)
	}
	return t
}

func (c *cli) sessionShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show one session",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var s api.Session
			if err := c.call(cmd.Context(), http.MethodGet, sessionPath(args[0]), nil, &s); err != nil {
				return err
			}
			return c.show(s, func(w io.Writer) { sessionTable([]api.Session{s}).write(w) })
		},
	}
}

func (c *cli) sessionClose() *cobra.Command {
	return &cobra.Command{
		Use:   "close ID",
		Short: "Close a session; this releases its locks and cancels its waits",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.call(cmd.Context(), http.MethodDelete, sessionPath(args[0]), nil, nil); err != nil {
				return err
			}
			return c.done("session %s is closed", args[0])
		},
	}
}

func sessionPath(id string) string { return "/v1/sessions/" + url.PathEscape(id) }

// done prints that a change was made. With JSON and YAML output, only the exit code shows it.
func (c *cli) done(format string, args ...any) error {
	if c.format == formatTable {
		fmt.Fprintln(c.out, plain(fmt.Sprintf(format, args...)))
	}
	return nil
}
