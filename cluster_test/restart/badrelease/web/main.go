// Web is a service whose environment says how it fails. Tests roll it out.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/ginquiesce"
	"github.com/quiescehq/quiesce/client/redisquiesce"
)

func main() {
	app, err := client.Join("web", client.FromEnv())
	must(err)
	faults := faultsFromEnv()

	gin.SetMode(gin.ReleaseMode)
	r := gin.New()
	r.Use(gin.RecoveryWithWriter(nil))
	var handler http.Handler = r
	if os.Getenv("HIDES_ROUTES") == "" {
		r.Use(ginquiesce.Gate(app))
	} else {
		handler = app.Handler(r)
	}
	if timeout := duration("TIMEOUT"); timeout > 0 {
		handler = http.TimeoutHandler(handler, timeout, "")
	}

	r.GET("/readyz", ginquiesce.Readiness(app))
	r.GET("/ping", func(*gin.Context) {})
	r.GET("/", faults.inject, faults.useDatabase)
	r.Any("/checkout", faults.inject, faults.useDatabase)
	r.GET("/health", faults.health)
	r.GET("/poll", longPoll())
	if addr := os.Getenv("REDIS"); addr != "" {
		r.GET("/cached", cached(app, addr))
	}

	// No release is to blame for the errors of these routes.
	r.GET("/wp-login.php", func(c *gin.Context) { c.Status(http.StatusInternalServerError) })
	r.GET("/slow", waitForCaller)
	r.GET("/limited", ginquiesce.Class(app.Class("limited", time.Minute, client.Concurrent(1))), waitForCaller)

	must(app.Go("mailer", func(ctx context.Context) error {
		if os.Getenv("JOB_PANICS") != "" {
			panic("the release is bad")
		}
		<-ctx.Done()
		return nil
	}))
	os.Exit(app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: handler}))
}

// cached returns a handler that reads one value of a typed cache.
func cached(app *client.App, addr string) gin.HandlerFunc {
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	must(redisquiesce.Attach(app, rdb))
	cache, err := redisquiesce.NewCache(rdb)
	must(err)
	counts, err := redisquiesce.NewTyped(cache, "count:{id}", time.Hour, func(context.Context, int) (int, error) {
		if os.Getenv("LOADER_FAILS") != "" {
			return 0, errors.New("unknown column")
		}
		return 0, nil
	})
	must(err)

	return func(c *gin.Context) {
		if _, err := counts.Get(c.Request.Context(), 1); err != nil {
			c.Status(http.StatusInternalServerError)
		}
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
