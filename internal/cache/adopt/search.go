package adopt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A misspelled template would look like a cache that is in step. So the Scout looks for keys of each template, and logs whether all
// have had some.

const (
	// weighEvery is how often a long search decides on the keys that it has had so far.
	weighEvery = 2 * time.Second
	// slowFailureMin is how long a failed lookup must have taken to end a search.
	slowFailureMin = 500 * time.Millisecond
)

// searchTemplates takes keys until each template has enough of them.
func (w *watch) searchTemplates(ctx context.Context) []keyscan.Reader {
	x := &w.sighting
	if x.beginIfDue() {
		w.beginSearch(ctx)
	}

	isAwaited := x.missing == nil && !w.record.Matched
	return w.during(&x.round, rateFor(isAwaited), w.countKeys)
}

// beginSearch finds out what needs no scan.
func (w *watch) beginSearch(ctx context.Context) {
	x, spec := &w.sighting, w.rule.Spec()
	if len(x.seen) != len(spec.Templates()) {
		x.seen = w.seenAtFirst(w.record, spec)
	}
	x.counts = make([]Tally, len(spec.Templates()))
	x.weighedAt = time.Now()

	if w.Rows.Servers[spec.Source] == nil {
		w.failSearch(errors.New("the source is not configured"))
		return
	}

	var err error
	if x.constant, err = x.askForConstantKeys(ctx, w.target, w.rule); err != nil {
		w.failSearch(err)
		return
	}
	if !x.needsScan(spec) {
		w.weighSearch(ctx, true)
		return
	}

	t, err := tableOf(ctx, w.Rows, w.rule)
	if err != nil {
		w.failSearch(err)
		return
	}
	others := slices.DeleteFunc(w.cachesOf(spec.Target), func(c Cache) bool { return c.Name == w.record.Name })
	x.counter = newTallier(t, w.target, w.rule, others)
	x.counter.mainTables = newMainTables(w.Rows, t, w.rule, others)
	x.counter.sharesKeys = w.record.SharesKeys
}

// countKeys adds the next keys to the tallies of their templates.
func (w *watch) countKeys(ctx context.Context, batch keyscan.Batch, isComplete bool) {
	if batch.Err != nil {
		w.failSearch(batch.Err)
		return
	}

	x, spec := &w.sighting, w.rule.Spec()
	x.cost, x.denied = costOf(batch.Pass), false
	isWanted := func(at int) bool { return x.wantsKeys(spec, at) }
	for _, key := range batch.Keys {
		began := time.Now()
		at := x.counter.templateFor(ctx, key, isWanted)
		if at < 0 || !isWanted(at) {
			continue
		}

		// After a quick failure, a later key decides. But a locked table costs a timeout for each key, which all other caches wait for.
		if err := x.counter.count(ctx, &x.counts[at], at, key); err != nil && time.Since(began) > slowFailureMin {
			w.failSearch(err)
			return
		}
	}

	isFinished := isComplete || !x.needsScan(spec)
	if isFinished || batch.IsLast || time.Since(x.weighedAt) > weighEvery {
		w.weighSearch(ctx, isFinished)
	}
	if batch.IsLast { // the next pass has the same keys again
		clear(x.counts)
	}
}

// failSearch ends a round after an error. The deliveries report a server that does not answer.
func (w *watch) failSearch(err error) {
	x := &w.sighting
	if x.counter == nil { // it has not come to the scan, and may have waited for a timeout
		x.cost = time.Since(x.began)
	} else { // the scan paces its own retries, and the rest for a whole pass would last minutes in a large Redis
		x.cost = 0
	}
	x.denied = rediscache.LacksRight(err)
	x.endInVain()
	w.showSighting()
}

// weighSearch decides on the keys so far, and records the result in the log. Only a finished search can find that a template has none.
func (w *watch) weighSearch(ctx context.Context, isFinished bool) {
	x, spec := &w.sighting, w.rule.Spec()
	x.weighedAt = time.Now()
	missing := x.weigh(spec)
	matched := len(missing) == 0
	if !isFinished && !matched {
		return
	}

	x.conclude(spec, missing)
	if !matched {
		x.similar = Similar(ctx, w.target, w.rule, missing[0])
		x.advice = w.surveyAdvice(w.record.Name, spec)
	}

	switch recorded := w.recordMatched(ctx, matched); {
	case !matched || !recorded:
		x.endInVain()
	case isFinished:
		x.endSatisfied(spec)
	}
	w.showSighting()
}

func (w *watch) showSighting() {
	w.show(func(found *findings) { found.templates = w.sighting.templateReport })
}

// recordMatched reports whether the state has the result now.
func (w *watch) recordMatched(ctx context.Context, matched bool) bool {
	if matched == w.record.Matched {
		return true
	}

	results, err := leader.Propose(ctx, w.Log, proposeWithin, observe.TemplatesMatched(w.record, matched))
	if err != nil || results[0].Refused() {
		return false
	}
	w.record.Matched = matched
	return true
}

// surveyAdvice names the survey of a cache's table, or of one of its shards. It returns "" for a pattern without shards.
func (s *Scout) surveyAdvice(name string, spec mapping.Spec) string {
	if spec.Sharded {
		var alike [][]fsm.Shard
		s.Log.View(func(state *fsm.State) { alike = shard.ByShape(state.Shards(name)) })
		if len(alike) == 0 {
			return ""
		}
		usual := alike[0][0]
		spec = mapping.Spec{Source: usual.Source, Database: usual.Database, Table: usual.Table, Target: spec.Target}
	}
	return Command(spec) + " # lists the keys that Redis has"
}
