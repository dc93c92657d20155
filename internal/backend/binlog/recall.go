package binlog

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// A new stream knows a table only as it is now. Where its columns were before the unread statements shows in the columns that a mapping
// has stored, unless a check of the table has stored them after some of those statements. The last statement that they reflect is then
// visible in them: its column is gone, or stands where it was put. So the stream trusts them until a statement looks like that.

// recollection has the columns that a mapping has stored, and what the statements of the burst have done since.
type recollection struct {
	columns    []string // nil if the stream has seen the table itself
	anchors    []string // the columns after which a new one was put
	hasExcused bool     // a statement was harmless only because of them
}

func recall(rule *mapping.Mapping) (r recollection) {
	for _, c := range rule.TableColumns() {
		if c.Table == "" {
			r.columns = append(r.columns, strings.ToLower(c.Name))
		}
	}
	return r
}

// after returns the recollection after a statement that has moved no key according to it. A statement can have misled the stream
// only about earlier rows, so it needs no excuse if none was decoded.
func (r recollection) after(e effect, hasDecodedRows bool) recollection {
	for i, name := range e.moved {
		if slices.Contains(e.inserted, name) {
			r.anchors = append(slices.Clip(r.anchors), e.anchors[i])
		}
	}

	if hasDecodedRows && (e.reorders || len(e.dropped) > 0) {
		r.hasExcused = true
	}
	return r
}

// mayBeStored reports whether the mapping's columns may be those right after a statement.
func (t *shape) mayBeStored(e effect) bool {
	stored := t.recalled.columns
	if stored == nil {
		return false
	}

	isUnknown := func(name string) bool { return !slices.Contains(t.remembered, name) }
	if slices.ContainsFunc(e.removed, isUnknown) {
		return true
	}

	for i, name := range e.moved {
		if at := slices.Index(stored, name); at > 0 && stored[at-1] == e.anchors[i] {
			return true
		}
	}

	hasRenames := len(e.removed) > len(e.dropped)
	return slices.ContainsFunc(e.added, func(name string) bool {
		switch {
		case !slices.Contains(stored, name):
			return false
		case !slices.Contains(t.dropped, name) && !slices.Contains(e.dropped, name):
			return true
		case hasRenames: // a copy that was put right after its original takes the same place
			return !slices.Contains(t.recalled.anchors, name)
		}
		return name == stored[len(stored)-1]
	})
}
