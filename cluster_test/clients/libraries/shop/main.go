// Shop is a service on Gin, GORM, go-redis and asynq, all with their default settings, for the tests of package libraries.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/ginquiesce"
	"github.com/quiescehq/quiesce/client/redisquiesce"
)

type product struct{ ID, Stock int }

// view is a read of a product. Views are kept in memory until the service stops.
type view struct {
	ID      int
	Product string
}

type shop struct {
	app   *client.App
	db    *gorm.DB
	cache *redisquiesce.Cache
	leads atomic.Bool

	mu    sync.Mutex
	views []view
}

func main() {
	app, err := client.Join("shop", client.FromEnv())
	check(err)
	pool, err := app.OpenDSN("mysql", os.Getenv("MYSQL_DSN"), "main")
	check(err)
	db, err := gorm.Open(mysql.New(mysql.Config{Conn: pool.DB}), &gorm.Config{PrepareStmt: os.Getenv("PREPARE") != ""})
	check(err)
	rdb := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_ADDR")})
	check(redisquiesce.Attach(app, rdb))
	cache, err := redisquiesce.NewCache(rdb)
	check(err)
	s := &shop{app: app, db: db, cache: cache}
	app.Flush("views", s.saveViews)
	check(app.Go("election", s.campaign))
	if how := os.Getenv("QUEUE"); how != "" {
		s.startQueue(rdb, how)
	}

	r := gin.New()
	r.ContextWithFallback = true
	r.Use(ginquiesce.Gate(app), ginquiesce.ReadYourWrites(app), ginquiesce.Class(app.Class(client.ClassService, 0)))
	r.GET("/readyz", ginquiesce.Readiness(app))
	r.GET("/leads", func(c *gin.Context) { c.JSON(http.StatusOK, s.leads.Load()) })
	r.GET("/products/:id", s.read)
	r.POST("/products/:id", s.restock)
	r.POST("/reservations/:id", s.reserve)
	code := app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: r})
	time.Sleep(300 * time.Millisecond) // like a program that flushes its log; a goroutine that is going to panic does so meanwhile
	os.Exit(code)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (s *shop) read(c *gin.Context) {
	id := c.Param("id")
	stock, err := s.cache.Fetch(c, "product:"+id, time.Hour, func(ctx context.Context) ([]byte, error) {
		var p product
		err := s.db.WithContext(ctx).First(&p, "id = ?", id).Error
		return []byte(strconv.Itoa(p.Stock)), err
	})
	if err != nil {
		c.String(http.StatusInternalServerError, "%v", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.views = append(s.views, view{Product: id})
	c.String(http.StatusOK, "%s", stock)
}

func (s *shop) restock(c *gin.Context) {
	err := s.db.WithContext(c).Model(&product{}).Where("id = ?", c.Param("id")).Update("stock", gorm.Expr("stock + 1")).Error
	if err != nil {
		c.String(http.StatusInternalServerError, "%v", err)
	}
}

func (s *shop) reserve(c *gin.Context) {
	lock, err := s.app.TryLock(c, "shop/product/"+c.Param("id"))
	switch {
	case errors.Is(err, client.ErrLockBusy):
		c.Status(http.StatusConflict)
	case err != nil:
		c.String(http.StatusServiceUnavailable, "%v", err)
	default:
		defer lock.Unlock(c)
		s.restock(c)
	}
}

// saveViews does not pass its context on, as most code that was written without Quiesce.
func (s *shop) saveViews(context.Context) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return 0, s.db.CreateInBatches(&s.views, 1000).Error
}

func (s *shop) campaign(ctx context.Context) error {
	for {
		leadership, err := s.app.Election("shop/jobs").Campaign(ctx, os.Getenv("ADDR"))
		if err != nil {
			return err
		}
		s.leads.Store(true)
		<-leadership.Context(ctx).Done()
		s.leads.Store(false)
		_ = leadership.Resign(ctx) // the release goes on in the background
	}
}

// startQueue runs jobs that sleep for the duration in their payload, and then restock the first product.
func (s *shop) startQueue(rdb *redis.Client, how string) {
	server := asynq.NewServerFromRedisClient(rdb, asynq.Config{ShutdownTimeout: time.Minute})
	check(server.Start(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		duration, err := time.ParseDuration(string(task.Payload()))
		check(err)
		log.Print("the job has begun")
		time.Sleep(duration)
		return s.db.Model(&product{ID: 1}).Update("stock", 1).Error
	})))
	switch how {
	case "task":
		check(s.app.On(client.PhaseConsumers, "queue", func(context.Context) error {
			server.Shutdown()
			return nil
		}))
	case "background":
		check(s.app.Go("queue", func(ctx context.Context) error {
			<-ctx.Done()
			server.Shutdown()
			return nil
		}))
	}
}
