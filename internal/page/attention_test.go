package page

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestAttention_ManyCachesWithOneCauseDoNotHideOtherConcerns(t *testing.T) {
	t.Parallel()
	caches := `{"name":"broken","state":"unknown","why":"its table has changed"},{"name":"fine","state":"in_step"}`
	for i := range 100 {
		caches += fmt.Sprintf(`,{"name":"late%02d","state":"behind","why":"MySQL does not answer"}`, i)
	}
	answers := map[string]string{
		"/v1/cluster":  `{"leader":"n1"}`,
		"/v1/caches":   `{"caches":[` + caches + `]}`,
		"/v1/services": `{"services":[{"name":"web","unavailable":1}]}`,
	}
	why, err := NeedsAttention(t.Context(), func(_ context.Context, _, path string, _, answer any) error {
		u, _ := url.Parse(path)
		if about := u.Query().Get("about"); about != "" {
			return json.Unmarshal([]byte(`{"text":"`+about+`"}`), answer)
		}
		return json.Unmarshal([]byte(cmp.Or(answers[u.Path], "{}")), answer)
	})
	var texts []string
	for _, child := range why.Children {
		texts = append(texts, child.Text)
	}
	const want = "service/web|cache/broken|cache/late00 The same is true of 99 other caches, such as late01 and late02."
	if got := strings.Join(texts, "|"); err != nil || got != want || !strings.Contains(why.Text, "Caches in step: 1 of 102") {
		t.Errorf("got %q with %q, %v; want 1 of 102 caches in step, with %q", why.Text, got, err, want)
	}
}

func TestAttention_HeadsARecoveredServiceWithItsCrash(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/v1/cluster":  `{"leader":"n1"}`,
		"/v1/services": `{"services":[{"name":"web","available":2,"drains":{"crashes":1,"last_crash_age_ms":1000}}]}`,
		"/v1/why":      `{"text":"All 2 instances of web are available.","children":[{"text":"Most recently, web/w1 crashed."}]}`,
	}
	wantTexts(t, answers, "", "An instance of web has crashed lately", "web/w1 crashed", "!All 2 instances")
}
