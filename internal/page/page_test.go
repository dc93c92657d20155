package page

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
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
		t.Errorf("got %+v, want a first chart that ends at 0.8/s, and a second without a line", charts)
	}
}

func TestHeadline_IsTheFirstClauseOfALongExplanation(t *testing.T) {
	t.Parallel()
	long := strings.Repeat(" More follows.", 10)
	for explanation, want := range map[string]string{
		"orders differs from its table: key order:1 is stale." + long: "orders differs from its table:",
		"web/w1 is stuck, because its work goes on." + long:           "web/w1 is stuck,",
		"The lock 10.0.0.1:80 is free." + long:                        "The lock 10.0.0.1:80 is free.",
		"No leader: 1 of 3 nodes answers.":                            "No leader: 1 of 3 nodes answers.",
	} {
		if got := headline(explanation); got["Head"] != want || want+got["Rest"].(string) != explanation {
			t.Errorf("got %q, want the head %q and the rest of %q", got, want, explanation)
		}
	}
}

func TestSides_MarkWhatDiffersInWholeCharacters(t *testing.T) {
	for _, c := range [][3]string{
		{`price:19.90;`, `price:17.50;`, `price:[19.90]; price:[17.50];`},
		{"a é b", "a è b", "a [é] b a [è] b"},
		{"a,a", "a,a,a", "a,a[] a,a[,a]"},
		{"same", "same", "same[] same[]"},
		{"x", "", "[x] "},
	} {
		var shown [2]string
		for i, s := range sides(c[0], c[1]) {
			for _, l := range s.Lines {
				shown[i] += l.Before + "[" + l.Differs + "]" + l.After
			}
		}
		if got := shown[0] + " " + shown[1]; got != c[2] {
			t.Errorf("got %s, want %s", got, c[2])
		}
	}
}

func TestSides_IndentDocumentsAndMarkOnlyTheFieldsThatDiffer(t *testing.T) {
	deep := strings.Repeat("[", 5_000) + strings.Repeat("]", 5_000)
	for _, c := range []struct {
		want, have, marked string
		lines              int
	}{
		{`{"a":1,"b":2,"c":3}`, `{"a":9,"b":2,"c":8}`, `"a": 1|"c": 3|/"a": 9|"c": 8|/`, 5},
		{`{"a":1,"b":2}`, `{"b":2, "a":1}`, `//`, 4},
		{`{"a":1}`, `{"a":1,"b":"x,"}`, `/"b": "x,"|/`, 3},
		{`[{"n":1},{"n":2}]`, `[{"n":2},{"n":2}]`, `"n": 1|/"n": 2|/`, 8},
		{`{"a":{"n":1},"b":{"n":2}}`, `{"a":{"n":2},"b":{"n":1}}`, `"n": 1|"n": 2|/"n": 2|"n": 1|/`, 8},
		{`{"id":18446744073709551615}`, `{"id":18446744073709551614}`, `"id": 18446744073709551615|/"id": 18446744073709551614|/`, 3},
		{`{"a":[]}`, ``, `//`, 3},
		{`{"a":1}`, `{"a":1`, `}|//`, 1},
		{deep, deep, `//`, 1},
	} {
		got, marked := sides(c.want, c.have), ""
		for _, s := range got {
			for _, l := range s.Lines {
				if l.Differs != "" {
					marked += l.Differs + "|"
				}
			}
			marked += "/"
		}
		if marked != c.marked || len(got[0].Lines) != c.lines {
			t.Errorf("%.40s and %.40s: %d lines with the marks %s, want %d with %s", c.want, c.have, len(got[0].Lines), marked, c.lines, c.marked)
		}
	}
}

func TestWords_SayEachFaultOnce(t *testing.T) {
	p := &api.Problem{Title: "Invalid", Detail: "body.pk: is no number",
		Faults: []api.Fault{{Field: "body.pk", Reason: "is no number"}, {Field: "body.mapping", Reason: "is too long"}}}
	if got := words(p); got != "Invalid: pk: is no number; mapping: is too long" {
		t.Errorf(`got %q, want "Invalid: pk: is no number; mapping: is too long"`, got)
	}
}

// canned returns a reader whose calls get the answer for their path, and the number of calls for each path.
func canned(t *testing.T, answers map[string]string) (*reader, map[string]int) {
	calls := map[string]int{}
	return &reader{ctx: t.Context(), call: func(_ context.Context, _, path string, _, answer any) error {
		short, _, _ := strings.Cut(path, "?")
		calls[short]++
		return json.Unmarshal([]byte(cmp.Or(answers[path], answers[short], "{}")), answer)
	}}, calls
}

