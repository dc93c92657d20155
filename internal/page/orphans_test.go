package page

import (
	"net/http"
	"net/url"
	"testing"
)

func TestOrphans_AreShownWithBothAnswersBeforeAnyDeletion(t *testing.T) {
	t.Parallel()
	const question = `{"id":7,"index":41,"mapping":"a","mode":"invalidate","state":"awaiting_approval","approval_for":"orphans"}`
	answers := map[string]string{"/v1/reconciliations/7": question, "/v1/reconciliations/7/orphans": `{"keys":[{"key":"<b>:1"},{"key":"spared:2","spared":true}]}`}
	wantTexts(t, answers, "reconciliation?id=7", `href="orphans?id=7"`, `!value="delete-orphans"`)
	wantTexts(t, answers, "orphans?id=7", "&lt;b&gt;:1", "!spared:2", `value="delete-orphans"`, `name="number" value="41"`, `value="keep-orphans"`,
		`href="reconciliation?id=7"`)

	answers["/v1/reconciliations/7"] = `{"id":7,"mapping":"a","state":"done","keys":{"removed":301,"kept":2}}`
	wantTexts(t, answers, "orphans?id=7", "no open question", "!<button")
	wantTexts(t, answers, "reconciliation?id=7", "<dt>Keys deleted</dt><dd>301</dd>", "<dt>Keys kept</dt><dd>2</dd>")

	if w := post(t.Context(), "do", url.Values{"do": {"delete-orphans"}, "on": {"7"}, "number": {"41"}}); w.Code != http.StatusConflict {
		t.Errorf("an answer to an earlier question got the status %d, want a conflict", w.Code)
	}
}

func TestScreens_OfferNothingThatCannotWork(t *testing.T) {
	t.Parallel()
	const spec = `{"spec":{"source":"main","target":"cache"}}`
	for _, c := range []struct {
		address string
		answers map[string]string
		texts   []string
	}{
		{"service?name=a", map[string]string{"/v1/rollouts": `{"rollouts":[{"id":3,"services":["ab"]}]}`}, []string{`value="restart"`}},
		{"service?name=a", map[string]string{"/v1/rollouts": `{"rollouts":[{"id":3,"services":["a"]}]}`}, []string{`!value="restart"`, "rollout?id=3"}},
		{"cache?name=a", map[string]string{"/v1/mappings/a": spec, "/v1/caches/a": `{"reason":"removing"}`}, []string{"!Change the cache"}},
		{"row?name=a&pk=1", map[string]string{"/v1/keys/check": `{"row":{},"keys":[{"verdict":"stale"}]}`}, []string{"Fix it"}},
		{"row?name=a&pk=1", map[string]string{"/v1/mappings/a": spec, "/v1/keys/check": `{"row":{},"keys":[{"verdict":"wrong_type"}]}`},
			[]string{"!Fix it", "another type"}},
		{"confirm?do=delete-keys&on=a&pk=88", map[string]string{"/v1/keys/check": `{"keys":[{"key":"a:88","type":"string"},{"key":"b:88","type":"none"}]}`},
			[]string{"a:88", "!b:88"}},
		{"activity?prefix=a", nil, []string{"No entry has a subject", "!Nothing yet"}},
	} {
		wantTexts(t, c.answers, c.address, c.texts...)
	}
}
