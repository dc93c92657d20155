package main

import (
	"cmp"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"
)

// faults has what is wrong with the release.
type faults struct {
	kind, route string        // FAULT is a status, hang or deadlock; ON is its route, or empty for all
	panicEvery  int64         // every so many requests panic; 0 means never
	coldFor     time.Duration // for which all requests fail after the first one
	started     time.Time

	requests, firstAt atomic.Int64
	neverUnlocked     sync.Mutex
}

func faultsFromEnv() *faults {
	f := &faults{kind: os.Getenv("FAULT"), route: os.Getenv("ON"), coldFor: duration("COLD_FOR"), started: time.Now()}
	f.panicEvery, _ = strconv.ParseInt(os.Getenv("PANIC_EVERY"), 10, 64)
	if os.Getenv("BAD_HOST") == os.Getenv("QUIESCE_INSTANCE") {
		f.panicEvery = 2
	}
	return f
}

// duration returns 0 for a variable that is not set.
func duration(variable string) time.Duration {
	d, _ := time.ParseDuration(os.Getenv(variable))
	return d
}

func (f *faults) inject(c *gin.Context) {
	if n := f.requests.Add(1); f.panicEvery > 0 && n%f.panicEvery == 0 {
		panic("the release is bad")
	}
	if f.kind == "" || (f.route != "" && f.route != c.FullPath()) {
		return
	}

	switch f.kind {
	case "hang":
		waitForCaller(c)
	case "deadlock":
		f.neverUnlocked.Lock()
	default:
		status, _ := strconv.Atoi(f.kind)
		c.AbortWithStatus(status)
	}
}

// useDatabase fails while the file NEEDS is missing, and while the instance is cold.
func (f *faults) useDatabase(c *gin.Context) {
	f.firstAt.CompareAndSwap(0, time.Now().UnixNano())
	_, err := os.Stat(cmp.Or(os.Getenv("NEEDS"), "."))
	if isCold := time.Since(time.Unix(0, f.firstAt.Load())) < f.coldFor; isCold || err != nil {
		c.Status(http.StatusInternalServerError)
	}
}

func (f *faults) health(c *gin.Context) {
	if time.Since(f.started) < duration("UNHEALTHY_FOR") {
		c.Status(http.StatusServiceUnavailable)
	}
}

func waitForCaller(c *gin.Context) {
	<-c.Request.Context().Done()
	c.Status(http.StatusInternalServerError)
}

// longPoll returns a handler that answers after 25 s, and fails one request in twenty at once.
func longPoll() gin.HandlerFunc {
	var polls atomic.Int64
	return func(c *gin.Context) {
		if polls.Add(1)%20 == 0 {
			c.Status(http.StatusInternalServerError)
			return
		}
		select {
		case <-time.After(25 * time.Second):
		case <-c.Request.Context().Done():
		}
	}
}
