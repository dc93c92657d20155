package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// MissingColumns returns a note on the columns that a table has gained and its cache lacks, or "". It leaves out those that a person
// has excluded.
func MissingColumns(m fsm.Mapping) string {
	if len(m.Gained) == 0 {
		return ""
	}

	spec := mapping.SpecOf(m.Spec)
	var missing, harmless []string
	hasUnlisted := false
	for _, c := range spec.Uncached(m.Columns) {
		switch {
		case slices.Contains(m.ExcludedColumns(), c.Name):
		case !slices.Contains(m.Gained, c.Name):
			hasUnlisted = true
		default:
			missing = append(missing, c.Name)
			if !c.LooksSecret(spec.Table) {
				harmless = append(harmless, c.Name)
			}
		}
	}
	if len(missing) == 0 {
		return ""
	}

	fact, them := "its values lack the new column "+missing[0], "it"
	if len(missing) > 1 {
		fact, them = "its values lack the new columns "+text.List(missing), "them"
	}

	adding, excluding := "the next apply of its file, unless the entry lists its columns,", "exclude in the file"
	if m.File == "" {
		adding, excluding = addingCommand(m, harmless, hasUnlisted), cacheAdd(m.Name, "--exclude", missing)
	}
	if len(harmless) == 0 {
		return fmt.Sprintf("%s; what looks secret is cached only if you name it, and %s leaves %s out for good", fact, excluding, them)
	}
	return fmt.Sprintf("%s; %s adds %s, and %s leaves %s out for good", fact, adding, text.List(harmless), excluding, them)
}

// addingCommand returns the command that adds just some columns to a cache. A star is shorter than the cache's own columns, but it would
// also take the unlisted ones, which a person has chosen to leave out.
func addingCommand(m fsm.Mapping, added []string, hasUnlisted bool) string {
	spec := mapping.SpecOf(m.Spec)
	kept := []string{"*"}
	if hasUnlisted {
		kept = nil
		for _, c := range spec.Columns {
			kept = append(kept, c.Name)
		}
	}

	flags := "--columns"
	if spec.IsTyped(m.Columns) {
		flags = "--typed " + flags
	}
	return cacheAdd(m.Name, flags, append(kept, added...))
}

func cacheAdd(name, flags string, columns []string) string {
	return text.Command("quiesce cache add " + argument(name) + " " + flags + " " + text.Shell(strings.Join(columns, ",")))
}
