package page

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestHistory_KeepsAnHourOfRates(t *testing.T) {
	var h History
	now := time.Unix(0, 0)
	for i := range uint64(500) {
		now = now.Add(sampleEvery)
		h.add(now, Reading{Revision: 70 * i, LagMs: 2_500, Commits: 10 * i, CommitSeconds: 0.03 * float64(i)})
	}
	got := h.hour(now)
	if len(got.Samples) != 360 {
		t.Errorf("%d samples", len(got.Samples))
	}
	for i, want := range []string{"7/s", "3 ms", "2.5 s"} {
		if c := got.charts()[i]; c.Last != want || c.Span != "60 min" || strings.Count(c.Line, "L") != 359 {
			t.Errorf("want %s: %+v", want, c)
		}
	}
}

func TestHistory_FollowerHasNoCommitTime(t *testing.T) {
	var h History
	h.add(time.Unix(10, 0), Reading{Revision: 1})
	h.add(time.Unix(20, 0), Reading{Revision: 9})
	if charts := h.hour(time.Unix(20, 0)).charts(); charts[0].Last != "0.8/s" || charts[1].Line != "" {
		t.Errorf("%+v", charts)
	}
}

func TestSides_MarkWhatDiffersInWholeCharacters(t *testing.T) {
	for _, c := range [][3]string{
		{`{"price":19.90}`, `{"price":17.50}`, `{"price":[19.90]} {"price":[17.50]}`},
		{"a é b", "a è b", "a [é] b a [è] b"},
		{"a,a", "a,a,a", "a,a[] a,a[,a]"},
		{"same", "same", "same[] same[]"},
		{"x", "", "[x] []"},
	} {
		s := sides(c[0], c[1])
		if got := s[0].Before + "[" + s[0].Differs + "]" + s[0].After + " " + s[1].Before + "[" + s[1].Differs + "]" + s[1].After; got != c[2] {
			t.Errorf("got %s, want %s", got, c[2])
		}
	}
}

func TestSessions_AreLimitedAndEnd(t *testing.T) {
	s := sessions{cookie: http.Cookie{Name: "c"}}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	var w *httptest.ResponseRecorder
	for range sessionsMax + 5 {
		w = httptest.NewRecorder()
		s.begin(w, "a")
	}
	r.AddCookie(w.Result().Cookies()[0])
	if got, _ := s.find(r); got != "a" || len(s.open) != sessionsMax {
		t.Errorf("found %q among %d", got, len(s.open))
	}
	for key := range s.open {
		s.open[key] = session{"a", time.Now()}
	}
	if _, found := s.find(r); found {
		t.Error("a session outlives its end")
	}
}

// X stands for markup.
func TestScreens_ShowMarkupAsText(t *testing.T) {
	why := `"text":X,"next":X,"since_ms":5,"ends_in_ms":5`
	reconciliation := `"id":1,"mapping":X,"state":"running","progress":{"eta_ms":9},"counts":{"differences":1}`
	rollout := `"id":1,"state":"paused","services":[X],"reason":X,"steps":[{"service":X,"targets":[{"id":X,"name":X,"why":X}]}]`
	answers := map[string]string{
		"/":                                 `{"node":X}`,
		"/v1/cluster":                       `{"leader":X,"node":X,"nodes":[{"id":X,"status":"failed","version":X}]}`,
		"/v1/why":                           `{` + why + `,"children":[{` + why + `}]}`,
		"/v1/locks":                         `{"cursor":X,"locks":[{"name":X,"holders":[{"session_name":X,"owner":X,"value":X}],"queue":[{"session_name":X}]}]}`,
		"/v1/locks/deadlocks":               `{"cycles":[{"waits":[{"name":X}]}]}`,
		"/v1/services":                      `{"services":[{"name":X,"unavailable":1}]}`,
		"/v1/services/a":                    `{"name":X,"freeze":true}`,
		"/v1/instances":                     `{"instances":[{"name":X,"failing":X,"address":X}]}`,
		"/v1/instances/a":                   `{"name":X,"state":"queued","history":[{"phase":X}]}`,
		"/v1/rollouts":                      `{"rollouts":[{` + rollout + `}]}`,
		"/v1/rollouts/a":                    `{` + rollout + `}`,
		"/v1/caches":                        `{"caches":[{"name":X,"why":X,"current_age_ms":4,"compared":{},"spot_checks":{},"unseen":X}]}`,
		"/v1/mappings/a":                    `{"spec":{"primary_key":[X]}}`,
		"/v1/outbox/stats":                  `{"mappings":[{"mapping":"a","dead":1,"dead_by":{X:1}}]}`,
		"/v1/keys/check":                    `{"row":{"values":{X:X,"n":null}},"keys":[{"key":X,"verdict":"stale","want":X,"have":X}],"pending":{"detail":X},"dead":{"detail":X}}`,
		"/v1/keys/timeline":                 `{"entries":[{"detail":X}]}`,
		"/v1/reconciliations":               `{"reconciliations":[{` + reconciliation + `}]}`,
		"/v1/reconciliations/a":             `{` + reconciliation + `}`,
		"/v1/reconciliations/a/differences": `{"differences":[{"pk":[X],"key":X,"expected":X,"actual":X}]}`,
		"/v1/audit":                         `{"entries":[{"subject":X,"reason":X,"by":X,"details":[X]}]}`,
		historyPath:                         `{}`,
	}
	p, entry := OnLoopback("127.0.0.1:1", func(_ context.Context, _, path string, _, answer any) error {
		path, _, _ = strings.Cut(path, "?")
		return json.Unmarshal([]byte(strings.ReplaceAll(answers[path], "X", `"\"><script>"`)), answer)
	})
	entered := httptest.NewRecorder()
	p.ServeHTTP(entered, httptest.NewRequest(http.MethodGet, entry, nil))
	for name := range screens {
		r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:1"+p.base+strings.TrimPrefix(name, "overview")+"?name=a&id=a&do=force&on=a&pk=1", nil)
		r.AddCookie(entered.Result().Cookies()[0])
		w := httptest.NewRecorder()
		p.ServeHTTP(w, r)
		_, main, _ := strings.Cut(w.Body.String(), "<main")
		if w.Code != http.StatusOK || strings.Contains(main, "<script") || !strings.Contains(main, "&lt;script&gt;") || strings.Contains(main, "problem") {
			t.Errorf("%s: status %d: %s", name, w.Code, w.Body)
		}
	}
}
