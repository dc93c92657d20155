package health

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// A row that cannot be cached has no key that could be stale, so it is no obstacle for a barrier. The status only names it. The leader
// remembers the last such change of each cache, because a comparison may take hours to reach the row.

const shownValueBytesMax = 80

// observeUnkeyed adds the last such change to the facts, unless the mapping has changed or all rows have been looked at since.
func (t *Task) observeUnkeyed(f *Facts) {
	m := f.Mapping
	change := t.Unkeyed.Last(m.Name)

	isCompared := m.Compared != nil && m.Compared.Reconciliation > change.Token
	isSeen := isCompared || f.Spots.SeenSince.After(change.At)

	// An application may have stored a key for the row, which no comparison finds.
	if m.Revision <= change.Token && (!isSeen || f.Spec.Mode == mapping.Invalidate) {
		f.unkeyed = change.UnkeyedRow
	}
}

// rowWithoutKey returns the finding for a cache that Quiesce writes. An adopted cache has a note instead.
func (f *Facts) rowWithoutKey() *finding {
	if f.unkeyed.Why == "" || f.Spec.Mode == mapping.Invalidate {
		return nil
	}

	found := unknown(api.CacheRowsNotComparable, "a changed row cannot have a key, and only that row is left out: "+f.unkeyed.Why, f.repairCommand())
	found.row = f.describeRow(f.unkeyed.Columns, f.unkeyed.Values)
	return found
}

// unkeyedNote returns what [Facts.rowWithoutKey] says, for an adopted cache, or "".
func (f *Facts) unkeyedNote() string {
	if f.unkeyed.Why == "" || f.Spec.Mode != mapping.Invalidate {
		return ""
	}
	return "a changed row cannot have a key, so your application should not cache it: " + f.unkeyed.Why
}

// describeRow returns a text such as title="Re: hello", lang="en". Values without a column each are listed alone.
func (f *Facts) describeRow(columns, values []string) string {
	parts := make([]string, len(values))
	for i, value := range values {
		parts[i] = strconv.Quote(text.Clip(value, shownValueBytesMax))
		if f.Spec.HasStoredSecretKey(f.Mapping.Columns) {
			parts[i] = text.Hidden
		}
		if len(columns) == len(values) {
			parts[i] = fmt.Sprintf("%s=%s", columns[i], parts[i])
		}
	}
	return strings.Join(parts, ", ")
}
