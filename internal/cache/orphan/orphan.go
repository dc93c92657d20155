// Package orphan decides whether a key that fits a template of an adopted cache, and has no row, may be deleted (G12).
//
// Such a key is either the stale value of a deleted row, or data that exists only in Redis: user:{name} also fits the counter
// user:next_id. Lost data is worse than a stale key. So [Classify] weighs the key and its value, and [Class.Fate] adds whether
// a deletion of a row can have been missed at all. Repairs, spot checks, the plan and the survey have no rule of their own.
//
// A captured change invalidates the keys of its row without asking this package. The package does no I/O.
package orphan

import (
	"bytes"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// Class is what is known about the owner of a key.
type Class string

// The classes. They are also codes in the survey's report.
const (
	Owned     Class = "owned"     // the key certainly belongs to the cache
	Unrelated Class = "unrelated" // it is clearly something else
	Likely    Class = "likely"    // it looks like a cached row, and its writer expects to lose it
	Unknown   Class = "unknown"
)

// Occasion is why a key is examined.
type Occasion int

// The occasions.
const (
	Routine       Occasion = iota // no deletion of a row can have been missed
	MissedChanges                 // the leader repairs a cache that may have missed the deletion of a row
	ManualRepair                  // a person repairs the cache, and can be asked
)

// Fate is what happens to a key.
type Fate int

// The fates.
const (
	Ignore Fate = iota // it stays, and affects nothing
	Report             // it stays, starts no repair and stops no barrier
	Delete
	Ask // it is deleted only after a person's approval
)

// Each value of the SDK's typed cache has a header that begins with the marker.
const (
	typedMarker      = "\xc1Q"
	typedHeaderBytes = 18
)

// Classify returns the class of a key without a row. The mapping must have mode invalidate, and the value must have its expiry.
func Classify(m *mapping.Mapping, key string, value mapping.Actual) Class {
	spec := m.Spec()
	isTyped := len(value.Value) >= typedHeaderBytes && bytes.HasPrefix(value.Value, []byte(typedMarker))
	underPrefix := slices.ContainsFunc(spec.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	hasOtherType := m.Removes() != "" && value.Type != m.Removes()

	// A cache that is limited to one type owns no key of another type, because its plan has promised to leave those alone.
	switch {
	case underPrefix, isTyped && !hasOtherType:
		return Owned
	case spec.Keeps(key), hasOtherType:
		return Unrelated
	case spec.OwnsPrefix && !m.FitsLoosely(key): // whoever has declared it may not expect such a key to fit
		return Owned
	}

	content := forms.ContentOf(m, key, value)
	saysNoRow := len(value.Value) > 0 && forms.IsPlaceholder(value)
	if content == forms.ContentOther || saysNoRow {
		return Unrelated
	}

	expires := value.TTLMillis != mapping.NoExpiry
	hasUsualType := value.Type == mapping.TypeString || value.Type == mapping.TypeHash
	looksCached := content == forms.ContentRow || m.HasOnlyIDs(key)
	if expires && hasUsualType && looksCached && !spec.SharesPrefix {
		return Likely
	}
	return Unknown
}

// Fate returns what happens to a key of the class.
func (c Class) Fate(occasion Occasion) Fate {
	switch {
	case c == Owned:
		return Delete
	case c == Unrelated:
		return Ignore
	case occasion == Routine:
		return Report
	case occasion == MissedChanges && c == Likely:
		return Delete
	}
	return Ask
}
