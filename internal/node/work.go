package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/alert"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/claim"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/cache/querycache"
	"github.com/quiescehq/quiesce/internal/cache/repeat"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/reaper"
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
	relays          relaysView
	reconciliations reconciliationsView
	caches          *health.Task
	failovers       *failover.Task
	prober          *reach.Prober

	opened   atomic.Bool  // openTasks has returned
	requests sync.RWMutex // shared by the requests that use the servers; see present.use
}

// wiring holds the leader's tasks while openTasks builds them. Each step uses the results of the steps before it. A task that
// needs a later one gets a function that looks it up, which is not called before all are built.
type wiring struct {
	*work
	log      *replica.Replica
	journal  *failover.Journal // the log of the tasks whose entries rely on writes to a target
	logger   *slog.Logger
	compiled *mapping.Cache
	progress chan struct{} // delivery and the readers wake the barriers through it

	incidents  *incident.Board         // the tasks note the failures of servers on it, and health reports them
	unkeyed    *observe.UnkeyedChanges // likewise for the changed rows that cannot have a key
	parentWork observe.ParentWork      // likewise for what the changes of parents cost

	claims       *claim.Keeper
	queryCaches  *querycache.Task
	delivery     *outbox.Task
	reaper       *reaper.Task
	tableChecks  *catalog.TableChecks
	reconciler   *reconcile.Task
	repeats      *repeat.Task
	scout        *adopt.Scout
	scan         *keyscan.Task
	freshness    watermark.Offers // health sends it, and failover publishes it as watermarks
	targetChecks *catalog.TargetChecks
	alerts       *alert.Task
}

// openTasks builds everything on the servers. It starts nothing.
func (w *work) openTasks(log *replica.Replica, prober *reach.Prober, reports alert.Reports, logger *slog.Logger) error {
	wire := &wiring{work: w, log: log, logger: logger, compiled: &mapping.Cache{}, progress: make(chan struct{}, 1)}
	w.prober = prober
	wire.incidents = &incident.Board{Address: w.servers.address}
	wire.unkeyed = &observe.UnkeyedChanges{Log: log}
	wire.journal = &failover.Journal{Log: log, Targets: slices.Collect(maps.Keys(w.servers.targets)), Leads: log.Read,
		Writes: func(target string) uint64 { return wire.delivery.Writes(target) }}

	// Write changed rows to Redis, unless another cache has claimed the keys.
	wire.openClaims()
	wire.openCatalog()
	wire.openDelivery()

	// Clean up in MySQL and Redis after instances that have ended.
	if err := wire.openReaper(); err != nil {
		return err
	}

	// Learn from MySQL which tables and rows have changed.
	if err := wire.openReaders(); err != nil {
		return err
	}

	// Find what delivery alone would leave wrong: drift, stale values from slow readers, and writes that a server has lost.
	if err := wire.openReconciler(); err != nil {
		return err
	}
	wire.openCacheAside()
	wire.openScan()
	if err := wire.openFailover(); err != nil {
		return err
	}

	// Combine all observations into one status for each cache, start repairs, and tell the operators.
	wire.openHealth()
	if err := wire.openAlerts(reports); err != nil {
		return err
	}

	wire.listTasks()
	wire.exposeToAPI()
	w.opened.Store(true)
	return nil
}

func (w *wiring) openClaims() {
	for _, target := range w.servers.targets {
		target.WriteAs(w.log.ClusterID)
	}

	answered := func(source string) time.Time { return w.failovers.Seen(fsm.ServerSource, source).At }
	w.servers.shards = &shard.Reader{Servers: w.servers.sources, Log: w.log, Answered: answered}
	w.claims = &claim.Keeper{
		Shards:   w.servers.shards,
		Log:      w.log,
		Logger:   w.logger,
		Mappings: w.compiled,
		Sources:  w.servers.sources,
		Targets:  w.servers.targets,
	}
}

