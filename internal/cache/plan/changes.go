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
		if was[name] == is[name] {
			continue
		}

		change := fmt.Sprintf("from %s to %s", cmp.Or(was[name], "none"), cmp.Or(is[name], "none"))
		if name == "columns" {
			change = cmp.Or(columnChanges(valueColumns(*old), valueColumns(now)), change) // the whole lists show a new order
		}
		changes = append(changes, name+": "+change)
	}
	return changes
}

// columnChanges names the columns that are added and removed, because nobody finds them in two long lists.
func columnChanges(was, is []string) string {
	var parts []string
	if added := except(is, was); len(added) > 0 {
		parts = append(parts, "adds "+strings.Join(added, ", "))
	}
	if removed := except(was, is); len(removed) > 0 {
		parts = append(parts, "removes "+strings.Join(removed, ", "))
	}
	return strings.Join(parts, "; ")
}

func except(names, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(unwanted, name) })
}

// valueColumns returns the columns of a value, each with its other name if it has one.
func valueColumns(spec mapping.Spec) (columns []string) {
	for _, c := range spec.Columns {
		name := c.Name
		if c.As != "" {
			name += " as " + c.As
		}
		columns = append(columns, name)
	}
	return columns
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
	out["columns"] = strings.Join(valueColumns(spec), ", ")
	return out
}
