package libraries

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"gorm.io/gorm"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// stockReader reads the stock of a product. A context that has one stands for a context with a transaction.
type stockReader func(ctx context.Context, id int) (int, error)

type stockReaderKey struct{}

const (
	selectStock = "SELECT stock FROM products WHERE id = ?"
	raiseStock  = "UPDATE products SET stock = 600"
)

func readerOf(db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) stockReader {
	return func(ctx context.Context, id int) (stock int, err error) {
		err = db.QueryRowContext(ctx, selectStock, id).Scan(&stock)
		return stock, err
	}
}

func within(ctx context.Context, read stockReader) context.Context {
	return context.WithValue(ctx, stockReaderKey{}, read)
}

// warehouse has a cache whose loader takes its transaction from the context, and another cache on top of it.
type warehouse struct {
	*blog
	pool          *sql.DB
	stocks, outer *redisquiesce.Typed[int, int]
}

func newWarehouse(t *testing.T) warehouse {
	w := warehouse{blog: newWorld(t).blog(noCluster(t))}
	var err error
	w.pool, err = w.orm.DB()
	must(t, err)

	options := []redisquiesce.TypedOption{redisquiesce.MaxStale(0), redisquiesce.CheckShare(0)}
	w.stocks, err = redisquiesce.NewTyped(w.cache, "stock:{id}", time.Hour, func(ctx context.Context, id int) (int, error) {
		if read, given := ctx.Value(stockReaderKey{}).(stockReader); given {
			return read(ctx, id)
		}
		return readerOf(w.pool)(ctx, id)
	}, options...)
	must(t, err)
	w.outer, err = redisquiesce.NewTyped(w.cache, "outer:{id}", time.Hour, w.stocks.Get, options...)
	must(t, err)
	return w
}

func (w warehouse) wantStocks(ctx context.Context, want int, when string) {
	w.Helper()
	one, errOne := w.stocks.Get(ctx, 1)
	outer, errOuter := w.outer.Get(ctx, 2)
	many, errMany := w.stocks.GetMany(ctx, []int{3, 4}, nil)
	if err := errors.Join(errOne, errOuter, errMany); err != nil || one != want || outer != want || many[4] != want {
		w.Errorf("%s, the stocks are %d, %d and %v, want %d: %v", when, one, outer, many, want, err)
	}
}

// beginRaised returns an open transaction that has changed all stocks.
func (w warehouse) beginRaised() *sql.Tx {
	tx, err := w.pool.Begin()
	must(w, err)
	w.Cleanup(func() { _ = tx.Rollback() })
	_, err = tx.Exec(raiseStock)
	must(w, err)
	return tx
}

func TestTransaction_ValueThatIsRolledBackIsNotCached(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	for name, readAndRollBack := range map[string]func(){
		"sql.Tx": func() {
			tx := w.beginRaised()
			w.wantStocks(within(t.Context(), readerOf(tx)), 600, "in a sql.Tx")
			must(t, tx.Rollback())
		},
		"plain statements": func() {
			conn, err := w.pool.Conn(t.Context())
			must(t, err)
			defer conn.Close()
			for _, statement := range []string{"start transaction", raiseStock} {
				_, err = conn.ExecContext(t.Context(), statement)
				must(t, err)
			}
			w.wantStocks(within(t.Context(), readerOf(conn)), 600, "after START TRANSACTION")
			_, err = conn.ExecContext(t.Context(), "ROLLBACK")
			must(t, err)
		},
		"GORM without the loader's context": func() {
			w.app.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				tx := w.orm.WithContext(r.Context()).Begin()
				defer tx.Rollback()
				must(t, tx.Exec(raiseStock).Error)
				w.wantStocks(within(r.Context(), func(_ context.Context, id int) (stock int, err error) {
					err = tx.Raw(selectStock, id).Scan(&stock).Error
					return stock, err
				}), 600, "in GORM's transaction")
			})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
		},
	} {
		w.server.Do("FLUSHALL")
		readAndRollBack()
		w.wantStocks(t.Context(), 0, "after the rollback of "+name)
	}

	tx := w.beginRaised()
	w.wantStocks(redisquiesce.Bypass(within(t.Context(), readerOf(tx))), 600, "with Bypass")
	w.wantStocks(t.Context(), 0, "beside the transaction")
}

func TestTransaction_ValueIsNotSharedWithAWaitingReader(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	tx := w.beginRaised()

	var other sync.WaitGroup
	defer other.Wait()
	_, err := w.stocks.Get(within(t.Context(), func(ctx context.Context, id int) (int, error) {
		other.Go(func() { w.wantStocks(t.Context(), 0, "for another reader") })
		harness.Until(t, "the other reader to wait", func() bool { return w.cache.Stats().Waiting == 2 })
		return readerOf(tx)(ctx, id)
	}), 1)
	must(t, err)
}

