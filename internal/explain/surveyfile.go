package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// SurveyedTable has the templates of a survey for one table.
type SurveyedTable struct {
	Table, Name string // the second is for its cache
	Templates   []api.SurveyedTemplate
}

// SurveyedTables returns the tables of a survey that have templates, in order.
func SurveyedTables(s api.Survey) (tables []SurveyedTable) {
	for _, table := range slices.Sorted(maps.Keys(s.Names)) {
		own := slices.DeleteFunc(slices.Clone(s.Templates), func(t api.SurveyedTemplate) bool { return t.Table != table })
		tables = append(tables, SurveyedTable{Table: table, Name: s.Names[table], Templates: own})
	}
	return tables
}

// SurveyFile returns a survey of all tables as a file for quiesce apply. Whatever is doubtful stands in comments.
func SurveyFile(s api.Survey) string { return SurveyFileWith(s, SurveySettings{}) }

// SurveySettings has what the entries of a survey's file get besides their templates.
type SurveySettings struct {
	Zone       string              // in which the application reads times
	Exclude    map[string][]string // columns, by table
	Invalidate map[string]bool     // the tables with stale keys that a node would not find; false if their lines are comments
}

// SurveyFileWith is [SurveyFile] with further settings.
func SurveyFileWith(s api.Survey, settings SurveySettings) string {
	f := &surveyFile{Survey: s, settings: settings}
	f.comment("", fmt.Sprintf("Quiesce examined %s of %s in Redis, and changed nothing.", text.Thousands(s.Examined), text.Count(s.Keys, "key")))
	if HasLikelyCache(s) {
		f.comment("", "Keep only keys that your application can rebuild from MySQL, and add those that are missing.")
		f.comment("", "Check the result with quiesce cache survey -f FILE, and then run: quiesce apply -f FILE")
	} else {
		f.comment("", "This file has no active line. Uncomment only keys that your application can rebuild from MySQL.")
	}

	for _, note := range s.Notes {
		f.comment("", note)
	}
	for _, preset := range s.Presets {
		f.comment("", "")
		f.comment("", fmt.Sprintf("This looks like %s. The preset was tried with %s.", preset.Name, preset.TriedWith))
		for _, limit := range preset.LeavesOut {
			f.comment("", limit)
		}
	}

	if s.Source != "" { // a survey without a node does not know these names
		fmt.Fprintf(f, "\nsource: %s\ntarget: %s", text.YAML(s.Source), text.YAML(s.Target))
	}
	f.WriteString("\ncaches:\n")
	if len(s.Templates) == 0 {
		f.comment("  ", "No key seems to cache a table. Let the application read some rows, and run the survey again.")
	}
	for _, table := range SurveyedTables(s) {
		f.writeEntry(table)
	}
	f.writeOtherPrefixes()

	fitsTemplate := func(keys api.UncoveredKeys) bool {
		return keys.Reason == api.UncoveredNoRow || keys.Reason == api.UncoveredFits
	}
	f.writeUncovered("These keys fit a template above, but may be no cache. quiesce cache survey -f FILE says whether they are at risk:", fitsTemplate)
	f.writeUncovered("No template above covers these keys:", func(keys api.UncoveredKeys) bool { return !fitsTemplate(keys) })
	return notInYAML.Replace(f.String())
}

// notInYAML escapes the characters that even a comment must not have.
var notInYAML = strings.NewReplacer("\ufffe", `\ufffe`, "\uffff", `\uffff`)

type surveyFile struct {
	strings.Builder
	api.Survey
	settings SurveySettings
}

func (f *surveyFile) comment(indent, line string) {
	f.WriteString(strings.TrimRight(indent+"# "+text.Escape(line), " ") + "\n")
}

// setting writes a line. One that is not active becomes so when its "# " is removed.
func (f *surveyFile) setting(active bool, indent, line string) {
	if !active {
		indent += "# "
	}
	f.WriteString(indent + line + "\n")
}

func (f *surveyFile) isLikely(t api.SurveyedTemplate) bool { return LikelyCache(f.Survey, t) }

