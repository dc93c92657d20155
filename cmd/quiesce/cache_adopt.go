package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

func (c *cli) cacheAdopt() *cobra.Command {
	asked := cacheAsked{adopt: true}
	var name string
	cmd := &cobra.Command{
		Use:   "adopt [TABLE]",
		Short: "Invalidate a cache that your application fills itself",
		Long: `Invalidate a cache that your application fills itself, in any language and format. When a row changes, Quiesce
invalidates its keys. It invalidates them again once no slow reader can still store the stale row. It never writes a value.

Without --key or --prefix, the command only looks: it scans Redis, and proposes templates for the keys that seem
to cache the table. Without a table it does so for all tables, and prints a file for quiesce apply. Sessions, locks
and drafts can look like caches, and removing them would lose data, so read what it proposes.

With --key, it adopts these templates, in addition to those that the cache has already. At a terminal, it asks
whether all their keys are cached rows, unless you pass --owns-prefix or --yes. With --prefix, each change of
the table invalidates all keys that begin so, as a query cache needs. It first shows what the prefix covers, and asks.

See docs/adopt.md for the promise and its assumptions.`,
		Example: `  quiesce cache adopt >caches.yaml
  quiesce cache adopt products
  quiesce cache adopt products --key ':1:product:{id}' --key ':1:product:slug:{slug}'
  quiesce cache adopt products --key 'product:{id}:{en|de}' --key 'products:all' --dry-run
  quiesce cache adopt articles --key 'article:{slug}' --parent users
  quiesce cache adopt products --prefix 'typeorm:'`,
		Args: takes(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			asked.given = cmd.Flags().Changed
			onlyLooks := len(asked.keys)+len(asked.prefixes) == 0
			hasZoneForTable := asked.given("zone") && len(args) > 0
			switch {
			case len(args) == 0 && (!onlyLooks || name != ""):
				return usage("--key, --prefix and --name need a table, as in quiesce cache adopt products --key 'product:{id}'")
			case onlyLooks && (asked.given("ignore-changes") || asked.given("exclude") || hasZoneForTable):
				return usage("--ignore-changes, --exclude and --zone need --key or --prefix; for a cache that exists, pass them to quiesce cache add NAME")
			case onlyLooks && asked.given("keep"):
				return usage("--keep needs --key; for a cache that exists, pass it to quiesce cache add NAME")
			case onlyLooks && len(asked.parents)+len(asked.columns) > 0:
				return usage("--parent and --columns need --key or --prefix; for a cache that exists, pass them to quiesce cache add NAME")
			case slices.ContainsFunc(asked.columns, func(name string) bool { return !strings.Contains(name, ".") }):
				return usage("--columns names those of a parent, as in --parent users --columns users.name")
			case len(args) == 0:
				return c.surveyAll(cmd.Context(), asked)
			case onlyLooks:
				return c.survey(cmd.Context(), args[0], name, asked)
			case name != "":
				asked.table = args[0]
			}

			a := &addition{cli: c, asked: asked, schemas: openSchemas{}}
			defer a.schemas.close()
			return a.run(cmd.Context(), cmp.Or(name, args[0]))
		},
	}

	flags := cmd.Flags()
	flags.StringArrayVar(&asked.keys, "key", nil, "template of keys to adopt, such as 'product:{id}'; can be repeated")
	flags.StringArrayVar(&asked.prefixes, "prefix", nil, "invalidate all keys that begin with this text at each change, for a query cache; can be repeated")
	flags.BoolVar(&asked.force, "force", false, "accept a prefix although it seems to cover sessions, locks, queues or another cache, or looks like a template")
	flags.BoolVar(&asked.literalPrefixes, "literal-prefixes", false, literalPrefixesUsage)
	flags.StringSliceVar(&asked.ignoreChanges, "ignore-changes", nil, ignoreChangesUsage)
	flags.StringArrayVar(&asked.parents, "parent", nil,
		"also remove a row's keys when the row of this table changes to which it refers, by its foreign key or as TABLE:COLUMN; can be repeated")
	flags.StringSliceVar(&asked.columns, "columns", nil, "the columns of a parent whose changes count, as TABLE.COLUMN, separated by commas (default all)")
	flags.StringSliceVar(&asked.exclude, "exclude", nil, "columns not to compare, because your application computes their fields, separated by commas")
	flags.StringVar(&asked.zone, "zone", "", readerZoneUsage)
	flags.BoolVar(&asked.yes, "yes", false, yesUsage)
	flags.StringVar(&name, "name", "", "name of the cache (default TABLE)")
	flags.StringVar(&asked.source, "source", "", sourcesUsage)
	flags.StringSliceVar(&asked.skipTables, "skip-tables", nil, skipTablesUsage)
	flags.StringVar(&asked.target, "target", "", "Redis server, see quiesce target ls (default the only one)")
	flags.StringVar(&asked.way, "way", "", "how changes arrive: binlog, trigger, or outbox or direct if your application reports them")
	flags.StringVar(&asked.dsn, "mysql", "", "account that creates the triggers, if the capture method needs them ($"+envDSN+")")
	flags.BoolVar(&asked.ownsPrefix, "owns-prefix", false, "confirm that every key of these forms is a cache, so that one without a row is deleted without your approval")
	flags.StringArrayVar(&asked.keep, "keep", nil, keepUsage)
	flags.BoolVar(&asked.acceptSpellings, "accept-spellings", false, acceptSpellingsUsage)
	flags.BoolVar(&asked.overwrite, "overwrite", false, "invalidate keys of any Redis type, not only of the type that most of them have")
	flags.BoolVar(&asked.takeOver, "take-over", false, takeOverUsage)
	flags.BoolVar(&asked.noSchedule, "no-schedule", false, "do not compare readable values daily")
	flags.BoolVar(&asked.dryRun, "dry-run", false, "check, and say what would be done")
	return cmd
}