func TestTransaction_OfTheLoaderItselfIsCached(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	w.wantStocks(within(t.Context(), func(ctx context.Context, id int) (stock int, err error) {
		err = w.orm.WithContext(ctx).Transaction(func(tx *gorm.DB) error { return tx.Raw(selectStock, id).Scan(&stock).Error })
		return stock, err
	}), 0, "at first")

	if fills := w.cache.Stats().Fills; fills != 5 || strings.Contains(w.log.String(), unobserved) {
		t.Errorf("%d values were stored, want 5 and no warning:\n%s", fills, w.log)
	}
}

func TestTransaction_LoadWithoutAConnectionSaysSo(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	w.pool.SetMaxOpenConns(1)
	blamesPool := func(ctx context.Context, id int) bool {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := w.stocks.Get(ctx, id)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("the error is %v, want a timeout", err)
		}
		return strings.Contains(err.Error(), "redisquiesce.Bypass")
	}

	tx := w.beginRaised()
	if !blamesPool(t.Context(), 1) {
		t.Error("the error does not name the cure")
	}
	must(t, tx.Rollback())

	slow := func(ctx context.Context, _ int) (int, error) {
		_, err := w.pool.ExecContext(ctx, "DO SLEEP(5)")
		return 0, err
	}
	if blamesPool(within(t.Context(), slow), 2) {
		t.Error("a slow query is blamed on the pool")
	}
}

func TestDev_WithoutANodeReadsItsOwnWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app, err := client.Join("shop", client.Dev(), client.Signals(nil), client.Logger(slog.New(slog.DiscardHandler)))
	must(t, err)
	defer app.Close()
	if !app.Standalone() {
		t.Skip("a node for development runs on this machine")
	}
	must(t, redisquiesce.Attach(app, w.redis))
	cache, err := redisquiesce.NewCache(w.redis)
	must(t, err)
	stocks, err := redisquiesce.NewTyped(cache, "stock:{id}", time.Hour, readerOf(w.db))
	must(t, err)

	for want := range 3 {
		w.exec("UPDATE products SET stock = ?", want)
		must(t, app.Barrier(t.Context()))
		if got, err := stocks.Get(t.Context(), 1); got != want || err != nil {
			t.Errorf("the stock is %d, want %d: %v", got, want, err)
		}
	}
}

func TestTransaction_NobodyWaitsForALoadThatUsesOne(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	tx := w.beginRaised()

	other := make(chan int, 1)
	got, err := w.stocks.Get(within(t.Context(), func(ctx context.Context, id int) (int, error) {
		go func() {
			stock, _ := w.stocks.Get(t.Context(), id)
			other <- stock
		}()
		harness.Until(t, "the other reader to wait", func() bool { return w.cache.Stats().Waiting == 2 })
		stock, err := readerOf(tx)(ctx, id)

		select {
		case committed := <-other:
			if stats := w.cache.Stats(); committed != 0 || stats.Fills != 1 {
				t.Errorf("the other reader has got %d, want 0 under a lease of its own: %+v", committed, stats)
			}
		case <-ctx.Done():
			t.Error("the other reader waits for the end of this load")
		}
		return stock, err
	}), 1)

	if got != 600 || err != nil || !strings.Contains(w.log.String(), "reads in the caller's transaction") {
		t.Errorf("the transaction has got %d, want 600 and a warning: %v\n%s", got, err, w.log)
	}
}

func TestTransaction_LoadOfAWaiterIsNotCanceledWhenTheOtherValueArrives(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t)
	impatient, err := redisquiesce.NewCache(w.redis, redisquiesce.AnswerWithin(patient), redisquiesce.WaitFor(10*time.Millisecond))
	must(t, err)
	defer impatient.Close()
	tx, err := w.pool.BeginTx(t.Context(), nil)
	must(t, err)
	defer tx.Rollback()
	_, err = tx.Exec(raiseStock)
	must(t, err)

	holds, waiterHasRead := make(chan struct{}), make(chan struct{})
	var holder sync.WaitGroup
	defer holder.Wait()
	holder.Go(func() {
		_, _ = w.stocks.Get(within(t.Context(), func(context.Context, int) (int, error) {
			close(holds)
			<-waiterHasRead
			return 1, nil
		}), 1)
	})
	<-holds

	stocks, err := redisquiesce.NewTyped(impatient, "stock:{id}", time.Hour, func(ctx context.Context, id int) (int, error) {
		_, _ = readerOf(tx)(ctx, id)
		close(waiterHasRead)
		holder.Wait()
		time.Sleep(200 * time.Millisecond) // a cancellation would come now
		return readerOf(tx)(ctx, id)
	}, redisquiesce.MaxStale(0), redisquiesce.CheckShare(0))
	must(t, err)
	if got, err := stocks.Get(t.Context(), 1); got != 600 || err != nil {
		t.Errorf("the stock is %d, want the transaction's 600: %v", got, err)
	}
}
