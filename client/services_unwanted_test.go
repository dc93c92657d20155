package client

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestDrain_WaitsForARequestOnlyAsLongAsSomebodyMayWantIt(t *testing.T) {
	t.Parallel()
	const forever = time.Hour
	plain := func(ctx context.Context) context.Context { return ctx }
	leaves := func(ctx context.Context) context.Context {
		ctx, leave := context.WithCancel(ctx)
		time.AfterFunc(time.Minute, leave)
		return ctx
	}
	endsWithTheApplication := func(ctx context.Context) context.Context {
		ctx, end := context.WithCancelCause(ctx)
		end(&StopError{})
		return ctx
	}
	hasBaseContext := func(ctx context.Context) context.Context {
		return leaves(context.WithValue(ctx, http.ServerContextKey, &http.Server{BaseContext: func(net.Listener) context.Context { return ctx }}))
	}

	for _, c := range []struct {
		name               string
		caller             func(context.Context) context.Context
		reads, hasDeadline bool
		want               time.Duration
	}{
		{"the caller of a read leaves", leaves, true, false, time.Minute + unwantedReadsFor},
		{"the caller of a write leaves", leaves, false, false, time.Minute + unwantedWritesFor},
		{"the caller waits", plain, true, false, forever},
		{"the drain has a deadline", leaves, true, true, forever},
		{"the application has ended the context", endsWithTheApplication, false, false, forever},
		{"the server's own context may have ended", hasBaseContext, true, false, forever},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &drain{app: newGateApp(t), pace: newPace(budget{})}
			if c.hasDeadline {
				d.pace.hurry(time.Now().Add(2*forever), true)
			}
			_, leave, _ := d.app.AdmitCall(c.caller(t.Context()), "call", c.reads)
			defer leave()

			ctx, cancel := context.WithTimeout(t.Context(), forever)
			defer cancel()
			began := time.Now()
			_, areUnwanted := d.awaitRequests(ctx)
			if took := time.Since(began); (took-c.want).Abs() > unwantedCheckEvery || areUnwanted != (c.want != forever) {
				t.Errorf("%s: the drain waits for %s, want %s", c.name, took, c.want)
			}
		})
	}
}

func TestVisit_NoticesThatTheCallerOfAnUnreadBodyHasGone(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells")
	}
	admitted := make(chan *visit)
	server := httptest.NewUnstartedServer(newGateApp(t).Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		admitted <- visitOf(r.Context())
		<-t.Context().Done()
	})))
	server.Config.ConnContext = knowing(nil)
	server.Start()
	t.Cleanup(server.Close)

	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
	v := <-admitted
	if time.Sleep(abandonedAfter); v.isUnwanted(&servers{}) {
		t.Error("the request is unwanted while its caller waits")
	}

	_ = conn.Close()
	for deadline := time.Now().Add(time.Minute); !v.isUnwanted(&servers{}); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the request is still wanted after its caller has gone")
		}
	}
}

func TestVisit_AfterItsDeadlineIsUnwantedOnlyIfItsServerHasAnswered(t *testing.T) {
	t.Parallel()
	onlyDeadline := func(next http.Handler, after time.Duration, _ string) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), after)
			defer cancel()
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}

	for want, limit := range map[bool]func(http.Handler, time.Duration, string) http.Handler{true: http.TimeoutHandler, false: onlyDeadline} {
		late := make(chan *visit)
		s, err := listen([]*http.Server{{Addr: "127.0.0.1:0", Handler: limit(newGateApp(t).Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			late <- visitOf(r.Context())
			<-t.Context().Done()
		})), time.Millisecond, "")}})
		if err != nil {
			t.Fatal(err)
		}
		s.serve(func(err error) { t.Error(err) })
		t.Cleanup(s.abort)

		conn, err := net.Dial("tcp", s.open[0].Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		v := <-late
		for deadline := time.Now().Add(time.Minute); want && !v.isUnwanted(s) && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		if got := v.isUnwanted(s); got != want {
			t.Errorf("the request is unwanted: %t, want %t", got, want)
		}
	}
}
