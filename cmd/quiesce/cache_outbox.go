package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) outboxCommand() *cobra.Command {
	return group("outbox", "Inspect the queue of changes on their way from MySQL to Redis", c.outboxStats(), c.outboxLs(),
		c.outboxPrepared(), c.outboxPause(), c.outboxResume(), c.outboxDead())
}

func (c *cli) outboxStats() *cobra.Command {
	return &cobra.Command{
		Use:   "stats",
		Short: "Show how many events wait, for how long, and why",
		Args:  takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var stats api.OutboxStats
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/outbox/stats", nil, &stats); err != nil {
				return err
			}
			return c.show(stats, func(w io.Writer) { writeStats(w, stats) })
		},
	}
}

func writeStats(w io.Writer, s api.OutboxStats) {
	fmt.Fprintf(w, "%d pending, %d prepared, %d dead; the oldest waits %s\n", s.Pending, s.Prepared, s.Dead, orDash(span(s.LagMs)))
	if s.FanOuts > 0 {
		fmt.Fprintln(w, fanOutText(s.FanOuts))
	}
	for _, p := range s.Pauses {
		fmt.Fprintf(w, "paused for %s: %s%s\n", span(p.SinceMs), scopeName(p.OutboxScope), because(p.Reason))
	}
	if len(s.Mappings) > 0 {
		fmt.Fprintln(w)
		t := &table{head: []string{"CACHE", "PENDING", "LAG", "DEAD", "DELIVERED", "SUPERSEDED", "FAILED", "STATE", "REMARKS"}}
		for _, m := range s.Mappings {
			t.add(m.Mapping, fmt.Sprint(m.Pending), span(m.LagMs), deadText(m), number(m.Delivered), number(m.Superseded), number(m.Failed), cacheText(m.Cache), mappingRemarks(m))
		}
		t.write(w)
	}
	if len(s.Breakers) > 0 {
		fmt.Fprintln(w)
		t := &table{head: []string{"BREAKER", "STATE"}}
		for _, b := range s.Breakers {
			t.add(b.Name, words(b.State))
		}
		t.write(w)
	}
	if len(s.Relays) > 0 {
		fmt.Fprintln(w)
		t := &table{head: []string{"RELAY OF", "STATE", "RELAYED", "REFUSED", "OLDEST ROW", "DETAIL"}}
		for _, r := range s.Relays {
			t.add(r.Source, r.State, number(r.Relayed), number(r.Refused), span(r.OldestMs), r.Detail)
		}
		t.write(w)
	}
	writeCaptures(w, s.Captures)
}

func writeCaptures(w io.Writer, captures []api.Capture) {
	if len(captures) == 0 {
		return
	}
	fmt.Fprintln(w)
	t := &table{head: []string{"BINARY LOG OF", "STATE", "KEYS", "LAG", "UNREAD BYTES"}}
	for _, c := range captures {
		t.add(c.Source, c.State, number(c.Keys), span(c.LagMs), number(c.LagBytes))
	}
	t.write(w)
	for _, c := range captures {
		if c.Fault != "" {
			fmt.Fprintf(w, "\n%s: %s\n", c.Source, plain(c.Fault))
		}
		if c.Next != "" {
			fmt.Fprintf(w, "    %s\n", plain(c.Next))
		}
	}
}

// cacheText returns the state of a cache, with the reason if it is not in step.
func cacheText(c *api.Cache) string {
	switch {
	case c == nil:
		return ""
	case c.Reason == "":
		return words(c.State)
	}
	return fmt.Sprintf("%s (%s)", words(c.State), words(c.Reason))
}

func deadText(m api.MappingOutbox) string {
	if m.Dead == 0 {
		return "0"
	}
	var parts []string
	for class, n := range m.DeadBy {
		parts = append(parts, fmt.Sprintf("%s %d", class, n))
	}
	slices.Sort(parts)
	return fmt.Sprintf("%d (%s)", m.Dead, strings.Join(parts, ", "))
}

