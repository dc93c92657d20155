package adopt

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Cache is one that the cluster has already.
type Cache struct {
	Name string
	Rule *mapping.Mapping
}

// has reports whether the cache removes or writes a key.
func (c Cache) has(key string) bool {
	isPrefix := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
	return c.Rule.TemplateOf(key) >= 0 || slices.ContainsFunc(c.Rule.Spec().Prefixes, isPrefix)
}

// makesNeedless reports whether a proposal need not be adopted, or cannot be, because of the cache.
func (c Cache) makesNeedless(p proposal) bool {
	spec := c.Rule.Spec()
	if c.Rule.NeedsRow() {
		return p.key != "" && c.has(p.key)
	}
	if spec.Source != p.table.source.Name() || spec.TableName().String() != p.table.fullName() {
		return false // a key may have to go when either table changes
	}
	underPrefix := slices.ContainsFunc(spec.Prefixes, func(prefix string) bool { return strings.HasPrefix(p.Template, prefix) })
	if underPrefix || slices.Contains(spec.Templates(), p.Template) {
		return true
	}
	at := c.Rule.TemplateOf(p.key)
	columns := namesOf(p.table.columns)
	return at >= 0 && slices.Equal(mapping.TemplateColumns(spec.Templates()[at], columns), mapping.TemplateColumns(p.Template, columns))
}

// mayBeQuotedBy reports whether the fixed text of a proposal may be a part of one of the cache's secret keys. Nothing shows which parts
// of a single key are fixed, and a needless proposal is not worth the risk.
func (c Cache) mayBeQuotedBy(p proposal) bool {
	isFromOwnKey := p.key != "" && c.has(p.key)
	isOwnTemplate := slices.Contains(c.Rule.Spec().Templates(), p.Template)
	if !isFromOwnKey || isOwnTemplate || !c.Rule.HasSecretKey() {
		return false
	}
	return p.Keys == 1 || c.makesNeedless(p)
}

const nameBytesMax = 56 // leaves room for a number

var notInName = regexp.MustCompile(`[^a-z0-9._-]+`)

// freeName returns a name for the cache of a table that is not among those that are taken.
func freeName(table string, taken []string) string {
	base := strings.Trim(notInName.ReplaceAllString(strings.ToLower(table), "_"), "._-")
	base = cmp.Or(base[:min(len(base), nameBytesMax)], "table")
	name := base
	for n := 2; slices.Contains(taken, name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
