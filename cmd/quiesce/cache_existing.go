package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// spareExisting keeps cache add from overwriting or removing keys that belong to another program.
func (a *addition) spareExisting(context.Context) error {
	found := a.check.Setup.Existing
	if a.spec.Mode == mapping.Invalidate {
		return a.limitRemovals(found)
	}
	if a.check.Setup.ScanDenied && !a.asked.overwrite {
		a.note("existing", "the account may not use SCAN, so only the keys of the first 100 rows were examined; "+
			"if another program caches other rows under these keys, they are overwritten")
	}
	if found == nil || found.Other == 0 || a.asked.overwrite {
		return nil
	}
	return advise(fmt.Errorf("another program seems to use these keys, and may fail if they are overwritten: %s holds %s (%d of %d examined keys have another form)",
		found.Key, found.Holds, found.Other, found.Read),
		"nothing was changed. To keep that cache right without writing to it, pass a mapping with mode: invalidate to -f (see docs/mappings.md). "+
			"To cache the table beside it, choose another --key. If nothing reads those keys any more, add --overwrite")
}

// encodingsByType has an encoding for each type of key.
var encodingsByType = map[string]mapping.Encoding{mapping.TypeString: mapping.JSON, mapping.TypeHash: mapping.Hash}

const anyType = "a key of any type is removed; with on_wrong_type: dead and an encoding in the mapping, only keys of that type are"

// limitRemovals makes a cache of mode invalidate remove only the type of key that its readers store.
func (a *addition) limitRemovals(found *api.ExistingKeys) error {
	if a.old == nil || a.old.Mode != mapping.Invalidate {
		a.note("removals", "Quiesce cannot compare the values of this mode. Now, and whenever changes may have been missed, it removes all keys gradually")
	}
	sameKeys := a.old != nil && slices.Equal(a.old.KeyPatterns(), a.spec.KeyPatterns()) && a.old.Mode == a.spec.Mode
	switch {
	case a.asked.overwrite && (a.asked.file == "" || a.spec.OnWrongType == ""):
		a.spec.OnWrongType = ""
		a.note("types", anyType)
	case a.spec.OnWrongType != "":
	case sameKeys:
		a.spec.OnWrongType = a.old.OnWrongType
		if a.spec.Encoding == "" {
			a.spec.Encoding = a.old.Encoding
		}
	case found == nil:
		a.note("types", anyType)
	case len(found.Types) > 1 || encodingsByType[found.Types[0]] == "":
		return advise(fmt.Errorf("the keys of this form have the type %s, so some of them may not be a cache", strings.Join(found.Types, " or ")),
			"nothing was changed. To remove only one type, write on_wrong_type: dead into the mapping, with encoding: json for strings or encoding: hash. "+
				"To remove keys of any type, add --overwrite")
	case found.Templates < len(a.spec.KeyPatterns()): // the keys of another template may have another type
		a.note("types", anyType)
	default:
		a.spec.OnWrongType, a.spec.Encoding = mapping.WrongTypeDead, encodingsByType[found.Types[0]]
		a.note("types", "only keys of type %s are removed, as Redis has them now", found.Types[0])
	}
	return nil
}

// followRenames changes the draft of an existing cache for columns that have another name now, so that readers keep their
// fields. It refuses to drop a field whose column may only have been renamed.
func (a *addition) followRenames(ctx context.Context) error {
	for _, given := range a.asked.renamed {
		from, to, ok := strings.Cut(given, "=")
		table := a.spec.Table
		if embedded, column, found := strings.Cut(from, "."); found && slices.Contains(a.spec.Tables(), embedded) {
			table, from = embedded, column
		}
		if !ok || to == "" || a.old == nil || !slices.Contains(a.spec.UsedColumns(table), from) && !slices.Contains(a.spec.UsedColumns(table), to) {
			return usage("--renamed %s: write OLD=NEW, where OLD is a column that the cache uses", given)
		}
		a.spec = a.spec.Renamed(table, from, to)
	}
	if a.old == nil || a.asked.table != "" && a.asked.table != a.old.Table || a.spec.Source != a.old.Source {
		return nil
	}
	for _, table := range a.spec.Tables() {
		if err := a.followRenamesOf(ctx, table); err != nil {
			return err
		}
	}
	return nil
}

func (a *addition) followRenamesOf(ctx context.Context, table string) error {
	if table != a.spec.Table && a.asked.given("embed") && !slices.ContainsFunc(a.asked.embed, func(e string) bool { return strings.Split(e, ":")[0] == table }) {
		return nil // it is no longer embedded, and may be gone
	}
	_, columns, err := a.describeTable(ctx, table)
	if err != nil {
		return err
	}
	names, prefix := columnNames(columns), ""
	if table != a.spec.Table {
		prefix = table + "."
	}
	for _, used := range a.spec.UsedColumns(table) {
		at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, used) })
		unwanted := slices.Contains(a.asked.exclude, prefix+used) || prefix == "" && len(a.asked.columns) > 0
		if at >= 0 {
			a.spec = a.spec.Renamed(table, used, names[at]) // MySQL ignores the case of a column's name
		}
		if at >= 0 || unwanted {
			continue
		}
		added, err := a.newColumns(ctx, table, names)
		if err != nil {
			return err
		}
		if len(added) > 0 {
			guess := "NEW"
			if len(added) == 1 {
				guess = added[0]
			}
			return advise(fmt.Errorf("table %s has no column %s any more, and it has got %s", table, used, strings.Join(added, ", ")),
				"nothing was changed. If the column was renamed, add --renamed %s, and readers keep their field. If it was dropped, add --exclude %s",
				argument(prefix+used+"="+guess), argument(prefix+used))
		}
	}
	return nil
}

// newColumns returns those of a table's columns that the cluster did not know while the mapping still fitted.
func (a *addition) newColumns(ctx context.Context, table string, names []string) ([]string, error) {
	if err := a.post(ctx, mappingPath(a.name)+"/check", nil, nil); err != nil { // the leader notices the change now
		return nil, err
	}
	var m api.Mapping
	if err := a.call(ctx, http.MethodGet, mappingPath(a.name), nil, &m); err != nil {
		return nil, err
	}
	used := a.spec.UsedColumns(table)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(used, name) || table == a.spec.Table && slices.Contains(m.FormerColumns, name)
	}), nil
}

// formerKeys returns what to do about the keys that a changed cache no longer updates, or "" if there are none.
func formerKeys(name string, old, now mapping.Spec) string {
	if old.Target == now.Target && slices.Equal(old.KeyPatterns(), now.KeyPatterns()) {
		return ""
	}
	templates, patterns := old.Keys, old.KeyPatterns()
	if old.Key != "" {
		templates = []string{old.Key}
	}
	// Without owns_prefix, other programs may have such keys. With another table, the types of their columns are unknown.
	if !old.OwnsPrefix || old.Table != now.Table || old.Source != now.Source {
		return "the former keys " + strings.Join(templates, ", ") + " stay in " + old.Target + ", and are no longer updated"
	}
	command := "quiesce cleanup new --target " + old.Target
	for _, pattern := range patterns {
		command += " --pattern " + argument(pattern)
	}
	command += " --mapping " + name
	for _, template := range templates {
		command += " --template " + argument(template)
	}
	return "the former keys are no longer updated; " + command + " counts them, and removes them with --yes"
}
