package alert

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// idle is a log whose last entry is two minutes old.
type idle struct{ *memory }

func (l idle) Now() uint64 { return l.memory.Now() + 120_000 }

func TestTask_LagGrowsWhileNothingIsLogged(t *testing.T) {
	t.Parallel()
	m, r := newMemory(t), newReceiver(t, "")
	m.Must(t, fsm.EnqueueEvents{Events: []fsm.RowRef{row(1)}})
	task, err := New(Default(Hook{URL: r.URL}), idle{m}, m, m.transactions, m.reports(), "n1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = task.Run(ctx) }) // it returns only nil
	if n := r.await(t, 1); n.Kind != Lag || n.LagMs < 120_000 {
		t.Errorf("got %+v, want an alert for a lag of at least 2 minutes", n)
	}
}

func TestTask_TellsOfATransactionOnlyWhileOthersWaitForIt(t *testing.T) {
	t.Parallel()
	m, r := newMemory(t), newReceiver(t, "")
	backup := api.Transaction{ID: "shop.6.1", Source: "shop", Thread: 6}
	holder := api.Transaction{ID: "main.7.2", Source: "main", Thread: 7, Waiters: 2, Statement: "UPDATE salaries"}
	m.long.Store(&api.Transactions{Transactions: []api.Transaction{backup, holder},
		Sources: []api.TransactionSource{{Source: "main", Waits: []api.LockWait{{Sessions: 2, Holders: []string{holder.ID}}}}}})
	start(t, m, Hook{URL: r.URL})

	n := r.await(t, 1)
	if n.Kind != Blocker || n.Source != "main" || !strings.Contains(n.Text, "transaction kill main.7.2") || strings.Contains(n.Text, "salaries") {
		t.Errorf("got %+v, want a notice for main with the command, and without the statement", n)
	}
	m.long.Store(&api.Transactions{Transactions: []api.Transaction{backup}})
	if n := r.await(t, 2); n.State != Resolved || n.Source != "main" {
		t.Errorf("got %+v, want the end of the notice for main", n)
	}
}

func TestTask_TellsOfAServiceOnlyWhileItFailsItsRequests(t *testing.T) {
	t.Parallel()
	m, r := newMemory(t), newReceiver(t, "")
	m.Must(t, fsm.PutService{Name: "web"})
	m.outage.Store(&api.RequestCount{Requests: 700, Errors: 690})
	start(t, m, Hook{URL: r.URL})

	if n := r.await(t, 1); n.Kind != Outage || n.Service != "web" || !strings.HasSuffix(n.Text, "690 of 700. See: quiesce why web") {
		t.Errorf("got %+v, want a notice for web with the figures", n)
	}
	m.outage.Store(nil)
	if n := r.await(t, 2); n.State != Resolved || n.Service != "web" {
		t.Errorf("got %+v, want the end of the notice for web", n)
	}
}
