// Outbox is a service that reports its changes of orders through the outbox table, once with database/sql and once with GORM.
// docs/outbox.md explains it.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"log"
	"net/http"
	"os"
	"strconv"

	"gorm.io/driver/mysql"
	"gorm.io/gorm"

	"github.com/quiescehq/quiesce/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv()) // QUIESCE_ADDRS, QUIESCE_GRACE and others
	if err != nil {
		log.Fatal(err)
	}
	db, err := app.OpenDSN("mysql", os.Getenv("MYSQL_DSN"), "main")
	if err != nil {
		log.Fatal(err)
	}
	orm, err := gorm.Open(mysql.New(mysql.Config{Conn: db.DB}))
	if err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("GET /readyz", app.Readiness())
	mux.Handle("POST /orders/{id}/pay", handle(func(ctx context.Context, id int) error { return pay(ctx, app, db, id) }))
	mux.Handle("POST /orders/{id}/send", handle(func(ctx context.Context, id int) error { return send(ctx, app, orm, id) }))
	os.Exit(app.Run(&http.Server{Addr: cmp.Or(os.Getenv("ADDR"), ":8080"), Handler: app.Handler(mux)}))
}

func pay(ctx context.Context, app *client.App, db *client.DB, id int) error {
	return db.Tx(ctx, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "UPDATE orders SET status = 'paid' WHERE id = ?", id); err != nil {
			return err
		}
		_, err := app.EnqueueTx(ctx, tx, "main", client.Change{Mapping: "order", PK: id})
		return err
	})
}

func send(ctx context.Context, app *client.App, orm *gorm.DB, id int) error {
	return orm.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Table("orders").Where("id = ?", id).Update("status", "sent").Error; err != nil {
			return err
		}
		_, err := app.EnqueueTx(ctx, tx.Statement.ConnPool, "main", client.Change{Mapping: "order", PK: id})
		return err
	})
}

// handle calls a function with the id in the request's path.
func handle(change func(ctx context.Context, id int) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.Atoi(r.PathValue("id"))
		if err != nil {
			http.NotFound(w, r)
			return
		}
		if err := change(r.Context(), id); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}