func (f *surveyFile) writeUncovered(title string, belongs func(api.UncoveredKeys) bool) {
	if !slices.ContainsFunc(f.Uncovered, belongs) {
		return
	}

	f.WriteString("\n")
	f.comment("", title)
	for _, keys := range f.Uncovered {
		if belongs(keys) {
			f.comment("", fmt.Sprintf("  %s (%s): %s", keys.Form, text.Count(keys.Keys, "key"), Uncovered(f.Survey, keys)))
		}
	}
}

// writeFindings writes the settings that follow from the comparison of a table's keys.
func (f *surveyFile) writeFindings(table SurveyedTable, active bool) {
	var excluded []string
	for _, column := range f.settings.Exclude[table.Table] {
		excluded = append(excluded, text.YAML(column))
	}
	if excluded != nil {
		f.setting(active, "    ", "exclude: ["+strings.Join(excluded, ", ")+"]")
	}

	if isLikely, hasStaleKeys := f.settings.Invalidate[table.Table]; hasStaleKeys {
		f.setting(active && isLikely, "    ", "invalidate_existing: true  # once, because a node would not find some of the stale keys")
	}
}

func (f *surveyFile) writeEntry(table SurveyedTable) {
	active := slices.ContainsFunc(table.Templates, f.isLikely)
	f.setting(active, "  ", text.YAML(table.Name)+":")
	if table.Name != table.Table {
		f.setting(active, "    ", "table: "+text.YAML(table.Table))
	}
	if f.settings.Zone != "" {
		f.setting(active, "    ", "zone: "+text.YAML(f.settings.Zone))
	}
	f.writeList("adopt", table.Templates, func(t api.SurveyedTemplate) bool { return !t.Prefix })
	f.writeList("prefixes", table.Templates, func(t api.SurveyedTemplate) bool { return t.Prefix })
	f.writeFindings(table, active)

	var absent []string
	for _, t := range table.Templates {
		if t.MayBeAbsent && f.isLikely(t) {
			absent = append(absent, text.YAML(t.Template))
		}
	}
	if absent != nil {
		f.setting(true, "    ", "may_be_absent: ["+strings.Join(absent, ", ")+"]")
	}
}

// writeOtherPrefixes offers the prefixes of hashed keys whose tables are unknown.
func (f *surveyFile) writeOtherPrefixes() {
	keys := map[string]uint64{}
	for _, x := range f.Uncovered {
		isProposed := slices.ContainsFunc(f.Templates, func(t api.SurveyedTemplate) bool { return t.Prefix && t.Template == x.Prefix })
		if x.Prefix != "" && x.Database == f.Database && !isProposed {
			keys[x.Prefix] += x.Keys
		}
	}
	if len(keys) == 0 {
		return
	}
	f.comment("  ", "No row can name hashed keys. If these are a cache, add their prefix to each table that they are made from:")
	f.setting(false, "  ", "TABLE:")
	f.setting(false, "    ", "prefixes:")
	for _, prefix := range slices.Sorted(maps.Keys(keys)) {
		cost := text.Count(keys[prefix], "key") + ": each change of the table removes all of them"
		f.setting(false, "      ", "- "+text.YAML(prefix)+"  # "+cost)
	}
}

func (f *surveyFile) writeList(name string, templates []api.SurveyedTemplate, belongs func(api.SurveyedTemplate) bool) {
	templates = slices.DeleteFunc(slices.Clone(templates), func(t api.SurveyedTemplate) bool { return !belongs(t) })
	if len(templates) == 0 {
		return
	}
	f.setting(slices.ContainsFunc(templates, f.isLikely), "    ", name+":")
	for _, t := range templates {
		remark := cmp.Or(Doubt(f.Survey, t), Evidence(t))
		f.setting(f.isLikely(t), "      ", fmt.Sprintf("- %s  # %s: %s", text.YAML(t.Template), text.Count(t.Keys, "key"), text.Escape(remark)))
	}
}
