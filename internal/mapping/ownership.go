package mapping

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file has what a specification and a key's name say about who owns a key without a row. Package orphan decides from that.

const (
	keepPatternsMax = 64
)

// plainSpec is a Spec without its methods.
type plainSpec Spec

// declaredSpec tells an absent owns_prefix from a false one. Every release can read both.
type declaredSpec struct {
	plainSpec
	OwnsPrefix *bool `json:"owns_prefix"`
}

// ParseSpec reads a specification from JSON. Unlike json.Unmarshal, it also sets SharesPrefix.
func ParseSpec(text []byte) (Spec, error) {
	var declared declaredSpec
	err := json.Unmarshal(text, &declared)

	spec := Spec(declared.plainSpec)
	if declared.OwnsPrefix != nil {
		spec.DeclareOwnership(*declared.OwnsPrefix)
	}
	return spec, err
}

// MarshalJSON writes SharesPrefix as owns_prefix: false.
func (s Spec) MarshalJSON() ([]byte, error) {
	if s.SharesPrefix {
		return json.Marshal(declaredSpec{plainSpec(s), new(false)})
	}
	return json.Marshal(plainSpec(s))
}

// DeclareOwnership sets what the user has written as owns_prefix. The mode must be set before.
func (s *Spec) DeclareOwnership(owns bool) {
	s.OwnsPrefix = owns
	s.SharesPrefix = !owns && s.Mode == Invalidate
}

func (s Spec) validateKeep(f *faults) {
	if len(s.Keep) > 0 && s.Mode != Invalidate {
		f.add("keep", "is only for mode invalidate, in which the application fills the cache")
	}
	if len(s.Keep) > keepPatternsMax {
		f.add("keep", "has %d patterns, at most %d are allowed; a * stands for any text", len(s.Keep), keepPatternsMax)
	}

	for i, pattern := range s.Keep {
		if err := checkTemplateText(pattern); err != nil {
			f.add(fmt.Sprintf("keep[%d]", i), "%v", err)
		}
		for _, column := range s.keyColumns() {
			if strings.Contains(pattern, "{"+column+"}") {
				f.add(fmt.Sprintf("keep[%d]", i), "is a pattern and not a template, so write * in place of {%s}", column)
			}
		}
	}
}

// Keeps reports whether a key matches a pattern under keep.
func (s Spec) Keeps(key string) bool {
	return slices.ContainsFunc(s.Keep, func(pattern string) bool { return matchesStars(pattern, key) })
}

// matchesStars reports whether a key matches a pattern in which only the star is special.
func matchesStars(pattern, key string) bool {
	literals := strings.Split(pattern, star)
	if len(literals) == 1 {
		return key == pattern
	}

	rest, found := strings.CutPrefix(key, literals[0])
	for _, literal := range literals[1 : len(literals)-1] {
		if found {
			_, rest, found = strings.Cut(rest, literal)
		}
	}
	return found && strings.HasSuffix(rest, literals[len(literals)-1])
}

// HasOnlyIDs reports whether all columns in a key are numbers or UUIDs. It is false for a template without a word of its own,
// such as {id}, because any program may have such keys.
func (m *Mapping) HasOnlyIDs(key string) bool {
	tuple, t := m.match(key)
	if t == nil || !strings.ContainsFunc(strings.Join(t.literals, ""), unicode.IsLetter) {
		return false
	}

	for _, part := range t.parts {
		if !m.keyColumns[part].isID(tuple[part]) {
			return false
		}
	}
	return true
}

var uuidText = regexp.MustCompile(`^[[:xdigit:]]{8}(-?[[:xdigit:]]{4}){3}-?[[:xdigit:]]{12}$`)

// isID reports whether a value is a number or a UUID, and the column is made for those. A session's UUID also fits a column of names.
func (c keyColumn) isID(value string) bool {
	switch {
	case c.class == keyInteger, c.class == keyDecimal, c.class == keyYear, c.class == keyUUID:
		return true
	case c.Name == ShardColumn:
		return strings.Trim(value, digitBytes) == ""
	case c.class == keyBinary:
		return 2*c.Length == uuidDigits && uuidText.MatchString(value)
	}
	return c.Length == len(value) && uuidText.MatchString(value)
}