func (w *wiring) openDelivery() {
	// No row names the keys of a query cache, so delivery invalidates them by prefix.
	w.queryCaches = querycache.New(w.log, w.servers.targets, w.logger)

	w.delivery = outbox.New(outbox.Default(), outbox.Parts{
		Log:             w.journal,
		Logger:          w.logger,
		Sources:         each(w.servers.sources, func(s *mysql.Source) outbox.Source { return s }),
		Targets:         each(w.servers.targets, outbox.Redis),
		Shards:          w.servers.shards,
		Mappings:        w.compiled,
		Incidents:       w.incidents,
		Progress:        w.progress,
		Leads:           w.log.Read,
		Holds:           w.claims.Holds,
		Tables:          w.tableChecks.Look,
		Begun:           func(events []fsm.Event) { w.reconciler.Offer(events) },
		ClearPrefixes:   w.queryCaches.Clear,
		ClearedPrefixes: w.queryCaches.Cleared,
	})
}

func (w *wiring) openReaper() (err error) {
	sources, targets := w.servers.drainServers()
	w.reaper, err = reaper.New(w.servers.cfg.Reaper(), reaper.Parts{
		Log:              w.log,
		Sources:          sources,
		Targets:          targets,
		Logger:           w.logger,
		ClaimedElsewhere: w.claims.ClaimedElsewhere,
		HasReadClaims:    w.claims.HasRead,
	})
	return err
}

func (w *wiring) openCatalog() {
	w.tableChecks = catalog.NewTableChecks(w.servers.catalogServers(), w.log, w.logger)
	w.tableChecks.Progress = w.progress
	w.mappings = catalog.NewMappings(w.servers.catalogServers(), w.log, w.compiled, w.tableChecks)
	w.mappings.Claims = w.claims
}

func (w *wiring) openReconciler() (err error) {
	// The response to a spot check depends only on the state and on the claims, so it needs none of the later tasks.
	spotRepairs := &health.Repairer{Log: w.log, Logger: w.logger, Policy: health.DefaultPolicy(), Observe: w.sharing().observe,
		CheckTable: w.tableChecks.Check}

	w.reconciler, err = reconcile.New(w.servers.cfg.Reconciliations(), reconcile.Parts{
		Log:             w.journal,
		Sources:         each(w.servers.sources, func(s *mysql.Source) reconcile.Source { return s }),
		Targets:         each(w.servers.targets, func(t rediscache.Target) reconcile.Target { return t }),
		Shards:          w.servers.shards,
		Acknowledged:    w.delivery,
		Relays:          w.readers,
		BinlogRelays:    w.readers.forBinlog(),
		Mappings:        w.compiled,
		Tables:          w.tableChecks.Look,
		Logger:          w.logger,
		Incidents:       w.incidents,
		Clock:           time.Now,
		DeliverRead:     w.delivery.DeliverRead,
		OfOthers:        w.claims.OfOthers,
		AdoptedByOthers: w.claims.AdoptedByOthers,
		Holds:           w.claims.Holds,
		Deleted:         w.delivery.NoteUnlistedWrite,
		Compared:        w.journal.NoteComparison,
		Found:           spotRepairs.RepairSpotted,
		ReadyRepairs:    func() map[string]time.Time { return w.caches.ReadyRepairs() },
	})
	return err
}

// openCacheAside builds the tasks for caches that applications fill: the delayed second invalidation, and the check that
// their key templates match keys in Redis.
func (w *wiring) openCacheAside() {
	w.repeats = repeat.New(w.journal, w.servers.horizons, w.delivery.RemoveAgain, w.logger)
	w.scout = adopt.NewScout(adopt.ScoutParts{
		Log:       w.journal,
		Rows:      w.servers.shards,
		Targets:   w.servers.targets,
		Mappings:  w.compiled,
		Holds:     w.claims.Holds,
		Deleted:   w.delivery.NoteUnlistedWrite,
		Delivered: func(cache string) uint64 { return w.delivery.Share(cache).Delivered },
	})
}

