package page

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// answering returns a page whose API has the given answers by path, and {} for all other paths.
func answering(answers map[string]string) *Page {
	return OnNode(Node{Trusted: true, API: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte(cmp.Or(answers[r.URL.Path], "{}"))) // a recorder takes everything
	})})
}

// wantTexts checks a screen. A text after "!" must be absent.
func wantTexts(t *testing.T, answers map[string]string, address string, texts ...string) {
	t.Helper()
	w := httptest.NewRecorder()
	answering(answers).ServeHTTP(w, httptest.NewRequest(http.MethodGet, nodeBase+address, nil))
	if w.Code != http.StatusOK {
		t.Fatalf("%s: status %d: %s", address, w.Code, w.Body)
	}
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(w.Body.String(), text) == absent {
			t.Errorf("%s: %q should be there: %v\n%s", address, text, !absent, w.Body)
		}
	}
}

func post(ctx context.Context, path string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, nodeBase+path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	answering(nil).ServeHTTP(w, r)
	return w
}

func TestScreens_OfferOnlyButtonsThatTheTokenCanUse(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/v1/locks":             `{"locks":[{"name":"a","holders":[{}],"queue":[{}]}]}`,
		"/v1/services/a":        `{"name":"a"}`,
		"/v1/instances/a":       `{"service":"a","state":"queued"}`,
		"/v1/rollouts/a":        `{"services":["a"],"state":"running"}`,
		"/v1/reconciliations/a": `{"mapping":"a","state":"running"}`,
		"/v1/mappings/a":        `{"spec":{"source":"main","target":"cache"}}`,
		"/v1/outbox/stats":      `{"mappings":[{"mapping":"a","dead":1}]}`,
	}
	for _, screen := range []string{"lock", "service", "instance", "rollout", "reconciliation", "cache"} {
		answers["/"] = `{"rights":["read:*","operate:b"]}`
		wantTexts(t, answers, screen+"?name=a&id=a", "!<button", `!class="button"`)
		answers["/"] = `{"rights":["operate:a"]}`
		wantTexts(t, answers, screen+"?name=a&id=a", "<button", "!Change the cache")
	}
	answers["/"] = `{"rights":["admin:*"]}`
	wantTexts(t, answers, "cache?name=a", "Change the cache")
}

func TestLists_AreEmptyOnlyForATokenThatSeesEverything(t *testing.T) {
	t.Parallel()
	for screen, claim := range map[string]string{"locks": "No lock is held", "services": " yet.", "rollouts": " yet.", "caches": " yet.", "": "none declared"} {
		answers := map[string]string{"/": `{"rights":["read:*"]}`, "/v1/cluster": `{"leader":"n1"}`}
		wantTexts(t, answers, screen, claim, "!this token may see")
		answers["/"] = `{"rights":["read:web"]}`
		wantTexts(t, answers, screen, "!"+claim, "this token may see")
	}
}

