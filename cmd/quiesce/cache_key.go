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
	"github.com/quiescehq/quiesce/internal/explain"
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
	for part := range strings.SplitSeq(key, ",") {
		text, err := json.Marshal(part)
		if err != nil {
			panic(err) // cannot fail for a text
		}
		parts = append(parts, text)
	}
	return parts
}

// keyOf is keyParts for a key of a mapping. If the mapping has only one key column, a comma is part of its value.
func (c *cli) keyOf(ctx context.Context, name, key string) ([]json.RawMessage, error) {
	parts := keyParts(key)
	if len(parts) == 1 || strings.HasPrefix(key, "[") {
		return parts, nil
	}
	var m api.Mapping
	if err := c.call(ctx, http.MethodGet, "/v1/mappings/"+url.PathEscape(name), nil, &m); err != nil {
		return nil, err
	}
	var spec struct {
		PrimaryKey []string `json:"primary_key"`
		KeyColumns []string `json:"key_columns"`
	}
	if err := json.Unmarshal(m.Spec, &spec); err != nil {
		return nil, fmt.Errorf("mapping %s: %w", name, err)
	}
	if len(spec.KeyColumns) > 1 || len(spec.KeyColumns) == 0 && len(spec.PrimaryKey) > 1 {
		return parts, nil
	}
	whole, err := json.Marshal(key)
	return []json.RawMessage{whole}, err
}

func (c *cli) keyCheck() *cobra.Command {
	var fix bool
	cmd := &cobra.Command{
		Use:   "check MAPPING KEY",
		Short: "Compare a row with its cache keys",
		Long: `Compare a row with its cache keys. Shows the row in MySQL, the value that each key should have, the value that
it has, and a pending event.

KEY has the values of the mapping's key columns, separated by commas, or as a JSON array. The exit code is 1 if
a key differs.`,
		Args: takes(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := c.keyOf(cmd.Context(), args[0], args[1])
			if err != nil {
				return err
			}
			var got api.KeyCheck
			if err := c.post(cmd.Context(), "/v1/keys/check", api.CheckKey{Mapping: args[0], PK: key, Fix: fix}, &got); err != nil {
				return err
			}
			if err := c.show(got, func(w io.Writer) { writeKeyCheck(w, got) }); err != nil {
				return err
			}
			if slices.ContainsFunc(got.Keys, api.CachedKey.Differs) {
				return &exitError{code: exitRefused}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&fix, "fix", false, "deliver the row again if a key differs")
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
		fmt.Fprintf(w, "key      %s: %s\n", plain(k.Key), words(k.Verdict))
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
	if got.Fixed != nil {
		fmt.Fprintf(w, "\ndelivery enqueued, token %d\n", got.Fixed.Token)
	}
}

func ttlText(ms int64) string {
	if ms < 0 {
		return "no expiry"
	}
	return "expires in " + span(uint64(ms))
}

func (c *cli) keyTimeline() *cobra.Command {
	return &cobra.Command{
		Use:   "timeline MAPPING KEY",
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
