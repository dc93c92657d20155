// Command fleet plays many applications, each with a client of its own and the SDK's defaults. It builds with released SDKs too.
//
// A holder takes its own lock, and takes it again whenever it is lost. A rival tries those locks, so that a second holder would
// show. Writers update rows and wait for a barrier, at a fixed rate, however slow the answers are.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
)

const (
	instances  = 20
	rivalEvery = 200 * time.Millisecond
	// barrierWait is the default of ReadYourWrites.
	barrierWait = 500 * time.Millisecond
)

type fleet struct {
	mu      sync.Mutex
	holders map[int]*client.Lock // the latest holder of each lock
	Clients int
	Holding int
	Lost    int
	Stolen  int // locks that the rival has got
	Doubles int // grants while the former holder still relied on its lock, or with a token that was not higher
	Current int // barriers
	Behind  int
}

func main() {
	f := &fleet{holders: map[int]*client.Lock{}}
	number := func(r *http.Request, name string) int {
		n, _ := strconv.Atoi(r.FormValue(name))
		return n
	}
	http.HandleFunc("/hold", func(_ http.ResponseWriter, r *http.Request) { go f.grow(number(r, "clients"), number(r, "at_once")) })
	http.HandleFunc("/write", func(_ http.ResponseWriter, r *http.Request) { go f.write(r.FormValue("dsn"), number(r, "rate")) })
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { f.update(func() { _ = json.NewEncoder(w).Encode(f) }) })
	go f.rival()
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}

func (f *fleet) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func newClient() *client.Client {
	return must(client.New(client.Config{Addrs: strings.Split(os.Getenv(client.EnvAddrs), ",")}))
}

// grow adds holders, of which only some wait for their first lock at a time.
func (f *fleet) grow(clients, atOnce int) {
	starting := make(chan struct{}, atOnce)
	for range clients {
		starting <- struct{}{}
		f.update(func() {
			go f.hold(f.Clients, sync.OnceFunc(func() { <-starting }))
			f.Clients++
		})
	}
}

// inSession repeats a step for ever, and opens a new session whenever the last one has ended.
func inSession(step func(*client.Session)) {
	c := newClient()
	for {
		session, err := c.OpenSession(context.Background(), "fleet", 0)
		for err == nil && session.Err() == nil {
			step(session)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (f *fleet) hold(id int, started func()) {
	inSession(func(session *client.Session) {
		lock, err := session.Lock(context.Background(), fmt.Sprint("job/", id))
		if err != nil {
			time.Sleep(100 * time.Millisecond)
			return
		}
		started()
		f.granted(id, lock, &f.Holding)
		<-lock.Done()
		f.update(func() {
			f.Holding--
			f.Lost++
		})
	})
}

func (f *fleet) rival() {
	inSession(func(session *client.Session) {
		time.Sleep(rivalEvery)
		var id int
		f.update(func() { id = rand.N(f.Clients + 1) })
		if lock, err := session.TryLock(context.Background(), fmt.Sprint("job/", id)); err == nil {
			f.granted(id, lock, &f.Stolen)
			_ = lock.Unlock(context.Background()) // the client goes on trying by itself
		}
	})
}

func (f *fleet) granted(id int, lock *client.Lock, counter *int) {
	f.update(func() {
		*counter++
		former := f.holders[id]
		if former != nil && (former.Err() == nil || former.Token() >= lock.Token()) {
			f.Doubles++
		}
		f.holders[id] = lock
	})
}

func (f *fleet) write(dsn string, rate int) {
	db := must(sql.Open("mysql", dsn))
	db.SetMaxOpenConns(2 * instances)
	db.SetMaxIdleConns(2 * instances)
	for i := range instances {
		app := must(client.Join("shop", client.FromEnv(), client.Name(fmt.Sprint("web-", i)), client.Logger(slog.New(slog.DiscardHandler))))
		go func() {
			for range time.Tick(instances * time.Second / time.Duration(rate)) {
				go f.writeOnce(app, db)
			}
		}()
		time.Sleep(100 * time.Millisecond)
	}
}

func (f *fleet) writeOnce(app *client.App, db *sql.DB) {
	must(db.Exec(fmt.Sprint("UPDATE counters SET n = n + 1 WHERE id = ", 1+rand.N(100))))
	ctx, cancel := context.WithTimeout(context.Background(), barrierWait)
	defer cancel()
	counter := &f.Current
	if app.Barrier(ctx) != nil {
		counter = &f.Behind
	}
	f.update(func() { *counter++ })
}
