// Worker joins only to acquire a lock, and runs its HTTP server without the SDK. Tests stop it.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/quiescehq/quiesce/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv())
	if err != nil {
		log.Fatal(err)
	}
	for {
		if _, err = app.Lock(context.Background(), "reports"); !errors.Is(err, client.ErrNotRegistered) {
			break
		}
		time.Sleep(50 * time.Millisecond) // the cluster is slow
	}
	if err != nil {
		log.Fatal(err)
	}
	log.Print("working")
	log.Fatal(http.ListenAndServe(os.Getenv("ADDR"), nil)) //nolint:gosec // as many programs do
}
