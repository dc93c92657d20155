package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) reconcileDifferences() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "differences ID",
		Short: "Show the differences that a reconciliation found, with both values",
		Long: `Show up to 100 differences that a reconciliation found, with both values. The command changes nothing.

Before you approve a deletion, pass --all. It scans Redis, and lists every key that has no row now, the unusual ones first.`,
		Example: `  quiesce reconciliation differences 649
  quiesce reconciliation differences 649 --all`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := c.reportOf(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if all {
				return c.showOrphans(cmd.Context(), report.Reconciliation)
			}
			c.readAnew(cmd.Context(), report)
			return c.show(report.Differences, func(w io.Writer) {
				writeFound(w, report, len(report.Differences))
				writeChoices(w, report.Reconciliation)
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every key without a row, with its kind of content and its expiry")
	return cmd
}

// readAnew gives the present values to the differences whose own ones the leader has forgotten. It stops at the first failure, because
// the keys and their classes are worth showing without values.
func (c *cli) readAnew(ctx context.Context, report reconciliationReport) {
	for i, d := range report.Differences {
		if !d.Forgotten {
			continue
		}
		asked := api.CheckKey{Mapping: report.Reconciliation.Mapping}
		for _, part := range d.PK {
			encoded, _ := json.Marshal(part) // it is a text
			asked.PK = append(asked.PK, encoded)
		}

		var now api.KeyCheck
		if err := c.post(ctx, "/v1/keys/check", asked, &now); err != nil {
			c.say("cannot read the present values: " + err.Error())
			return
		}
		if at := slices.IndexFunc(now.Keys, func(k api.CachedKey) bool { return k.Key == d.Key }); at >= 0 {
			report.Differences[i].Expected, report.Differences[i].Actual = now.Keys[at].Want, now.Keys[at].Have
		}
	}
}

func (c *cli) showOrphans(ctx context.Context, p api.Reconciliation) error {
	found, err := c.scanOrphans(ctx, p.ID)
	if err != nil {
		return err
	}

	countsByKind := orphan.Census{}
	kindOf := func(x api.Orphan) orphan.Kind { return orphan.Kind{Content: x.Content, Expires: x.TTLMs > 0} }
	for _, x := range found {
		countsByKind[kindOf(x)]++
	}
	kinds := countsByKind.Kinds()
	slices.SortFunc(found, func(a, b api.Orphan) int {
		return cmp.Or(slices.Index(kinds, kindOf(a))-slices.Index(kinds, kindOf(b)), cmp.Compare(a.Key, b.Key))
	})

	return c.show(found, func(w io.Writer) {
		// A table would cut long keys off.
		const row = "%-8s %-11s %s\n"
		fmt.Fprintf(w, row, "CONTENT", "EXPIRES IN", "KEY")
		for _, x := range found {
			expiry := "never"
			if x.TTLMs > 0 {
				expiry = span(x.TTLMs)
			}
			fmt.Fprintf(w, row, plain(x.Content), expiry, plain(x.Key))
		}

		expiring, permanent := countsByKind.Count()
		fmt.Fprintf(w, "\n%s without a row: %d without an expiry, %d with one\n", text.Count(expiring+permanent, "key"), permanent, expiring)
		if atStake := slices.DeleteFunc(slices.Clone(found), func(x api.Orphan) bool { return x.Spared }); len(atStake) < len(found) {
			fmt.Fprintf(w, "The next approval deletes only %d of them. With -o json, the others are marked as spared.\n", len(atStake))
		}
		writeChoices(w, p)
	})
}

// scanOrphans returns each key without a row once.
func (c *cli) scanOrphans(ctx context.Context, id uint64) ([]api.Orphan, error) {
	found := map[string]api.Orphan{}
	reported := time.Now()
	for cursor := ""; ; {
		var page api.Orphans
		path := fmt.Sprintf("/v1/reconciliations/%d/orphans?cursor=%s", id, url.QueryEscape(cursor))
		if err := c.call(ctx, http.MethodGet, path, nil, &page); err != nil {
			return nil, err
		}
		for _, x := range page.Keys {
			found[x.Key] = x
		}

		if cursor = page.Cursor; cursor == "" {
			return slices.AppendSeq([]api.Orphan{}, maps.Values(found)), nil
		}
		if time.Since(reported) > progressAfter {
			reported = time.Now()
			c.say("scanning Redis; " + text.Count(uint64(len(found)), "key") + " without a row so far")
		}
	}
}

// writeChoices prints the answers that a person can give, if a reconciliation awaits approval.
func writeChoices(w io.Writer, p api.Reconciliation) {
	switch {
	case p.ApprovalFor == api.ApproveOrphans:
		fmt.Fprintf(w, "\nTo delete these keys, which cannot be undone: quiesce reconciliation approve %d\n", p.ID)
		if explain.MayKeepOrphans(p) {
			fmt.Fprintf(w, "To keep them all this time: quiesce reconciliation keep %d\n", p.ID)
		}
		fmt.Fprintf(w, "To protect some for good: quiesce cache add %s --keep PATTERN\n", plain(p.Mapping))
	case p.State == api.ReconciliationAwaitingApproval:
		fmt.Fprintf(w, "\nTo repair more keys like these: quiesce reconciliation approve %d\n", p.ID)
	}
}
