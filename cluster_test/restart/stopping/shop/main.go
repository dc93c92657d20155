// Shop is a web shop that uses the SDK as any other program does. Tests stop it.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/quiescehq/quiesce/client"
)

const tickEvery = 100 * time.Millisecond

func main() {
	log.Print("starting")
	app, err := client.Join("shop", client.FromEnv())
	if err != nil {
		log.Fatal(err)
	}
	if addr := os.Getenv("DATABASE"); addr != "" {
		connect(addr)
	}
	app.Flush("sales", flush)
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", app.Readiness())
	mux.HandleFunc("POST /orders", order)
	mux.HandleFunc("POST /upload", upload)
	mux.HandleFunc("GET /visitors", visitors)
	mux.HandleFunc("GET /news", func(w http.ResponseWriter, r *http.Request) {
		tick(app.Stream(w, r), w)
		fmt.Fprintln(w, "goodbye")
	})
	mux.HandleFunc("GET /chat", chat)
	mux.HandleFunc("POST /report", func(_ http.ResponseWriter, r *http.Request) {
		takes := duration(r)
		if err := app.Go("report", func(context.Context) error { return report(takes) }); err != nil {
			log.Print(err)
		}
	})
	os.Exit(app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: app.Handler(mux)}))
}

// connect waits until the database sends something.
func connect(addr string) {
	log.Print("connecting to the database")
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		log.Fatal(err)
	}
}

func flush(context.Context) (left int, err error) {
	if os.Getenv("FLUSH") == "panics" {
		var sales map[string]int
		sales["tea"]++
	}
	log.Print("sales are saved")
	return 0, nil
}

func duration(r *http.Request) time.Duration {
	d, err := time.ParseDuration(r.FormValue("takes"))
	if err != nil {
		return 0
	}
	return d
}

// order takes as long as the request says, unless it is cancelled.
func order(w http.ResponseWriter, r *http.Request) {
	log.Print("an order")
	select {
	case <-time.After(duration(r)):
		fmt.Fprintln(w, "ordered")
	case <-r.Context().Done():
		http.Error(w, context.Cause(r.Context()).Error(), http.StatusInternalServerError)
	}
}

func upload(w http.ResponseWriter, r *http.Request) {
	n, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, n)
}

// visitors is a stream that does not react to a shutdown.
func visitors(w http.ResponseWriter, r *http.Request) { tick(r.Context(), w) }

func tick(ctx context.Context, w http.ResponseWriter) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for ctx.Err() == nil {
		fmt.Fprintln(w, "tick")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// chat is a WebSocket on which the client sends nothing.
func chat(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		log.Print(err)
		return
	}
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	_, _ = conn.Read(make([]byte, 1))
}

// report has no use unless it is finished, so it ignores its context.
func report(takes time.Duration) error {
	log.Print("a report begins")
	time.Sleep(takes)
	log.Print("the report is finished")
	return nil
}
