package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) cacheStatus() *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use:     "status [CACHE]",
		Aliases: []string{"ls", "list"},
		Short:   "Show whether each cache is in sync with its table, and how fresh it is",
		Long: `Show whether each cache is in sync with its table. The state "in step" means that it is. For any other state, the
reason and the next step are printed below the table.

WAY is where the changes come from, such as the binary log. Every change that was reported there before CURRENT AS OF
has reached Redis. Spot checks continuously compare a few rows with their keys, and reach every row within the time
under ALL ROWS SEEN. A key that has no row can take longer to find; quiesce why cache/NAME says how long.

A cache that your application fills itself (cache-aside) also shows SETTLED AS OF. If a row last changed before that
time, no slow reader can still store an old version of it.`,
		Example: "  quiesce cache status\n  quiesce cache status orders --check",
		Args:    takes(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var all api.Caches
			path, into := "/v1/caches", any(&all)
			if len(args) == 1 {
				all.Caches = make([]api.Cache, 1)
				path, into = path+"/"+url.PathEscape(args[0]), &all.Caches[0]
			}
			if err := c.call(cmd.Context(), http.MethodGet, path, nil, into); err != nil {
				return err
			}

			err := c.show(into, func(w io.Writer) {
				c.writeExplained(cmd.Context(), w, all.Caches)
				writeKeysOfRemoved(w, all)
			})

			if err == nil && check && len(all.Caches) == 0 {
				return &exitError{exitNothing, errors.New("nothing was checked, because there is no cache that this token may read")}
			}
			if err == nil && check && slices.ContainsFunc(all.Caches, func(cache api.Cache) bool { return cache.State != api.CacheInStep }) {
				return &exitError{code: exitDivergent}
			}
			return err
		},
	}

	cmd.Flags().BoolVar(&check, "check", false, "exit with 65 if a cache is not in step, and with 66 if there is none")
	return cmd
}

func (c *cli) cacheShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show CACHE",
		Short: "Show the state of a cache, and its settings",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var got struct {
				Cache   api.Cache   `json:"cache"`
				Mapping api.Mapping `json:"mapping"`
			}
			if err := c.call(cmd.Context(), http.MethodGet, cachePath(args[0]), nil, &got.Cache); err != nil {
				return err
			}
			if err := c.call(cmd.Context(), http.MethodGet, mappingPath(args[0]), nil, &got.Mapping); err != nil {
				return err
			}

			return c.show(got, func(w io.Writer) {
				c.writeExplained(cmd.Context(), w, []api.Cache{got.Cache})
				writeRowsFrom(w, got.Cache)
				fmt.Fprintln(w)
				writeMapping(w, got.Mapping)
			})
		},
	}
}

func writeRowsFrom(w io.Writer, cache api.Cache) {
	switch cache.RowsFrom {
	case api.RowsFromBinlog:
		fmt.Fprintln(w, "\nChanged rows are taken from the binary log.")
	case api.RowsFromSelect:
		fmt.Fprintf(w, "\nChanged rows are read from MySQL, because %s.\n", plain(cache.WhyRead))
	}
}

// writeExplained writes the status of some caches. A cache can be current although it has dead letters, so each command names them.
func (c *cli) writeExplained(ctx context.Context, w io.Writer, caches []api.Cache) {
	for i := range caches {
		c.explainDead(ctx, &caches[i])
	}
	writeCaches(w, caches)
}

// explainDead adds a row and its failure to the status of a cache with dead letters, and the command that lists all of them.
func (c *cli) explainDead(ctx context.Context, cache *api.Cache) {
	if cache.Reason != api.CacheDeadLetters {
		return
	}
	var letters api.DeadLetters
	path := withQuery("/v1/outbox/dead", url.Values{"mapping": {cache.Name}, "limit": {"1"}})
	if c.call(ctx, http.MethodGet, path, nil, &letters) == nil && len(letters.Dead) > 0 { // the token may lack the right
		first := letters.Dead[0]
		cache.Why += ". Row " + keyText(first.PK) + ": " + cmp.Or(first.Detail, first.Failure)
	}
	cache.Next = "quiesce outbox dead ls --mapping " + cache.Name + " lists the rows; afterwards run " + cache.Next
}

