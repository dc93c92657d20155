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
	isExcluded := func(name string) bool { return m.Excluded != nil && slices.Contains(m.Excluded.Columns, name) }
	undecided := slices.DeleteFunc(spec.Uncached(m.Columns), isExcluded)
	missing := slices.DeleteFunc(slices.Clone(undecided), func(name string) bool { return !slices.Contains(m.Gained, name) })
	if len(missing) == 0 {
		return ""
	}

	fact, them := "its values lack the new column "+missing[0], "it"
	if len(missing) > 1 {
		fact, them = "its values lack the new columns "+text.List(missing), "them"
	}
	if m.File != "" {
		return fmt.Sprintf("%s; the next apply of its file adds %s unless the entry lists its columns, and exclude leaves %[2]s out for good", fact, them)
	}

	// A star takes no column that looks secret, but it would also take those that a person has chosen to leave out.
	columns := []string{"*"}
	if len(missing) < len(undecided) {
		columns = nil
		for _, c := range spec.Columns {
			columns = append(columns, c.Name)
		}
		columns = append(columns, missing...)
	}
	command := func(flag string, names []string) string {
		return text.Command("quiesce cache add " + argument(m.Name) + " " + flag + " " + text.Shell(strings.Join(names, ",")))
	}
	return fmt.Sprintf("%s; %s adds %s, and %s leaves %[3]s out for good", fact, command("--columns", columns), them, command("--exclude", missing))
}
