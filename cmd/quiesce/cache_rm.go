package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

const (
	// relayedWithin limits the wait for the last rows of dropped triggers. Later ones end in quiesce_refused.
	relayedWithin = 5 * time.Second
	// deliveriesEndWithin is the default deadline of a batch, after which Redis refuses its writes.
	deliveriesEndWithin = 5 * time.Second
)

// removalAsked has the flags of cache rm.
type removalAsked struct {
	dsn                            string
	keys, ownsPrefix, keepTriggers bool

	pausedAt time.Time // if the cache was paused beforehand
}

func (c *cli) cacheRm() *cobra.Command {
	var asked removalAsked
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Stop caching a table; with --keys, also remove its keys from Redis",
		Long: `Undo cache add: remove the triggers, the waiting events, the schedule and the mapping.

The keys stay in Redis, but are no longer updated. With --keys they are removed, but only those that a row of the
table could have. If a step fails, correct what it reports and run the command again.

Triggers need a MySQL account. Its DSN comes from --mysql, from $` + envDSN + ` or from the terminal.`,
		Example: "  quiesce cache rm orders --keys",
		Args:    takes(cobra.ExactArgs(1)),
		RunE:    func(cmd *cobra.Command, args []string) error { return c.removeCache(cmd.Context(), args[0], asked) },
	}
	flags := cmd.Flags()
	flags.StringVar(&asked.dsn, "mysql", "", "user:password@tcp(host:port)/database ($"+envDSN+")")
	flags.BoolVar(&asked.keys, "keys", false, "remove the keys from Redis, too")
	flags.BoolVar(&asked.ownsPrefix, "owns-prefix", false, "with --keys: confirm that no other program uses keys that match the template")
	flags.BoolVar(&asked.keepTriggers, "keep-triggers", false, "do not drop the triggers, for example because the MySQL server is gone")
	flags.Bool("yes", false, "has no effect, because this command asks no question")
	return cmd
}

func (c *cli) removeCache(ctx context.Context, given string, asked removalAsked) error {
	name, err := cacheName(given)
	if err != nil {
		return err
	}
	spec, err := c.declaredSpec(ctx, name)
	switch {
	case err != nil:
		return err
	case spec == nil || given != name && given != spec.TableName().String():
		return advise(fmt.Errorf("there is no cache %q", given), "quiesce cache status lists them")
	case asked.keys && !spec.OwnsPrefix && !asked.ownsPrefix && spec.Mode == mapping.Invalidate:
		return advise(fmt.Errorf("the keys %s are your application's own", spec.KeyPatterns()[0]), "nothing was changed; run the command without --keys")
	case asked.keys && !spec.OwnsPrefix && !asked.ownsPrefix:
		return advise(fmt.Errorf("other programs may have keys %s, too", spec.KeyPatterns()[0]), "nothing was changed; if they have none, add --owns-prefix")
	}
	if asked.keys && asked.pausedAt.IsZero() {
		if err := c.proveCleanup(ctx, name, *spec); err != nil {
			return nothingChanged(err)
		}
	}
	if !asked.keepTriggers && (c.hasDSN(asked.dsn) || c.hasTriggers(ctx, name)) {
		if err := c.removeTriggers(ctx, name, *spec, asked.dsn); err != nil {
			return err
		}
	}
	if asked.keys {
		if err := c.removeKeys(ctx, name, *spec, asked.pausedAt); err != nil {
			return advise(err, "the cache is no longer updated; run the command again, or without --keys to leave them")
		}
		if err := c.removeFormerKeysOf(ctx, name, asked.ownsPrefix); err != nil {
			return advise(err, "the cache is no longer updated; run the command again, or without --keys to leave its former keys")
		}
	}
	var m api.Mapping
	if err := c.call(ctx, http.MethodGet, mappingPath(name), nil, &m); err != nil {
		return err
	}
	if err := c.post(ctx, mappingPath(name)+"/discard", nil, nil); err != nil {
		return err
	}
	c.step("mapping", "%s is removed, with its schedule and %s", name, text.Count(uint64(m.Pending+m.Dead), "waiting event"))
	if !asked.keys {
		c.step("keys", "%s stay in %s, and are no longer updated", strings.Join(spec.KeyPatterns(), ", "), spec.Target)
	}
	return nil
}