func fanOutText(parents int) string {
	return "the children of " + text.Count(uint64(parents), "changed parent row") + " are not all updated yet"
}

func mappingRemarks(m api.MappingOutbox) string {
	var remarks []string
	if m.FanOuts > 0 {
		remarks = append(remarks, fanOutText(m.FanOuts))
	}
	if m.Blocked != "" {
		remarks = append(remarks, "held up: "+m.Blocked)
	}
	if m.NeedsReconciliation != nil {
		need := fmt.Sprintf("needs reconciliation for %s: %s", span(m.NeedsReconciliation.SinceMs), m.NeedsReconciliation.Cause)
		switch {
		case m.NeedsReconciliation.Behind != 0:
			need += fmt.Sprintf("; reconciliation %d must end first", m.NeedsReconciliation.Behind)
		case m.NeedsReconciliation.AwaitsApproval:
			need += fmt.Sprintf("; reconciliation %d awaits approval", m.NeedsReconciliation.Reconciliation)
		case m.NeedsReconciliation.Reconciliation != 0:
			need += fmt.Sprintf("; reconciliation %d is under way", m.NeedsReconciliation.Reconciliation)
		}
		remarks = append(remarks, need)
	}
	return strings.Join(remarks, "; ")
}

func scopeName(s api.OutboxScope) string {
	switch {
	case s.All:
		return "the whole outbox"
	case s.Mapping != "":
		return "cache " + s.Mapping
	case s.Target != "":
		return "target " + s.Target
	}
	return "change capture from source " + s.Source
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return ", because " + plain(reason)
}

func (c *cli) outboxLs() *cobra.Command {
	var mapping string
	cmd := ls(c, listing{use: "ls [--mapping NAME]", short: "List pending events", path: "/v1/outbox/events", query: func([]string) url.Values { return filter("mapping", mapping) }},
		func(l *api.Events) (*api.Page, *[]api.Event) { return &l.Page, &l.Events },
		func(w io.Writer, events []api.Event) { eventTable(events).write(w) })
	cmd.Flags().StringVar(&mapping, "mapping", "", "show only the entries of this cache")
	return cmd
}

func eventTable(events []api.Event) *table {
	t := &table{head: []string{"CACHE", "KEY", "STATE", "AGE", "TRIES", "NEXT IN", "LAST FAILURE"}}
	for _, e := range events {
		state := e.State
		if e.Blocked != "" {
			state += ", " + e.Blocked
		}
		tries, next := retriesOf(e)
		t.add(e.Mapping, keyText(e.PK), state, span(e.AgeMs), tries, next, failureText(e.Failure, e.Detail))
	}
	return t
}

var blockedUntil = map[string]string{
	api.BlockedTargetDown:   "when Redis answers",
	api.BlockedSourceDown:   "when MySQL answers",
	api.BlockedSourceLocked: "when the table is unlocked",
	api.BlockedPaused:       "when resumed",
}

// retriesOf returns an event's attempts and the time of the next one. While a server is down, the leader retries that server, and
// counts no attempt against the event.
func retriesOf(e api.Event) (tries, next string) {
	if e.Attempts > 0 || e.Blocked == "" {
		tries = fmt.Sprint(e.Attempts)
	}
	if e.Blocked == "" || e.NextInMs > 0 {
		return tries, span(e.NextInMs)
	}
	return tries, cmp.Or(blockedUntil[e.Blocked], "when that is corrected")
}

func failureText(class, detail string) string {
	if detail == "" {
		return class
	}
	return class + ": " + detail
}

// keyText returns a key as commands accept and print it: its parts, separated by commas.
// The event for the keys of a whole table has no values.
func keyText(pk []string) string {
	return strings.ReplaceAll(strings.Join(pk, ","), mapping.NoValue, "(none)")
}

