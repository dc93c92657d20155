package catalog

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	shortScanMax   = time.Second // for which a request scans Redis
	scanCallersMax = 256         // that share a short scan
)

// keySearch is what the check of one mapping wants from a short scan.
type keySearch struct {
	rule       *mapping.Mapping
	explaining []*mapping.Mapping // whose keys are no other program's
}

// foundKeys is what a short scan has found for one mapping.
type foundKeys struct {
	keys       []string // that the mapping would write or remove
	foreignKey string   // the first that matches one of its patterns, and is not explained
	isComplete bool     // the scan has reached the last key
}

// scanSome looks for the keys of a mapping for a short time. Concurrent callers share the scan.
func (m Mappings) scanSome(ctx context.Context, wanted keySearch) (foundKeys, error) {
	target := wanted.rule.Spec().Target
	return m.looks.scans.Ask(ctx, target, wanted, func(ctx context.Context, all []keySearch) ([]foundKeys, error) {
		return scanTogether(ctx, m.servers.Targets[target], all)
	})
}

func scanTogether(ctx context.Context, target rediscache.Target, all []keySearch) ([]foundKeys, error) {
	results := make([]foundKeys, len(all))
	var searches []*rediscache.Search
	for i, wanted := range all {
		searches = append(searches, wanted.searches(&results[i])...)
	}

	scanner := rediscache.Scanner{Target: target}
	defer scanner.Close()
	if err := scanner.RunSearches(ctx, searches, shortScanMax); err != nil {
		return nil, err
	}

	for i := range results {
		results[i].isComplete = scanner.Cursor == 0
	}
	return results, nil
}

// searches returns one for each pattern of the mapping, so that each gets its share of the sample.
func (w keySearch) searches(into *foundKeys) (all []*rediscache.Search) {
	patterns := w.rule.Spec().KeyPatterns()
	for _, pattern := range patterns {
		wanted := max(1, existingKeysMax/len(patterns))
		take := func(key string) bool {
			if into.foreignKey == "" && isForeign(key, w.explaining) {
				into.foreignKey = text.Clip(key, fsm.ErrorBytesMax)
			}
			if wanted > 0 && parses(w.rule, key) {
				into.keys = append(into.keys, key)
				wanted--
			}
			return wanted > 0 || into.foreignKey == ""
		}
		all = append(all, &rediscache.Search{Pattern: pattern, Take: take})
	}
	return all
}

// isForeign reports whether a key is neither a guard nor one of some mappings.
func isForeign(key string, explaining []*mapping.Mapping) bool {
	return !mapping.ReservedForGuards(key) && !slices.ContainsFunc(explaining, func(rule *mapping.Mapping) bool { return parses(rule, key) })
}

// SearchKeys goes on with a scan of all keys of a target, for a short time. It returns a key for each pattern under which it has met one
// that belongs to no cache.
func (m Mappings) SearchKeys(ctx context.Context, target string, asked api.KeySearch) (api.KeysFound, error) {
	if m.servers.Targets[target] == nil {
		return api.KeysFound{}, fieldFault("target", "this node's configuration names no target "+target)
	}

	found := api.KeysFound{Keys: map[string]string{}}
	caches := m.writersOf(target)
	var searches []*rediscache.Search
	for _, pattern := range asked.Patterns {
		take := func(key string) bool {
			if !isForeign(key, caches) {
				return true
			}
			found.Keys[pattern] = text.Clip(key, fsm.ErrorBytesMax)
			return false
		}
		searches = append(searches, &rediscache.Search{Pattern: pattern, Take: take})
	}

	scanner := rediscache.Scanner{Target: m.servers.Targets[target]}
	defer scanner.Close()
	if err := resume(&scanner, asked.Cursor); err != nil {
		return found, err
	}

	err := scanner.RunSearches(ctx, searches, shortScanMax)
	switch {
	case rediscache.LacksRight(err):
		return found, fieldFault("target", "the account of target "+target+" may not use SCAN, DBSIZE or INFO, so its keys cannot be listed")
	case err != nil:
		return found, unreachable{ErrTargetUnreachable, err}
	}

	if scanner.Cursor != 0 && len(found.Keys) < len(searches) {
		found.Cursor = strconv.FormatUint(scanner.Cursor, 10) + "-" + scanner.Life
	}
	return found, nil
}

// resume sets a scanner to a cursor of SearchKeys. That names the life of the target, because a restart puts its keys into another order.
func resume(scanner *rediscache.Scanner, cursor string) (err error) {
	if cursor == "" {
		return nil
	}

	position, life, _ := strings.Cut(cursor, "-")
	scanner.Life = life
	if scanner.Cursor, err = strconv.ParseUint(position, 10, 64); err != nil || life == "" {
		return fieldFault("cursor", "must be that of the last response")
	}
	return nil
}
