package page

import (
	"cmp"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// surveyShownAfter is how long the screen of a survey waits for its end before it shows the progress.
const surveyShownAfter = 2 * time.Second

// uncoveredRow is one form of keys that no template covers.
type uncoveredRow struct {
	api.UncoveredKeys
	Remark string
}

// tableRows has the proposals of a survey for one table.
type tableRows struct {
	Source, Target string
	Table, Name    string
	Rows           []templateRow
	Likely         bool // one of them is
}

// templateRow is one proposal.
type templateRow struct {
	api.SurveyedTemplate
	Doubt     string
	Adoptable bool
}

// survey is the first step of adopting a cache: the templates that Redis seems to have of a table.
func survey(r *reader) data {
	table := r.query.Get("table")
	if table == "" {
		r.note("Choose a table first.")
		return nil
	}

	name := cmp.Or(r.query.Get("name"), nameFor(table))
	if !mapping.ValidName(name) {
		r.still = true
		return data{"NameWanted": badName}
	}
	return runSurvey(r, "adopt", cachePath(name)+"/survey", func(s api.Survey) data {
		return data{"Sections": explain.SurveySections(s)}
	})
}

// surveyAll is the same for all tables of a source.
func surveyAll(r *reader) data {
	return runSurvey(r, "survey", "/v1/surveys", func(s api.Survey) data {
		var likely, doubtful []tableRows
		for _, table := range explain.SurveyedTables(s) {
			if rows := rowsOfTable(s, table); rows.Likely {
				likely = append(likely, rows)
			} else {
				doubtful = append(doubtful, rows)
			}
		}
		return data{"Likely": likely, "Doubtful": doubtful, "File": strings.Split(explain.SurveyFile(s), "\n")}
	})
}

func rowsOfTable(s api.Survey, table explain.SurveyedTable) tableRows {
	out := tableRows{Table: table.Table, Name: table.Name, Source: s.Source, Target: s.Target}
	for _, t := range table.Templates {
		row := templateRow{SurveyedTemplate: t, Doubt: explain.Doubt(s, t), Adoptable: t.Database == s.Database && t.Cache == ""}
		out.Rows = append(out.Rows, row)
		out.Likely = out.Likely || row.Doubt == ""
	}
	return out
}

// runSurvey has the leader scan Redis. Until that is done, the screen shows the progress and loads itself again.
func runSurvey(r *reader, screen, path string, show func(api.Survey) data) data {
	r.still, r.patience = true, planMax
	request := api.SurveyRequest{Source: r.query.Get("source"), Table: r.query.Get("table"), Target: r.query.Get("target"), ID: r.query.Get("id")}
	again := func(target, id string) string {
		return link(screen, "source", request.Source, "table", request.Table, "target", target, "id", id, "name", r.query.Get("name"))
	}

	if targets := read[api.Targets](r, "/v1/targets"); request.Target == "" && targets != nil && len(targets.Targets) > 1 {
		choices := map[string]string{}
		for _, target := range targets.Targets {
			choices[target.Name] = again(target.Name, "")
		}
		return data{"Choices": choices}
	}

	for began := time.Now(); ; {
		found := ask[api.Survey](r, path, request)
		switch {
		case found == nil:
			return nil
		case found.Done:
			return withUncovered(show(*found), *found)
		case time.Since(began) > surveyShownAfter:
			return data{"Running": found, "Again": again(found.Target, found.ID)}
		}
		request.ID = found.ID
	}
}

// withUncovered adds a survey and the keys that it does not cover. Those that name no table are listed apart.
func withUncovered(out data, s api.Survey) data {
	var related, unrelated []uncoveredRow
	for _, keys := range s.Uncovered {
		if row := (uncoveredRow{keys, explain.Uncovered(s, keys)}); keys.Related {
			related = append(related, row)
		} else {
			unrelated = append(unrelated, row)
		}
	}
	out["Survey"] = s
	out["Related"] = related
	out["Unrelated"] = unrelated
	out["UncoveredTitle"] = explain.UncoveredTitle
	return out
}

// templatesOf returns the templates that the viewer has chosen or typed.
func templatesOf(chosen []string) (templates []string) {
	for _, template := range chosen {
		if template != "" {
			templates = append(templates, template)
		}
	}
	return templates
}
