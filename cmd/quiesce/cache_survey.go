package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	staleness "github.com/quiescehq/quiesce/internal/cache/survey"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
	"github.com/quiescehq/quiesce/internal/util/zone"
)

const (
	surveyRateDefault = 20_000
	surveyRateMax     = 10_000_000
)

func (c *cli) cacheSurvey() *cobra.Command {
	places := onceAsked{onlyReads: true}
	var options staleness.Options
	var file string
	var declared []string
	cmd := &cobra.Command{
		Use:   "survey --mysql URL --redis URL",
		Short: "Find out whether your application's cache is stale; this needs no node",
		Long: `Find the keys in which your application caches rows, and compare them with MySQL. This needs no node and no
binary log, and changes nothing. MySQL's account needs SELECT, and Redis's +@read and +@connection. A Redis Cluster
also needs +cluster|slots, and an address that begins with redis+cluster://.

Hashes, single columns, and values in JSON, MessagePack or PHP's format are compared by their meaning. A field stands
for the column with its name. For other values, the command only checks that their rows exist. A difference counts if
it is still there after --confirm. If there are more than 100,000 such keys, it takes a sample, and says so.

Without -f, the command guesses the templates, and --write saves them. Edit that file, and check it with -f: the command
then compares exactly its templates, and lists the keys that it leaves uncovered and those that it would put at risk.

The addresses may have passwords, but other users can see arguments in the list of processes. So the address of MySQL
can also come from $` + envDSN + `, and the password of Redis from $` + envRedisPassword + `.

Exit codes: 0 no compared key is stale, 65 some keys are stale, 66 nothing could be compared, 69 a server cannot be
reached, 77 a server refuses the account.`,
		Example: `  quiesce cache survey --mysql mysql://reader:secret@10.0.0.5:3306/shop --redis redis://10.0.0.6:6379
  quiesce cache survey --redis redis://10.0.0.6:6379/1 --zone Asia/Shanghai --write caches.yaml
  quiesce cache survey --redis redis://10.0.0.6:6379/1 -f caches.yaml`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(checkSurveyOptions(options), checkNewFile(file)); err != nil {
				return err
			}
			entries, err := c.readDeclared(declared, cmd.Flags().Changed)
			if err != nil {
				return err
			}
			options.File = entries

			report, err := c.checkStaleness(cmd.Context(), places, options)
			if err != nil {
				return err
			}

			unwritten := writeSurveyFile(file, explain.SurveyFileWith(report.Survey, report.Settings))
			if unwritten == nil {
				report.Notes = append(report.Notes, fileAdvice(report, file)...)
			}
			err = c.show(report, func(w io.Writer) { writeStaleness(w, report) })
			return cmp.Or(err, unwritten, stalenessVerdict(report))
		},
	}

	places.addPlaces(cmd)
	flags := cmd.Flags()
	flags.Lookup("mysql").Usage = "mysql://user:password@host:port/database ($" + envDSN + ")"
	flags.StringVar(&file, "write", "", "write the templates to this new file, for quiesce apply")
	flags.StringArrayVarP(&declared, "file", "f", nil, "check the adopted caches of this file for quiesce apply, instead of guessing; can be repeated")
	flags.StringSliceVar(&options.Exclude, "exclude", nil, "columns not to compare, because your application computes them, as COLUMN or TABLE.COLUMN")
	flags.StringVar(&options.Zone, "zone", "", readerZoneUsage)
	flags.BoolVar(&options.All, "all", false, "compare every key, however many there are")
	flags.BoolVar(&options.Values, "values", false, "show the values of the examples, which may be private")
	flags.DurationVar(&options.Confirm, "confirm", onceConfirm, "report a difference only if it lasts this long")
	flags.Uint64Var(&options.RowsPerSecond, "rate", surveyRateDefault, "maximum rows per second; names of keys are read five times as fast")
	return cmd
}

func checkSurveyOptions(o staleness.Options) error {
	switch {
	case o.Confirm < time.Millisecond:
		return usage("--confirm must be a millisecond or more")
	case o.RowsPerSecond == 0 || o.RowsPerSecond > surveyRateMax:
		return usage("--rate must be between 1 and %s", thousands(surveyRateMax))
	case o.Zone == "":
		return nil
	}
	if _, err := zone.Load(o.Zone); err != nil {
		return usage("--zone: %w", err)
	}
	return nil
}

