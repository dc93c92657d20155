package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// channel records the requests to a hook, and refuses the first ones with a Retry-After.
type channel struct {
	refusals []string
	texts    []string
	times    []time.Time
}

func (c *channel) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	c.times = append(c.times, time.Now())
	if len(c.times) <= len(c.refusals) {
		header := http.Header{"Retry-After": {c.refusals[len(c.times)-1]}}
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: header, Body: http.NoBody}, nil
	}

	var message struct{ Text string }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		return nil, err
	}
	c.texts = append(c.texts, message.Text)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// play gives a hook for Slack the conditions of each second, on a simulated clock.
func (c *channel) play(t *testing.T, seconds int, conditionsAt func(second int) []Notice) {
	task := &Task{cfg: Default(), log: newMemory(t), logger: slog.New(slog.DiscardHandler), client: &http.Client{Transport: c}}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		teller := newTeller(task, Hook{URL: "http://127.0.0.1/", Format: FormatSlack})
		go teller.run(ctx) // the bubble waits for it

		for second := range seconds {
			now := map[subject]Notice{}
			for _, n := range conditionsAt(second) {
				n.State = Firing
				now[subject{n.Kind, n.Mapping}] = n
			}
			teller.hear(now)
			time.Sleep(time.Second)
		}
	})
}

func TestSlack_OneOutageIsOneMessageOfEachKind(t *testing.T) {
	t.Parallel()
	var c channel
	c.play(t, 200, func(second int) (all []Notice) {
		// The caches fall behind one after another. Redis returns after 100 s, and they catch up one after another.
		for i, name := range []string{"a", "b", "c"} {
			n := Notice{Mapping: name, Reason: "behind", LagMs: uint64(max(0, second-10*i)) * 1000}
			if second < 100 {
				n.Incident = &api.Incident{Kind: "target", Server: "cache", Cause: "connection refused"}
			}
			for _, n.Kind = range []Kind{Lag, Cache} {
				if second < 110+10*i {
					all = append(all, n)
				}
			}
		}
		return all
	})

	const cause, others = ", because target cache is failing: connection refused. See: quiesce cache status", "\nAlso affected: b, c"
	want := []string{
		"Quiesce solo: Cache a is 1m0s behind" + cause + others,
		"Quiesce solo: Cache a is not in step with its table (behind)" + cause + " a" + others,
		"Quiesce solo: Resolved: cache a is 1m0s behind." + others,
		"Quiesce solo: Resolved: cache a is not in step with its table (behind)." + others,
	}
	if got := slices.Sorted(slices.Values(c.texts)); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestSlack_OtherCausesAndFurtherCachesAreReported(t *testing.T) {
	t.Parallel()
	var c channel
	c.play(t, 400, func(second int) []Notice {
		all := []Notice{{Kind: Need, Mapping: "a", Cause: "flushed"}, {Kind: Need, Mapping: "b", Cause: "truncated"}, {Kind: Need, Mapping: "c", Cause: "flushed"}}
		return all[:min(len(all), 1+second/10)]
	})

	want := []string{"Cache a may have missed changes (flushed)", "Cache b may have missed changes (truncated)", "Also affected: c"}
	if !slices.EqualFunc(c.texts, want, strings.Contains) {
		t.Errorf("got %q, want messages with %q", c.texts, want)
	}
}

func TestSlack_CachesWithoutACommonCauseAreReportedApart(t *testing.T) {
	t.Parallel()
	var c channel
	c.play(t, 30, func(second int) []Notice {
		all := []Notice{{Kind: DeadLetter, Mapping: "a", Count: 1}, {Kind: DeadLetter, Mapping: "b", Count: 1}}
		return all[second/20 : min(len(all), 1+second/10)]
	})

	if want := []string{" a ", " b ", "Resolved"}; !slices.EqualFunc(c.texts, want, strings.Contains) {
		t.Errorf("got %q, want one message for each cache, and one for the end of the first", c.texts)
	}
}

func TestSlack_LimitsAreObeyed(t *testing.T) {
	t.Parallel()
	c := channel{refusals: []string{"30"}}
	c.play(t, 60, func(int) (all []Notice) {
		for i := range 1_000 {
			all = append(all, Notice{Kind: Need, Mapping: fmt.Sprintf("%063d", i), Cause: fmt.Sprint(i % 3)})
		}
		return all
	})

	if len(c.texts) != 3 || len(c.times) != 4 {
		t.Fatalf("got %d messages in %d requests, want 3 in 4", len(c.texts), len(c.times))
	}
	for i, least := range []time.Duration{30 * time.Second, time.Second, time.Second} {
		if gap := c.times[i+1].Sub(c.times[i]); gap < least {
			t.Errorf("request %d came after %v, want at least %v", i+2, gap, least)
		}
		if text := c.texts[i]; len(text) > 4_000 || !strings.HasSuffix(text, " more") {
			t.Errorf("got %d characters, want at most 4,000 that end with the number of further caches: %s", len(text), text)
		}
	}
}
