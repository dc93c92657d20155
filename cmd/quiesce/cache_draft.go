package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var notInName = regexp.MustCompile(`[^a-z0-9._-]+`)

// cacheName returns the name of the mapping for what people call it, such as album for the table Album.
func cacheName(given string) (string, error) {
	if mapping.ValidName(given) {
		return given, nil
	}
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(given), "_"), "._-")
	if name = name[:min(len(name), 63)]; name == "" {
		return "", usage("%q has no letter a-z or digit from which to make a name: use quiesce cache add NAME --table %s", given, argument(given))
	}
	return name, nil
}

// declaredSpec returns the specification of a mapping, or nil if there is none.
func (c *cli) declaredSpec(ctx context.Context, name string) (*mapping.Spec, error) {
	var m api.Mapping
	if err := c.call(ctx, http.MethodGet, mappingPath(name), nil, &m); refusedWith(err, api.CodeMappingNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	spec := &mapping.Spec{}
	if err := json.Unmarshal(m.Spec, spec); err != nil {
		return nil, fmt.Errorf("mapping %s: %w", name, err)
	}
	return spec, nil
}

// draft makes the specification: from the file, or from the present one, the flags and the table.
func (a *addition) draft(ctx context.Context, given string) (err error) {
	if a.name, err = cacheName(given); err != nil {
		return err
	}
	if a.old, err = a.declaredSpec(ctx, a.name); err != nil {
		return err
	}
	switch {
	case a.asked.file != "":
		err = a.draftFromFile()
	case a.old == nil:
		a.spec = mapping.Spec{Table: given, Mode: mapping.WriteThrough}
	case given != a.name && a.asked.table == "" && given != a.old.Table:
		err = usage("cache %s is of table %s: choose another name, as in quiesce cache add NAME --table %s", a.name, a.old.Table, argument(given))
	default:
		a.spec = *a.old
	}
	if err != nil {
		return err
	}
	if err := a.draftServers(ctx); err != nil || a.asked.file != "" {
		return err
	}
	if a.old == nil || a.asked.given("encoding") {
		a.spec.Encoding = mapping.Encoding(a.asked.format)
	}
	if a.asked.given("ttl") {
		a.spec.TTLMillis = a.asked.ttl.Milliseconds()
	}
	if err := a.followRenames(ctx); err != nil {
		return err
	}
	return a.draftFromTable(ctx)
}

func (a *addition) draftFromFile() error {
	read, err := readSpec(a.asked.file)
	if err != nil {
		return err
	}
	text, err := json.Marshal(read)
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		err = decoder.Decode(&a.spec)
	}
	if err != nil {
		return usage("%s: %w", a.asked.file, err)
	}
	return nil
}

// draftServers chooses source, target and way. A cache that exists keeps its way.
func (a *addition) draftServers(ctx context.Context) error {
	var sources api.Sources
	var targets api.Targets
	if err := errors.Join(a.call(ctx, http.MethodGet, "/v1/sources", nil, &sources), a.call(ctx, http.MethodGet, "/v1/targets", nil, &targets)); err != nil {
		return err
	}
	target, err := onlyServer("target", cmp.Or(a.asked.target, a.spec.Target), targets.Targets)
	if err != nil {
		return err
	}
	if a.source, err = onlyServer("source", cmp.Or(a.asked.source, a.spec.Source), sources.Sources); err != nil {
		return err
	}
	a.spec.Source, a.spec.Target = a.source.Name, target.Name
	usual := mapping.WayTrigger
	switch {
	case a.old != nil && (a.old.Way != "" || a.hasTriggers(ctx, a.name)):
		usual = cmp.Or(a.old.Way, usual)
	case len(a.source.Ways) > 0:
		usual = a.source.Ways[0]
	}
	a.spec.Way = cmp.Or(a.asked.way, a.spec.Way, usual)
	if !slices.Contains([]string{mapping.WayBinlog, mapping.WayTrigger, mapping.WayOutbox}, a.spec.Way) {
		return usage("the way must be binlog, trigger or outbox, not %q", a.spec.Way)
	}
	return nil
}

func (a *addition) describeTable(ctx context.Context, name string) (table api.Table, columns []mapping.Column, err error) {
	err = a.call(ctx, http.MethodGet, "/v1/sources/"+url.PathEscape(a.spec.Source)+"/table?name="+url.QueryEscape(name), nil, &table)
	for _, c := range table.Columns {
		column := mapping.NewColumn(c.Name, c.Type, c.Nullable)
		column.Collation, column.KeyPart = c.Collation, c.KeyPart
		columns = append(columns, column)
	}
	return table, columns, err
}

func (a *addition) draftFromTable(ctx context.Context) error {
	table, columns, err := a.describeTable(ctx, cmp.Or(a.asked.table, a.spec.Table))
	if err != nil {
		return err
	}
	fresh := a.old == nil || a.old.Table != table.Name || a.old.Source != a.spec.Source
	primaryKey := mapping.PrimaryKeyOf(columns)
	if len(primaryKey) == 0 {
		return usage("table %q has no primary key, and no unique index of NOT NULL columns: a cache needs one", table.Name)
	}
	rekey := fresh || a.asked.key != "" || !slices.Equal(primaryKey, a.spec.PrimaryKey)
	if a.spec.Table, a.spec.PrimaryKey = table.Name, primaryKey; rekey {
		a.draftKey(columns, table.UniqueKeys)
	}
	if err := a.draftEmbeds(ctx); err != nil {
		return err
	}
	return a.draftColumns(columns, fresh)
}

