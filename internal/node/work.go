package node

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/alert"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/claim"
	"github.com/quiescehq/quiesce/internal/cache/health"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/cache/querycache"
	"github.com/quiescehq/quiesce/internal/cache/repeat"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/reach"
	"github.com/quiescehq/quiesce/internal/reaper"
	"github.com/quiescehq/quiesce/internal/replica"
	"github.com/quiescehq/quiesce/outbox"
	"github.com/quiescehq/quiesce/outbox/failover"
	"github.com/quiescehq/quiesce/reconcile"
)

// work has the sources and targets of one configuration, the leader's tasks that use them, and what the API sees of
// these. A reload replaces it as a whole.
type work struct {
	servers    *servers
	readers    *readers // nil until openTasks has opened them
	tasks      []replica.Task
	collectors []prometheus.Collector

	mappings        catalog.Mappings
	planner         *cacheplan.Planner
	outbox          outboxView
	transactions    httpapi.Transactions
	relays          httpapi.Relays
	reconciliations httpapi.Reconciliations
	caches          *health.Task
	failovers       *failover.Task

	opened   atomic.Bool  // openTasks has returned
	requests sync.RWMutex // shared by the requests that use the servers; see present.use
}

// openTasks builds everything on the servers. It starts nothing.
func (w *work) openTasks(log taskLog, prober *reach.Prober, logger *slog.Logger) error {
	cfg := w.servers.cfg
	compiled := &mapping.Cache{}
	for _, target := range w.servers.targets {
		target.WriteAs(log.ClusterID)
	}
	shards := &shard.Reader{Servers: w.servers.sources, Log: log}
	w.servers.shards = shards
	claims := &claim.Keeper{Shards: shards, Log: log, Logger: logger, ClusterID: log.ClusterID, Mappings: compiled,
		Sources: w.servers.sources, Targets: w.servers.targets}
	delivering := w.servers.outboxServers(compiled, log.Level)
	delivering.Holds = claims.Holds
	queries := querycache.New(log, w.servers.targets, logger)
	delivering.ClearPrefixes = queries.Clear
	delivering.ClearedPrefixes = queries.Cleared
	delivery, err := outbox.New(outbox.Default(), log, delivering, logger)
	if err != nil {
		return err
	}
	sourcesWatched, targetsSwept := w.servers.drainServers()
	ending, err := reaper.New(cfg.Reaper(), reaper.Parts{Log: log, Sources: sourcesWatched, Targets: targetsSwept, Logger: logger,
		ClaimedElsewhere: claims.ClaimedElsewhere, HasReadClaims: claims.HasRead})
	if err != nil {
		return err
	}
	tables := catalog.NewTableChecks(w.servers.catalogServers(), log, logger)
	delivery.LookAtTables(tables.Look)
	mappings := catalog.NewMappings(w.servers.catalogServers(), log, compiled, tables)
	mappings.Claims = claims
	progress := make(chan struct{}, 1) // wakes the barriers
	delivery.SignalProgress(progress)
	relays, err := openReaders(cfg, w.servers, log, mappings, tables, delivery, progress, logger)
	if err != nil {
		return err
	}
	w.readers = relays
	reconciliations, err := reconcile.New(cfg.Reconciliations(), w.servers.forReconcile(reconcile.Parts{Log: log, Acknowledged: delivery,
		Relays: relays, Mappings: compiled, Tables: tables.Look, Logger: logger, RenewsExpiry: true, DeliverRead: delivery.DeliverRead,
		OfOthers: claims.OfOthers, AdoptedByOthers: claims.AdoptedByOthers, Holds: claims.Holds, Deleted: delivery.NoteUnlistedWrite}))
	if err != nil {
		return err
	}
	delivery.Tap(reconciliations.Offer)
	repeats, scout := repeat.New(log, w.servers.horizons, logger), adopt.NewScout(log, shards, w.servers.targets, compiled)
	repeats.RemoveAgain = delivery.RemoveAgain
	publisher := failover.Publisher{Targets: w.servers.targets, Offers: health.NewOffers(maps.Keys(cfg.Targets)), Leads: log.Read}
	failovers, err := failover.New(failover.Default(), w.servers.forFailover(failover.Parts{Log: log, Memory: delivery, ClusterID: log.ClusterID, Logger: logger,
		OnlyWatches: true, SourceMoved: w.sourceMoved, CapturedSince: relays.capture.HasSeenSince, Publisher: publisher}))
	if err != nil {
		return err
	}
	shards.Answered = func(source string) time.Time { return failovers.Seen(fsm.ServerSource, source).At }
	judged := catalog.NewTargetChecks(w.servers.catalogServers(), log, logger)
	caches := health.New(health.Parts{Log: log, Servers: failovers, Relays: relays, Tables: tables, Deliveries: delivery, Spots: reconciliations,
		Templates: scout, PrefixNote: queries.Note, Logger: logger, Shared: sharing{claims, prober, w.servers.targets, cfg.File}.observe,
		Horizon:   func(m fsm.Mapping, now uint64) health.Horizon { return health.Horizon(repeats.Report(m, now)) },
		Delivered: func(mapping string) uint64 { return delivery.Share(mapping).Delivered },
		Rows:      func(m fsm.Mapping) health.Rows { return w.rowsOf(m, delivery.Share(m.Name)) },
		Progress:  progress,
		Offers:    publisher.Offers,
		Publishes: func() bool { return log.LevelInUse() >= health.WatermarkLevel },
		Blocked:   func(mapping string) string { return delivery.Share(mapping).Blocked }})
	reconciliations.Found = caches.Repairs.RepairSpotted // not among its parts above, because each of the two tasks needs the other
	alerts, err := alert.New(cfg.Alerts(), log, caches, cfg.NodeID, logger)
	if err != nil {
		return err
	}
	w.tasks = []replica.Task{claims, delivery, reconciliations, ending, alerts, failovers, judged, tables, caches, repeats, scout, queries}
	w.tasks = append(w.tasks, relays.tasks()...)
	w.collectors = append(relays.collectors(), transactionsCollector{ending}, targetCollector{judged}, cacheCollector{caches})
	w.mappings, w.outbox, w.transactions = mappings, outboxView{delivery}, transactionsView{ending}
	w.planner = &cacheplan.Planner{Log: log, Catalog: mappings, TakingOver: mappings.TakingOver(), Claims: claims, Tables: tables,
		Saw: scout.Saw, Ways: w.servers.ways(), Targets: slices.Sorted(maps.Keys(cfg.Targets))}
	w.relays, w.reconciliations, w.caches = relays.view(), reconciliationsView{reconciliations}, caches
	w.failovers = failovers
	w.opened.Store(true)
	return nil
}

// sourceMoved makes the other accounts of a source follow its address to another server.
func (w *work) sourceMoved(source string) {
	if outbox := w.servers.outboxes[source]; outbox != nil {
		outbox.Reconnect()
	}
	if log := w.readers.capture.Sources[source]; log != nil {
		log.Reconnect()
	}
}

// close waits for the requests that use the servers, and closes these. The tasks must have ended.
func (w *work) close() error {
	w.requests.Lock() // for good
	return w.closeNow()
}

func (w *work) closeNow() (err error) {
	if w.readers != nil {
		err = w.readers.Close()
	}
	return errors.Join(err, w.servers.close())
}
