package libraries

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/jmoiron/sqlx"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/fence"
	"github.com/quiescehq/quiesce/client/ginquiesce"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	tables "github.com/quiescehq/quiesce/internal/backend/mysql"
)

type view struct{ ID int }

func (w *world) openGORM(app *client.App, prepare bool) *gorm.DB {
	pool, err := app.OpenDSN("mysql", w.dsn, "main")
	must(w, err)
	w.Cleanup(func() { _ = pool.Close() })
	db, err := gorm.Open(mysql.New(mysql.Config{Conn: pool.DB}), &gorm.Config{PrepareStmt: prepare, Logger: logger.Discard})
	must(w, err)
	return db
}

func withAndWithoutPrepareStmt(t *testing.T, test func(*world, *client.App, *gorm.DB)) {
	t.Parallel()
	for _, prepare := range []bool{false, true} {
		t.Run(fmt.Sprint("PrepareStmt ", prepare), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			app, _ := join(t, noCluster(t))
			test(w, app, w.openGORM(app, prepare))
		})
	}
}

func TestGORM_TasksSaveTheirRowsWithAndWithoutTheirContext(t *testing.T) {
	withAndWithoutPrepareStmt(t, func(w *world, app *client.App, db *gorm.DB) {
		phases := []client.Phase{client.PhaseConsumers, client.PhaseTransactions, client.PhaseFlush, client.PhaseLocks}
		for _, phase := range phases {
			must(w, app.On(phase, "save", func(ctx context.Context) error {
				return errors.Join(db.Create(&view{}).Error, db.WithContext(ctx).Create(&view{}).Error,
					db.Transaction(func(tx *gorm.DB) error { return tx.Create(&view{}).Error }))
			}))
		}
		code := app.Shutdown(w.Context())
		if rows := w.number("SELECT COUNT(*) FROM views"); code != client.ExitClean || rows != 3*len(phases) {
			w.Errorf("exit code %d, and %d rows", code, rows)
		}
	})
}

func TestGORM_TransactionsTakeFencesAndEvents(t *testing.T) {
	withAndWithoutPrepareStmt(t, func(w *world, app *client.App, db *gorm.DB) {
		for _, statement := range append([]string{fence.NamesSchema}, tables.OutboxTables...) {
			w.exec(statement)
		}
		names, err := fence.NewNames("")
		must(w, err)
		write := func(token uint64) error {
			return db.Transaction(func(tx *gorm.DB) error {
				if err := names.Name("a").AdvanceIn(w.Context(), tx.Statement.ConnPool, token); err != nil {
					return err
				}
				_, err := app.EnqueueTx(w.Context(), tx.Statement.ConnPool, "main", client.Change{Mapping: "products", PK: 1})
				return err
			})
		}
		must(w, write(8))
		if err := write(7); !errors.Is(err, fence.ErrFenced) || w.number("SELECT COUNT(*) FROM quiesce_outbox") != 1 {
			w.Errorf("a lower token: %v", err)
		}
		if err := names.Name("a").AdvanceIn(w.Context(), db.Statement.ConnPool, 9); !errors.Is(err, fence.ErrNoTransaction) {
			w.Errorf("outside a transaction: %v", err)
		}
		_, err = app.EnqueueTx(w.Context(), db.Statement.ConnPool, "main", client.Change{Mapping: "products", PK: 1})
		if !errors.Is(err, client.ErrNoTransaction) {
			w.Errorf("an event outside a transaction: %v", err)
		}

		pool, err := db.DB()
		must(w, err)
		_, err = app.EnqueueTx(w.Context(), sqlx.NewDb(pool, "mysql"), "main", client.Change{Mapping: "products", PK: 1})
		if !errors.Is(err, client.ErrNoTransaction) {
			w.Errorf("an event in the pool of sqlx: %v", err)
		}
	})
}

func TestGin_AContextWithoutTheDeadlineIsReportedOnceAndTheRemedyWorks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for fallback, reports := range map[bool]int{false: 1, true: 0} {
		app, log := join(t, noCluster(t))
		db := w.openGORM(app, false)
		r := gin.New()
		r.ContextWithFallback = fallback
		r.GET("/", ginquiesce.Gate(app), ginquiesce.Class(app.Class(client.ClassLocal, 0)), func(c *gin.Context) {
			if err := db.WithContext(c).Exec("DO SLEEP(2)").Error; errors.Is(err, context.DeadlineExceeded) != fallback {
				t.Errorf("with ContextWithFallback %t: %v", fallback, err)
			}
		})
		for range 2 {
			r.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		}
		if strings.Count(log.String(), "ContextWithFallback") != reports {
			t.Errorf("with ContextWithFallback %t:\n%s", fallback, log)
		}
	}
}

func TestGin_ALoadThatOutlivesItsRequestKeepsThatRequestsValues(t *testing.T) {
	t.Parallel()
	cache, err := redisquiesce.NewCache(newWorld(t).redis)
	must(t, err)
	defer cache.Close()
	c, r := gin.CreateTestContext(httptest.NewRecorder())
	r.ContextWithFallback = true
	ctx, leave := context.WithCancel(t.Context())
	c.Request = httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	c.Set("tenant", "first")
	reused := make(chan struct{})
	_, _ = cache.Fetch(c, "a", time.Hour, func(ctx context.Context) ([]byte, error) {
		leave()
		<-reused
		if tenant := ctx.Value("tenant"); tenant != "first" {
			t.Errorf("the load sees the tenant %v", tenant)
		}
		return nil, nil
	})
	c.Set("tenant", "second")
	close(reused)
}

// This is why the manual tells readers with leases to keep the repeated removals.
func TestGORM_ARowFromAnOlderTransactionIsRemovedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.startNodes(1)
	nodes.Shell().Must(t, "quiesce cache adopt products --key 'product:{id}'")
	app, _ := join(t, nodes.Config())
	cache, err := redisquiesce.NewCache(w.redis, redisquiesce.AnswerWithin(patient))
	must(t, err)
	defer cache.Close()
	removed := func() error {
		if value := w.redis.Get(t.Context(), "product:1").Val(); value != "" {
			return fmt.Errorf("the key has %s", value)
		}
		return nil
	}
	must(t, w.openGORM(app, false).Transaction(func(tx *gorm.DB) error {
		fetch := func() string {
			value, err := cache.Fetch(t.Context(), "product:1", time.Hour, func(context.Context) (stock []byte, err error) {
				err = tx.Raw("SELECT stock FROM products WHERE id = 1").Row().Scan(&stock)
				return stock, err
			})
			must(t, err)
			return string(value)
		}
		fetch()
		w.exec("UPDATE products SET stock = 5 WHERE id = 1")
		harness.Eventually(t, patient, "the first removal", removed)
		if stock := fetch(); stock != "0" {
			t.Errorf("the transaction has read %s, so the test shows nothing", stock)
		}
		return nil
	}))
	harness.Eventually(t, patient, "the repeated removal", removed)
}
