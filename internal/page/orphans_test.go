package page

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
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

func TestOrphans_OfWhichTheLeaderKnowsOnlySomeAreDeletedAsSuch(t *testing.T) {
	t.Parallel()
	const question = `{"id":7,"index":41,"mapping":"a","state":"awaiting_approval","approval_for":"orphans"}`
	const confirmation = "confirm?do=delete-orphans&on=7&number=41"
	answers := map[string]string{"/v1/reconciliations/7": question, "/v1/reconciliations/7/orphans": `{"keys":[{"key":"a:1"}]}`}
	wantTexts(t, answers, "orphans?id=7", "Delete the keys…", "!knows only")
	wantTexts(t, answers, confirmation, `value="delete-orphans"`, "All keys")

	answers["/v1/reconciliations/7/orphans"] = `{"keys":[{"key":"a:1"}],"covers":100}`
	wantTexts(t, answers, "orphans?id=7", "knows only 100 of these keys")
	wantTexts(t, answers, confirmation, `value="delete-known-orphans"`, "asks once more")

	for action, want := range map[string]int{deleteOrphans: http.StatusConflict, deleteKnownOrphans: http.StatusSeeOther} {
		r := httptest.NewRequest(http.MethodPost, nodeBase+"do", strings.NewReader("on=7&number=41&do="+action))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		if answering(answers).ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s got the status %d, want %d", action, w.Code, want)
		}
	}
}

func TestWhy_ShowsOnlyItsOwnCommandsAsCommands(t *testing.T) {
	t.Parallel()
	const sentence = `"text":"a ` + "`quiesce cache rm products`" + ` b"`
	wantTexts(t, map[string]string{"/v1/why": "{" + sentence + "}"}, "lock?name=a", "quiesce cache rm products", `!class="command"`)
	wantTexts(t, map[string]string{"/v1/why": "{" + sentence + `,"marks_commands":true}`}, "lock?name=a", `class="command"`)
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
