// Command waiters lets a number of clients, each with its own connections and session, wait for one lock until it is ended. It is
// built with the present SDK and with a released one.
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client"
)

const sessionTTL = 20 * time.Second

func main() {
	clients, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	failed := make(chan error)
	for n := range clients + 1 { // one of them gets the lock
		c, err := client.New(client.Config{Addrs: os.Args[2:]})
		if err != nil {
			log.Fatal(err)
		}
		session, err := c.OpenSession(ctx, "waiter-"+strconv.Itoa(n), sessionTTL)
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			if _, err := session.Lock(ctx, "job"); err != nil {
				failed <- err
			}
		}()
	}
	log.Print("all clients wait")
	log.Fatal(<-failed)
}
