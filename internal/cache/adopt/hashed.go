package adopt

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file offers a prefix for keys with a digest, which no row can name. The id of a session looks the same, so such a prefix
// is always left for a person to choose.

const (
	hashedPrefixesMax = 10
	hashedTablesMax   = 200 // whose first rows are looked for in the values
)

var (
	// digest takes a short one only at the end of a key, because a timestamp has as many digits.
	digest = regexp.MustCompile(`[^[:alnum:]]([[:xdigit:]]{16,}$|[[:xdigit:]]{32,}[^[:alnum:]])`)

	signInKey   = regexp.MustCompile(`^(sid|o?auth|login|csrf|nonce|jwt|captcha|refresh)$`)
	signInValue = regexp.MustCompile(`cookie"|csrf|_token"|session_?id|_auth_user`)
)

// proposeHashedPrefixes proposes the prefix of each group of hashed keys for the tables that they seem to be about. It returns the
// prefix of each of the shapes that has one.
func (p *proposer) proposeHashedPrefixes(ctx context.Context, target rediscache.Target, shapes []*group) (map[*group]string, error) {
	prefixByShape := map[*group]string{}
	var tried []string
	for _, shape := range shapes {
		prefix, _, _ := strings.Cut(p.listedAs[shape.name], "*")
		isNew := prefixByShape[shape] == "" && !slices.Contains(tried, prefix)
		if !isNew || !digest.MatchString(shape.samples[0]) || letters(prefix) == "" || len(tried) == hashedPrefixesMax {
			continue
		}

		tried = append(tried, prefix)
		under := slices.DeleteFunc(p.keyCounts.shapes.ranked(), func(g *group) bool { return !strings.HasPrefix(g.samples[0], prefix) })
		isSafe, err := p.proposeHashedPrefix(ctx, target, prefix, under)
		if err != nil {
			return nil, err
		}
		for _, g := range under {
			if isSafe {
				prefixByShape[g] = prefix
			}
		}
	}
	return prefixByShape, nil
}

// proposeHashedPrefix reports whether all keys under a prefix seem to be a cache that no template covers, and proposes it then.
func (p *proposer) proposeHashedPrefix(ctx context.Context, target rediscache.Target, prefix string, under []*group) (bool, error) {
	all := &group{name: prefix + hole}
	for i, shape := range under {
		if isPrecious(shape.name) || secret.InTemplate(shape.name) || hasWord(shape.name, signInKey) || p.covered(shape) {
			return false, nil
		}
		all.keys += shape.keys
		if i < typedFormsMax {
			all.samples = append(all.samples, shape.samples...)
		}
	}

	values, err := peek(ctx, target, all.samples)
	if err != nil {
		return false, err
	}
	for i := range values {
		values[i] = spelledOut(values[i])
		if !isCacheType(values[i].Type) || maySignIn(values[i]) {
			return false, nil
		}
	}

	for _, t := range p.tables[:min(len(p.tables), hashedTablesMax)] {
		texts, err := t.firstTexts(ctx)
		if err = p.unlessOnly(ctx, t, err); err != nil {
			return false, err
		}
		if !slices.ContainsFunc(wordsOf(prefix), t.isCalled) && !holdAny(values, texts) {
			continue
		}

		found := proposal{table: t, covers: func(string) bool { return false }}
		found.SurveyedTemplate = p.describe(t, prefix, all, values)
		found.Prefix = true
		found.Holds = api.HoldsUnknown
		found.Caution = fmt.Sprintf("No row can name these hashed keys. With this prefix, each change of the table removes all of them, "+
			"which is %s now.", text.Count(all.keys, "key"))
		p.propose(found)
	}
	return true, nil
}

func maySignIn(value mapping.Actual) bool {
	inField := func(f mapping.Field) bool { return signInValue.MatchString(strings.ToLower(f.Name) + `"`) }
	return signInValue.Match(bytes.ToLower(value.Value)) || slices.ContainsFunc(value.Fields, inField)
}

// isPrecious also finds the word in orderLock.
func isPrecious(form string) bool { return hasWord(form, precious) }

// holdAny reports whether one of some values has a text that is too long to be there by chance.
func holdAny(values []mapping.Actual, texts [][]byte) bool {
	return slices.ContainsFunc(texts, func(text []byte) bool {
		return len(text) >= 2*textBytesMin && slices.ContainsFunc(values, func(value mapping.Actual) bool { return contains(value, text) })
	})
}
