// Web is a Gin service whose environment says how it fails. Tests roll it out.
package main

import (
	"cmp"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/ginquiesce"
)

func main() {
	// Every so many requests panic, and all of them fail for some time after the first.
	panicEvery, _ := strconv.ParseInt(os.Getenv("PANIC_EVERY"), 10, 64) // 0 means never
	coldFor, _ := time.ParseDuration(os.Getenv("COLD_FOR"))
	var requests, firstAt atomic.Int64

	app, err := client.Join("web", client.FromEnv())
	if err != nil {
		log.Fatal(err)
	}

	gin.SetMode(gin.ReleaseMode)
	r := gin.New()
	r.Use(gin.RecoveryWithWriter(nil), ginquiesce.Gate(app))
	r.GET("/readyz", ginquiesce.Readiness(app))
	r.GET("/ping", func(*gin.Context) {})
	r.GET("/", func(c *gin.Context) {
		if n := requests.Add(1); panicEvery > 0 && n%panicEvery == 0 {
			panic("the release is bad")
		}
		firstAt.CompareAndSwap(0, time.Now().UnixNano())
		_, err := os.Stat(cmp.Or(os.Getenv("NEEDS"), "."))
		if isCold := time.Since(time.Unix(0, firstAt.Load())) < coldFor; isCold || err != nil {
			c.Status(http.StatusInternalServerError)
		}
	})

	// No release is to blame for the errors of these routes.
	r.GET("/wp-login.php", func(c *gin.Context) { c.Status(http.StatusInternalServerError) })
	waitForCaller := func(c *gin.Context) {
		<-c.Request.Context().Done()
		c.Status(http.StatusInternalServerError)
	}
	r.GET("/slow", waitForCaller)
	r.GET("/limited", ginquiesce.Class(app.Class("limited", time.Minute, client.Concurrent(1))), waitForCaller)

	os.Exit(app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: r}))
}
