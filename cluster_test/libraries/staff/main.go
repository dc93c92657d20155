// Staff is a service on Gin, GORM and sqlx whose typed caches hold joins, trees, pages and counts. Each route /cached/NAME/KEY has a
// twin /direct/NAME/KEY that runs the same query without a cache. POST /writes/SEED makes a random change with GORM.
package main

import (
	"context"
	"errors"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/jmoiron/sqlx"
	"github.com/redis/go-redis/v9"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/ginquiesce"
	"github.com/quiescehq/quiesce/client/redisquiesce"
)

func main() {
	app, err := client.Join("staff", client.FromEnv(), client.LameDuck(0))
	check(err)
	pool, err := app.OpenDSN("mysql", os.Getenv("MYSQL_DSN"), "main")
	check(err)
	pool.SetMaxIdleConns(16)
	orm, err := gorm.Open(mysql.New(mysql.Config{Conn: pool.DB}), &gorm.Config{Logger: logger.Discard})
	check(err)
	s := store{orm: orm, sql: sqlx.NewDb(pool.DB, "mysql")}
	rdb := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_ADDR")})
	check(redisquiesce.Attach(app, rdb))
	cache, err := redisquiesce.NewCache(rdb)
	check(err)

	r := gin.New()
	r.ContextWithFallback = true
	r.Use(ginquiesce.Gate(app))
	r.GET("/readyz", ginquiesce.Readiness(app))
	r.GET("/metrics", gin.WrapH(app.Metrics()))
	on := router{r, cache}
	serve(on, "/users/:id", "user:{id}", s.user, "any:roles", "any:role_rights", "any:rights")
	serve(on, "/holders/:name", "holders:{name}", s.holders, "any:user_roles", "any:role_rights", "any:rights")
	serve(on, "/trees/:id", "tree:{id}", s.tree, "any:departments", "any:users")
	serve(on, "/pages/:category/:page", "page:{category_id}:{page}", s.page, "category:{category_id}:any", "any:users")
	r.POST("/writes/:seed", func(c *gin.Context) {
		seed, _ := strconv.ParseUint(c.Param("seed"), 10, 64) // 0 is a seed too
		answer(c, nil, s.write(c, rand.New(rand.NewPCG(seed, 0))))
	})
	os.Exit(app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: r}))
}

type router struct {
	*gin.Engine
	cache *redisquiesce.Cache
}

// serve adds the two routes of one query. Its cache does not check itself, because that would repair stale values.
func serve[K comparable, V any](r router, path, template string, load func(context.Context, K) (V, error), dependsOn ...string) {
	cached, err := redisquiesce.NewTyped(r.cache, template, time.Hour, load, redisquiesce.DependsOn(dependsOn...),
		redisquiesce.NotFound(gorm.ErrRecordNotFound), redisquiesce.CheckShare(0))
	check(err)
	for prefix, read := range map[string]func(context.Context, K) (V, error){"/cached": cached.Get, "/direct": load} {
		r.GET(prefix+path, func(c *gin.Context) {
			var key K
			if c.BindUri(&key) != nil {
				return
			}
			ctx, cancel := context.WithTimeout(c, time.Minute)
			defer cancel()
			value, err := read(ctx, key)
			answer(c, value, err)
		})
	}
}

func answer(c *gin.Context, value any, err error) {
	switch {
	case errors.Is(err, gorm.ErrRecordNotFound):
		c.JSON(http.StatusOK, nil)
	case err != nil:
		c.String(http.StatusInternalServerError, "%v", err)
	default:
		c.JSON(http.StatusOK, value)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
