package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	// SampleKeys is how many keys are compared, unless all are asked for.
	SampleKeys = 100_000
	// NamesPerRow is how many names of keys are read in the time of one row.
	NamesPerRow = 5

	suspectsMax = 30_000
	stepEvery   = 100 * time.Millisecond
)

// Options describes a check.
type Options struct {
	Source *mysql.Source
	Target rediscache.Target

	Zone          string        // in which the application reads times; default: that of the source's address, if it has one
	Confirm       time.Duration // for which a difference must last
	RowsPerSecond uint64
	All           bool // compare every key
	Values        bool // add the values to the examples

	File    []appfile.Cache // the entries whose templates are checked; if there are none, the templates are guessed
	Exclude []string        // without a file: columns that are not compared, each as COLUMN or TABLE.COLUMN

	Progress func(text string) // is called often
}

// check is one run.
type check struct {
	Options
	inventory adopt.Inventory
	databases []rediscache.Database
	templates []*template
	hidesLag  bool      // the account may not see whether the server is a replica that is behind
	rested    time.Time // when MySQL may get the next statement

	scanned, unscanned uint64
	byForm             map[string]uint64 // the keys without a template

	caches         []*declaredCache // of the file
	onlyPrefixed   uint64           // keys that only a prefix of the file covers
	usedExclusions map[string]bool
}

// Check finds the caches of all tables, and compares their keys with the rows.
func Check(ctx context.Context, o Options) (report Report, err error) {
	o.Zone = cmp.Or(o.Zone, mapping.ReadersZone(o.Source.Zone()))
	c := &check{Options: o, byForm: map[string]uint64{}, usedExclusions: map[string]bool{}}
	if err := o.Source.Ping(ctx); err != nil {
		return report, err
	}
	switch _, err := o.Source.Received(ctx); {
	case errors.Is(err, mysql.ErrDenied):
		c.hidesLag = true
		report.Notes = append(report.Notes, "MySQL is read-only. If it is a replica that is behind, fresh keys may count as stale. "+
			"An account with REPLICATION CLIENT (MariaDB: SLAVE MONITOR) waits for it.")
	case err != nil && !errors.Is(err, mysql.ErrBehind):
		return report, err
	}
	if c.databases, err = o.Target.Databases(ctx); err != nil {
		return report, err
	}
	if err := c.probe(ctx, ""); err != nil && !rediscache.LacksRight(err) { // the account may be limited to the application's keys
		return report, err
	}

	if len(o.File) > 0 {
		notes, err := c.planFile(ctx)
		if err != nil {
			return report, err
		}
		report.Notes = append(report.Notes, notes...)
	}
	if report.Survey, err = c.survey(ctx); err != nil {
		return report, err
	}
	if err := c.compare(ctx, report.Survey); err != nil {
		return report, err
	}
	if report.Caches, err = c.risks(ctx); err != nil {
		return report, err
	}

	c.summarize(&report)
	c.advise(&report)
	return report, nil
}

// summarize adds the results of the templates and the other keys to a report.
func (c *check) summarize(report *Report) {
	report.Sampled = report.Survey.Partial
	report.Templates = []Template{}
	for _, t := range c.templates {
		isCache := !t.NoCache && t.result.Keys > 0
		if isCache || t.Declared != nil {
			report.add(t.result)
		}
	}

	report.Keys += c.onlyPrefixed
	report.Others = c.others()
	for _, others := range report.Others {
		report.Keys += others.Keys
	}
	slices.SortFunc(report.Templates, func(a, b Template) int {
		return cmp.Or(cmp.Compare(b.Stale+b.NoRow, a.Stale+a.NoRow), cmp.Compare(a.Template, b.Template))
	})
}

func (c *check) survey(ctx context.Context) (api.Survey, error) {
	subject := adopt.Subject{Source: c.Source, Target: c.Target, AllDatabases: true, Zone: c.Zone, AllKeys: c.All,
		KeysPerSecond: NamesPerRow * c.RowsPerSecond}
	inventory, err := c.takeInventory(ctx, subject)
	c.inventory = inventory
	survey := inventory.Survey
	survey.ID, survey.Source, survey.Target = "", "", "" // only a cluster has these
	for _, found := range inventory.Findings {
		c.templates = append(c.templates, newTemplate(c, found))
	}
	return survey, err
}

