package alert

import (
	"cmp"
	"encoding/json"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

func TestFormat_EachReceiverGetsItsForm(t *testing.T) {
	t.Parallel()
	firing := Notice{Kind: Need, State: Firing, Mapping: "orders", Cluster: "c-1", Node: "n1", At: time.Unix(0, 0).UTC(), Cause: "<!all>"}
	firing.began = firing.At.Add(-time.Minute)
	over := firing
	over.State = Resolved
	const labels = `"labels":{"alertname":"QuiesceNeedsReconciliation","cluster_id":"c-1","mapping":"orders","severity":"warning"}`
	for _, c := range []struct {
		format Format
		notice Notice
		want   string
	}{
		{"", firing, `{"kind":"needs_reconciliation","state":"firing","mapping":"orders","cluster":"c-1","node":"n1","at":"1970-01-01T00:00:00Z","cause":"<!all>",` +
			`"text":"Cache orders may have missed changes (<!all>). See: quiesce cache status"}`},
		{FormatSlack, firing, `{"mrkdwn":false,"text":"Quiesce c-1: Cache orders may have missed changes (&lt;!all&gt;). See: quiesce cache status"}`},
		{FormatAlertmanager, firing, `[{` + labels + `,"annotations":{"summary":"Cache orders may have missed changes (<!all>). See: quiesce cache status"},"startsAt":"1969-12-31T23:59:00Z","endsAt":"1970-01-01T00:05:00Z"}]`},
		{FormatAlertmanager, over, `[{` + labels + `,"annotations":{"summary":"Resolved: cache orders may have missed changes (<!all>)."},"startsAt":"1969-12-31T23:59:00Z","endsAt":"1969-12-31T23:59:55Z"}]`},
	} {
		var got strings.Builder
		encoder := json.NewEncoder(&got)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(Hook{Format: c.format}.body(c.notice, 5*time.Minute)); err != nil || got.String() != c.want+"\n" {
			t.Errorf("%q: %v\n got %swant %s", c.format, err, &got, c.want)
		}
	}
	for _, kind := range Kinds {
		if text := (Notice{Kind: kind}).sentence(); alertNames[kind] == "" || !strings.Contains(text, "See: quiesce ") {
			t.Errorf("%s has the name %q and the text %q", kind, alertNames[kind], text)
		}
	}
	if err := (Hook{URL: "http://127.0.0.1/", Format: "teams"}).Validate(); err == nil || !strings.Contains(err.Error(), "quiesce alertmanager slack") {
		t.Errorf("an unknown format: %v", err)
	}
}

func TestFormat_OnlyAlertmanagerHearsAnUnchangedConditionAgain(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	m.bury(t, 1, "x")
	for format, want := range map[Format]int{FormatAlertmanager: 1, FormatSlack: 0, FormatQuiesce: 0} {
		teller := newTeller(&Task{cfg: Default()}, Hook{Format: format})
		m.View(func(s *fsm.State) {
			now := conditions(s, s.Now(), time.Minute)
			for _, n := range teller.news(maps.Clone(now)) {
				teller.told[subject{n.Kind, cmp.Or(n.group, n.Mapping)}] = telling{Notice: n, at: time.Now().Add(-61 * time.Second)}
			}
			if got := teller.news(now); len(got) != want {
				t.Errorf("%s: got %+v, want %d notifications", format, got, want)
			}
		})
	}
}

func TestPost_NamesTheKindOfFailureButNotTheAddress(t *testing.T) {
	t.Parallel()
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	plain, hangs := newReceiver(t, ""), newReceiver(t, "")
	hangs.hang = make(chan struct{})
	defer close(hangs.hang)
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()
	for url, want := range map[string]string{closed.URL: "connection refused", untrusted.URL: "certificate", hangs.URL: "timed out",
		strings.Replace(plain.URL, "http:", "https:", 1): "does not speak TLS"} {
		cfg := Default()
		if cfg.AnswerTimeout = patience; url == hangs.URL {
			cfg.AnswerTimeout = time.Millisecond
		}
		task, err := New(cfg, newMemory(t), nil, nil, Reports{}, "n1", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		err = newTeller(task, Hook{URL: url + "/secret"}).post(t.Context(), Notice{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
