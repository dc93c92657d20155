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
	if time.Sleep(abandonedAfter); v.isUnwanted() {
		t.Error("the request is unwanted while its caller waits")
	}

	_ = conn.Close()
	for deadline := time.Now().Add(time.Minute); !v.isUnwanted(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the request is still wanted after its caller has gone")
		}
	}
}