// openScan builds the scan from which the spot checks and the scout take the keys of each target.
func (w *wiring) openScan() {
	w.scan = &keyscan.Task{
		Targets:  each(w.servers.targets, func(t rediscache.Target) rediscache.Sweeper { return t }),
		Trailing: w.reconciler.SpotReaders,
		Leading: func(ctx context.Context, target string) []keyscan.Reader {
			return append(w.scout.Readers(ctx, target), w.reconciler.SampleReaders(target)...)
		},
		Ended: w.scout.Forget,
	}
}

func (w *wiring) openFailover() (err error) {
	w.freshness = watermark.NewOffers(maps.Keys(w.servers.cfg.Targets))
	w.failovers, err = failover.New(failover.Default(), failover.Parts{
		Log:           w.journal,
		Logger:        w.logger,
		Sources:       each(w.servers.sources, func(s *mysql.Source) failover.Source { return s }),
		Targets:       each(w.servers.targets, func(t rediscache.Target) failover.Target { return t }),
		Memory:        w.delivery,
		Incidents:     w.incidents,
		Offers:        w.freshness,
		Leads:         w.log.Read,
		SourceMoved:   w.sourceMoved,
		CapturedSince: w.readers.capture.HasSeenSince,
	})
	return err
}

func (w *wiring) openHealth() {
	w.targetChecks = catalog.NewTargetChecks(w.servers.catalogServers(), w.log, w.logger)

	w.caches = health.New(health.Parts{
		Log:    w.log,
		Logger: w.logger,

		Servers:        w.failovers,
		Incident:       w.incidents.Of,
		OutboxIncident: w.incidents.OfOutbox,
		Shared:         w.sharing().observe,

		Tables:     w.tableChecks,
		Relays:     w.readers,
		FenceFault: w.readers.relays.FenceFault,
		Unkeyed:    w.unkeyed,
		ParentWork: &w.parentWork,
		Progress:   w.progress,

		Deliveries: w.delivery,
		Delivered:  func(mapping string) uint64 { return w.delivery.Share(mapping).Delivered },
		Blocked:    func(mapping string) string { return w.delivery.Share(mapping).Blocked },
		Rows:       func(m fsm.Mapping) health.Rows { return w.rowsOf(m, w.delivery.Share(m.Name)) },
		Horizon:    w.repeats.Report,
		PrefixNote: w.queryCaches.Note,

		Spots:     w.reconciler,
		HeldBack:  reconciliationsView{w.reconciler}.heldBack,
		Templates: w.scout,
		Offers:    w.freshness,
	})
}

func (w *wiring) openAlerts(reports alert.Reports) (err error) {
	cfg := w.servers.cfg
	w.alerts, err = alert.New(cfg.Alerts(), w.log, w.caches, transactionsView{w.reaper}.Transactions, reports, cfg.NodeID, w.logger)
	return err
}

func (w *wiring) listTasks() {
	w.tasks = []replica.Task{
		w.claims, w.delivery, w.reconciler, w.reaper, w.alerts, w.failovers,
		w.targetChecks, w.tableChecks, w.caches, w.repeats, w.scan, w.queryCaches,
	}
	w.tasks = append(w.tasks, w.readers.tasks()...)
}

// exposeToAPI sets the metrics and views through which [present] serves requests.
func (w *wiring) exposeToAPI() {
	w.collectors = append(w.readers.collectors(), transactionsCollector{w.reaper}, targetCollector{w.targetChecks}, cacheCollector{w.caches})

	w.outbox = outboxView{w.delivery}
	w.transactions = transactionsView{w.reaper}
	w.relays = relaysView{w.readers.relays}
	w.reconciliations = reconciliationsView{w.reconciler}

	w.planner = &cacheplan.Planner{
		Log:        w.log,
		Catalog:    w.mappings,
		TakingOver: w.mappings.TakingOver(),
		Claims:     w.claims,
		Tables:     w.tableChecks,
		Saw:        w.scout.Saw,
		Ways:       w.servers.ways(),
		Zones:      w.servers.cfg.Zones(),
		Targets:    slices.Sorted(maps.Keys(w.servers.cfg.Targets)),
	}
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
