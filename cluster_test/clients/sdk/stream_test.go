package sdk_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// serveApp runs an application that listens on loopback.
func serveApp(t *testing.T, mux *http.ServeMux, opts ...client.Option) (app *client.App, addr string, signals quiescetest.Signals, code <-chan int) {
	t.Helper()
	signals = make(quiescetest.Signals, 2)
	cluster := start(t)
	app = join(t, cluster, append([]client.Option{client.Signals(signals), client.Grace(20 * time.Second)}, opts...)...)
	listening := make(chan string, 1)
	code = run(app, &http.Server{Addr: "127.0.0.1:0", Handler: app.Handler(mux), WriteTimeout: time.Second,
		BaseContext: func(l net.Listener) context.Context { listening <- l.Addr().String(); return context.Background() }})
	return app, <-listening, signals, code
}

func get(t *testing.T, url string) *http.Response {
	t.Helper()
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	response, err := (&http.Client{Transport: transport}).Get(url)
	must(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func TestStream_SaysGoodbyeWhenTheDrainBegins(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	mux := http.NewServeMux()
	app, addr, signals, code := serveApp(t, mux, client.Grace(patient), client.LameDuck(8*time.Second))
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		ctx := app.Stream(w, r)
		_, _ = fmt.Fprintln(w, "hello")
		_ = http.NewResponseController(w).Flush()
		<-ctx.Done()
		why := &client.StopError{}
		_, _ = fmt.Fprintln(w, "goodbye", errors.As(context.Cause(ctx), &why), r.Context().Err(), "refusing", rejects(app))
	})
	listen := func() *bufio.Scanner {
		body := bufio.NewScanner(get(t, "http://"+addr+"/events").Body)
		if !body.Scan() || body.Text() != "hello" {
			t.Fatalf("got %q, %v", body.Text(), body.Err())
		}
		return body
	}
	body := listen()
	<-time.After(1200 * time.Millisecond) // longer than the server's WriteTimeout
	late, began := harness.Lateness(t), time.Now()
	signals.SendSIGTERM()
	if !body.Scan() || body.Text() != "goodbye true <nil> refusing false" {
		t.Errorf("got %q, %v", body.Text(), body.Err())
	}
	// Until balancers detect the drain, the client may reconnect to this instance. The instance must not end the new
	// stream at once, or the client would reconnect again and again.
	if again := listen(); !again.Scan() || again.Text() != "goodbye true <nil> refusing true" {
		t.Errorf("the second time: %q, %v", again.Text(), again.Err())
	}
	if got := exitCode(t, code); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	if took := time.Since(began); took > 12*time.Second+late() { // the phase alone may take 20 s
		t.Errorf("took %v", took)
	}
}

func TestStream_EndsWithItsRequest(t *testing.T) {
	pool.Parallel(t)
	mux := http.NewServeMux()
	app, addr, signals, code := serveApp(t, mux)
	ended := make(chan context.Context, 1)
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) { ended <- app.Stream(w, r) })
	get(t, "http://"+addr+"/events")
	select {
	case <-(<-ended).Done():
	case <-time.After(patient):
		t.Error("the context outlives its request")
	}
	signals.SendSIGTERM()
	exitCode(t, code)
}

