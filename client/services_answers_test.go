package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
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

// counted returns what an instance would report to a rollout after its present second.
func counted(a *App) (routes map[string]api.RequestCount, hung uint32) {
	a.gate.countRunning(time.Now())
	report := a.gate.answers.report(reporting{wantsHung: true, wantsRoutes: true}, a.gate.answers.second()+1)
	routes = map[string]api.RequestCount{}
	for _, route := range report.Routes {
		if requests := sumOf(route.Requests); requests > 0 {
			routes[route.Name] = api.RequestCount{Requests: uint64(requests), Errors: uint64(sumOf(route.Errors))}
		}
	}
	return routes, sumOf(report.Hung)
}

func sumOf(counts []uint32) (sum uint32) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// request serves a GET in a bubble of package synctest, whose caller leaves after some time.
func request(t *testing.T, handler http.Handler, path string, patience time.Duration) {
	ctx, leave := context.WithCancel(t.Context())
	defer time.AfterFunc(patience, leave).Stop()
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
}

func untilGone(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func TestHandler_CountsARequestAsFailedIfItsCallerGotNoGoodAnswer(t *testing.T) {
	t.Parallel()
	good, failed, uncounted := api.RequestCount{Requests: 1}, api.RequestCount{Requests: 1, Errors: 1}, api.RequestCount{}
	gated := func(handler http.HandlerFunc) func(*App) http.Handler {
		return func(a *App) http.Handler { return a.Handler(handler) }
	}

	for _, c := range []struct {
		name     string
		patience time.Duration
		handler  func(*App) http.Handler
		want     api.RequestCount
	}{
		{"a caller that gives up", 2 * time.Second, gated(untilGone), failed},
		{"an impatient caller", 100 * time.Millisecond, gated(untilGone), uncounted},
		{"a timeout around the gate", time.Hour, func(a *App) http.Handler { return http.TimeoutHandler(gated(untilGone)(a), 200*time.Millisecond, "") }, failed},
		{"a timeout inside it", time.Hour, gated(http.TimeoutHandler(http.HandlerFunc(untilGone), 200*time.Millisecond, "").ServeHTTP), failed},
		{"two gates", 2 * time.Second, func(a *App) http.Handler { return a.Handler(gated(untilGone)(a)) }, failed},
		{"a long poll that ends in order", time.Hour, gated(func(http.ResponseWriter, *http.Request) { time.Sleep(25 * time.Second) }), good},
		{"a client error", time.Hour, gated(http.NotFound), uncounted},
		{"a stream", time.Minute, func(a *App) http.Handler {
			return gated(func(w http.ResponseWriter, r *http.Request) { <-a.Stream(w, r).Done() })(a)
		}, uncounted},
		{"a download", time.Minute, gated(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "part"); untilGone(w, r) }), uncounted},
		{"an answer after its caller has given up", 2 * time.Second, gated(func(w http.ResponseWriter, r *http.Request) { untilGone(w, r); fmt.Fprint(w, "ok") }), failed},
		{"an answer in parts", time.Minute, gated(func(w http.ResponseWriter, r *http.Request) { w.(http.Flusher).Flush(); untilGone(w, r) }), uncounted},
		{"an error during a drain", time.Hour, func(a *App) http.Handler {
			a.gate.duck()
			return gated(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) })(a)
		}, uncounted},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newGateApp(t)
			a.present.Store(newLifecycle())
			request(t, c.handler(a), "/", c.patience)
			synctest.Wait()
			if routes, hung := counted(a); routes["GET"] != c.want || hung > 0 {
				t.Errorf("%s counts as %+v, and %d requests hang; want %+v, and none", c.name, routes, hung, c.want)
			}
		})
	}
}

func TestHandler_CountsARequestOnceWhoseHandlerNeverReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, unlocked := newGateApp(t), make(chan struct{})
		handler := a.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-unlocked }))
		go request(t, handler, "/", 5*time.Second)

		time.Sleep(4 * time.Second)
		a.gate.countRunning(time.Now())
		if got := a.gate.answers.report(reporting{wantsRoutes: true}, 5).Routes; len(got) != 1 || got[0].Waiting != 1 || got[0].WaitingMs != 4000 {
			t.Errorf("while its caller waits, the routes are %+v, want a request that has waited for 4 s", got)
		}

		for _, then := range []func(){func() { time.Sleep(2 * time.Second) }, func() { close(unlocked) }} {
			then()
			synctest.Wait()
			if routes, _ := counted(a); routes["GET"] != (api.RequestCount{Requests: 1, Errors: 1}) {
				t.Errorf("the counts are %+v, want one failed request", routes)
			}
		}
	})
}

func TestHandler_TellsAHangFromImpatientCallersForTheAlert(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name             string
		earlierAnswer    time.Duration // how long it took; 0 if there was none
		answersMeanwhile bool
		want             uint32
	}{
		{"the route used to answer at once", time.Millisecond, false, 1},
		{"it still answers others", time.Millisecond, true, 0},
		{"its long polls last longer than the caller waits", 25 * time.Second, false, 0},
		{"no caller has ever waited for the end of a long poll", 0, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newGateApp(t)
			answer := func() {
				request(t, a.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(c.earlierAnswer) })), "/", time.Hour)
			}
			if c.earlierAnswer > 0 {
				answer()
			}
			if time.Sleep(time.Second); c.answersMeanwhile {
				time.AfterFunc(time.Second, answer)
			}

			request(t, a.Handler(http.HandlerFunc(untilGone)), "/", 5*time.Second)
			if _, hung := counted(a); hung != c.want {
				t.Errorf("%s: %d requests hang, want %d", c.name, hung, c.want)
			}
		})
	}
}