func TestOverview_AFailedRolloutNeedsAttentionForADayOrUntilTheNextOne(t *testing.T) {
	r, _ := canned(t, map[string]string{
		"/v1/rollouts": `{"rollouts":[{"id":6,"state":"draft","services":["a"]},{"id":5,"state":"succeeded","services":["b"]},
			{"id":4,"state":"failed","services":["a","b"]},{"id":3,"state":"failed","services":["b"]},{"id":2,"state":"failed","services":["c"]}]}`,
		"/v1/why?about=rollout%2F2": `{"since_ms":90000000}`,
	})
	if got := failedRollouts(r); !slices.Equal(got, []uint64{4}) {
		t.Errorf("got %v", got)
	}
}

func TestOverview_NamesTheRowOfADeadLetter(t *testing.T) {
	r, _ := canned(t, map[string]string{
		"/v1/caches":      `{"caches":[{"name":"a","state":"different","reason":"dead_letters"}]}`,
		"/v1/outbox/dead": `{"dead":[{"pk":["77"],"detail":"user:77 is a list"}]}`,
	})
	want := "For example, the row with the key 77: user:77 is a list."
	if got := attention(r, 5).concerns[0].Why.Children; len(got) != 1 || got[0].Text != want {
		t.Errorf("got %+v", got)
	}
}

func TestOverview_ShowsAQuestionOnce(t *testing.T) {
	r, _ := canned(t, map[string]string{
		"/v1/caches": `{"caches":[{"name":"asks","state":"different","reason":"awaiting_approval","why":"1"},
			{"name":"late","state":"behind","why":"2"},{"name":"fine","state":"in_step"}]}`,
		"/v1/reconciliations": `{"reconciliations":[{"id":1,"mapping":"asks","state":"awaiting_approval"},
			{"id":2,"mapping":"late","state":"awaiting_approval"},{"id":3,"mapping":"fine","state":"awaiting_approval"}]}`,
	})
	var got []string
	for _, c := range attention(r, 10).concerns {
		got = append(got, c.Link)
	}
	if want := []string{"cache?name=asks", "cache?name=late", "reconciliation?id=2", "reconciliation?id=3"}; !slices.Equal(got, want) {
		t.Errorf("got the cards %q, want %q", got, want)
	}
}

func TestCaches_OffersANewOneOnlyToAViewerWhoMayAddIt(t *testing.T) {
	for answer, want := range map[string]int{`{}`: 2, `{"read_only":true}`: 0} {
		r, _ := canned(t, map[string]string{"/v1/caches": answer})
		html, err := render("main", view{Screen: "caches", Query: url.Values{}, Data: caches(r)})
		if got := strings.Count(string(html), `href="tables"`); err != nil || got != want {
			t.Errorf("%s: got %d links to the tables and the error %v, want %d", answer, got, err, want)
		}
	}
}

func TestCache_AStreamReadsDeadLettersAgainOnlyWhenTheyChange(t *testing.T) {
	answers := map[string]string{"/v1/mappings/a": `{"spec":{}}`, "/v1/outbox/stats": `{"mappings":[{"mapping":"a","dead":1}]}`}
	r, calls := canned(t, answers)
	r.query, r.memory = url.Values{"name": {"a"}}, memory{}
	cache(r)
	cache(r)
	answers["/v1/outbox/stats"] = `{"mappings":[{"mapping":"a","dead":2}]}`
	if cache(r)["Dead"] == nil || calls["/v1/outbox/dead"] != 2 {
		t.Errorf("the calls are %v", calls)
	}
}