func TestHijacked_ConnectionsAreToldAndClosed(t *testing.T) {
	pool.Parallel(t)
	mux := http.NewServeMux()
	app, addr, signals, code := serveApp(t, mux)
	var told atomic.Int32
	release := make(chan struct{})
	handle := func(goodbye func(net.Conn) func(context.Context)) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			forget := app.Hijacked(conn, goodbye(conn))
			defer forget()
			_, _ = conn.Write([]byte("open\n"))
			_, _ = io.Copy(io.Discard, conn)
		}
	}
	mux.HandleFunc("/polite", handle(func(c net.Conn) func(context.Context) {
		return func(context.Context) { told.Add(1); _, _ = c.Write([]byte("1001\n")) }
	}))
	mux.HandleFunc("/deaf", handle(func(net.Conn) func(context.Context) { return func(context.Context) { <-release } }))
	mux.HandleFunc("/panics", handle(func(net.Conn) func(context.Context) { return func(context.Context) { panic("on purpose") } }))
	mux.HandleFunc("/mute", handle(func(net.Conn) func(context.Context) { return nil }))
	conns := map[string]*bufio.Reader{}
	for _, path := range []string{"/polite", "/deaf", "/panics", "/mute"} {
		conn, err := net.Dial("tcp", addr)
		must(t, err)
		defer conn.Close()
		_, err = conn.Write([]byte("GET " + path + " HTTP/1.1\r\nHost: x\r\n\r\n"))
		must(t, err)
		conns[path] = bufio.NewReader(conn)
		if line, err := conns[path].ReadString('\n'); line != "open\n" {
			t.Fatalf("%s: %q, %v", path, line, err)
		}
	}
	signals.SendSIGTERM()
	for path, r := range conns {
		rest, err := io.ReadAll(r)
		if want := map[bool]string{true: "1001\n"}[path == "/polite"]; err != nil || string(rest) != want {
			t.Errorf("%s: %q, %v", path, rest, err)
		}
	}
	if got := exitCode(t, code); got != client.ExitClean || told.Load() != 1 {
		t.Errorf("exit code %d, %d were told", got, told.Load())
	}
	client, server := net.Pipe()
	defer client.Close()
	defer app.Hijacked(server, nil)()
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("one that comes too late: %v", err)
	}
	close(release)
}

func TestRun_BodyThatDoesNotComeEndsWithinThePhase(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	mux := http.NewServeMux()
	began := make(chan struct{})
	mux.HandleFunc("POST /upload", func(w http.ResponseWriter, r *http.Request) {
		close(began)
		_, err := io.ReadAll(r.Body)
		http.Error(w, fmt.Sprint(err), http.StatusRequestTimeout)
	})
	_, addr, signals, code := serveApp(t, mux)
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("POST /upload HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nhalf"))
	must(t, err)
	<-began
	signals.SendSIGTERM()
	answer, err := io.ReadAll(conn)
	if err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 408") {
		t.Errorf("answered %q, %v", answer, err)
	}
	if got := exitCode(t, code); got != client.ExitLeftovers {
		t.Errorf("exit code %d", got)
	}
}

func TestRun_ClientThatDoesNotReadItsAnswerEndsWithinThePhase(t *testing.T) {
	pool.Parallel(t)
	mux := http.NewServeMux()
	app, addr, signals, code := serveApp(t, mux)
	began := make(chan struct{})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		_ = app.Stream(w, r) // removes the WriteTimeout; this handler ignores the end of the stream
		close(began)
		for {
			if _, err := w.Write(make([]byte, 64<<10)); err != nil {
				return
			}
		}
	})
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("GET /events HTTP/1.1\r\nHost: x\r\n\r\n"))
	must(t, err)
	<-began
	signals.SendSIGTERM()
	if got := exitCode(t, code); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
}

// Streams that the application did not register must not delay the drain, such as a browser's EventSource or a
// WebSocket.
func TestRun_StreamsThatNobodyDeclaredAreCutEarly(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	mux := http.NewServeMux()
	_, addr, signals, code := serveApp(t, mux, client.Grace(60*time.Second))
	began := make(chan struct{}, 2)
	mux.HandleFunc("/socket", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		began <- struct{}{}
		_, _ = io.Copy(io.Discard, conn) // until the connection is closed
	})
	mux.HandleFunc("/events", func(_ http.ResponseWriter, r *http.Request) {
		began <- struct{}{}
		<-r.Context().Done()
	})
	for _, head := range []string{"/socket HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade", "/events HTTP/1.1\r\nAccept: text/event-stream"} {
		conn, err := net.Dial("tcp", addr)
		must(t, err)
		defer conn.Close()
		_, err = conn.Write([]byte("GET " + head + "\r\nHost: x\r\n\r\n"))
		must(t, err)
		<-began
	}
	late, at := harness.Lateness(t), time.Now()
	signals.SendSIGTERM()
	select {
	case got := <-code:
		if took := time.Since(at); got != client.ExitClean || took > 10*time.Second+late() { // the phase may take 22 s
			t.Errorf("exit code %d after %v", got, took)
		}
	case <-time.After(patient):
		t.Error("they hold up the drain")
	}
}
