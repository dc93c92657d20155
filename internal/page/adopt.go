package page

import (
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

// surveyShownAfter is how long the screen of a survey waits for its end before it shows the progress.
const surveyShownAfter = 2 * time.Second

// uncoveredRow is one form of keys that no template covers.
type uncoveredRow struct {
	api.UncoveredKeys
	Remark string
}

// survey is the first step of adopting a cache: the templates that Redis seems to have of a table. While the leader scans, the
// screen loads itself again.
func survey(r *reader) data {
	r.still, r.patience = true, planMax
	request := api.SurveyRequest{Source: r.query.Get("source"), Table: r.query.Get("table"), Target: r.query.Get("target"), ID: r.query.Get("id")}
	if request.Table == "" {
		r.note("Choose a table first.")
		return nil
	}
	if targets := read[api.Targets](r, "/v1/targets"); request.Target == "" && targets != nil && len(targets.Targets) > 1 {
		return data{"Choices": targets.Targets}
	}
	for began := time.Now(); ; {
		found := ask[api.Survey](r, cachePath(nameFor(request.Table))+"/survey", request)
		switch {
		case found == nil:
			return nil
		case found.Done:
			return surveyed(*found)
		case time.Since(began) > surveyShownAfter:
			return data{"Survey": found, "Again": link("adopt", "source", found.Source, "table", found.Table, "target", found.Target, "id", found.ID,
				"name", r.query.Get("name"))}
		}
		request.ID = found.ID
	}
}

func surveyed(s api.Survey) data {
	var uncovered []uncoveredRow
	for _, keys := range s.Uncovered {
		uncovered = append(uncovered, uncoveredRow{keys, explain.Uncovered(s, keys)})
	}
	return data{"Survey": s, "Sections": explain.SurveySections(s), "Uncovered": uncovered, "UncoveredTitle": explain.UncoveredTitle}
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