func TestHandler_CountsAnAnswerAfterTheWriteTimeoutAsFailed(t *testing.T) {
	t.Parallel()
	for _, movesDeadline := range []bool{false, true} {
		a := newGateApp(t)
		server := httptest.NewUnstartedServer(a.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if movesDeadline {
				_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
			}
			time.Sleep(300 * time.Millisecond)
		})))
		server.Config.WriteTimeout, server.Config.ConnContext = 200*time.Millisecond, knowing(nil)
		server.Start()
		t.Cleanup(server.Close)

		response, err := server.Client().Get(server.URL)
		if err == nil {
			_ = response.Body.Close()
		}
		if routes, _ := counted(a); routes["GET"] != (api.RequestCount{Requests: 1, Errors: asNumber(err != nil)}) || (err == nil) != movesDeadline {
			t.Errorf("the caller gets the error %v, and the counts are %+v", err, routes)
		}
	}
}

func TestHandler_NamesABoundedNumberOfRoutesAndNoPath(t *testing.T) {
	t.Parallel()
	a, mux := newGateApp(t), http.NewServeMux()
	nothing := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	mux.Handle("GET /orders/{id}", nothing)
	mux.Handle("/users/{id}/", nothing)
	serve := func(handler http.Handler, method, path string) {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Method = method
		handler.ServeHTTP(httptest.NewRecorder(), r)
	}

	serve(a.Handler(mux), http.MethodGet, "/orders/7")
	serve(a.Handler(mux), http.MethodPut, "/users/ann")
	serve(a.Handler(mux), http.MethodConnect, "/users/ann")
	serve(a.Handler(nothing), http.MethodPost, "/secret")
	routes, _ := counted(a)
	if got, want := slices.Sorted(maps.Keys(routes)), []string{"CONNECT", "GET /orders/{id}", "POST", "PUT /users/{id}/"}; !slices.Equal(got, want) {
		t.Errorf("the routes are %q, want %q", got, want)
	}

	for i := range 1000 {
		serve(a.Handler(nothing), fmt.Sprint("M", i), "/")
	}
	if routes, _ = counted(a); len(routes) != api.RoutesMax || routes["other routes"].Requests != 1000-(api.RoutesMax-5) {
		t.Errorf("there are %d routes, and %+v in the last one; want %d, and all the rest", len(routes), routes["other routes"], api.RoutesMax)
	}
}

func TestPanics_CountAsErrorsUntilTheirWorkRunsAgain(t *testing.T) {
	t.Parallel()
	var s answers
	var all panics
	end := all.begin("mailer")
	all.count(&s, 3)
	end(true)
	all.count(&s, 6)
	all.begin("mailer")
	all.count(&s, 7)

	got := s.report(reporting{wantsRoutes: true}, 7).Routes
	if len(got) != 1 || !got[0].Background || !slices.Equal(got[0].Errors, []uint32{0, 0, 1, 1, 1, 0}) {
		t.Errorf("the routes are %+v, want one in the background with errors in the seconds 3 to 5", got)
	}
}

func TestAnswers_ReportEachWholeSecondUntilALeaderHasIt(t *testing.T) {
	t.Parallel()
	var s answers
	for _, second := range []int64{1, 3, 3, 4} {
		s.all.add(second, "a", api.RequestCount{Requests: 1, Errors: asNumber(second == 3)})
	}
	s.all.at(2).hung++

	// A node of an earlier release would refuse the requests that hang, and the routes.
	want := &api.RequestsBySecond{Last: 3, CountsBySecond: api.CountsBySecond{Requests: []uint32{1, 0, 2}, Errors: []uint32{0, 0, 2}}}
	if got := s.report(reporting{}, 4); !reflect.DeepEqual(got, want) {
		t.Errorf("the first report is %+v, want %+v", got, want)
	}
	if got := s.report(reporting{reported: 4}, 9); got != nil {
		t.Errorf("seconds without requests give the report %+v, want none", got)
	}
	if got := s.report(reporting{}, 124); len(got.Requests) != api.CountedSecondsMax || got.Requests[0] != 1 || got.Requests[118] != 0 {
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

func TestAddReport_ShortensTheWaitOnlyOfAnInstanceWithCounts(t *testing.T) {
	t.Parallel()
	m := &member{app: &App{gate: newGate()}, reporting: reporting{within: time.Second}}
	if wait := m.addReport(&api.KeepaliveInstance{}, time.Minute); wait != time.Minute {
		t.Errorf("a worker without requests waits %s, want its usual minute", wait)
	}

	m.app.CountLoad("user:{id}", false)
	if wait := m.addReport(&api.KeepaliveInstance{}, time.Minute); wait != time.Second {
		t.Errorf("an instance with counts waits %s, want the leader's second", wait)
	}
}
