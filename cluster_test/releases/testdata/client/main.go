// Client is built with the SDK of a release. It is an instance, keeps one lock, and takes another one again and again.
// It prints a line each time, and ends at the first error or when it is drained.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/quiescehq/quiesce/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv(), client.Name("old"), client.LeaseTTL(time.Minute))
	check(err)
	stop, stopped := make(chan struct{}), make(chan struct{})
	mux := http.NewServeMux()
	mux.HandleFunc("POST /start", func(http.ResponseWriter, *http.Request) {
		go func() {
			defer close(stopped)
			work(app, stop)
		}()
	})
	mux.HandleFunc("POST /stop", func(http.ResponseWriter, *http.Request) {
		close(stop)
		<-stopped
	})
	os.Exit(app.Run(&http.Server{Addr: os.Args[1], Handler: app.Handler(mux)}))
}

func work(app *client.App, stop <-chan struct{}) {
	ctx := context.Background()
	kept, err := app.Lock(ctx, "kept")
	check(err)
	for last := kept.Token(); ; {
		lock, err := app.Lock(ctx, "cycled")
		check(err)
		if lock.Token() <= last {
			log.Fatalf("token %d after %d", lock.Token(), last)
		}
		last = lock.Token()
		check(lock.Unlock(ctx))
		fmt.Println("cycle", last)
		select {
		case <-kept.Done():
			log.Fatal("the kept lock is lost")
		case <-stop:
			check(kept.Unlock(ctx))
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
