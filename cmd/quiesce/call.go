package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

// pagesMax limits --all to a million rows.
const pagesMax = 1_000

// call sends one request, which the client may retry.
func (c *cli) call(ctx context.Context, method, path string, body, answer any) error {
	cl, done, err := c.clientFor(path)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, 2*c.timeout) // the client gives up first, with a better reason
	defer cancel()
	err = cl.Call(ctx, method, path, body, answer)
	if err == nil && changes(method, path) {
		c.changed.Store(true)
	}
	return err
}

// sharedClient is the client that all calls of one run share, so that only the first of them waits for a dead node.
type sharedClient struct {
	mu     sync.Mutex
	client *client.Client // nil before the first call
}

func (s *sharedClient) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client != nil {
		s.client.Close()
	}
}

// clientFor returns the client for a request. The caller must call done afterwards. A stale read gets a new client,
// because it is meant for the node that the user has named, and the shared client follows the leader.
func (c *cli) clientFor(path string) (cl *client.Client, done func(), err error) {
	if c.shared == nil || strings.Contains(path, "consistency="+api.Stale) {
		cl, err = c.client()
		return cl, cl.Close, err
	}
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	if c.shared.client == nil {
		c.shared.client, err = c.client()
	}
	return c.shared.client, func() {}, err
}

func (c *cli) post(ctx context.Context, path string, body, answer any) error {
	return c.call(ctx, http.MethodPost, path, body, answer)
}

// listing describes a command that lists a collection of the API.
type listing struct {
	use, short string // "" means ls
	path       string
	args       cobra.PositionalArgs           // nil: none
	query      func(args []string) url.Values // nil: none
}

// ls returns the command. parts returns the page and the items of an answer of type A; write prints them as a table.
func ls[A, I any](c *cli, l listing, parts func(*A) (*api.Page, *[]I), write func(io.Writer, []I)) *cobra.Command {
	var all bool
	if l.args == nil {
		l.args = cobra.NoArgs
	}
	cmd := &cobra.Command{
		Use:   cmp.Or(l.use, "ls"),
		Short: l.short,
		Args:  takes(l.args),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{}
			if l.query != nil {
				query = l.query(args)
			}
			list, more, err := collect(cmd.Context(), c, l.path, query, all, parts)
			if err != nil {
				return err
			}
			defer c.hint(more)
			_, items := parts(&list)
			return c.show(list, func(w io.Writer) { write(w, *items) })
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all, not only the first page")
	return cmd
}

// collect reads one page of a collection, or all pages, as one answer. It reports whether there are more.
func collect[A, I any](ctx context.Context, c *cli, path string, query url.Values, all bool, parts func(*A) (*api.Page, *[]I)) (list A, more bool, err error) {
	if all {
		query.Set("limit", fmt.Sprint(api.PageMax))
	}
	page, items := parts(&list)
	*items = []I{} // so that JSON has an empty list and not null
	for range pagesMax {
		var next A
		if err := c.call(ctx, http.MethodGet, withQuery(path, query), nil, &next); err != nil {
			return list, false, err
		}
		nextPage, nextItems := parts(&next)
		*page, *items = *nextPage, append(*items, *nextItems...)
		if page.Cursor == "" || !all {
			return list, page.Cursor != "", nil
		}
		query.Set("cursor", page.Cursor)
	}
	return list, true, nil
}

// filter returns a query of names and values, without empty values.
func filter(namesAndValues ...string) url.Values {
	query := url.Values{}
	for pair := range slices.Chunk(namesAndValues, 2) {
		if pair[1] != "" {
			query.Set(pair[0], pair[1])
		}
	}
	return query
}

func withQuery(path string, query url.Values) string {
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

// hint prints that the list has more pages. In JSON and YAML, the cursor shows that.
func (c *cli) hint(more bool) {
	if more {
		c.say("there are more; --all shows them")
	}
}

// askEvery is the time between two requests while something is followed. The requests do not wait for changes, because
// some values, such as the remaining time, change without a change of the object.
const askEvery = 500 * time.Millisecond

// errUnfollowed means that ctx ended before the followed operation did.
var errUnfollowed = errors.New("no longer followed")

// follow reads a path repeatedly until see returns true, or returns errUnfollowed when ctx ends. If the cluster stops
// answering after its first answer, follow keeps trying and reports that with say, because nodes and leaders may change
// meanwhile.
func follow[T any](ctx context.Context, c *cli, path string, say func(string), see func(T) (enough bool, err error)) error {
	cl, err := c.client()
	if err != nil {
		return err
	}
	defer cl.Close()
	seen, lost := false, false
	for {
		next := time.Now().Add(askEvery)
		var now T
		err := cl.Call(ctx, http.MethodGet, path, nil, &now)
		switch {
		case ctx.Err() != nil:
			return errUnfollowed
		case err == nil:
			if lost {
				say("the cluster answers again")
			}
			seen, lost = true, false
			if enough, err := see(now); enough || err != nil {
				return err
			}
		case !seen || !silent(err):
			return err
		case !lost:
			lost = true
			say("the cluster does not answer, retrying; the operation continues")
		}
		if pauseUntil(ctx, next) != nil {
			return errUnfollowed
		}
	}
}

// silent reports whether an error means that the cluster did not answer.
func silent(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
}

func pauseUntil(ctx context.Context, t time.Time) error {
	timer := time.NewTimer(time.Until(t))
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}

// say prints a message on standard error. With JSON and YAML output it prints nothing.
func (c *cli) say(text string) {
	if c.format == formatTable {
		fmt.Fprintln(c.err, "quiesce: "+plain(text))
	}
}

// showLine prints one state of a followed operation: a line of JSON, a document of YAML, or a line for people.
func (c *cli) showLine(answer any, line string) error {
	switch c.format {
	case formatJSON:
		return json.NewEncoder(c.out).Encode(answer)
	case formatYAML:
		if _, err := fmt.Fprintln(c.out, "---"); err != nil {
			return err
		}
		return c.show(answer, nil)
	}
	_, err := fmt.Fprintln(c.out, plain(line))
	return err
}
