package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/text"
)

func (c *cli) cacheAdopt() *cobra.Command {
	asked := cacheAsked{adopt: true}
	var name string
	cmd := &cobra.Command{
		Use:   "adopt TABLE",
		Short: "Keep a cache right that your application fills itself",
		Long: `Keep a cache right that your application fills itself, in any language and format. When a row changes, Quiesce
removes its keys. It removes them again once no slow reader can still store the old row. It never writes a value.

Without --key, the command only looks: it scans Redis, and proposes templates for the keys that seem to cache the
table. Sessions, locks and drafts can look like caches, and removing them would lose data, so you name each
template yourself. With --key, it adopts these templates, in addition to those that the cache has already.

See docs/adopt.md for the promise and its assumptions.`,
		Example: `  quiesce cache adopt products
  quiesce cache adopt products --key ':1:product:{id}' --key ':1:product:slug:{slug}'
  quiesce cache adopt products --key 'product:{id}:{en|de}' --key 'products:all' --dry-run`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			asked.given = cmd.Flags().Changed
			if name != "" {
				asked.table = args[0]
			}
			if len(asked.keys) == 0 {
				return c.survey(cmd.Context(), args[0], name, asked)
			}
			a := &addition{cli: c, asked: asked}
			defer a.close()
			return a.run(cmd.Context(), cmp.Or(name, args[0]))
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&asked.keys, "key", nil, "template of keys to adopt, such as 'product:{id}'; can be repeated")
	flags.StringVar(&name, "name", "", "name of the cache (default TABLE)")
	flags.StringVar(&asked.source, "source", "", "MySQL server, see quiesce source ls (default the only one)")
	flags.StringVar(&asked.target, "target", "", "Redis server, see quiesce target ls (default the only one)")
	flags.StringVar(&asked.way, "way", "", "how changes arrive: binlog, trigger, or outbox if your application reports them")
	flags.StringVar(&asked.dsn, "mysql", "", "account that creates the triggers, if the way needs them ($"+envDSN+")")
	flags.BoolVar(&asked.ownsPrefix, "owns-prefix", false, "let a repair remove keys of these forms that have no row")
	flags.BoolVar(&asked.overwrite, "overwrite", false, "remove keys of any Redis type, not only of the type that most of them have")
	flags.BoolVar(&asked.takeOver, "take-over", false, takeOverUsage)
	flags.BoolVar(&asked.noSchedule, "no-schedule", false, "do not compare readable values daily")
	flags.BoolVar(&asked.dryRun, "dry-run", false, "check, and say what would be done")
	return cmd
}

// survey has the leader scan Redis, and prints its proposals.
func (c *cli) survey(ctx context.Context, table, name string, asked cacheAsked) error {
	cache, err := cacheName(cmp.Or(name, table))
	if err != nil {
		return err
	}
	request := api.SurveyRequest{Table: table, Source: asked.source, Target: asked.target}
	var found api.Survey
	for said := time.Now(); !found.Done; request.ID = found.ID {
		found = api.Survey{}
		err := c.post(ctx, cachePath(cache)+"/survey", request, &found)
		if refusedWith(err, api.CodeNotFound) {
			return errors.New("the nodes are older than this program: upgrade them first")
		}
		if err != nil {
			return err
		}
		if !found.Done && time.Since(said) > progressAfter {
			said = time.Now()
			c.say(fmt.Sprintf("examined %s of %s keys in %s", thousands(found.Examined), thousands(found.Keys), found.Target))
		}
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
	fmt.Fprintf(w, "Examined %s of %s keys in Redis. Nothing was changed.\n", thousands(s.Examined), thousands(s.Keys))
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
		if explain.LikelyCache(s, x) {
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
	a.step("mapping", "when a row of %s in %s changes, its keys %s are removed from %s",
		a.spec.TableName(), a.spec.Source, strings.Join(a.spec.Templates(), ", "), a.spec.Target)
	if after := a.spec.RepeatAfter(); after > 0 {
		a.step("repeats", "they are removed again 0.5s and %v after the transactions that were open at the change have ended", after)
	}
}
