package adopt

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file is about query caches, whose keys can only be removed by their prefix.

const (
	prefixKeysPerSecond = 200_000 // faster than a survey, because a person waits and only matching names are sent
	shownFormsMax       = 3
	typedFormsMax       = 20 // of which the type of a key is asked for
)

var (
	selectWord = regexp.MustCompile(`^.{0,100}?\b(?:SELECT|select)\s`)
	readTable  = regexp.MustCompile("(?i)\\b(?:from|join)\\s+(?:`?[\\pL\\d_$]+`?\\.)?`?([\\pL\\d_$]+)")

	// precious matches the words in the keys of sessions, locks and queues.
	precious = regexp.MustCompile(`(?:^|[^A-Za-z])(?i:sess|lock|redlock|mutex|queue|job|bull|sidekiq|celery|horizon|token|otp|cart|draft|throttle)`)
)

// queryPrefix returns the beginning of a key that is the text of a query, up to its SELECT. It returns "" for other keys.
func queryPrefix(key string) string {
	if !strings.Contains(key, "SELECT") && !strings.Contains(key, "select") { // most keys are spared the slower patterns
		return ""
	}
	prefix := strings.TrimSpace(selectWord.FindString(key))
	if !strings.HasPrefix(key, prefix) || !isPlain(prefix) || masked(prefix) != prefix || !readTable.MatchString(key) {
		return ""
	}
	return prefix
}

// addQuery counts a key for each table that it reads, and reports whether it is a query.
func (c *keyCounts) addQuery(key string) bool {
	prefix := queryPrefix(key)
	if prefix == "" {
		return false
	}
	var tables []string
	for _, found := range readTable.FindAllStringSubmatch(key, -1) {
		if _, surveyed := c.stems[found[1]]; surveyed && !slices.Contains(tables, found[1]) {
			tables = append(tables, found[1])
		}
	}
	if tables == nil {
		tables = []string{""}
	}
	for _, table := range tables {
		c.queries.add(prefix+hole+table, key, func(string) bool { return table != "" })
	}
	return true
}

// Covered describes the keys that begin with a prefix.
type Covered struct {
	Keys         uint64
	Examined, Of uint64   // keys of the target
	Forms        []string // the most frequent ones, without what may be secret
	Danger       string   // keys among them that seem to be no cache, in words; may be empty
}

// ExaminePrefix scans a target for some time, and describes the keys with a prefix that it has found.
func ExaminePrefix(ctx context.Context, target rediscache.Target, prefix string, within time.Duration) (covered Covered, err error) {
	scanner := rediscache.Scanner{Target: target, Pattern: mapping.PrefixPattern(prefix), PerSecond: prefixKeysPerSecond}
	defer scanner.Close()

	shapes := groups{}
	deadline := time.Now().Add(within)
	err = scanner.Run(ctx, func(batch rediscache.Scanned) bool {
		covered.Examined += batch.Looked
		covered.Keys += uint64(len(batch.Keys))
		for _, key := range batch.Keys {
			shapes.add(outline(key), key, precious.MatchString)
		}
		return time.Now().Before(deadline)
	})
	if err != nil {
		return covered, &TargetError{err}
	}

	if scanner.Cursor != 0 {
		covered.Of = scanner.Size
	}

	ranked := shapes.ranked()
	for _, shape := range ranked[:min(len(ranked), shownFormsMax)] {
		covered.Forms = append(covered.Forms, shape.name)
	}
	covered.Danger, err = danger(ctx, target, prefix, ranked)
	return covered, err
}

// outline returns a key with a star for each part that varies or may be secret, as the parameters of a query may.
func outline(key string) string {
	if prefix := queryPrefix(key); prefix != "" {
		return prefix + " *"
	}
	key = vocabulary(nil).shapeOf(masked(strings.ToValidUTF8(key, "?")))
	return text.Clip(strings.ReplaceAll(key, hole, "*"), shownKeyBytesMax)
}

// danger returns the first of some groups whose name or type suggests data that exists only in Redis, or "".
func danger(ctx context.Context, target rediscache.Target, prefix string, shapes []*group) (string, error) {
	const byName = "keys such as %s that may be sessions, locks or jobs"
	if at := slices.IndexFunc(shapes, func(g *group) bool { return g.related }); at >= 0 {
		return fmt.Sprintf(byName, shapes[at].name), nil
	}
	if precious.MatchString(prefix) {
		return fmt.Sprintf(byName, prefix+"*"), nil
	}
	for _, shape := range shapes[:min(len(shapes), typedFormsMax)] {
		values, err := peek(ctx, target, shape.samples[:1])
		if err != nil {
			return "", err
		}
		if !isCacheType(values[0].Type) {
			return fmt.Sprintf("keys such as %s that have the type %s, as queues do", shape.name, values[0].Type), nil
		}
	}
	return "", nil
}

// isCacheType reports whether applications usually cache rows in keys of a type.
func isCacheType(kind string) bool {
	return kind == mapping.TypeString || kind == mapping.TypeHash || kind == mapping.TypeNone
}