// draftKey chooses the key columns: those that --key names, or else the first unique key of which keys can be made.
// If none fits, the first stays, and the cluster's check says why.
func (a *addition) draftKey(columns []mapping.Column, unique [][]string) {
	candidates := append([][]string{a.spec.PrimaryKey}, unique...)
	if named := mapping.TemplateColumns(a.asked.key, columnNames(columns)); a.asked.key != "" {
		if candidates = candidates[:1]; !slices.Equal(slices.Sorted(slices.Values(named)), slices.Sorted(slices.Values(a.spec.PrimaryKey))) && named != nil {
			candidates[0] = named
		}
	}
	var trials []mapping.Spec
	for _, key := range candidates {
		for _, fold := range []string{"", mapping.FoldLower} {
			trial := mapping.Spec{Source: a.spec.Source, Target: a.spec.Target, Table: a.spec.Table, PrimaryKey: a.spec.PrimaryKey, Mode: mapping.Invalidate, Fold: fold,
				Key: cmp.Or(a.asked.key, a.name+":{"+strings.Join(key, "}:{")+"}")}
			if !slices.Equal(key, trial.PrimaryKey) {
				trial.KeyColumns = key
			}
			trials = append(trials, trial)
		}
	}
	chosen := trials[max(0, slices.IndexFunc(trials, func(trial mapping.Spec) bool { _, err := mapping.Compile(trial, 0, columns); return err == nil }))]
	a.spec.Key, a.spec.Keys, a.spec.KeyColumns, a.spec.Fold = chosen.Key, nil, chosen.KeyColumns, chosen.Fold
	if chosen.Fold != "" {
		a.note("keys", "text in keys is lower case, because the table's collation ignores case")
	}
}

func columnNames(columns []mapping.Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return names
}

var secretName = regexp.MustCompile(`(?i)passw|passphrase|secret|(^|_)(pass|pwd|salt|token|otp|(api|private|access)_?key)($|_)`)

// draftColumns chooses the columns of the value. A cache that exists keeps its own unless a flag names others, so that
// it never publishes one that was left out.
func (a *addition) draftColumns(columns []mapping.Column, fresh bool) error {
	for flag, names := range map[string][]string{"columns": a.asked.columns, "exclude": a.asked.exclude} {
		for _, name := range names {
			dropped := flag == "exclude" && a.old != nil && slices.Contains(a.old.UsedColumns(a.old.Table), name)
			if !slices.Contains(columnNames(columns), name) && (flag != "columns" || name != "*") && !dropped {
				return usage("--%s: table %q has no column %q; it has %s", flag, a.spec.Table, name, strings.Join(columnNames(columns), ", "))
			}
		}
	}
	if a.spec.Mode == mapping.Invalidate {
		return nil
	}
	all := slices.Contains(a.asked.columns, "*") || fresh && len(a.asked.columns) == 0
	wanted := func(name string) bool {
		return all || len(a.asked.columns) == 0 || slices.Contains(a.asked.columns, name)
	}
	a.spec.Columns = slices.DeleteFunc(slices.Clone(a.spec.Columns), func(c mapping.ColumnSpec) bool {
		return fresh || !wanted(c.Name) || slices.Contains(a.asked.exclude, c.Name) || !slices.Contains(columnNames(columns), c.Name)
	})
	var unmapped []string
	for _, c := range columns {
		switch {
		case slices.Contains(a.asked.exclude, c.Name) || slices.ContainsFunc(a.spec.Columns, func(have mapping.ColumnSpec) bool { return have.Name == c.Name }):
		case slices.Contains(a.asked.columns, c.Name), all && c.Kind != mapping.KindUnsupported:
			a.spec.Columns = append(a.spec.Columns, a.columnSpec(c))
		case all:
			a.note("left out", "column %s: values of type %s cannot be cached", c.Name, c.Type)
		case len(a.asked.columns) == 0 && c.Kind != mapping.KindUnsupported:
			unmapped = append(unmapped, c.Name)
		}
	}
	if len(unmapped) > 0 && a.spec.Group == nil {
		a.note("left out", "%s, as before; --columns '*' takes all columns", strings.Join(unmapped, ", "))
	}
	return nil
}

// columnSpec returns how a column is cached. That of an embedded table has its Table set.
func (a *addition) columnSpec(c mapping.Column) mapping.ColumnSpec {
	add := mapping.ColumnSpec{Name: c.Name}
	switch {
	case c.Kind == mapping.KindBinary && a.spec.Encoding != mapping.Raw:
		add.Binary = mapping.BinaryHex
	case c.Kind == mapping.KindFloat && a.old == nil: // the values of a cache that exists keep their bytes
		a.spec.Codec = mapping.CodecShortFloat
	}
	textual := c.Kind == mapping.KindBinary || c.Collation != ""
	if textual && secretName.MatchString(c.Name) && c.KeyPart == 0 && !slices.Contains(a.spec.KeyColumns, c.Name) {
		add.Mask = true
		a.note("warning", "column %s looks secret, and everybody who can read Redis gets it; --exclude %s leaves it out", c.Name, argument(strings.TrimPrefix(c.Table+"."+c.Name, ".")))
	}
	return add
}

// specChanges describes each setting in which a specification differs from the former one.
func specChanges(old *mapping.Spec, now mapping.Spec) (changes []string) {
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
	text, _ := json.Marshal(spec) // it was read from JSON
	_ = json.Unmarshal(text, &fields)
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
	out["embed"] = ""
	for _, l := range spec.Lists() {
		if l.As != "" {
			out["embed"] += fmt.Sprintf(" %s (%s)", l.As, strings.Join(l.Uses(), ", "))
		}
	}
	out["embed"] = strings.TrimSpace(out["embed"])
	out["columns"] = strings.Join(columns, ", ")
	return out
}
