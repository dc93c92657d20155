package main

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// scanPrefixes finds out which of some planned caches own the form of their keys, if Redis is too large for the short scans of their
// plans. The caches of a target share one scan.
func (c *cli) scanPrefixes(ctx context.Context, planned []*addition) error {
	byTarget := map[string][]*addition{}
	for _, a := range planned {
		if a.plan.PrefixUnknown {
			byTarget[a.spec.Target] = append(byTarget[a.spec.Target], a)
		}
	}

	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		var patterns []string
		for _, a := range byTarget[target] {
			patterns = append(patterns, a.spec.KeyPatterns()...)
		}

		found := map[string]string{}
		for some := range slices.Chunk(patterns, api.KeySearchPatternsMax) {
			_ = c.searchKeys(ctx, target, some, found) // without a result, the note of the plan stays
		}

		for _, a := range byTarget[target] {
			a.takeScan(found)
		}
	}
	return ctx.Err()
}

// searchKeys adds the result for each pattern to found: a key of another program, or "" if Redis has none. After an error, the
// patterns without a result are missing there.
func (c *cli) searchKeys(ctx context.Context, target string, patterns []string, found map[string]string) error {
	// A pattern that is too long for a request must not keep the others from their results.
	asked := api.KeySearch{Patterns: slices.DeleteFunc(slices.Clone(patterns), func(p string) bool { return len(p) > api.PatternBytesMax })}

	for said := time.Now(); len(asked.Patterns) > 0; {
		var step api.KeysFound
		if err := c.post(ctx, "/v1/targets/"+url.PathEscape(target)+"/search", asked, &step); err != nil {
			return err
		}
		maps.Copy(found, step.Keys)
		asked.Patterns = slices.DeleteFunc(asked.Patterns, func(pattern string) bool { return found[pattern] != "" })
		if asked.Cursor = step.Cursor; step.Cursor == "" {
			break
		}

		if time.Since(said) > progressAfter {
			said = time.Now()
			c.say(fmt.Sprintf("scanning all keys of %s for %s", target, firstNames(asked.Patterns)))
		}
	}

	for _, pattern := range asked.Patterns {
		found[pattern] = ""
	}
	return nil
}

// takeScan makes the cache the owner of its patterns if a scan has shown all of them to be unused. Without a result for one of them,
// the note of the plan stays true.
func (a *addition) takeScan(found map[string]string) {
	patterns := a.spec.KeyPatterns()
	example, isUnused := "", true
	for _, pattern := range patterns {
		key, hasResult := found[pattern]
		isUnused = isUnused && hasResult && key == ""
		if example == "" {
			example = key
		}
	}
	if example != "" && (a.hidesRows || a.spec.HasSecretKey()) {
		example = text.Hidden
	}

	a.spec.OwnsPrefix = isUnused
	for i, note := range a.plan.Notes {
		if note.Topic == cacheplan.TopicPrefix {
			a.plan.Notes[i] = cacheplan.PrefixNote(patterns[0], example, isUnused)
		}
	}
}