// runSurvey has the leader scan Redis, and shows the progress.
func (c *cli) runSurvey(ctx context.Context, path string, request api.SurveyRequest) (found api.Survey, err error) {
	for said := time.Now(); !found.Done; request.ID = found.ID {
		found = api.Survey{}
		if err := c.post(ctx, path, request, &found); err != nil {
			return found, err
		}
		if found.Done || time.Since(said) <= progressAfter {
			continue
		}
		said = time.Now()
		if found.Waits {
			c.say("waiting until the leader has finished other surveys")
		} else {
			c.say(fmt.Sprintf("examined %s of %s in %s", thousands(found.Examined), text.Count(found.Keys, "key"), found.Target))
		}
	}
	return found, nil
}

// surveyAll prints a file with the proposals for all tables.
func (c *cli) surveyAll(ctx context.Context, asked cacheAsked) error {
	found, err := c.runSurvey(ctx, "/v1/surveys", api.SurveyRequest{Source: asked.source, Target: asked.target})
	if err != nil {
		return err
	}
	return c.show(found, func(w io.Writer) {
		fmt.Fprint(w, explain.SurveyFileWith(found, explain.SurveySettings{Zone: asked.zone}))
	})
}

// survey prints the proposals for one table.
func (c *cli) survey(ctx context.Context, table, name string, asked cacheAsked) error {
	cache, err := cacheName(cmp.Or(name, table))
	if err != nil {
		return err
	}
	found, err := c.runSurvey(ctx, cachePath(cache)+"/survey", api.SurveyRequest{Table: table, Source: asked.source, Target: asked.target})
	if err != nil {
		return err
	}
	if present, err := c.declaredSpec(ctx, cache); err == nil && present != nil && present.Mode != mapping.Invalidate {
		name = found.Names[found.Table] // a cache that Quiesce fills cannot adopt keys
	}
	command := "quiesce cache adopt " + text.Shell(table)
	for _, flag := range [][2]string{{"name", name}, {"source", asked.source}, {"target", asked.target}} {
		if flag[1] != "" {
			command += " --" + flag[0] + " " + text.Shell(flag[1])
		}
	}
	return c.show(found, func(w io.Writer) { writeSurvey(w, found, command) })
}