// routineWait returns what a cache waits for if every wait passes through that state, and "" otherwise.
func routineWait(cache api.Cache) string {
	switch {
	case cache.State != api.CacheBehind:
		return ""
	case cache.Reason == api.CacheChangesUnread:
		return "for Quiesce to read the latest changes from MySQL"
	case cache.Reason == api.CacheTargetSilent && cache.Routine:
		return "for the next check of Redis"
	case cache.Reason == api.CacheSourceSilent && cache.Routine:
		return "for the next check of MySQL"
	}
	return ""
}

func writeCaches(w io.Writer, caches []api.Cache) {
	if len(caches) == 0 {
		fmt.Fprintln(w, "there are no caches yet, or none that this token may read; create one with quiesce cache add TABLE")
		return
	}

	t := table{head: []string{"CACHE", "WAY", "STATE", "CURRENT AS OF", "LAST COMPARED", "SPOT CHECKS, LAST HOUR", "ALL ROWS SEEN"}}
	showsSettledColumn := slices.ContainsFunc(caches, func(cache api.Cache) bool { return cache.SettledAgeMs != nil || cache.HeldBy != "" })
	const settledColumn = 4
	if showsSettledColumn {
		t.head = slices.Insert(t.head, settledColumn, "SETTLED AS OF")
	}

	for _, cache := range caches {
		checked, within := "-", "-"
		if x := cache.SpotChecks; x != nil && x.AgeMs != nil && !explain.Reassures(cache, x.Different) {
			checked = fmt.Sprintf("%s, %s different", text.Count(x.Rows, "row"), thousands(x.Different))
			if cache.State == api.CacheInStep {
				within = "within " + span(cmp.Or(x.TableEveryMs, x.AllRowsEveryMs))
			}
		}
		cells := []string{cache.Name, cache.Way, words(cache.State), agoText(cache.CurrentAgeMs), comparisonText(cache), checked, within}
		if showsSettledColumn {
			cells = slices.Insert(cells, settledColumn, agoText(cache.SettledAgeMs))
		}
		t.add(cells...)
	}
	t.write(w)

	// A list names each failing server once.
	isList := len(caches) > 1
	if isList {
		writeConcerns(w, explain.Incidents(caches))
	}

	for _, cache := range caches {
		if isList && cache.Incident != nil {
			continue
		}
		if cache.Why != "" {
			fmt.Fprintf(w, "\n%s: %s\n", cache.Name, plain(cache.Why))
		}
		if cache.HeldBy != "" && cache.Reason != api.CacheNotSettled {
			fmt.Fprintf(w, "\n%s: waits for %s\n", cache.Name, plain(cache.HeldBy))
		}
		if cache.Example != nil {
			fmt.Fprintf(w, "    for example, %s\n", plain(explain.WrongKey(*cache.Example)))
		}
		if cache.Next != "" {
			fmt.Fprintf(w, "    %s\n", plain(cache.Next))
		}
	}
	writeUnseen(w, caches)
}

func agoText(ageMs *uint64) string {
	if ageMs == nil {
		return "-"
	}
	return span(*ageMs) + " ago"
}

// writeUnseen prints each limit of the spot checks and each other note once, with the caches that it concerns.
func writeUnseen(w io.Writer, caches []api.Cache) {
	const anyRepair = "quiesce cache repair NAME"
	var notes []string
	concerned := map[string][]string{}
	for _, cache := range caches {
		unseen := strings.Replace(cache.Unseen, "quiesce cache repair "+cache.Name, anyRepair, 1)
		for _, note := range append(strings.Split(unseen, "; "), cache.Warning, cache.Note) {
			if concerned[note] == nil && note != "" {
				notes = append(notes, note)
			}
			concerned[note] = append(concerned[note], cache.Name)
		}
	}

	byCaches := map[string][]string{}
	for _, note := range notes {
		names := strings.Join(concerned[note], ", ")
		if len(concerned[note]) == 1 {
			note = strings.Replace(note, anyRepair, "quiesce cache repair "+names, 1)
		}
		byCaches[names] = append(byCaches[names], note)
	}

	for _, names := range slices.Sorted(maps.Keys(byCaches)) {
		fmt.Fprintf(w, "\nnote on %s: %s\n", names, plain(strings.Join(byCaches[names], "; ")))
	}
}

// writeKeysOfRemoved prints the former keys of removed caches. Those of the others are in their notes.
func writeKeysOfRemoved(w io.Writer, all api.Caches) {
	for _, former := range all.FormerKeys {
		if !slices.ContainsFunc(all.Caches, func(cache api.Cache) bool { return cache.Name == former.Cache }) {
			fmt.Fprintf(w, "\nnote on the removed cache %s: %s\n", former.Cache, plain(former.Note))
		}
	}
}

