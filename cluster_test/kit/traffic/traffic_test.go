package traffic

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestBalancer_GivesReadyBackendsInTurn(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(up.Close)
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(down.Close)
	b := NewBalancer(t.Context())
	t.Cleanup(b.Close)
	b.Put("a", up.URL)
	b.Put("b", down.URL)
	b.Put("c", up.URL+"/c")
	awaitReady(t, b, 2)
	pick := func(avoid string) (base string) {
		harness.Until(t, "a ready backend", func() (ok bool) { base, ok = b.Pick(avoid); return ok })
		return base
	}
	first, second := pick(""), pick("")
	third := pick(second)
	if first == second || first == down.URL || second == down.URL || third != first {
		t.Errorf("picked %s, %s, %s", first, second, third)
	}
}

// If probes get no answer, the last answer soon stops counting, because the backend may have ended.
func TestBalancer_AnOldAnswerDoesNotCount(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if asked.Add(1) > 1 {
			<-r.Context().Done()
		}
	}))
	t.Cleanup(silent.Close)
	b := NewBalancer(t.Context())
	t.Cleanup(b.Close)
	b.Put("a", silent.URL)
	awaitReady(t, b, 1)
	harness.Until(t, "nobody to be picked", func() bool { _, ok := b.Pick(""); return !ok })
	if b.LeastReady() != 0 || b.AllReady(1)(t.Context()) != "" {
		t.Error("a question without an answer counts as one")
	}
}

// LeastReady also counts a moment in which a backend was not ready.
func TestBalancer_RemembersTheLeastThatWasReady(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	flickers := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) == 3 { // a single poller sends one request after the other
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(flickers.Close)
	b := NewBalancer(t.Context())
	t.Cleanup(b.Close)
	b.Put("a", flickers.URL)
	awaitReady(t, b, 1)
	b.Watch()
	harness.Until(t, "the flicker to be seen", func() bool { return b.LeastReady() == 0 })
	awaitReady(t, b, 1)
	b.Watch()
	if b.LeastReady() != 1 {
		t.Error("an old flicker counts in a new watch")
	}
}

// A request that net/http repeats by itself counts as cut.
func TestExchange_ReadThatWasSentTwiceIsCut(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 2 { // on the connection that the first request left open
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(server.Close)
	through := &http.Client{Transport: &http.Transport{}}
	t.Cleanup(through.CloseIdleConnections)
	for n, want := range []Class{OK, Cut} {
		if got := Classify(Exchange(t.Context(), through, http.MethodGet, server.URL, nil)); got != want {
			t.Errorf("request %d: %s, want %s", n, got, want)
		}
	}
}

func awaitReady(t *testing.T, b *Balancer, n int) {
	t.Helper()
	harness.Until(t, "ready backends", func() bool { return b.AllReady(n)(t.Context()) == "" })
}