func (c *check) takeInventory(ctx context.Context, subject adopt.Subject) (adopt.Inventory, error) {
	progress := func(s api.Survey) {
		c.Progress(fmt.Sprintf("looking for caches among %s of %s", text.Thousands(s.Examined), text.Count(s.Keys, "key")))
	}
	if len(c.caches) == 0 {
		return adopt.Survey(ctx, subject, progress)
	}

	var declared []*adopt.Declared
	for _, cache := range c.caches {
		declared = append(declared, cache.Declared)
	}
	return adopt.SurveyDeclared(ctx, subject, declared, progress)
}

// quota returns how many keys of each template are examined, so that small templates are examined whole and large ones share the rest.
func (c *check) quota() uint64 {
	var sizes []uint64
	for _, t := range c.templates {
		if t.Rows != nil {
			sizes = append(sizes, t.Keys)
		}
	}
	slices.Sort(sizes)
	left := uint64(SampleKeys)
	for i, size := range sizes {
		if share := left / uint64(len(sizes)-i); size > share {
			return share
		}
		left -= size
	}
	return SampleKeys
}

func (c *check) compare(ctx context.Context, survey api.Survey) error {
	quota := c.quota()
	if c.All {
		quota = math.MaxUint64
	}

	scanner := rediscache.Scanner{Target: c.Target, Pattern: "*", PerSecond: NamesPerRow * c.RowsPerSecond}
	defer scanner.Close()
	var failed error
	err := scanner.Run(ctx, func(batch rediscache.Scanned) bool {
		failed = c.take(ctx, batch.Keys, quota)
		c.Progress(fmt.Sprintf("comparing, at key %s of %s", text.Thousands(c.scanned), text.Thousands(max(scanner.Size, c.scanned))))
		return failed == nil && (!survey.Partial || c.scanned < survey.Examined)
	})
	if err != nil || failed != nil {
		return cmp.Or(failed, err)
	}
	if scanner.Cursor != 0 {
		c.unscanned = scanner.Size - min(c.scanned, scanner.Size)
	}

	for _, t := range c.templates {
		c.Progress("comparing the last keys of " + t.Template)
		if err := errors.Join(t.flush(ctx), c.confirm(ctx, suspectsMax)); err != nil {
			return err
		}
	}
	return c.confirm(ctx, 0)
}

func (c *check) take(ctx context.Context, keys []string, quota uint64) error {
	c.scanned += uint64(len(keys))
	for _, key := range keys {
		if err := c.takeKey(ctx, key, quota); err != nil {
			return err
		}
	}
	return c.confirm(ctx, suspectsMax)
}

func (c *check) takeKey(ctx context.Context, key string, quota uint64) error {
	underPrefix, err := c.assess(ctx, key)
	if err != nil {
		return err
	}

	t := c.templateOf(key)
	switch {
	case t == nil && underPrefix:
		c.onlyPrefixed++
		return nil
	case t == nil:
		c.countOther(key)
		return nil
	}

	if t, err = c.templateByRow(ctx, t, key); err != nil {
		return err
	}
	return t.take(ctx, key, quota)
}

// templateOf returns the template of a key, or nil. If several fit, as user:{id} and user:{login} do, it is the narrowest one.
func (c *check) templateOf(key string) (best *template) {
	for _, t := range c.templates {
		if t.Has(key) && (best == nil || t.IsNarrowerThan(&best.Finding)) {
			best = t
		}
	}
	return best
}

// confirm looks at the suspects again, until at most a number of them is left.
func (c *check) confirm(ctx context.Context, leftMax int) error {
	for {
		left := 0
		for _, t := range c.templates {
			if err := t.step(ctx); err != nil {
				return err
			}
			left += len(t.suspects)
		}
		if left <= leftMax {
			return nil
		}
		c.Progress("looking at " + text.Count(uint64(left), "difference") + " again")
		if err := pause.For(ctx, stepEvery); err != nil {
			return err
		}
	}
}
