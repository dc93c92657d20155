package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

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
		s.add(second, "a", second == 3)
	}

	want := &api.RequestsBySecond{Last: 3, Requests: []uint32{1, 0, 2}, Errors: []uint32{0, 0, 2}}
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
	type connection struct{ everyTicks, failsEvery int } // a second has 100 ticks
	for _, c := range []struct {
		name        string
		connections []connection
		wantCounted bool // most errors are
	}{
		{"a scanner", []connection{{2, 1}, {10, 0}}, false},
		{"a scanner with few errors", []connection{{2, 4}, {10, 0}}, false},
		{"a scanner beside the usual errors", []connection{{2, 1}, {5, 30}, {5, 30}}, false},
		{"a scanner beside a request each second", []connection{{2, 1}, {100, 0}}, false},
		{"a proxy", []connection{{10, 1}}, true},
		{"a proxy with health checks", []connection{{10, 1}, {200, 0}}, true},
		{"two connections that fail a third", []connection{{20, 3}, {20, 3}}, true},
		{"a busy and a quiet connection that fail a third", []connection{{10, 3}, {100, 3}}, true},
	} {
		var s scanner
		errors, counted := 0, 0
		for tick := range 3000 {
			for i, conn := range c.connections {
				if tick%conn.everyTicks != 0 {
					continue
				}
				failed := conn.failsEvery > 0 && (tick/conn.everyTicks+i)%conn.failsEvery == 0
				if isLeftOut := s.sends(int64(tick/100), fmt.Sprint(i), failed); failed && tick >= 600 {
					errors++
					counted += int(asNumber(!isLeftOut))
				}
			}
		}

		if share := float64(counted) / float64(errors); (c.wantCounted && share < 0.9) || (!c.wantCounted && share > 0.1) {
			t.Errorf("%s: %d of %d errors are counted", c.name, counted, errors)
		}
	}
}
