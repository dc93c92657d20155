// Gozero serves users and their authorizations through the cache of go-zero.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/zeromicro/go-zero/core/logx"
	"github.com/zeromicro/go-zero/core/stores/cache"
	"github.com/zeromicro/go-zero/core/stores/redis"
	"github.com/zeromicro/go-zero/core/stores/sqlc"
	"github.com/zeromicro/go-zero/core/stores/sqlx"

	"github.com/quiescehq/quiesce/cluster_test/cache/frameworks/apps/go/internal/shop"
)

const loginSeconds = 3600

func main() {
	logx.Disable()
	store := redis.MustNewRedis(redis.RedisConf{Host: os.Getenv("REDIS"), Type: redis.NodeType, NonBlock: true})
	// By default a cached miss expires after a minute, which a test could take for its removal.
	conn := sqlc.NewNodeConn(sqlx.NewMysql(shop.DSN()), store, cache.WithNotFoundExpiry(time.Hour))
	users := model[user]{conn, "user", "cache:shop:user:"}
	authorizations := model[authorization]{conn, "user_platform_authorization", "cache:shop:userPlatformAuthorization:"}
	log.Fatal(shop.Serve(map[string]shop.Page{
		"/user/{id}": func(r *http.Request) (any, error) { return users.findOne(r.Context(), r.PathValue("id")) },
		"/mobile/{mobile}": func(r *http.Request) (any, error) {
			return users.findOneBy(r.Context(), "mobile", "mobile = ?", r.PathValue("mobile"))
		},
		"/authorization/{id}": func(r *http.Request) (any, error) { return authorizations.findOne(r.Context(), r.PathValue("id")) },
		"/user/{id}/{type}": func(r *http.Request) (any, error) {
			return authorizations.findOneBy(r.Context(), "userId:authType", "user_id = ? AND auth_type = ?", r.PathValue("id"), r.PathValue("type"))
		},
		"/login/{id}": func(r *http.Request) (any, error) { return "welcome", logIn(r.Context(), store, r.PathValue("id")) },
	}, sqlc.ErrNotFound))
}

// logIn stores a session, a lock and a job, which exist only in Redis. Like the key of an index, the session holds the user's id.
func logIn(ctx context.Context, store *redis.Redis, id string) error {
	sessionErr := store.SetexCtx(ctx, "session:user:"+id, id, loginSeconds)
	lock := redis.NewRedisLock(store, "lock:user:"+id)
	lock.SetExpire(loginSeconds)
	_, lockErr := lock.AcquireCtx(ctx)
	_, queueErr := store.LpushCtx(ctx, "queue:user:welcome", id)
	return errors.Join(sessionErr, lockErr, queueErr)
}
