package adopt

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Tally counts the keys in Redis that speak for a template, and those that speak against it.
type Tally struct {
	withRow      int
	rowless      int
	placeholders int // they have no row, and say so
	kept         int // they have no row, and a person has said that there is other data among them
	unfit        int // they have the template's fixed text, but no row can have such a key
	example      string
}

func (t Tally) keys() int { return t.withRow + t.rowless + t.placeholders + t.kept + t.unfit }

// Confirms reports whether the template seems to be the application's.
func (t Tally) Confirms() bool { return t.withRow > t.rowless && t.withRow >= min(t.unfit, samplesMax) }

// refutes reports whether most keys with the template's fixed text would never be removed. Keys without a row are no such proof,
// because their rows may have been deleted, and neither are a few such as product:all.
func (t Tally) refutes() bool { return t.unfit >= samplesMax && t.withRow < samplesMax }

// Doubt returns what speaks against a template, or "".
func (t Tally) Doubt(template string, withExample bool) string {
	if t.keys()-t.kept > t.unfit && t.withRow <= t.rowless && t.unfit <= t.rowless {
		return "most keys of the form " + template + " have no row, so the template may have the wrong column or spelling " +
			"(if they are other data, name them under keep)"
	}
	if t.unfit == 0 {
		return ""
	}
	doubt := fmt.Sprintf("%d of %s that were examined look like %s but do not fit it, so no change removes them",
		t.unfit, text.Count(uint64(t.keys()), "key"), template)
	if withExample && !secret.InTemplate(template) {
		doubt += ", for example " + text.Inert(text.Clip(masked(t.example), shownKeyBytesMax))
	}
	return doubt
}

// tallier counts keys for the templates of one mapping.
type tallier struct {
	rule      *mapping.Mapping
	target    rediscache.Target
	others    []Cache // whose keys say nothing about this mapping
	outlines  []*regexp.Regexp
	verifiers []func(context.Context, string) (bool, error)
	lookups   int // of keys that fit several templates

	sharesKeys bool        // see fsm.Mapping
	mainTables *mainTables // nil if there are no other caches to ask
}

// ambiguousKeysMax limits those lookups, because a template may have no key at all.
const ambiguousKeysMax = 500

func newTallier(t *table, target rediscache.Target, rule *mapping.Mapping, others []Cache) *tallier {
	x := &tallier{rule: rule, target: target, others: others}
	for _, template := range rule.Spec().Templates() {
		x.outlines = append(x.outlines, outlineOf(template))
		x.verifiers = append(x.verifiers, t.verifier(template))
	}
	return x
}

var templatePart = regexp.MustCompile(`\{\{|\}\}|\{[^{}]+\}|[^{}]+`)

// outlineOf matches the keys with a template's fixed text, and a single part in place of each column. So product:42:draft has
// another form than product:{id}, and product_slug_lamp another one than product_{id}.
func outlineOf(template string) *regexp.Regexp {
	separators := ":/"
	if fixed := columnInTemplate.ReplaceAllString(template, ""); !strings.ContainsAny(fixed, separators) {
		separators += "_.|"
	}
	return regexp.MustCompile("^" + templatePart.ReplaceAllStringFunc(template, func(part string) string {
		switch {
		case part == "{{", part == "}}":
			return `\` + part[:1]
		case part[0] != '{':
			return regexp.QuoteMeta(part)
		case strings.Contains(part, "|"):
			return "(?:" + strings.ReplaceAll(regexp.QuoteMeta(part[1:len(part)-1]), `\|`, "|") + ")"
		}
		return "[^" + separators + "]+"
	}) + "$")
}

// templateFor returns the position of the template that a key fits or resembles, or -1.
// If several fit equally well and one of them is wanted, the key's row decides.
func (x *tallier) templateFor(ctx context.Context, key string, isWanted func(at int) bool) int {
	matches := slices.CompactFunc(x.rule.Matches(key), func(a, b mapping.Match) bool { return a.Template == b.Template })
	if len(matches) > 1 && slices.ContainsFunc(matches, func(m mapping.Match) bool { return isWanted(m.Template) }) {
		return x.templateByRow(ctx, key, matches)
	}
	if len(matches) > 0 {
		return matches[0].Template
	}

	at := slices.IndexFunc(x.outlines, func(outline *regexp.Regexp) bool { return outline.MatchString(key) })
	hasIt := func(c Cache) bool { return c.has(key) }
	if at < 0 || hasIt(Cache{Rule: x.rule}) || slices.ContainsFunc(x.others, hasIt) {
		return -1
	}
	return at
}

// templateByRow returns the template by which a key has a row, or else one whose rows cannot be looked up.
func (x *tallier) templateByRow(ctx context.Context, key string, matches []mapping.Match) int {
	fallback := matches[0].Template
	if x.lookups == ambiguousKeysMax {
		return -1
	}
	x.lookups++

	for _, match := range matches {
		verify := x.verifiers[match.Template]
		if verify == nil {
			fallback = match.Template
			continue
		}
		if hasRow, _ := verify(ctx, key); hasRow { // the caller meets the same error when it counts the key
			return match.Template
		}
	}
	return fallback
}

// count looks a key up, and adds it to the tally of its template.
func (x *tallier) count(ctx context.Context, tally *Tally, at int, key string) error {
	tuple, fits := x.rule.Parse(key)
	if !fits {
		tally.unfit++
		tally.example = key
		return nil
	}
	if x.verifiers[at] == nil {
		tally.withRow++
		return nil
	}

	hasRow, err := x.verifiers[at](ctx, key)
	if hasRow {
		tally.withRow++
	}
	if hasRow || err != nil || x.rule.Spills(tuple) { // in the last case the key has a longer form
		return err
	}

	if x.mainTables.have(ctx, at, key) {
		tally.withRow++
		return nil
	}
	if x.sharesKeys || x.rule.Spec().Keeps(key) {
		tally.kept++
		return nil
	}

	values, err := peek(ctx, x.target, []string{key})
	switch {
	case err != nil:
	case forms.IsPlaceholder(values[0]), orphan.IsToken(values[0]):
		tally.placeholders++
	default:
		tally.rowless++
	}
	return err
}
