package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (c *cli) keyCommand() *cobra.Command {
	return group("key", "Check one row and its cache keys", c.keyCheck(), c.keyTimeline())
}

// keyParts parses a key from the command line: parts separated by commas, or a JSON array if a part contains a comma.
func keyParts(key string) []json.RawMessage {
	var parts []json.RawMessage
	if strings.HasPrefix(key, "[") && json.Unmarshal([]byte(key), &parts) == nil {
		return parts
	}
	return jsonTexts(strings.Split(key, ","))
}

func jsonTexts(texts []string) (parts []json.RawMessage) {
	for _, part := range texts {
		text, err := json.Marshal(part)
		if err != nil {
			panic(err) // cannot fail for a text
		}
		parts = append(parts, text)
	}
	return parts
}

// keyOf is keyParts for a key of a mapping, which may also be a Redis key. If the mapping has only one key column, a comma is
// part of its value.
func (c *cli) keyOf(ctx context.Context, name, key string) ([]json.RawMessage, error) {
	parts := keyParts(key)
	if strings.Trim(key, "0123456789") == "" || strings.HasPrefix(key, "[") {
		return parts, nil
	}
	spec, err := c.declaredSpec(ctx, name)
	if err != nil || spec == nil {
		return parts, nil // the request itself reports what is wrong
	}
	if len(spec.KeyColumns) == 1 || len(spec.KeyColumns) == 0 && len(spec.PrimaryKey) == 1 {
		parts = jsonTexts([]string{key})
	}
	tuple, isKey := c.parseRedisKey(ctx, *spec, key)
	if !isKey {
		return parts, nil
	}
	var asValues api.KeyCheck // a text in the table may look like a Redis key
	if c.post(ctx, "/v1/keys/check", api.CheckKey{Mapping: name, PK: parts}, &asValues) == nil && asValues.Row != nil {
		return parts, nil
	}
	return jsonTexts(tuple), nil
}

// parseRedisKey returns the values of which a mapping makes a Redis key.
func (c *cli) parseRedisKey(ctx context.Context, spec mapping.Spec, key string) (tuple []string, ok bool) {
	var table api.Table
	path := withQuery("/v1/sources/"+url.PathEscape(spec.Source)+"/table", url.Values{"name": {spec.TableName().String()}})
	if c.call(ctx, http.MethodGet, path, nil, &table) != nil {
		return nil, false
	}
	rule, err := cacheplan.Keys(spec, table)
	if err != nil {
		return nil, false
	}
	return rule.Parse(key)
}

func (c *cli) keyCheck() *cobra.Command {
	var fix, approve bool
	cmd := &cobra.Command{
		Use:   "check CACHE KEY",
		Short: "Compare a row with its cache keys",
		Long: `Compare a row with its cache keys. The command shows the row in MySQL, the expected and the actual value of each
key, and any change that has not been delivered yet.

KEY is a Redis key, or the values of the mapping's key columns, separated by commas or as a JSON array. The exit
code is 1 if a key differs.`,
		Example: "  quiesce key check orders orders:42\n  quiesce key check orders 42 --fix",
		Args:    takes(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if approve && !fix {
				return usage("--approve needs --fix")
			}
			key, err := c.keyOf(cmd.Context(), args[0], args[1])
			if err != nil {
				return err
			}
			var got api.KeyCheck
			if err := c.post(cmd.Context(), "/v1/keys/check", api.CheckKey{Mapping: args[0], PK: key, Fix: fix, Approve: approve}, &got); err != nil {
				return err
			}
			if err := c.show(got, func(w io.Writer) { writeKeyCheck(w, got) }); err != nil {
				return err
			}
			if !slices.ContainsFunc(got.Keys, api.CachedKey.Differs) {
				return nil
			}
			if fix && got.Fixed == nil {
				c.say("nothing was changed, because a key without a row may hold data that exists only in Redis; to delete these keys, add --approve")
			}
			return &exitError{code: exitRefused}
		},
	}
	cmd.Flags().BoolVar(&fix, "fix", false, "deliver the row again if a key differs")
	cmd.Flags().BoolVar(&approve, "approve", false, "with --fix: delete the keys if there is no such row, even if the cache does not own them")
	return cmd
}

