package httpapi

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/apiview"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/mapping"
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

	switch {
	case v.showsKeysOf(name) && (isOfTarget || !v.hasSecretKey(name)):
		return stored
	case hasSeparator:
		return about + separator + text.Hidden
	}
	return text.Hidden
}
