package orphan

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Kind classifies a key by its content and its expiry. Stale cached rows are mostly of one kind, so a counter or a lock among them
// stands out.
type Kind struct {
	Content string // for a string: number, JSON, text or binary; otherwise its Redis type
	Expires bool
}

// KindOf returns the kind of a value that was read with its expiry.
func KindOf(value mapping.Actual) Kind {
	kind := Kind{Content: "text", Expires: value.TTLMillis != mapping.NoExpiry}
	switch text := value.Value; {
	case value.Type != mapping.TypeString:
		kind.Content = value.Type
	case len(text) == 0:
	case len(bytes.Trim(text, "-.0123456789")) == 0:
		kind.Content = "number"
	case text[0] == '{', text[0] == '[':
		kind.Content = "JSON"
	case text[0] < ' ', !utf8.Valid(text):
		kind.Content = "binary"
	}
	return kind
}

// Census counts keys by their kind.
type Census map[Kind]uint64

// Kinds returns the kinds, the rarest first. Among equally rare ones, those without an expiry come first, because their writers expect
// to keep them.
func (c Census) Kinds() []Kind {
	expiry := map[bool]int{false: 0, true: 1}
	return slices.SortedFunc(maps.Keys(c), func(a, b Kind) int {
		return cmp.Or(cmp.Compare(c[a], c[b]), expiry[a.Expires]-expiry[b.Expires], cmp.Compare(a.Content, b.Content))
	})
}

// Count returns the numbers of keys with and without an expiry.
func (c Census) Count() (expiring, permanent uint64) {
	for kind, keys := range c {
		if kind.Expires {
			expiring += keys
		} else {
			permanent += keys
		}
	}
	return expiring, permanent
}
