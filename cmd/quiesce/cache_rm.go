package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/removal"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// relayedWithin limits the wait for the last rows of dropped triggers. Later ones end in quiesce_refused.
const relayedWithin = 5 * time.Second

// removalAsked has the flags of cache rm.
type removalAsked struct {
	dsn                            string
	keys, ownsPrefix, keepTriggers bool
}

func (c *cli) cacheRm() *cobra.Command {
	var asked removalAsked
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Stop caching a table; with --keys, also remove its keys from Redis",
		Long: `Undo cache add: remove the triggers, the waiting events, the schedule and the mapping.

The keys stay in Redis, but are no longer updated. With --keys they are removed, but only those that a row of the
table could have. A write-through cache of JSON or hashes also leaves values that it has not written. The leader does
that, and goes on if you interrupt the command; quiesce cache status shows its progress.
If a step fails, correct what it reports and run the command again.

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
	begun, err := c.beginRemoval(ctx, given, asked)
	if err != nil {
		return err
	}
	return c.finishRemoval(ctx, begun)
}

// begunRemoval is a removal whose end has not been reported yet.
type begunRemoval struct {
	*removal.Begun
	hadTriggers bool
}

func (c *cli) beginRemoval(ctx context.Context, given string, asked removalAsked) (*begunRemoval, error) {
	name, err := cacheName(given)
	if err != nil {
		return nil, err
	}
	spec, err := c.declaredSpec(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case spec == nil || (given != name && given != spec.TableName().String()):
		return nil, advise(fmt.Errorf("there is no cache %q", given), "quiesce cache status lists them")
	case asked.keys && !spec.OwnsPrefix && !asked.ownsPrefix && spec.Mode == mapping.Invalidate:
		return nil, advise(fmt.Errorf("the keys %s are your application's own", spec.KeyPatterns()[0]), "nothing was changed; run the command without --keys")
	case asked.keys && !spec.OwnsPrefix && !asked.ownsPrefix:
		return nil, advise(fmt.Errorf("other programs may have keys %s, too", spec.KeyPatterns()[0]), "nothing was changed; if they have none, add --owns-prefix")
	}

	request := removal.Request{Name: name, Spec: *spec, Keys: asked.keys, AllOwned: asked.ownsPrefix}
	dropsKnownTriggers := !asked.keepTriggers && c.hasTriggers(ctx, name)
	looksForTriggers := !asked.keepTriggers && !dropsKnownTriggers && c.hasDSN(asked.dsn)
	if dropsKnownTriggers || looksForTriggers {
		request.DropTriggers = func(ctx context.Context) error { return c.removeTriggers(ctx, name, *spec, asked.dsn) }
	}

	begun, err := c.remover().Begin(ctx, request)
	if err != nil {
		return nil, adviseOnRemoval(err, dropsKnownTriggers)
	}
	return &begunRemoval{begun, dropsKnownTriggers}, nil
}

func (c *cli) finishRemoval(ctx context.Context, begun *begunRemoval) error {
	_, err := c.remover().Finish(ctx, begun.Begun)
	return adviseOnRemoval(err, begun.hadTriggers)
}

func (c *cli) remover() removal.Remover {
	return removal.Remover{Call: c.call, AwaitRemoval: c.followRemoval, IsRefusal: refusedWith, IsUnanswered: silent,
		Describe: sentenceOf, Step: c.step}
}

// followRemoval shows the status of a cache for as long as it is being removed.
func (c *cli) followRemoval(ctx context.Context, name string) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	quietUntil := time.Now().Add(removal.DeliveriesEndWithin + progressAfter)
	lastShown := ""
	err := follow(ctx, c, cachePath(name), c.say, func(cache api.Cache) (bool, error) {
		if cache.Reason != api.CacheRemoving {
			return true, nil
		}
		if time.Now().After(quietUntil) && cache.Why != lastShown {
			c.say(strings.TrimSuffix(name+": "+cache.Why+": "+cache.Next, ": "))
			quietUntil = time.Now().Add(progressAfter)
			lastShown = cache.Why
		}
		return false, nil
	})
	if errors.Is(err, errUnfollowed) {
		return &exitError{exitNotInTime, fmt.Errorf("stopped waiting for the removal of %s", name)}
	}
	return err
}

// adviseOnRemoval adds to an error about the keys what has become of the cache.
func adviseOnRemoval(err error, hadTriggers bool) error {
	failed, isAboutKeys := errors.AsType[*removal.KeysError](err)
	switch {
	case !isAboutKeys:
		return err
	case failed.State == removal.Unchanged, failed.State == removal.TriggersDropped && !hadTriggers:
		return nothingChanged(err)
	case failed.State == removal.Removing:
		return advise(err, "the leader goes on with it; quiesce cache status shows its progress")
	case failed.State == removal.Resumed && !hadTriggers:
		return advise(err, "the cache goes on as before, but may lack some keys; run the command again, or without --keys to leave them")
	}
	return advise(err, "the cache is no longer updated; run the command again, or without --keys to leave them")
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

// runCleanup follows a new cleanup to its end.
func (c *cli) runCleanup(ctx context.Context, ask api.NewCleanup) (last api.Cleanup, err error) {
	var made api.CleanupID
	if err := c.post(ctx, "/v1/cleanups", ask, &made); err != nil {
		return last, err
	}
	last, err = c.followCleanup(ctx, made.ID, ask)
	if err == nil && last.State != api.CleanupDone {
		err = &removal.FailedError{Cleanup: last}
	}
	return last, err
}

// followCleanup shows the progress of a cleanup until it has ended.
func (c *cli) followCleanup(ctx context.Context, id uint64, ask api.NewCleanup) (last api.Cleanup, err error) {
	said := time.Now().Add(time.Duration(ask.DelayMs) * time.Millisecond)
	err = follow(ctx, c, removal.CleanupPath(id), c.say, func(x api.Cleanup) (bool, error) {
		last = x
		if removal.HasEnded(x) {
			return true, nil
		}
		if time.Since(said) > progressAfter {
			said = time.Now()
			progress := fmt.Sprintf("%s scanned, %s matching", text.Count(x.Scanned, "key"), thousands(x.Matched))
			c.say("looking for keys " + strings.Join(ask.Patterns, ", ") + ": " + progress)
		}
		return false, nil
	})
	return last, err
}