func (c *cli) outboxPrepared() *cobra.Command {
	return ls(c, listing{use: "prepared", short: "List events whose transaction is still open", path: "/v1/outbox/prepared"},
		func(l *api.PreparedList) (*api.Page, *[]api.PreparedEvents) { return &l.Page, &l.Prepared },
		func(w io.Writer, prepared []api.PreparedEvents) {
			t := &table{head: []string{"PREPARED", "SOURCE", "EVENTS", "AGE", "NEXT CHECK IN", "CHECKS",
				"INSTANCE"}}
			for _, p := range prepared {
				t.add(p.ID, p.Source, fmt.Sprint(p.Events), span(p.AgeMs), span(p.ProbeIn), fmt.Sprint(p.Probes), p.Instance)
			}
			t.write(w)
		})
}

func (c *cli) outboxDead() *cobra.Command {
	return group("dead", "List, replay or discard dead letters (failed events that are no longer retried)", c.deadLs(),
		c.deadReplay(), c.deadDiscard())
}

func (c *cli) deadLs() *cobra.Command {
	var mapping string
	cmd := ls(c, listing{use: "ls [--mapping NAME]", short: "List dead letters", path: "/v1/outbox/dead", query: func([]string) url.Values { return filter("mapping", mapping) }},
		func(l *api.DeadLetters) (*api.Page, *[]api.DeadLetter) { return &l.Page, &l.Dead },
		func(w io.Writer, dead []api.DeadLetter) {
			t := &table{head: []string{"CACHE", "KEY", "DEAD FOR", "TRIES", "FAILURE"}}
			for _, d := range dead {
				t.add(d.Mapping, keyText(d.PK), span(d.AgeMs), fmt.Sprint(d.Attempts), failureText(d.Failure, d.Detail))
			}
			t.write(w)
		})
	cmd.Flags().StringVar(&mapping, "mapping", "", "show only the entries of this cache")
	return cmd
}

func (c *cli) deadReplay() *cobra.Command {
	cmd, ask := c.deadAct("replay", "Deliver dead letters again", "replayed")
	cmd.Flags().Uint64Var(&ask.Rate, "rate", 0, "events per second; 0 means all at once")
	return cmd
}

func (c *cli) deadDiscard() *cobra.Command {
	cmd, _ := c.deadAct("discard", "Delete dead letters; their cache keys stay removed", "discarded")
	return cmd
}

// deadAct returns the command replay or discard. Both select dead letters with the same flags.
func (c *cli) deadAct(verb, short, done string) (*cobra.Command, *api.ReplayDead) {
	var ask api.ReplayDead
	var key string
	cmd := &cobra.Command{
		Use:   verb + " --mapping NAME [--key KEY] | --failure CLASS | --all",
		Short: short,
		Example: `  quiesce outbox dead ` + verb + ` --failure wrong_type --dry-run
  quiesce outbox dead ` + verb + ` --mapping orders --key 42`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if key != "" {
				ask.Filter.PK = keyParts(key)
			}
			var got api.Replayed
			if err := c.post(cmd.Context(), "/v1/outbox/dead/"+verb, ask, &got); err != nil {
				return err
			}
			return c.show(got, func(w io.Writer) {
				if ask.DryRun {
					fmt.Fprintf(w, "%s would be %s\n", text.Count(uint64(got.Matched), "dead letter"), done)
				} else {
					fmt.Fprintf(w, "%d of %s %s\n", got.Changed, text.Count(uint64(got.Matched), "dead letter"), done)
				}
				if got.Sample != nil {
					fmt.Fprintf(w, "one of them: %s %s, %s\n", got.Sample.Mapping, plain(keyText(got.Sample.PK)), plain(failureText(got.Sample.Failure, got.Sample.Detail)))
				}
			})
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&ask.Filter.All, "all", false, "select all dead letters")
	flags.StringVar(&ask.Filter.Mapping, "mapping", "", "select the dead letters of this cache")
	flags.StringVar(&ask.Filter.Failure, "failure", "", "select only dead letters with this class of failure")
	flags.StringVar(&key, "key", "", "select only the dead letter of this row; needs --mapping")
	flags.BoolVar(&ask.DryRun, "dry-run", false, "only count them")
	return cmd, &ask
}
