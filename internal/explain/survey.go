package explain

import (
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// UncoveredTitle stands above the keys of a survey that no template covers.
const UncoveredTitle = "These keys cannot be derived from a row, so Quiesce cannot remove them when one changes:"

// SurveySection has the templates of a survey that call for the same decision.
type SurveySection struct {
	Title     string
	Templates []api.SurveyedTemplate
	Adoptable bool // the cache can take them as it is
}

// LikelyCache reports whether everything suggests that a template should be adopted.
func LikelyCache(s api.Survey, t api.SurveyedTemplate) bool {
	return Doubt(s, t) == ""
}

// HasLikelyCache reports whether the file of a survey has an active line.
func HasLikelyCache(s api.Survey) bool {
	return slices.ContainsFunc(s.Templates, func(t api.SurveyedTemplate) bool { return LikelyCache(s, t) })
}

// Doubt returns why a template should not be adopted without a closer look, as a sentence, or "".
func Doubt(s api.Survey, t api.SurveyedTemplate) string {
	switch {
	case t.Cache != "":
		return "The cache " + t.Cache + " has these keys already."
	case t.Database != s.Database:
		return fmt.Sprintf("These keys are in database %d, but the target uses database %d.", t.Database, s.Database)
	case t.Caution != "":
		return t.Caution
	case t.Tie != "":
		return t.Tie + " fits equally well. Look in your application for which one it uses."
	case isMostlyRowless(t):
		return fmt.Sprintf("%d of %d have no row. If these rows were not deleted, the keys have another column or spelling.", t.Rowless, t.Sampled)
	case t.Evidence != api.EvidenceValue && !t.Prefix && t.Preset == "":
		return "Only the names of these keys fit the table. Look in your application for what they hold."
	}
	return ""
}

func isMostlyRowless(t api.SurveyedTemplate) bool { return 2*t.Rowless > t.Sampled }

// SurveySections sorts the templates of a survey for a reader.
func SurveySections(s api.Survey) (sections []SurveySection) {
	for _, t := range s.Templates {
		section := SurveySection{Adoptable: t.Database == s.Database && t.Cache == ""}
		switch {
		case t.Cache != "":
			section.Title = "These keys belong to the cache " + t.Cache + " already:"
		case t.Database != s.Database && t.Caution == "":
			section.Title = fmt.Sprintf("These keys are in database %d, but the target %s uses database %d. "+
				"To adopt them, give the nodes a target with db: %[1]d, and choose that one:", t.Database, s.Target, s.Database)
		case t.Holds == api.HoldsUnknown:
			section.Title = "No row can name these hashed keys. If they cache the table, --prefix removes all of them at each change:"
		case t.Doubt != "":
			section.Title = t.Caution + " Look in your application for what these keys hold:"
		case t.Caution != "":
			section.Title = "These keys fit the table, but their names suggest data that exists only in Redis. Removing them may lose it:"
		case t.Tie != "":
			section.Title = "These keys fit several columns equally well. Look in your application for which one it uses:"
		case isMostlyRowless(t):
			section.Title = "Most of these keys have no row. If these rows were not deleted, the keys have another column or spelling:"
		case t.Prefix:
			section.Title = "These keys hold results of queries that read the table. Quiesce can remove all that begin so at each change:"
		case t.Evidence == api.EvidenceValue:
			section.Title = "These keys seem to cache the table " + s.Table + ":"
		default:
			section.Title = "Only the names of these keys fit the table. Look in your application for what they hold:"
		}

		at := slices.IndexFunc(sections, func(x SurveySection) bool { return x.Title == section.Title && x.Adoptable == section.Adoptable })
		if at < 0 {
			at, sections = len(sections), append(sections, section)
		}
		sections[at].Templates = append(sections[at].Templates, t)
	}
	return sections
}

// Evidence says why a template was proposed.
func Evidence(t api.SurveyedTemplate) string {
	evidence := fmt.Sprintf("%d of %d names fit", t.Agreeing, t.Sampled)
	switch {
	case t.Preset != "":
		return "listed by the preset"
	case t.Holds == api.HoldsUnknown:
		return "their names or values suggest the table"
	case t.Prefix:
		return "their SQL reads the table"
	case t.Holds == api.HoldsID:
		evidence = fmt.Sprintf("%d of %d hold the id of their rows", t.Agreeing, t.Sampled)
	case t.Holds == api.HoldsRows:
		evidence = fmt.Sprintf("%d of %d hold lists of their rows", t.Agreeing, t.Sampled)
	case t.Holds == api.HoldsColumn:
		evidence = fmt.Sprintf("%d of %d hold the column %s", t.Agreeing, t.Sampled, t.Column)
	case t.Holds == api.HoldsColumns:
		evidence = fmt.Sprintf("%d of %d have the table's columns", t.Agreeing, t.Sampled)
	case t.Evidence == api.EvidenceValue:
		evidence = fmt.Sprintf("%d of %d hold text of their rows", t.Agreeing, t.Sampled)
	}

	if t.Rowless > 0 {
		evidence += fmt.Sprintf(", %d without a row", t.Rowless)
	}
	if t.Tie != "" {
		evidence += ", as with " + t.Tie
	}
	return evidence
}

// Expiry says when the keys of a template expire.
func Expiry(t api.SurveyedTemplate) string {
	if t.ExpiresMs == 0 {
		return "never"
	}
	return "within " + roughly(t.ExpiresMs)
}

// Uncovered returns a remark on keys that no template covers.
func Uncovered(s api.Survey, keys api.UncoveredKeys) string {
	var remark string
	switch {
	case keys.Reason == api.UncoveredNoRow:
		remark = "fits " + keys.Template + ", but has no row; unless it only says so, it may be made of many rows, and need a template of its own"
	case keys.Reason == api.UncoveredFits:
		remark = "fits " + keys.Template + ", but seems to be another kind of key"
	case keys.Reason == api.UncoveredJava:
		remark = "in Java's serialization; for plain keys, call RedisTemplate.setKeySerializer(new StringRedisSerializer())"
	case keys.Reason == api.UncoveredVersionKey:
		remark = "probably retired when " + keys.Template + " is removed"
	case keys.Prefix != "":
		remark = "hashed, so only the prefix " + keys.Prefix + " can remove them"
	case s.Table == "" && keys.Related:
		remark = "names a table, and may go stale"
	case s.Table == "":
		remark = "probably not about these tables"
	case keys.Related:
		remark = "names the table, and may go stale"
	default:
		remark = "probably not about this table"
	}

	if keys.Database != s.Database {
		remark += fmt.Sprintf("; in database %d", keys.Database)
	}
	return remark
}