// readDeclared returns the caches of the files that are to be checked.
func (c *cli) readDeclared(files []string, given func(flag string) bool) ([]appfile.Cache, error) {
	switch {
	case len(files) == 0:
		return nil, nil
	case given("write"):
		return nil, usage("-f checks a file, and --write guesses a new one; use one of them")
	case given("zone"), given("exclude"):
		return nil, usage("-f checks the file as it is, so write zone and exclude into its entries")
	}

	app, err := appfile.Read(files, os.Stdin)
	if err != nil {
		return nil, c.refuseFile(usage("%w", err))
	}
	if len(app.Caches) == 0 {
		return nil, usage("the file has no cache; uncomment or add an entry with adopt or prefixes")
	}
	return app.Caches, nil
}

// checkNewFile refuses a file that cannot be created before the survey takes its time.
func checkNewFile(file string) error {
	if file == "" {
		return nil
	}
	if _, err := os.Stat(filepath.Dir(file)); err != nil {
		return usage("--write: %w", err)
	}
	if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) {
		return usage("--write: %s exists already; remove it, or choose another name", file)
	}
	return nil
}

func writeSurveyFile(file, content string) error {
	if file == "" {
		return nil
	}
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = out.WriteString(content)
	return errors.Join(err, out.Close())
}

// fileAdvice returns a note on what to do with the templates, if there is anything to do.
func fileAdvice(r staleness.Report, file string) []string {
	isActive := explain.HasLikelyCache(r.Survey)
	switch {
	case file != "" && isActive:
		return []string{fmt.Sprintf("The templates are in %s. Edit it, and check it with -f %s in place of --write. "+
			"Then start a node, and run quiesce apply -f %[2]s", file, text.Shell(file))}
	case file != "":
		return []string{file + " was written, but has no active line. Its comments say why."}
	case isActive && r.Stale+r.NoRow > 0:
		return []string{"--write caches.yaml writes the file with which a node keeps such keys right."}
	}
	return nil
}

func (c *cli) checkStaleness(ctx context.Context, places onceAsked, options staleness.Options) (staleness.Report, error) {
	servers := onceServers{spec: mapping.Spec{Source: "mysql", Target: "redis", Mode: mapping.Invalidate}}
	defer func() { _ = servers.close() }() // everything was read
	if err := c.connect(places, &servers); err != nil {
		return staleness.Report{}, err
	}
	options.Source = servers.source
	options.Target = servers.target
	said := time.Now()
	options.Progress = func(line string) {
		if time.Since(said) > progressAfter {
			said = time.Now()
			c.say(line)
		}
	}
	report, err := staleness.Check(ctx, options)
	return report, whyNoSurvey(err, servers.target.Kind())
}

func whyNoSurvey(err error, kind rediscache.Kind) error {
	switch failure := address.FailureOf(err); {
	case errors.Is(err, staleness.ErrFile):
		return usage("%w", err)
	case failure != nil && failure.Lasting:
		return &exitError{exitFailed, failure}
	case errors.Is(err, mysql.ErrUnreachable):
		return &exitError{exitUnavailable, fmt.Errorf("cannot reach MySQL: %w", err)}
	case rediscache.LacksRight(err) && kind == rediscache.Cluster:
		return &exitError{exitFailed, fmt.Errorf("the user of a Redis Cluster needs +cluster|slots on each node, besides +@read, +@connection and ~*: %w", err)}
	case rediscache.LacksRight(err):
		return &exitError{exitFailed, fmt.Errorf("the user of Redis needs +@read and +@connection for all keys (~*): %w", err)}
	}
	return whyNoKey(err)
}

func stalenessVerdict(r staleness.Report) error {
	switch stale := r.Stale + r.NoRow; {
	case stale > 0:
		return &exitError{exitDivergent, fmt.Errorf("found %s among %s", text.Count(stale, "stale key"), coverage(r))}
	case r.Compared == 0:
		return &exitError{exitNothing, fmt.Errorf("0 of %s could be compared, so it is unknown whether the cache is stale", text.Count(r.Keys, "key"))}
	}
	return nil
}