func (c *cli) removeTriggers(ctx context.Context, name string, spec mapping.Spec, dsn string) error {
	source, err := c.sourceNamed(ctx, spec.Source)
	if err != nil {
		return err
	}
	schema, err := c.openSchema(ctx, dsn, source)
	if err != nil {
		return err
	}
	defer schema.Close()
	if _, err := schema.Triggers(ctx, name, spec.Table); err != nil && c.hasTriggers(ctx, name) {
		return nothingChanged(err)
	}
	dropped, err := schema.DropTriggers(ctx, name)
	if err != nil || len(dropped) == 0 {
		return err
	}
	c.step("triggers", "dropped %s", strings.Join(dropped, ", "))
	for end := time.Now().Add(relayedWithin); time.Now().Before(end); {
		if relayed, err := schema.Relayed(ctx, name); relayed || err != nil || !waitFor(ctx, nil) {
			break
		}
	}
	return nil
}

// proveCleanup returns an error if the cluster would refuse to remove the keys of a cache. It begins to count them, and cancels that.
func (c *cli) proveCleanup(ctx context.Context, name string, spec mapping.Spec) error {
	trial := api.NewCleanup{Target: spec.Target, Patterns: spec.KeyPatterns(), Mapping: name, DryRun: true, DelayMs: millis(time.Minute),
		Reason: "check for cache rm " + name}
	_, err := c.runCleanup(ctx, trial, func(api.Cleanup) bool { return true })
	return err
}

func (c *cli) pauseForRemoval(ctx context.Context, name string) (at time.Time, err error) {
	err = c.post(ctx, "/v1/outbox/pause", api.PauseOutbox{OutboxScope: api.OutboxScope{Mapping: name}, Reason: "cache rm"}, nil)
	return time.Now(), err
}

func (c *cli) removeKeys(ctx context.Context, name string, spec mapping.Spec, pausedAt time.Time) (err error) {
	if pausedAt.IsZero() {
		if pausedAt, err = c.pauseForRemoval(ctx, name); err != nil {
			return err
		}
	}
	delay := max(0, deliveriesEndWithin-time.Since(pausedAt))
	x, err := c.runCleanup(ctx, api.NewCleanup{Target: spec.Target, Patterns: spec.KeyPatterns(), Mapping: name, DelayMs: millis(delay), Reason: "cache rm " + name}, nil)
	if err == nil {
		c.step("keys", "removed %s from %s", thousands(x.Removed), spec.Target)
	}
	return err
}

// runCleanup follows a new cleanup to its end, or cancels it as soon as enough returns true.
func (c *cli) runCleanup(ctx context.Context, ask api.NewCleanup, enough func(api.Cleanup) bool) (last api.Cleanup, err error) {
	var made api.CleanupID
	if err := c.post(ctx, "/v1/cleanups", ask, &made); err != nil {
		return last, err
	}
	path, said := "/v1/cleanups/"+number(made.ID), time.Now().Add(time.Duration(ask.DelayMs)*time.Millisecond)
	unfinished := func() bool { return last.State == api.CleanupWaiting || last.State == api.CleanupRunning }
	err = follow(ctx, c, path, c.say, func(x api.Cleanup) (bool, error) {
		if last = x; unfinished() && time.Since(said) > progressAfter {
			said = time.Now()
			progress := fmt.Sprintf("%s scanned, %s matching", text.Count(x.Scanned, "key"), thousands(x.Matched))
			c.say("looking for keys " + strings.Join(ask.Patterns, ", ") + ": " + progress)
		}
		return !unfinished() || enough != nil && enough(x), nil
	})
	switch {
	case err == nil && unfinished():
		_ = c.post(ctx, path+"/cancel", nil, nil) // it may have ended meanwhile
	case err == nil && last.State != api.CleanupDone:
		err = errors.New("cleanup " + number(made.ID) + " is " + strings.TrimSuffix(last.State+": "+last.Why, ": "))
	}
	return last, err
}
