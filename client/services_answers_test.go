package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

func TestHandler_CountsOnlyTheErrorsForWhichTheReleaseIsToBlame(t *testing.T) {
	t.Parallel()
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()

	for _, c := range []struct {
		name    string
		ctx     context.Context
		handler func(*App) http.Handler
		want    api.RequestCount
	}{
		{"an empty answer", t.Context(), func(*App) http.Handler { return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}) }, api.RequestCount{Requests: 1}},
		{"a client error", t.Context(), func(*App) http.Handler { return status(499) }, api.RequestCount{Requests: 1}},
		{"a server error", t.Context(), func(*App) http.Handler { return status(500) }, api.RequestCount{Requests: 1, Errors: 1}},
		{"a panic", t.Context(), func(*App) http.Handler { return nil }, api.RequestCount{Requests: 1, Errors: 1}},
		{"two gates", t.Context(), func(a *App) http.Handler { return a.Handler(status(502)) }, api.RequestCount{Requests: 1, Errors: 1}},
		{"a caller that has gone", gone, func(*App) http.Handler { return status(500) }, api.RequestCount{}},
		{"a probe under another path", t.Context(), (*App).Liveness, api.RequestCount{}},
		{"a refusal by a class", t.Context(), func(*App) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				visitOf(r.Context()).refused.Store(true)
				refusedFull.write(w)
			})
		}, api.RequestCount{}},
	} {
		a := &App{gate: newGate(), member: &member{}}
		func() {
			defer func() { _ = recover() }()
			a.Handler(c.handler(a)).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(c.ctx, http.MethodGet, "/", nil))
		}()
		if got := a.gate.answers.totals(); got != c.want {
			t.Errorf("%s counts as %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestHandler_LeavesTheWriterItsAbilities(t *testing.T) {
	t.Parallel()
	abilities := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, canFlush := w.(http.Flusher)
		_, canHijack := w.(http.Hijacker)
		_, canNotify := w.(interface{ CloseNotify() <-chan bool })
		_, _ = io.Copy(w, io.LimitReader(strings.NewReader(fmt.Sprint(canFlush, canHijack, canNotify)), 100))
	})

	for isHTTP2, want := range map[bool]string{false: "true true true", true: "true false true"} {
		server := httptest.NewUnstartedServer((&App{gate: newGate(), member: &member{}}).Handler(abilities))
		server.EnableHTTP2 = isHTTP2
		server.StartTLS()
		t.Cleanup(server.Close)

		response, err := server.Client().Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if string(got) != want {
			t.Errorf("with %s, the abilities are %q, want %q", response.Proto, got, want)
		}
	}
}

func TestAnswers_ReportEachWholeSecondUntilALeaderHasIt(t *testing.T) {
	t.Parallel()
	var s answers
	for _, second := range []int64{1, 3, 3, 4} {
		s.add(second, "a", api.RequestCount{Requests: 1, Errors: asNumber(second == 3)})
	}

	want := &api.RequestsBySecond{Last: 3, CountsBySecond: api.CountsBySecond{Requests: []uint32{1, 0, 2}, Errors: []uint32{0, 0, 2}}}
	if got := s.report(0, 4); !reflect.DeepEqual(got, want) {
		t.Errorf("the first report is %+v, want %+v", got, want)
	}
	if got := s.report(4, 9); got != nil {
		t.Errorf("seconds without requests give the report %+v, want none", got)
	}
	if got := s.report(0, 124); len(got.Requests) != api.CountedSecondsMax || got.Requests[0] != 1 || got.Requests[118] != 0 {
		t.Errorf("after two minutes the report is %+v, want the second 4 and 119 empty ones", got)
	}
}

func TestScanner_IsOneConnectionWithErrorsBesideHealthyOnes(t *testing.T) {
	t.Parallel()
	type connection struct{ perSecond, failShare float64 }
	third := connection{2.5, 1.0 / 3}
	for _, c := range []struct {
		name        string
		connections []connection
		wantApart   bool // most errors are
	}{
		{"a scanner", []connection{{50, 1}, {10, 0}}, true},
		{"a scanner with few errors on a quiet service", []connection{{20, 0.25}, {2, 0}}, true},
		{"a scanner beside the usual errors", []connection{{50, 1}, {20, 0.03}, {20, 0.03}}, true},
		{"a scanner beside a request each second", []connection{{50, 1}, {1, 0}}, true},
		{"a single connection", []connection{{10, 1}}, false},
		{"two connections that fail a third", []connection{{5, 1.0 / 3}, {5, 1.0 / 3}}, false},
		{"four connections that fail a third", []connection{third, third, third, third}, false},
	} {
		var s scanner
		var errors, apart uint64
		random := rand.New(rand.NewPCG(1, 2))
		for tick := range 60_000 { // a second has 100
			for i, conn := range c.connections {
				if random.Float64() >= conn.perSecond/100 {
					continue
				}
				answer := api.RequestCount{Requests: 1, Errors: asNumber(random.Float64() < conn.failShare)}
				errors += answer.Errors
				if s.sends(int64(tick/100), fmt.Sprint(i), answer) {
					apart += answer.Errors
				}
			}
		}

		if share := float64(apart) / float64(errors); (c.wantApart && share < 0.9) || (!c.wantApart && share > 0.1) {
			t.Errorf("%s: %d of %d errors are set apart", c.name, apart, errors)
		}
	}
}

func TestHandler_CountsAnErrorThatAFrameworkWritesAfterIt(t *testing.T) {
	t.Parallel()
	a := &App{gate: newGate(), member: &member{}}
	for _, status := range []int{http.StatusNotFound, http.StatusInternalServerError} {
		var kept http.ResponseWriter
		a.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { kept = w })).
			ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		kept.WriteHeader(status)
	}
	if got, want := a.gate.answers.totals(), (api.RequestCount{Requests: 2, Errors: 1}); got != want {
		t.Errorf("the counts are %+v, want %+v", got, want)
	}
}

func TestHandler_RefusesALargeBodyWithoutWaitingForItsRest(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer((&App{gate: newGate(), member: &member{}}).Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 10)); err != nil {
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		}
	})))
	defer server.Close()

	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000\r\n\r\n", strings.Repeat("x", 50))
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "413") {
		t.Errorf("the answer is %q with the error %v, want 413", line, err)
	}
}

func TestAddReport_ShortensTheWaitOnlyOfAnInstanceWithRequests(t *testing.T) {
	t.Parallel()
	m := &member{app: &App{gate: &gate{}}, reporting: reporting{within: time.Second}}
	if wait := m.addReport(&api.KeepaliveInstance{}, time.Minute); wait != time.Minute {
		t.Errorf("a worker without requests waits %s, want its usual minute", wait)
	}

	m.app.gate.answers.add(1, "caller", api.RequestCount{Requests: 1})
	if wait := m.addReport(&api.KeepaliveInstance{}, time.Minute); wait != time.Second {
		t.Errorf("an instance with requests waits %s, want the leader's second", wait)
	}
}