func comparisonText(cache api.Cache) string {
	c := cache.Compared
	if c == nil {
		return "-"
	}
	if c.ValuesUnread {
		return span(c.AgeMs) + " ago: " + explain.Unchecked(*c)
	}
	if explain.Reassures(cache, c.Different) {
		return span(c.AgeMs) + " ago"
	}
	cell := fmt.Sprintf("%s ago: %s, %s different", span(c.AgeMs), text.Count(c.Rows, "row"), thousands(c.Different))
	if c.Repaired && c.Different > 0 {
		cell += " and repaired"
	}
	if c.UncheckedKeys > 0 {
		cell += ", " + explain.Unchecked(*c)
	}
	spotChecksLook := cache.SpotChecks != nil && cache.Unseen == ""
	if !c.Orphans && !spotChecksLook {
		cell += "; orphans not looked for"
	}
	return cell
}

func (c *cli) cacheWait() *cobra.Command {
	var within time.Duration
	cmd := &cobra.Command{
		Use:     "wait [CACHE]",
		Short:   "Wait until Redis has every change that has been committed so far",
		Example: "  mysql shop < migration.sql && quiesce cache wait orders --within 10m\n  quiesce cache wait    # for all caches",
		Args:    takes(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if within <= 0 {
				return usage("--within must be longer than 0")
			}
			if len(args) == 0 {
				return c.awaitAllCaches(cmd.Context(), within)
			}

			cache, err := c.awaitCache(cmd.Context(), args[0], time.Now(), within)
			if err != nil {
				return err
			}
			return c.show(cache, func(w io.Writer) { c.writeExplained(cmd.Context(), w, []api.Cache{cache}) })
		},
	}

	cmd.Flags().DurationVar(&within, "within", time.Minute, "exit with 75 if the changes have not arrived by then")
	return cmd
}

// awaitAllCaches waits until all caches that the token may read are current as of now, and shows them. A cache of the way direct
// cannot be awaited, which is an error only after the others have been.
func (c *cli) awaitAllCaches(ctx context.Context, within time.Duration) error {
	began := time.Now()
	var all api.Caches
	if err := c.call(ctx, http.MethodGet, "/v1/caches", nil, &all); err != nil {
		return err
	}
	all.Caches = slices.DeleteFunc(all.Caches, func(cache api.Cache) bool { return cache.Reason == api.CacheRemoving })

	var direct error
	for i, listed := range all.Caches {
		cache, err := c.awaitCache(ctx, listed.Name, began, within)
		if err != nil && cache.Way != api.WayDirect {
			return err
		}
		direct = errors.Join(direct, err)
		all.Caches[i] = cache
	}
	if direct != nil {
		return direct
	}
	return c.show(all, func(w io.Writer) { c.writeExplained(ctx, w, all.Caches) })
}

// awaitCache waits until a cache is current as of the time at which the wait began, and says what it waits for.
func (c *cli) awaitCache(ctx context.Context, name string, began time.Time, within time.Duration) (api.Cache, error) {
	said := ""
	for {
		step := max(time.Millisecond, min(min(attemptMax, c.timeout)/2, within-time.Since(began)))
		ask := api.WaitCache{WaitMs: millis(step), BeforeMs: uint64(min(time.Since(began), 24*time.Hour).Milliseconds())}
		var answer api.CacheWaited
		if err := c.post(ctx, "/v1/caches/"+url.PathEscape(name)+"/wait", ask, &answer); err != nil || answer.Current {
			return answer.Cache, err
		}

		over := time.Since(began) >= within
		if over {
			c.explainDead(ctx, &answer.Cache)
		}

		why := name + " is not current"
		for _, more := range []string{answer.Cache.Why, answer.Cache.Next} {
			if more != "" && more != "quiesce cache wait "+name { // that is already running
				why += ": " + more
			}
		}
		progress := why
		if routine := routineWait(answer.Cache); routine != "" {
			progress = "waiting " + routine
		}

		switch {
		case answer.Cache.Way == api.WayDirect:
			return answer.Cache, errors.New(why)
		case over || !waitFor(ctx, nil):
			return answer.Cache, &exitError{exitNotInTime, errors.New(why)}
		case progress != said && answer.Cache.Why != "":
			said = progress
			c.say(progress)
		}
	}
}
