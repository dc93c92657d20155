package plan

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// prefixesScannedFor is how long a plan looks for the keys of all its new prefixes together.
const prefixesScannedFor = 2 * time.Second

// examinePrefixes adds a note on the keys of each new prefix. It reports every obstacle at once, so that force overrides none
// that the user has not seen.
func (d *checking) examinePrefixes(ctx context.Context) error {
	isPresent := func(prefix string) bool {
		return d.old != nil && d.old.Target == d.spec.Target && slices.Contains(d.old.Prefixes, prefix)
	}
	added := slices.DeleteFunc(slices.Clone(d.spec.Prefixes), isPresent)

	for _, prefix := range added {
		covered, err := d.Catalog.ExaminePrefix(ctx, d.spec.Target, prefix, prefixesScannedFor/time.Duration(len(added)))
		if err != nil {
			return err
		}
		if d.noRows {
			covered = withoutKeys(covered)
		}

		d.note("covers", "%s", describeCovered(prefix, covered))
		if covered.Keys == 0 {
			d.doubtPrefix(prefix)
		}
		if covered.Danger != "" {
			d.objectToPrefix(prefix, covered.Danger)
		}
		if other := d.Catalog.CacheUnder(prefix, d.spec.Target, d.name); other != "" {
			d.objectToPrefix(prefix, "the keys of the cache "+other)
		}
	}
	return nil
}

func (d *checking) objectToPrefix(prefix, covered string) {
	why := fmt.Sprintf("the prefix %s covers %s, which each change of the table would remove", prefix, covered)
	if d.force {
		d.note("warning", "%s", why)
		return
	}
	d.plan.Obstacles = append(d.plan.Obstacles, api.CacheObstacle{Code: api.ObstacleKeysInUse, Text: why,
		Next: "Give the query cache a prefix of its own. If your application can rebuild all of these keys, add --force, or force: true in a file"})
}

// doubtPrefix warns of a prefix of which no key was found, and refuses one that seems to be meant as a template or a pattern.
func (d *checking) doubtPrefix(prefix string) {
	placeholder := placeholderIn(prefix, d.spec.KeyColumnNames(columnsOf(d.table)))
	if placeholder == "" || d.literalPrefixes || d.force {
		d.note("warning", "the prefix %s may be misspelled, unless the application has not cached anything yet", prefix)
		return
	}
	d.plan.Obstacles = append(d.plan.Obstacles, api.CacheObstacle{Code: api.ObstacleInvalid,
		Text: fmt.Sprintf("the prefix %s has %s, but a prefix is plain text, and no key begins with it", prefix, placeholder),
		Next: "End the prefix before " + placeholder + ", or name each prefix. " +
			"If the keys really have this text, add --literal-prefixes, or literal_prefixes: true in a file"})
}

var (
	inBraces    = regexp.MustCompile(`\{([^{}]+)\}`)
	starForPart = regexp.MustCompile(`(^|[:_/-])\*[:_/-]`) // as in tenant:*:lists, but not in SELECT * or COUNT(*)
)

// placeholderIn returns a part of a prefix that looks like a column, a family or a wildcard, or "". Other text in braces is a hash
// tag of Redis Cluster.
func placeholderIn(prefix string, columns []string) string {
	for _, match := range inBraces.FindAllStringSubmatch(prefix, -1) {
		name, _, _ := strings.Cut(match[1], ":") // a spelling may follow
		isColumn := slices.ContainsFunc(columns, func(column string) bool { return strings.EqualFold(column, name) })
		isFamily := strings.Contains(match[1], "|")
		if isColumn || isFamily {
			return match[0]
		}
	}
	if starForPart.MatchString(prefix) {
		return "*"
	}
	return ""
}

func withoutKeys(covered adopt.Covered) adopt.Covered {
	covered.Forms = nil
	if covered.Danger != "" {
		covered.Danger = "keys that may be sessions, locks or jobs"
	}
	return covered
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
