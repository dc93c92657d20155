package ginquiesce_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/ginquiesce"
	"github.com/quiescehq/quiesce/quiescetest"
)

// held is a service whose cache lacks a change until the test delivers it.
type held struct {
	*testing.T
	cluster *quiescetest.Cluster
	app     *client.App
	wrap    func(*client.App, http.HandlerFunc) http.Handler
}

func withEachMiddleware(t *testing.T, test func(held)) {
	gin.SetMode(gin.TestMode)
	for name, wrap := range map[string]func(*client.App, http.HandlerFunc) http.Handler{
		"net/http": func(app *client.App, h http.HandlerFunc) http.Handler { return app.Handler(app.ReadYourWrites(h)) },
		"Gin": func(app *client.App, h http.HandlerFunc) http.Handler {
			r := gin.New()
			r.Use(ginquiesce.Gate(app), ginquiesce.ReadYourWrites(app))
			r.Any("/:any", gin.WrapF(h))
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := held{T: t, cluster: quiescetest.New(), wrap: wrap}
				defer h.cluster.Close()
				h.must(h.cluster.PutMapping("orders"))
				var err error
				h.app, err = client.Join("orders", client.With(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: h.cluster.HTTPClient()}),
					client.Signals(nil), client.Logger(slog.New(slog.DiscardHandler)))
				h.must(err)
				defer h.app.Close()
				h.app.Reads("POST /search")
				test(h)
			})
		})
	}
}

func (h held) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h held) change() {
	_, err := h.app.Enqueue(h.Context(), "orders", 1)
	h.must(err)
}

// answers checks that a request succeeds, and how long it takes.
func (h held) answers(ctx context.Context, method, path string, least, most time.Duration) {
	h.Helper()
	w, began := httptest.NewRecorder(), time.Now()
	h.wrap(h.app, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("saved")) }).ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, path, nil))
	if took := time.Since(began); w.Code != http.StatusOK || w.Body.String() != "saved" || took < least || took > most {
		h.Errorf("%s %s: %d %s after %v", method, path, w.Code, w.Body, took)
	}
}

func (h held) wantCount(line string) {
	h.Helper()
	if text := serve(h.app.Metrics(), http.MethodGet, "/metrics").Body.String(); !strings.Contains(text, "barriers_total"+line+"\n") {
		h.Errorf("want %s in\n%s", line, text)
	}
}

func TestReadYourWrites_NoByteLeavesBeforeTheDelivery(t *testing.T) {
	withEachMiddleware(t, func(h held) {
		for name, answer := range map[string]func(http.ResponseWriter){
			"bytes":    func(w http.ResponseWriter) { _, _ = w.Write([]byte("a")) },
			"a string": func(w http.ResponseWriter) { _, _ = io.WriteString(w, "a") },
			"a flush":  func(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() },
			"a status": func(w http.ResponseWriter) { w.WriteHeader(http.StatusNoContent) },
		} {
			w, done := httptest.NewRecorder(), make(chan bool, 1)
			go func() {
				h.wrap(h.app, func(w http.ResponseWriter, _ *http.Request) {
					h.change()
					answer(w)
					answer(w)
				}).ServeHTTP(w, httptest.NewRequest(http.MethodDelete, "/order", nil))
				done <- true
			}()
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			if len(done) > 0 || w.Flushed || w.Body.Len() > 0 {
				h.Errorf("%s: the answer has begun", name)
			}
			h.must(h.cluster.Deliver("orders", "1"))
			<-done
		}
		h.wantCount(`{result="current"} 4`)
	})
}

func TestReadYourWrites_WaitsBrieflyAndNeverFailsARequest(t *testing.T) {
	withEachMiddleware(t, func(h held) {
		const ms = time.Millisecond
		ctx := h.Context()
		h.change()
		h.answers(ctx, http.MethodGet, "/order", 0, 0)
		h.answers(ctx, http.MethodPost, "/search", 0, 0)
		h.answers(ctx, http.MethodPost, "/order", 400*ms, 500*ms)
		hurried, cancel := context.WithTimeout(ctx, 100*ms)
		defer cancel()
		h.answers(hurried, http.MethodPost, "/order", 40*ms, 50*ms)
		h.wantCount(`{result="behind"} 2`)
		h.must(h.cluster.Deliver("orders", "1"))

		h.cluster.Hang()
		h.answers(ctx, http.MethodPost, "/order", 0, 500*ms)
		time.Sleep(10 * time.Second)
		for range 60 {
			h.answers(ctx, http.MethodPost, "/order", 0, 0)
			time.Sleep(time.Second)
		}
		h.cluster.Resume()
		time.Sleep(2 * time.Second)
		h.answers(ctx, http.MethodPost, "/order", 0, 100*ms)
		h.wantCount(`{result="current"} 1`)
		h.wantCount(`{result="skipped"} 60`)
	})
}

func TestReadYourWrites_HangingRedisAddsNothingToTheWait(t *testing.T) {
	withEachMiddleware(t, func(h held) {
		const ms = time.Millisecond
		waits := make(chan time.Duration, 10)
		h.app.OnFailedBarrier(func(ctx context.Context) {
			began := time.Now()
			<-ctx.Done()
			waits <- time.Since(began)
		})
		h.answers(h.Context(), http.MethodPost, "/order", 0, 100*ms)
		h.change()
		h.answers(h.Context(), http.MethodPost, "/order", 400*ms, 500*ms)
		hurried, cancel := context.WithTimeout(h.Context(), 200*ms)
		defer cancel()
		h.answers(hurried, http.MethodPost, "/order", 80*ms, 100*ms)
		if len(waits) != 2 {
			h.Fatalf("Redis was told %d times of two failed barriers", len(waits))
		}
		if first, second := <-waits, <-waits; first != 250*ms || second != 50*ms {
			h.Errorf("Redis had %v and %v to answer, want half of each wait", first, second)
		}
	})
}
