package libraries

import (
	"errors"
	"strings"
	"testing"

	entsql "entgo.io/ent/dialect/sql"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"gorm.io/gorm"

	"github.com/quiescehq/quiesce/client"
)

func TestEnqueueTx_RefusesThePoolsOfBunAndEntAndTakesTheirTransactions(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app, _ := join(t, noCluster(t))
	must(t, client.CreateOutboxTables(t.Context(), w.db))

	bunPool, entPool := bun.NewDB(w.db, mysqldialect.New()), entsql.OpenDB("mysql", w.db)
	bunTx, err := bunPool.Begin()
	must(t, err)
	entTx, err := entPool.Tx(t.Context())
	must(t, err)
	for _, c := range []struct {
		db   client.Execer
		want error
	}{{bunPool, client.ErrNoTransaction}, {entPool, client.ErrNoTransaction}, {bunTx, nil}, {entTx.(client.Execer), nil}} {
		if _, err := app.EnqueueTx(t.Context(), c.db, "main", client.Change{Mapping: "products", PK: 1}); !errors.Is(err, c.want) {
			t.Errorf("a %T gets the error %v, want %v", c.db, err, c.want)
		}
	}

	must(t, errors.Join(bunTx.Commit(), entTx.Commit()))
	if n := w.number("SELECT COUNT(*) FROM quiesce_outbox"); n != 4 {
		t.Errorf("the outbox has %d events, want all 4", n)
	}
}

// reportedView reports its changes in a hook.
type reportedView struct {
	ID  int
	app *client.App
}

func (*reportedView) TableName() string { return "views" }

func (v *reportedView) AfterSave(tx *gorm.DB) error {
	_, err := v.app.EnqueueTx(tx.Statement.Context, tx.Statement.ConnPool, "main", client.Change{Mapping: "views", PK: v.ID})
	return err
}

func TestGORM_HookWithoutATransactionLosesNoEventAndItsAdviceWorks(t *testing.T) {
	withAndWithoutPrepareStmt(t, func(w *world, app *client.App, db *gorm.DB) {
		must(w, client.CreateOutboxTables(w.Context(), w.db))
		must(w, db.Save(&reportedView{app: app}).Error)

		db = db.Session(&gorm.Session{SkipDefaultTransaction: true})
		err := db.Save(&reportedView{app: app}).Error
		if !errors.Is(err, client.ErrNoTransaction) || !strings.Contains(err.Error(), "SkipDefaultTransaction") {
			w.Errorf("got the error %v, want one that names SkipDefaultTransaction", err)
		}
		must(w, db.Transaction(func(tx *gorm.DB) error { return tx.Save(&reportedView{app: app}).Error }))

		if rows, events := w.number("SELECT COUNT(*) FROM views"), w.number("SELECT COUNT(*) FROM quiesce_outbox"); rows != 3 || events != 3 {
			w.Errorf("%d rows have %d events, want 3 of each", rows, events)
		}
	})
}
