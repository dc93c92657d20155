package main

import (
	"context"
	"database/sql"
	"io"
	"net/http"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of database/sql

	"github.com/quiescehq/quiesce/client/fence"
)

const writeLimit = 10 * time.Second

// late takes a lock, waits for the time that the client asks for, and then writes with the lock's token. A process that
// was stopped between checking its lock and writing does the same.
func (s *streams) late(w http.ResponseWriter, r *http.Request) {
	d, err := time.ParseDuration(r.URL.Query().Get("after"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	lock, err := s.app.Lock(r.Context(), r.URL.Query().Get("lock"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	s.log.Info("locked", "token", lock.Token())
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C // ignores the lock's context: this writer does not notice that it has lost the lock
	outcome := "written"
	if err := write(lock.Token()); err != nil {
		outcome = err.Error()
	}
	s.log.Info("late write", "token", lock.Token(), "outcome", outcome)
	_, _ = io.WriteString(w, outcome)
}

// write counts a write to the guarded row. It fails if a newer holder has already written with its own token.
func write(token uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), writeLimit)
	defer cancel()
	db, err := sql.Open("mysql", os.Getenv("APP_DSN"))
	if err != nil {
		return err
	}
	defer db.Close()
	guarded, err := fence.NewTable(fence.Spec{Table: "guarded"})
	if err != nil {
		return err
	}
	return guarded.Row(1).Do(ctx, db, token, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE guarded SET writes = writes + 1 WHERE id = 1")
		return err
	})
}
