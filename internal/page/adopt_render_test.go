package page

import (
	"net/url"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
)

func TestSurvey_ScreensOfferTemplatesAndFoldUnrelatedKeys(t *testing.T) {
	s := api.Survey{Done: true, Source: "main", Target: "cache", Names: map[string]string{"products": "products"},
		Templates: []api.SurveyedTemplate{
			{Table: "products", Template: "product:{id}", Evidence: api.EvidenceValue},
			{Table: "products", Template: "orm:SELECT", Prefix: true},
		},
		Uncovered: []api.UncoveredKeys{{Form: "<b>:*"}}}
	for screen, shown := range map[string]data{
		"adopt":  {"Sections": explain.SurveySections(s)},
		"survey": {"Likely": []tableRows{rowsOfTable(s, explain.SurveyedTables(s)[0])}},
	} {
		html, err := render("main", view{Screen: screen, Query: url.Values{}, Data: withUncovered(shown, s)})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{`name="template" value="product:{id}"`, `name="key_prefix" value="orm:SELECT"`, "<summary>Keys that seem unrelated (1)", "&lt;b&gt;"} {
			if !strings.Contains(string(html), want) {
				t.Errorf("the screen %s lacks %s:\n%s", screen, want, html)
			}
		}
	}
}