func writeKeyCheck(w io.Writer, got api.KeyCheck) {
	if got.Row == nil {
		fmt.Fprintln(w, "row      none")
	} else {
		fmt.Fprintf(w, "row      %s\n", plain(keyText(got.Row.PK)))
		columns := make([]string, 0, len(got.Row.Values))
		for name := range got.Row.Values {
			columns = append(columns, name)
		}
		slices.Sort(columns)
		for _, name := range columns {
			value := "NULL"
			if v := got.Row.Values[name]; v != nil {
				value = *v
			}
			fmt.Fprintf(w, "         %s = %s\n", plain(name), plain(value))
		}
	}
	for _, k := range got.Keys {
		fmt.Fprintf(w, "key      %s: %s\n", plain(k.Key), verdictText(k.Verdict))
		fmt.Fprintf(w, "  want   %s\n  have   %s\n", orDash(plain(k.Want)), orDash(plain(k.Have)))
		fmt.Fprintf(w, "  type   %s, %s\n", k.Type, ttlText(k.TTLMs))
		if k.Guard != nil {
			fmt.Fprintf(w, "  guard  %s: token %d, %s\n", plain(k.Guard.Key), k.Guard.Token, ttlText(k.Guard.TTLMs))
		}
	}
	if got.Pending != nil {
		fmt.Fprintln(w)
		eventTable([]api.Event{*got.Pending}).write(w)
	}
	if got.Dead != nil {
		fmt.Fprintf(w, "\ndead for %s: %s\n", span(got.Dead.AgeMs), plain(failureText(got.Dead.Failure, got.Dead.Detail)))
	}
	if got.Note != "" {
		fmt.Fprintf(w, "\nnote: %s\n", plain(got.Note))
	}
	if got.Fixed != nil {
		fmt.Fprintf(w, "\ndelivery enqueued, token %d\n", got.Fixed.Token)
	}
}

func verdictText(verdict string) string {
	if verdict == api.VerdictNotCompared {
		return "cached, not compared"
	}
	return words(verdict)
}

func ttlText(ms int64) string {
	if ms < 0 {
		return "no expiry"
	}
	return "expires in " + span(uint64(ms))
}

func (c *cli) keyTimeline() *cobra.Command {
	return &cobra.Command{
		Use:   "timeline CACHE KEY",
		Short: "Show the last deliveries of a row",
		Args:  takes(cobra.ExactArgs(2)),
		RunE:  func(cmd *cobra.Command, args []string) error { return c.showTimeline(cmd, args[0], args[1]) },
	}
}

func (c *cli) showTimeline(cmd *cobra.Command, mapping, key string) error {
	parts, err := c.keyOf(cmd.Context(), mapping, key)
	if err != nil {
		return err
	}
	pk, err := json.Marshal(parts)
	if err != nil {
		return usage("%q is not a key: %w", key, err)
	}
	var got api.KeyTimeline
	query := url.Values{"mapping": {mapping}, "pk": {string(pk)}}
	if err := c.call(cmd.Context(), http.MethodGet, withQuery("/v1/keys/timeline", query), nil, &got); err != nil {
		return err
	}
	return c.show(got, func(w io.Writer) {
		if cache := got.Cache; cache != nil {
			fmt.Fprintf(w, "changes arrive by way %s\n", plain(cache.Way))
			if cache.State != api.CacheInStep {
				writeWhy(w, explain.Cache(*cache, nil), "")
			}
		}
		if len(got.Entries) == 0 {
			fmt.Fprintf(w, "no deliveries of this row in the last %s\n", orDash(span(got.SinceMs)))
			return
		}
		t := &table{head: []string{"AGE", "WHAT", "TOKEN", "DETAIL"}}
		for _, e := range got.Entries {
			t.add(span(e.AgeMs), e.What, number(e.Token), e.Detail)
		}
		t.write(w)
	})
}
