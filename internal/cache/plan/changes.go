package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Changes describes each setting in which a specification differs from the former one.
func Changes(old *mapping.Spec, now mapping.Spec) (changes []string) {
	if old == nil {
		return nil
	}
	was, is := settingsOf(*old), settingsOf(now)
	all := maps.Clone(was)
	maps.Copy(all, is)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if was[name] != is[name] {
			changes = append(changes, fmt.Sprintf("%s: from %s to %s", name, cmp.Or(was[name], "none"), cmp.Or(is[name], "none")))
		}
	}
	return changes
}

// settingsOf returns each setting of a specification as text.
func settingsOf(spec mapping.Spec) map[string]string {
	var fields map[string]json.RawMessage
	encoded, _ := json.Marshal(spec) // it was read from JSON
	_ = json.Unmarshal(encoded, &fields)
	out := map[string]string{}
	for name, value := range fields {
		out[name] = strings.Trim(string(value), `"`)
	}

	var columns []string
	for _, c := range spec.Columns {
		if columns = append(columns, c.Name); c.As != "" {
			columns[len(columns)-1] += " as " + c.As
		}
	}

	var embedded, parents []string
	for _, l := range spec.Lists() {
		uses := strings.Join(l.Uses(), ", ")
		if l.IsParent {
			parents = append(parents, fmt.Sprintf("%s by %s (%s)", l.As, strings.Join(l.Referring, ", "), cmp.Or(uses, "all columns")))
		} else if l.As != "" {
			embedded = append(embedded, fmt.Sprintf("%s (%s)", l.As, uses))
		}
	}

	out["embed"] = strings.Join(embedded, " ")
	out["parents"] = strings.Join(parents, " ")
	out["columns"] = strings.Join(columns, ", ")
	return out
}
