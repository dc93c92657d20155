// Gorm serves customers from GORM through go-redis/cache, which stores them as MessagePack and compresses that with s2.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/go-redis/cache/v9"
	"github.com/redis/go-redis/v9"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"

	"github.com/quiescehq/quiesce/cluster_test/cache/frameworks/apps/go/internal/shop"
)

type customer struct {
	ID        uint
	CreatedAt time.Time
	DeletedAt gorm.DeletedAt
	Email     string
	Name      string
	About     string
}

type application struct {
	db    *gorm.DB
	redis *redis.Client
	cache *cache.Cache
}

func main() {
	db, err := gorm.Open(mysql.Open(shop.DSN()))
	if err != nil {
		log.Fatal(err)
	}
	client := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS")})
	a := application{db: db, redis: client, cache: cache.New(&cache.Options{Redis: client})}
	log.Fatal(shop.Serve(map[string]shop.Page{
		"/customer/{id}": func(r *http.Request) (any, error) {
			return a.find(r.Context(), "customer:", "id = ?", r.PathValue("id"))
		},
		"/email/{email}": func(r *http.Request) (any, error) {
			return a.find(r.Context(), "customer:email:", "email = ?", r.PathValue("email"))
		},
		"/login/{id}": func(r *http.Request) (any, error) { return "welcome", a.logIn(r.Context(), r.PathValue("id")) },
	}, gorm.ErrRecordNotFound))
}

// find reads a customer through the cache. It caches a missing one as an empty one.
func (a application) find(ctx context.Context, prefix, condition, value string) (found customer, err error) {
	load := func(*cache.Item) (any, error) {
		var row customer
		result := a.db.WithContext(ctx).Limit(1).Find(&row, condition, value)
		return row, result.Error
	}
	err = a.cache.Once(&cache.Item{Ctx: ctx, Key: prefix + value, Value: &found, Do: load})
	if err == nil && found.ID == 0 {
		return found, gorm.ErrRecordNotFound
	}
	return found, err
}

// logIn stores a session, a lock and a job, which exist only in Redis. The session looks exactly like a cached row.
func (a application) logIn(ctx context.Context, id string) error {
	var who customer
	result := a.db.WithContext(ctx).Unscoped().Take(&who, "id = ?", id)
	if result.Error != nil {
		return result.Error
	}
	session, err := a.cache.Marshal(who)
	if err != nil {
		return err
	}
	writes := a.redis.Pipeline()
	writes.Set(ctx, "session:customer:"+id, session, time.Hour)
	writes.SetNX(ctx, "lock:customer:"+id, id, time.Hour)
	writes.LPush(ctx, "queue:customer:welcome", who.Email)
	_, err = writes.Exec(ctx)
	return err
}
