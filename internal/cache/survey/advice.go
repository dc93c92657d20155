package survey

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file says what a person has to do so that the stale keys that were found go away.

// advise adds the notes and the settings that follow from the results of all templates.
func (c *check) advise(report *Report) {
	report.Settings = explain.SurveySettings{Zone: c.Zone, Exclude: map[string][]string{}, Invalidate: map[string]bool{}}
	hasOrphans := false
	for _, t := range c.templates {
		if t.NoCache {
			continue
		}
		report.Settings.Exclude[t.Table] = appendNew(report.Settings.Exclude[t.Table], t.excluded...)
		hasOrphans = hasOrphans || (t.result.NoRow > 0 && !t.result.Lists)

		if t.Caution != "" && t.Doubt != api.DoubtSiblings && t.result.Stale > 0 {
			report.Notes = append(report.Notes, "If the keys "+t.Template+" are not cached rows, but sessions, drafts or counters, they may differ on purpose.")
		}

		switch {
		case !c.outlivesAdoption(t):
		case t.Declared == nil:
			isActive := explain.LikelyCache(report.Survey, t.SurveyedTemplate)
			report.Settings.Invalidate[t.Table] = report.Settings.Invalidate[t.Table] || isActive
		case !t.Declared.InvalidatesExisting:
			report.Notes = append(report.Notes, "A node does not compare the keys "+t.Template+", so the stale ones would stay. Add "+
				"invalidate_existing: true to the cache "+t.Declared.Name+", or run quiesce cache repair if you have adopted them already.")
		}
	}

	if hasOrphans {
		report.Notes = append(report.Notes, "A key without a row may be data that exists only in Redis, so an adoption leaves it alone. "+
			"Afterwards, quiesce cache repair lists such keys, and asks whether to delete them.")
	}
	for _, name := range c.Exclude {
		if !c.usedExclusions[name] {
			report.Notes = append(report.Notes, "--exclude "+name+" had no effect, because no compared value has such a column.")
		}
	}
}

// outlivesAdoption reports whether a template has stale keys that the comparison of a node may not find.
func (c *check) outlivesAdoption(t *template) bool {
	listsDeletedRows := t.result.Lists && t.result.NoRow > 0
	if t.result.Stale == 0 && !listsDeletedRows {
		return false
	}
	if t.Declared != nil {
		return !t.IsComparedByNode()
	}

	// A node compares all templates of a cache by one list of columns.
	hasOtherColumns := func(other *template) bool {
		isRival := other.Table == t.Table && other.result.Readable && other.HoldsPlainRows()
		return isRival && !sameValues(other.compared.Spec(), t.compared.Spec())
	}
	return !t.HoldsPlainRows() || slices.ContainsFunc(c.templates, hasOtherColumns)
}

func sameValues(a, b mapping.Spec) bool {
	return a.Encoding == b.Encoding && slices.Equal(a.Columns, b.Columns)
}

// isExcluded reports whether the file or the options leave a column of the template's table out, and notes that.
func (t *template) isExcluded(column string) bool {
	if t.Declared != nil {
		return slices.Contains(t.Declared.Excluded, column)
	}

	for _, name := range t.check.Exclude {
		if strings.EqualFold(name, column) || strings.EqualFold(name, t.Table+"."+column) {
			t.check.usedExclusions[name] = true
			t.excluded = appendNew(t.excluded, column)
		}
	}
	return slices.Contains(t.excluded, column)
}