func writeSurvey(w io.Writer, s api.Survey, command string) {
	fmt.Fprintf(w, "Examined %s of %s in Redis. Nothing was changed.\n", thousands(s.Examined), text.Count(s.Keys, "key"))
	for _, section := range explain.SurveySections(s) {
		fmt.Fprintf(w, "\n%s\n\n", plain(section.Title))
		t := table{head: []string{"  TEMPLATE", "KEYS", "FORMAT", "EXPIRES", "EVIDENCE", "EXAMPLE"}}
		for _, x := range section.Templates {
			t.add("  "+x.Template, thousands(x.Keys), x.Format, explain.Expiry(x), explain.Evidence(x), x.Example)
		}
		t.write(w)
	}
	if len(s.Templates) == 0 {
		fmt.Fprintf(w, "\nNo key seems to cache the table %s. Let the application read some rows, and run this command again.\n", plain(s.Table))
	}

	if len(s.Uncovered) > 0 {
		fmt.Fprintf(w, "\n%s\n\n", explain.UncoveredTitle)
		t := table{head: []string{"  FORM", "KEYS", "REMARK"}}
		for _, x := range s.Uncovered {
			t.add("  "+x.Form, thousands(x.Keys), explain.Uncovered(s, x))
		}
		t.write(w)
	}

	for _, note := range s.Notes {
		fmt.Fprintf(w, "\n%s\n", plain(note))
	}

	keys := ""
	for _, x := range s.Templates {
		switch {
		case !explain.LikelyCache(s, x):
		case x.Prefix:
			keys += " --prefix " + text.Shell(x.Template)
		default:
			keys += " --key " + text.Shell(x.Template)
		}
	}
	if keys != "" {
		fmt.Fprintf(w, "\nAdopt only keys that your application can rebuild from MySQL. Name each template with --key, for example:\n\n  %s\n",
			plain(command+keys))
	}
}

// describeAdoption prints what a cache of mode invalidate does.
func (a *addition) describeAdoption() {
	var removed []string
	if templates := a.spec.Templates(); len(templates) > 0 {
		removed = append(removed, "its keys "+strings.Join(templates, ", "))
	}
	if len(a.spec.Prefixes) > 0 {
		removed = append(removed, "all keys that begin with "+strings.Join(a.spec.Prefixes, " or "))
	}
	a.step("cache", "when a row of %s in %s changes, %s are removed from %s",
		a.spec.TableName(), strings.Join(a.spec.AllSources(), ", "), strings.Join(removed, " and "), a.spec.Target)
	if after := a.spec.RepeatAfter(); after > 0 {
		a.step("repeats", "they are removed again 0.5s and %v after the transactions that were open at the change have ended", after)
	}
}

const (
	yesUsage             = "ask nothing: accept a new prefix or format, and leave --owns-prefix as it is"
	literalPrefixesUsage = "treat braces and other placeholders in a prefix as plain text"
	ignoreChangesUsage   = "columns whose changes remove no key, such as a counter, separated by commas"
	keepUsage            = "keys without a row that are not cached rows, such as 'user:next_id' or 'user:lock:*', separated by commas; can be repeated, and '' drops the earlier ones"
	acceptSpellingsUsage = "accept that a key stays stale if it spells its row in another case than MySQL does"
	readerZoneUsage      = "time zone in which your application reads DATETIME columns, such as Asia/Shanghai (default that in the address of MySQL)"
)

// addsPrefix reports whether the cache gets a prefix that it does not have yet.
func (a *addition) addsPrefix() bool {
	isNew := func(prefix string) bool { return a.old == nil || !slices.Contains(a.old.Prefixes, prefix) }
	return slices.ContainsFunc(a.spec.Prefixes, isNew)
}
