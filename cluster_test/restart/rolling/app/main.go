package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client"
)

const (
	exitNoStart   = 3
	workTakes     = 2 * time.Millisecond
	headerTimeout = time.Minute
	listenAddr    = "127.0.0.1:0"
)

func main() {
	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	if os.Getenv("APP_ROLE") == "naive" {
		os.Exit(runNaive(log))
	}
	os.Exit(run(log))
}

// run runs an instance of APP_SERVICE, and returns the exit code.
func run(log *slog.Logger) int {
	log.Info("starting")
	app, err := client.Join(os.Getenv("APP_SERVICE"), client.FromEnv(), client.Logger(log))
	if err != nil {
		log.Error("cannot join", "error", err)
		return exitNoStart
	}
	if err := burden(app, log); err != nil {
		log.Error("cannot start", "error", err)
		app.Close()
		return exitNoStart
	}
	return app.Run(&http.Server{Addr: listenAddr, Handler: app.Handler(routes(app, log)), ReadHeaderTimeout: headerTimeout})
}

// burden gives the instance the locks, the leftover and the hanging task that a test has configured.
func burden(app *client.App, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, name := range list("APP_LOCKS") {
		_, err := app.Lock(ctx, name)
		for ; errors.Is(err, client.ErrNotRegistered) && ctx.Err() == nil; _, err = app.Lock(ctx, name) {
			time.Sleep(50 * time.Millisecond) // the cluster is slow
		}
		if err != nil {
			return err
		}
	}
	if row := list("APP_LEFTOVER"); len(row) == 2 {
		if err := app.Leftover(row[0], row[1]); err != nil {
			return err
		}
	}
	return hang(app, client.Phase(os.Getenv("APP_HANG")), log)
}

func list(variable string) []string {
	text := os.Getenv(variable)
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

// hang keeps a phase busy for as long as it may last.
func hang(app *client.App, phase client.Phase, log *slog.Logger) error {
	wait := func(ctx context.Context) error {
		log.Info("hanging", "phase", phase)
		<-ctx.Done()
		return nil
	}
	switch phase {
	case "", client.PhaseAnnounce, client.PhaseLameDuck, client.PhaseReject: // tests prolong these phases by the budget, the configuration or a request
		return nil
	case client.PhaseConsumers:
		return app.Go("hang", func(ctx context.Context) error {
			<-ctx.Done()
			select {} // ignores its context
		})
	}
	return app.On(phase, "hang", wait)
}

func routes(app *client.App, log *slog.Logger) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("/readyz", app.Readiness())
	mux.HandleFunc("POST /orders", answer)
	s := &streams{app: app, log: log}
	mux.HandleFunc("GET /events", s.events)
	mux.HandleFunc("GET /socket", s.socket)
	mux.HandleFunc("GET /poll", s.poll)
	mux.HandleFunc("POST /body", s.body)
	mux.HandleFunc("POST /hang", s.hang)
	mux.HandleFunc("POST /late", s.late)
	return mux
}

// answer does some work and answers like examples/orders.
func answer(w http.ResponseWriter, r *http.Request) {
	timer := time.NewTimer(workTakes)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.Context().Done():
	}
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write([]byte(`{"id":1}`)) // an error means that the client has gone
}
