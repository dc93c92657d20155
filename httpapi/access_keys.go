package httpapi

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/apiview"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/secret"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// The key of a row and a key of Redis are data: they can be an API key or the id of a session. So only a caller who may operate a cache
// sees them. For other callers, a field that only has keys is absent, and a key within something else is text.Hidden.

// seenBy returns the view for the response to a caller.
func (v view) seenBy(who caller) view {
	v.who = who
	return v
}

// showsKeysOf reports whether the caller may see the keys of a cache, or those of a whole target.
func (v view) showsKeysOf(name string) bool {
	return name != "" && v.who.rights.Cover(access.Operate, name)
}

// hasSecretKey reports whether the reports on a cache hide its keys from every caller. They do if the cache has been removed,
// because nothing then shows that its keys were harmless.
func (v view) hasSecretKey(name string) bool {
	cache, exists := v.Mapping(name)
	return !exists || mapping.SpecOf(cache.Spec).HasStoredSecretKey(cache.Columns)
}

// rowShown returns the key of a row for a list of events or dead letters.
func (v view) rowShown(name, pk string) []string {
	if v.hasSecretKey(name) {
		return []string{text.Hidden}
	}
	return apiview.KeyParts(pk)
}

func hideKeysOfReconciliation(x *api.Reconciliation) {
	x.Cursor = ""
	x.Reason = orphan.WithoutExamples(x.Reason)
	hideKeysOfRange(x.Range)
	for i := range x.NotComparable {
		x.NotComparable[i].PK = []string{}
		x.NotComparable[i].Key = ""
	}
}

// hideKeysOfRange leaves the bounds in place, because their absence would mean the whole table. r may be nil.
func hideKeysOfRange(r *api.ReconciliationRange) {
	if r == nil {
		return
	}
	hidden := []json.RawMessage{raw(text.Hidden)}
	r.From = slices.Repeat(hidden, len(r.From))
	r.To = slices.Repeat(hidden, len(r.To))
}

// hasHiddenBound reports whether a range comes from a response in which it was hidden, as by an export.
func hasHiddenBound(r *api.ReconciliationRange) bool {
	isHidden := func(part json.RawMessage) bool { return string(part) == string(raw(text.Hidden)) }
	return r != nil && slices.ContainsFunc(slices.Concat(r.From, r.To), isHidden)
}

// samplesShown returns the samples of a cleanup without the keys that may be secret.
func (v view) samplesShown(x fsm.Cleanup) (shown []string) {
	isOfFormerKeys := len(x.Templates) > 0 // the present key of a cache says nothing about them
	for _, key := range x.Samples {
		switch {
		case x.Mapping == "":
			shown = append(shown, formOfKey(key, x.Patterns))
		case !isOfFormerKeys && !v.hasSecretKey(x.Mapping):
			shown = append(shown, secret.MaskKey(key))
		}
	}
	slices.Sort(shown)
	return slices.Compact(shown)
}

var partOfKey = regexp.MustCompile(`[^:/]+`)

// formOfKey returns a key with a star for each part that no pattern spells out. Nothing shows whether the key of another program is a secret.
func formOfKey(key string, patterns []string) string {
	known := 0
	for _, pattern := range patterns {
		if fixed := pattern[:strings.IndexAny(pattern+"*", `*?[\`)]; strings.HasPrefix(key, fixed) {
			known = max(known, len(fixed))
		}
	}

	spelledOut := partOfKey.FindAllString(strings.Join(patterns, ":"), -1)
	return key[:known] + partOfKey.ReplaceAllStringFunc(key[known:], func(part string) string {
		if slices.Contains(spelledOut, part) {
			return part
		}
		return "*"
	})
}

// differencesShown returns the examples of a reconciliation. It masks their values again, because they may have been stored when a
// secret column counted as harmless.
func (v view) differencesShown(x fsm.Reconciliation) []api.Difference {
	record, _ := v.Mapping(x.Mapping)
	rule, err := new(mapping.Cache).Compile(record.Name, record.Revision, record.Spec, record.Columns)
	if err != nil || v.hasSecretKey(x.Mapping) {
		return apiview.Differences(x, true)
	}

	all := apiview.Differences(x, false)
	for i := range all {
		d := &all[i]
		if !rule.MayShow(d.Expected) || !rule.MayShow(d.Actual) {
			d.Expected, d.Actual, d.ExpectedAt, d.ActualAt = text.Hidden, text.Hidden, 0, 0
		}
		d.ExpectedMember, d.ActualMember = rule.ShowMember(d.Member, d.ExpectedMember), rule.ShowMember(d.Member, d.ActualMember)
	}
	return all
}

var escapedCharacter = regexp.MustCompile(`\\.`)

func hideKeysOfCleanup(x *api.Cleanup) {
	x.Samples = nil

	// A pattern without a wildcard is a key. The slice belongs to the state.
	x.Patterns = slices.Clone(x.Patterns)
	for i, pattern := range x.Patterns {
		if !strings.ContainsAny(escapedCharacter.ReplaceAllString(pattern, ""), "*?[") {
			x.Patterns[i] = text.Hidden
		}
	}
}

// auditEntryShown hides the keys in an entry of the audit log, unless the caller may see them. The stored entries have no field for a
// key, so it is found by its separator. A text without the separator is hidden whole.
func (v view) auditEntryShown(a api.AuditEntry) api.AuditEntry {
	switch family, _, _ := strings.Cut(a.Action, "."); {
	case family == "keys": // its subject is CACHE KEY
		a.Subject = v.keysShown(a.Subject, " ", false)
	case family == "cleanups", a.Action == "outbox.replay", a.Action == "outbox.discard": // its details end in NAME: KEYS
		a.Details = slices.Clone(a.Details) // the slice belongs to the state
		for i, detail := range a.Details {
			a.Details[i] = v.keysShown(detail, ": ", family == "cleanups")
		}
	}
	return a
}

// keysShown takes a text in which the name of a cache or a target is followed by the separator and keys.
func (v view) keysShown(stored, separator string, isOfTarget bool) string {
	about, _, hasSeparator := strings.Cut(stored, separator)
	name := about[strings.LastIndexByte(about, ' ')+1:]

	isSecret := !isOfTarget && v.hasSecretKey(name)
	switch {
	case v.showsKeysOf(name) && !isSecret:
		return stored
	case hasSeparator:
		return about + separator + text.Hidden
	}
	return text.Hidden
}