func TestCacheRequest_ReadsSettingsAsPeopleWriteThem(t *testing.T) {
	for form, want := range map[string]string{
		"table=Order+Items":                "quiesce cache add order_items --table 'Order Items'",
		"table=t_&ttl=+7d+&key=+k:{id}":    "quiesce cache add t_ --table t_ --key 'k:{id}' --ttl 168h0m0s",
		"table=商品&name=goods&exclude=a+b":  "quiesce cache add goods --table '商品' --exclude 'a b'",
		"table=商品":                         badName,
		"table=t&name=../x":                badName,
		"table=t&ttl=60":                   badExpiry,
		"table=t&ttl=-1h":                  badExpiry,
		"table=t&ttl=1us":                  badExpiry,
		"table=" + strings.Repeat("T", 64): "quiesce cache add " + strings.Repeat("t", 63) + " --table " + strings.Repeat("T", 64),
	} {
		values, _ := url.ParseQuery(form)
		name, request, mistake := cacheRequest(values)
		if got := cmp.Or(mistake, addCommand(name, request)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", form, got, want)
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
	reconciliation := `"id":1,"mapping":X,"state":"running","progress":{"eta_ms":9},"counts":{"differences":1},"not_comparable":[{"reason":X,"pk":[X]}]`
	spec := `{"table":X,"source":X,"target":X,"key":X,"primary_key":[X],"columns":[{"name":X,"mask":true}],` +
		`"where":[{"column":X,"value":X}],"embed":[{"table":X}],"ttl_ms":5}`
	server := `{"name":"a","reachable":true,"detail":X,"flavour":X,"ways":[X,X]},{"name":X,"detail":X}`
	rollout := `"id":1,"state":"paused","services":[X],"reason":X,"steps":[{"service":X,"targets":[{"id":X,"name":X,"why":X}]}]`
	answers := map[string]string{
		"/":                    `{"node":X}`,
		"/v1/cluster":          `{"leader":X,"node":X,"nodes":[{"id":X,"status":"failed","version":X,"backups":{"every_ms":1,"failing":true,"failure":X}}]}`,
		"/v1/why":              `{` + why + `,"children":[{` + why + `}]}`,
		"/v1/locks":            `{"cursor":X,"locks":[{"name":X,"holders":[{"session_name":X,"owner":X,"value":X}],"queue":[{"session_name":X}]}]}`,
		"/v1/locks/deadlocks":  `{"cycles":[{"waits":[{"name":X}]}]}`,
		"/v1/services":         `{"services":[{"name":X,"unavailable":1}]}`,
		"/v1/services/a":       `{"name":X,"freeze":true}`,
		"/v1/instances":        `{"instances":[{"name":X,"failing":X,"address":X}]}`,
		"/v1/instances/a":      `{"name":X,"state":"queued","history":[{"phase":X}]}`,
		"/v1/rollouts":         `{"rollouts":[{` + rollout + `}]}`,
		"/v1/rollouts/a":       `{` + rollout + `}`,
		"/v1/caches":           `{"caches":[{"name":X,"why":X,"current_age_ms":4,"compared":{},"spot_checks":{},"unseen":X}]}`,
		"/v1/caches/a":         `{"name":X}`,
		"/v1/caches/a/history": `{"samples":[{"age_ms":5,"changes_per_second":2,"delay_ms":3}]}`,
		"/v1/mappings/a":       `{"file":X,"spec":` + spec + `}`,
		"/v1/mappings":         `{"mappings":[{"name":X,"spec":{"source":"a","table":X}}]}`,
		"/v1/sources":          `{"sources":[` + server + `]}`,
		"/v1/targets":          `{"targets":[` + server + `]}`,
		"/v1/sources/a/tables": `{"names":[X],"more":1}`,
		"/v1/sources/a/table":  `{"name":X,"columns":[{"name":X}]}`,
		"/v1/outbox/dead":      `{"cursor":X,"dead":[{"mapping":X,"pk":[X],"failure":X,"detail":X}]}`,
		"/v1/caches/a/plan": `{"spec":` + spec + `,"notes":[{"topic":X,"text":X},{"topic":"warning","text":X}],"fills":true,` +
			`"setup":{"rows":1},"sample":{"keys":[X],"value":X},"triggers":[X]}`,
		"/v1/outbox/stats":                  `{"mappings":[{"mapping":"a","dead":1,"dead_by":{X:1}}],"pauses":[{"all":true,"reason":X}]}`,
		"/v1/keys/check":                    `{"row":{"values":{X:X,"n":null}},"keys":[{"key":X,"verdict":"stale","want":X,"have":X}],"pending":{"detail":X},"dead":{"detail":X}}`,
		"/v1/keys/timeline":                 `{"entries":[{"detail":X}]}`,
		"/v1/reconciliations":               `{"reconciliations":[{` + reconciliation + `}]}`,
		"/v1/reconciliations/a":             `{` + reconciliation + `,"approval_for":"orphans"}`,
		"/v1/reconciliations/a/orphans":     `{"keys":[{"key":X,"content":X}],"cursor":""}`,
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
		r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:1"+p.base+strings.TrimPrefix(name, "overview")+"?name=a&id=a&do=force&on=a&pk=1&source=a&table=a", nil)
		r.AddCookie(entered.Result().Cookies()[0])
		w := httptest.NewRecorder()
		p.ServeHTTP(w, r)
		_, main, _ := strings.Cut(w.Body.String(), "<main")
		if w.Code != http.StatusOK || strings.Contains(main, "<script") || !strings.Contains(main, "&lt;script&gt;") || strings.Contains(main, "problem") {
			t.Errorf("%s: status %d: %s", name, w.Code, w.Body)
		}
	}
}
