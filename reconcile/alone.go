package reconcile

import (
	"context"
	"log/slog"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// WithoutCluster returns the parts of a task beside which no other task runs, as in quiesce reconciliation once. Nothing reads or
// delivers changes there, and no other cache is known.
func WithoutCluster(log leader.Log, sources map[string]Source, targets map[string]Target) Parts {
	return Parts{
		Log: log, Logger: slog.New(slog.DiscardHandler), Sources: sources, Targets: targets, Shards: &shard.Reader{Log: log},
		Acknowledged: noChanges{}, Relays: noChanges{}, BinlogRelays: noChanges{},
		Incidents: &incident.Board{}, Mappings: &mapping.Cache{}, Clock: time.Now,

		Tables:          func(context.Context, string) bool { return false },
		OfOthers:        func(context.Context, string, []string) (map[string]bool, error) { return nil, nil },
		AdoptedByOthers: func(context.Context, string, []string) ([]string, error) { return nil, nil },
		Holds:           func(fsm.Mapping) bool { return false },
		Deleted:         func(string) {},
		Compared:        func(string) {},
		Found:           func(context.Context, string, spot.Found) (spot.Remedy, error) { return spot.Reported, nil },
		ReadyRepairs:    func() map[string]time.Time { return nil },
		DeliverRead:     func(_ context.Context, _ mapping.Read, rows []fsm.RowRef, _ uint64) []fsm.RowRef { return rows },
	}
}

// noChanges reports that no change was delivered, and that none is on its way.
type noChanges struct{}

func (noChanges) Recent(fsm.RowRef, uint64) (touched, covered bool) { return false, true }
func (noChanges) Mark(string) uint64                                { return 0 }
func (noChanges) Drained(string, uint64) bool                       { return true }
