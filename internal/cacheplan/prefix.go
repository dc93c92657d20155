package cacheplan

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/adopt"
	"github.com/quiescehq/quiesce/internal/text"
)

// prefixesScannedFor is how long a plan looks for the keys of all its new prefixes together.
const prefixesScannedFor = 2 * time.Second

// examinePrefixes adds a note on the keys of each new prefix. It returns an obstacle for one that seems to cover more than a query cache.
func (d *draft) examinePrefixes(ctx context.Context) error {
	isPresent := func(prefix string) bool {
		return d.old != nil && d.old.Target == d.spec.Target && slices.Contains(d.old.Prefixes, prefix)
	}
	added := slices.DeleteFunc(slices.Clone(d.spec.Prefixes), isPresent)
	for _, prefix := range added {
		covered, err := d.Catalog.ExaminePrefix(ctx, d.spec.Target, prefix, prefixesScannedFor/time.Duration(len(added)))
		if err != nil {
			return err
		}
		d.note("covers", "%s", describeCovered(prefix, covered))
		danger := covered.Danger
		if other := d.Catalog.CacheUnder(prefix, d.spec.Target, d.name); other != "" {
			danger = "the keys of the cache " + other
		}
		if danger == "" {
			continue
		}
		why := fmt.Sprintf("the prefix %s covers %s, which each change of the table would remove", prefix, danger)
		if !d.asked.Force {
			return &obstacle{Code: api.ObstacleKeysInUse, Text: why,
				Next: "Give the query cache a prefix of its own. If your application can rebuild all of these keys, add --force, or force: true in a file"}
		}
		d.note("warning", "%s", why)
	}
	return nil
}

func describeCovered(prefix string, covered adopt.Covered) string {
	found := fmt.Sprintf("the prefix %s has %s now", prefix, text.Count(covered.Keys, "key"))
	if covered.Examined < covered.Of {
		found += fmt.Sprintf(" among the %s of %s that were examined", text.Thousands(covered.Examined), text.Thousands(covered.Of))
	}
	if len(covered.Forms) > 0 {
		found += ", such as " + strings.Join(covered.Forms, ", ")
	}
	return found
}