func TestScreens_SayOnlyWhatHappened(t *testing.T) {
	t.Parallel()
	const removed, rollout = "caches?done=remove&name=a", `","steps":[{"targets":[{"state":"waiting"}]}]}`
	for _, c := range []struct {
		address, path, answer string
		texts                 []string
	}{
		{removed, "/v1/caches", `{}`, []string{"The cache a was removed.", "!former keys"}},
		{removed, "/v1/caches", `{"former_keys":[{"cache":"a"}]}`, []string{"was removed. Some of its former keys"}},
		{removed, "/v1/caches", `{"caches":[{"name":"a","reason":"removing"}]}`, []string{"has begun to remove", "!was removed"}},
		{removed, "/v1/caches", `{"caches":[{"name":"a"}]}`, []string{`!role="status"`}},
		{"cache?name=a", "/v1/reconciliations", `{"reconciliations":[{"id":7,"state":"awaiting_approval","approval_for":"cap"}]}`,
			[]string{`value="approve"`, `href="differences?id=7"`, `!value="repair"`, `!value="compare"`}},
		{"cache?name=a", "/v1/reconciliations", `{"reconciliations":[{"id":7,"state":"running"}]}`, []string{"7 is running", `!value="repair"`}},
		{"cache?name=a", "/v1/reconciliations", `{"reconciliations":[{"id":7,"state":"done"}]}`, []string{`value="repair"`, `value="compare"`}},
		{"cache?name=a", "/v1/mappings/a", `{"spec":{"mode":"invalidate"}}`, []string{`value="repair"`, `!value="compare"`}},
		{"adopt?source=main&table=" + url.QueryEscape("订单"), "", "", []string{"Name of the cache", "!problem"}},
		{"adopt?source=main&name=a&table=" + url.QueryEscape("订单"), "/v1/caches/a/survey", `{"done":true}`, []string{`name="name" value="a"`, "Show the plan"}},
		{"plan?change=1&name=a&source=main&table=a", "/v1/caches/a/plan", `{"spec":{"owns_prefix":true}}`, []string{`name="owns_prefix" checked`, "was_owned"}},
		{"plan?change=1&name=a&source=main&table=a", "/v1/caches/a/plan", `{"spec":{}}`, []string{`name="owns_prefix">`, "!was_owned"}},
		{"plan?changed=1&source=main&table=a", "/v1/caches/a/plan", `{"spec":{}}`, []string{"This is the new plan", "!card warn"}},
		{"row?name=a&pk=1", "/v1/keys/check", `{"keys":[{"verdict":"wrong_type","type":"other","want":"x"}]}`, []string{"another type", "!no value"}},
		{"row?name=a&pk=1", "/v1/keys/check", `{"keys":[{"verdict":"missing","type":"none","want":"x"}]}`, []string{"no value"}},
		{"activity", "/v1/audit", `{"entries":[{"action":"services.freeze","details":["false"]}]}`, []string{"Unfroze a service", "!>false<"}},
		{"rollout?id=a", "/v1/rollouts/a", `{"state":"cancelled` + rollout, []string{">stopped<", "!>waiting<"}},
		{"rollout?id=a", "/v1/rollouts/a", `{"state":"running` + rollout, []string{">waiting<"}},
		{"", "/v1/cluster", `{"leader":"n2","nodes":[{"id":"n1","status":"left"}]}`, []string{"<b>n1 has left", "!<b>n2 is the leader"}},
	} {
		answers := map[string]string{"/v1/mappings/a": `{"spec":{}}`}
		answers[c.path] = c.answer
		wantTexts(t, answers, c.address, c.texts...)
	}
}

func TestCacheRequest_OnlyAChangedBoxDeclaresOwnership(t *testing.T) {
	t.Parallel()
	for form, want := range map[string]string{"": "", "owns_prefix&was_owned": "", "owns_prefix": " --owns-prefix=true", "was_owned": " --owns-prefix=false"} {
		values, _ := url.ParseQuery("table=t&" + form)
		name, request, _ := cacheRequest(values)
		if got := strings.TrimPrefix(addCommand(name, request), "quiesce cache add t --table t"); got != want {
			t.Errorf("%q: got %q, want %q", form, got, want)
		}
	}
}

func TestAction_NeedsAReasonThatIsNotBlank(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]int{"  ": http.StatusBadRequest, " sale ": http.StatusSeeOther} {
		if got := post(t.Context(), "do", url.Values{"do": {"freeze"}, "on": {"a"}, "reason": {reason}}).Code; got != want {
			t.Errorf("%q: got the status %d, want %d", reason, got, want)
		}
	}
}

func TestSignIn_ReturnsOnlyToAScreen(t *testing.T) {
	t.Parallel()
	for next, want := range map[string]string{"lock?name=a": "./lock?name=a", "overview?": "./", "": "./", "//other.example": "./", "../v1/tokens": "./"} {
		w := post(t.Context(), "sign-in", url.Values{"token": {"qt1.zz." + strings.Repeat("A", 43)}, "next": {next}})
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("%q: got %q, want %q: %s", next, got, want, w.Body)
		}
	}
}
