package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	hotOrders     = 50
	writers       = 4
	leadersKilled = 3
	betweenKills  = 5 * time.Second
	documentsMin  = 100_000
)

type order struct {
	Total int
	Items []struct{ Price int }
}

func (o order) torn() bool {
	for _, item := range o.Items {
		o.Total -= item.Price
	}
	return o.Total != 0
}

// tear tries to get a document that never existed.
func (s *shop) tear(r *report) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	stop := func() { cancel(); running.Wait() }
	defer stop()
	repeat := func(step func(context.Context) error) {
		running.Go(func() {
			for ctx.Err() == nil {
				if err := step(s.t.Context()); err != nil {
					s.t.Error(err)
					return
				}
			}
		})
	}
	for range writers {
		repeat(func(ctx context.Context) error { atomic.AddInt64(&r.Transactions, 1); return s.change(ctx) })
	}
	repeat(func(ctx context.Context) error { return s.readCache(ctx, r) })
	repeat(func(ctx context.Context) error { return s.readWithoutSnapshot(ctx, r) })
	for range leadersKilled {
		<-time.After(betweenKills)
		leader := s.cluster.Leader()
		s.t.Logf("killing %s after %d documents", leader.ID, atomic.LoadInt64(&r.DocumentsRead))
		leader.Kill()
		leader.Start()
		s.cluster.AwaitWhole()
	}
	s.cluster.Await("enough documents", func() error {
		if n := atomic.LoadInt64(&r.DocumentsRead); n < documentsMin {
			return fmt.Errorf("%d were read", n)
		}
		return nil
	})
	stop()
	s.current()
	r.Unequal = s.unequal()
}

// change raises the price of an order's first item, and moves it to another order.
func (s *shop) change(ctx context.Context) error {
	from, to := rand.IntN(hotOrders), rand.IntN(hotOrders)
	tx, err := s.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, id := range []int{min(from, to), max(from, to)} {
		if _, err := tx.ExecContext(ctx, "SELECT id FROM orders WHERE id = ? FOR UPDATE", id); err != nil {
			return err
		}
	}
	var item, price int
	if err := tx.QueryRowContext(ctx, "SELECT id, price FROM items WHERE order_id = ? LIMIT 1", from).Scan(&item, &price); err == sql.ErrNoRows {
		return nil
	} else if err != nil {
		return err
	}
	for _, statement := range []string{
		fmt.Sprintf("UPDATE items SET order_id = %d, price = price + 1 WHERE id = %d", to, item),
		fmt.Sprintf("UPDATE orders SET total = total - %d WHERE id = %d", price, from),
		fmt.Sprintf("UPDATE orders SET total = total + %d WHERE id = %d", price+1, to),
	} {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func (s *shop) cached(ctx context.Context) ([]any, error) {
	keys := make([]string, hotOrders)
	for id := range keys {
		keys[id] = fmt.Sprint("order:", id)
	}
	return s.redis.MGet(ctx, keys...).Result()
}

func (s *shop) readCache(ctx context.Context, r *report) error {
	values, err := s.cached(ctx)
	for _, value := range values {
		var o order
		if text, _ := value.(string); json.Unmarshal([]byte(text), &o) != nil || o.torn() {
			r.Torn++
		}
	}
	atomic.AddInt64(&r.DocumentsRead, int64(len(values)))
	<-time.After(5 * time.Millisecond) // so that most values are new ones
	return err
}

func (s *shop) readWithoutSnapshot(ctx context.Context, r *report) error {
	var totals, prices int
	err := s.db.QueryRowContext(ctx, "SELECT SUM(total) FROM orders WHERE id < ?", hotOrders).Scan(&totals)
	if err == nil {
		err = s.db.QueryRowContext(ctx, "SELECT SUM(price) FROM items WHERE order_id < ?", hotOrders).Scan(&prices)
	}
	if totals != prices {
		r.TornWithoutSnapshot++
	}
	<-time.After(5 * time.Millisecond)
	return err
}

// unequal lets MySQL build each document, and counts those that Redis has otherwise.
func (s *shop) unequal() (n int) {
	values, err := s.cached(s.t.Context())
	for id := 0; id < len(values) && err == nil; id++ {
		var want string
		err = s.db.QueryRowContext(s.t.Context(), `SELECT CONCAT('{"id":', id, ',"total":', total, ',"items":[',
			IFNULL((SELECT GROUP_CONCAT('{"id":', i.id, ',"price":', price, '}' ORDER BY i.id) FROM items AS i WHERE order_id = orders.id), ''), ']}') FROM orders WHERE id = ?`, id).Scan(&want)
		if values[id] != want {
			n++
		}
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}
