// Staff is a service on Gin, GORM and sqlx whose typed caches hold joins, trees, pages and counts. Each route /cached/NAME/KEY has a
// twin /direct/NAME/KEY that runs the same query without a cache. POST /writes/SEED makes a random change with GORM, in a transaction
// that reads the caches and may be rolled back. With CANARY set, the values have another type, and hits come from memory.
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

var isCanary = os.Getenv("CANARY") != ""

func main() {
	app, err := client.Join("staff", client.FromEnv(), client.LameDuck(0))
	check(err)
	pool, err := app.OpenDSN("mysql", os.Getenv("MYSQL_DSN"), "main")
	check(err)
	pool.SetMaxIdleConns(16)
	orm, err := gorm.Open(mysql.New(mysql.Config{Conn: pool.DB}), &gorm.Config{Logger: logger.Discard})
	check(err)
	s := &store{orm: orm, sql: sqlx.NewDb(pool.DB, "mysql")}
	rdb := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_ADDR")})
	check(redisquiesce.Attach(app, rdb))
	var memory int64
	if isCanary {
		memory = 1 << 20
	}
	cache, err := redisquiesce.NewCache(rdb, redisquiesce.InMemory(memory))
	check(err)

	r := gin.New()
	r.ContextWithFallback = true
	r.Use(ginquiesce.Gate(app))
	r.GET("/readyz", ginquiesce.Readiness(app))
	r.GET("/metrics", gin.WrapH(app.Metrics()))
	on := router{r, cache}
	s.users = serve(on, "/users/:id", "user:{id}", s.user, "any:roles", "any:role_rights", "any:rights")
	serve(on, "/holders/:name", "holders:{name}", s.holders, "any:user_roles", "any:role_rights", "any:rights")
	serve(on, "/trees/:id", "tree:{id}", s.tree, "any:departments", "any:users")
	s.pages = serve(on, "/pages/:category/:page", "page:{category_id}:{page}", s.page, "category:{category_id}:any", "any:users")
	s.bylines = serve(on, "/bylines/:id", "byline:{id}", s.byline)
	serve(on, "/desks/:id", "desk:{id}", s.desk)
	r.POST("/writes/:seed", func(c *gin.Context) {
		seed, _ := strconv.ParseUint(c.Param("seed"), 10, 64) // 0 is a seed too
		answer(c, nil, s.transact(c, rand.New(rand.NewPCG(seed, 0))))
	})
	os.Exit(app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: r}))
}

type router struct {
	*gin.Engine
	cache *redisquiesce.Cache
}

type reader[K, V any] = func(context.Context, K) (V, error)

// canaryValue is the next version of a cached type.
type canaryValue[V any] struct {
	Added string
	Value V
}

// cached returns the reader of a new cache. It does not check itself, because that would repair stale values.
func cached[K comparable, V any](r router, template string, load reader[K, V], dependsOn []string) reader[K, V] {
	typed, err := redisquiesce.NewTyped(r.cache, template, time.Hour, load, redisquiesce.DependsOn(dependsOn...),
		redisquiesce.NotFound(gorm.ErrRecordNotFound), redisquiesce.CheckShare(0))
	check(err)
	return typed.Get
}

func cachedInCanary[K comparable, V any](r router, template string, load reader[K, V], dependsOn []string) reader[K, V] {
	get := cached(r, template, func(ctx context.Context, key K) (canaryValue[V], error) {
		value, err := load(ctx, key)
		return canaryValue[V]{"new", value}, err
	}, dependsOn)

	return func(ctx context.Context, key K) (V, error) {
		wrapped, err := get(ctx, key)
		return wrapped.Value, err
	}
}

// serve adds the two routes of one query, and returns the reader of its cache.
func serve[K comparable, V any](r router, path, template string, load reader[K, V], dependsOn ...string) reader[K, V] {
	open := cached[K, V]
	if isCanary {
		open = cachedInCanary[K, V]
	}
	get := open(r, template, load, dependsOn)
	direct := func(ctx context.Context, key K) (V, error) { return load(redisquiesce.Bypass(ctx), key) }

	for prefix, read := range map[string]reader[K, V]{"/cached": get, "/direct": direct} {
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
	return get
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
