package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/alert"
	"github.com/quiescehq/quiesce/internal/cluster/overload"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/internal/errorrate"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/page"
	"github.com/quiescehq/quiesce/internal/selfreport"
)

// Node has the parts of one running node.
type Node struct {
	version    string
	cfg        config.Config // as at the start
	log        *slog.Logger
	listener   net.Listener
	security   *security
	replica    *replica.Replica
	edge       *httpapi.Server
	present    present
	backups    *backups
	prober     *reach.Prober
	accepted   atomic.Uint64 // connections to the HTTP port
	overload   *overload.Monitor
	departed   chan struct{}
	history    page.History
	errorRates errorrate.Ledger
	reports    selfreport.Board
	audit      *auditFile // nil if it is not configured

	reloading sync.Mutex
	loaded    config.Config // that was taken over last; guarded by reloading
	closed    bool          // guarded by reloading

	reloadFailure atomic.Pointer[string] // the error of the last reload; nil if it succeeded
}

// Open opens the listeners and the data folder. After an error it closes them again.
func Open(cfg config.Config, version string, log *slog.Logger, fatal func(error)) (_ *Node, err error) {
	n := &Node{version: version, cfg: cfg, loaded: cfg, log: log, overload: overload.NewMonitor(log), departed: make(chan struct{})}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.close())
		}
	}()
	if n.listener, err = net.Listen("tcp", cmp.Or(cfg.HTTPListen, cfg.HTTPAddr)); err != nil {
		return nil, fmt.Errorf("cannot listen for HTTP on %s: %w", cmp.Or(cfg.HTTPListen, cfg.HTTPAddr), err)
	}
	if n.security, err = openSecurity(cfg, log); err != nil {
		return nil, err
	}
	first := &work{}
	n.present.Store(first)
	if first.servers, err = openServers(cfg); err != nil {
		return nil, config.UsageError{Err: err}
	}
	n.prober = reach.NewProber(cfg.NodeID, n.security.dialer(true), n.present.ping)
	n.prober.Identify = n.present.identify
	n.prober.Accounts = n.present.accounts
	n.prober.ConfigFile = cfg.File
	n.backups = newBackups(cfg.NodeID, cfg.Backup, nil, log) // peers may ask for its status as soon as the replica is open
	if n.replica, err = replica.Open(n.replicaConfig(fatal)); err != nil {
		return nil, err
	}
	if err = first.openTasks(n.replica, n.prober, n.reported(), log); err != nil {
		return nil, err
	}
	n.assign(first)
	if err = n.openEdge(); err != nil {
		return nil, err
	}
	return n, nil
}

// HTTPAddr returns the address on which the API listens. Call it before [Node.Run].
func (n *Node) HTTPAddr() string { return n.listener.Addr().String() }

func (n *Node) replicaConfig(fatal func(error)) replica.Config {
	rc := replica.Config{
		NodeID: n.cfg.NodeID, DataDir: n.cfg.DataDir, LogStore: store.Kind(n.cfg.LogStore), PeerAddr: n.cfg.PeerAddr, Listen: n.cfg.PeerListen, Expect: n.cfg.Peers(),
		Cluster: n.cfg.Cluster, Existing: n.cfg.Existing, Founder: founderOf(n.cfg), SegmentBytes: n.cfg.WALSegmentMiB << 20,
		HTTPAddr: n.listener.Addr().String(), Version: n.version,
		ElectionTimeout: n.cfg.ElectionTimeout, StoreLimit: n.cfg.DiskTimeout, MinVoters: n.cfg.MinVoters, OnFatal: fatal, Logger: n.log,
		Accept: n.security.acceptPeers(), Dial: n.security.dialer(false), Probe: n.prober.Probe, Backups: n.backupStatus,
		Warnings: n.warnings, Notices: n.notices, Strained: n.overload.Strained,
	}
	if n.security.file != nil {
		rc.Keys = func() []string { return n.security.file.Ring().Short() }
	}
	if !n.cfg.Dev {
		rc.HTTPAddr = n.cfg.HTTPAddr // as configured, because a name may resolve differently elsewhere
	}
	return rc
}

// warnings returns what is wrong with this process, for the status of the cluster.
func (n *Node) warnings() []string {
	all := []string{n.overload.Warning(n.cfg.NodeID), logSinkOf(n.log).warning(n.cfg.NodeID)}
	return slices.DeleteFunc(all, func(warning string) bool { return warning == "" })
}

// requestsEndWithin is how long running requests may take after the node has left its cluster.
const requestsEndWithin = 2 * time.Second

// openEdge opens the HTTP API, and the files that the node writes.
func (n *Node) openEdge() (err error) {
	n.backups.source = ownState{n.replica}
	collectors := []prometheus.Collector{&n.present, prometheus.CollectorFunc(n.collectLog), n.backups, logSinkOf(n.log).metric()}
	if n.cfg.AuditFile != "" {
		if n.audit, err = openAuditFile(n.cfg.AuditFile, n.log); err != nil {
			return config.UsageError{Err: err}
		}
		collectors = append(collectors, n.audit.dropped)
	}
	p := &n.present
	n.edge, err = httpapi.New(httpapi.Config{
		Access: n.security.access(n.cfg), Dial: n.security.dialer(true), TLS: !n.security.open(),
		Node: n.cfg.NodeID, Version: n.version, Replica: n.replica, Status: n.status, Backups: httpapi.OverBackups(n.replica),
		Mappings: p, Servers: p, Outbox: p, Transactions: p, Relays: p, Reconciliations: p, Caches: p, Collectors: collectors, Log: n.log, Page: n.page(),
		ConfigFile: n.cfg.File,
		Overload:   n.overload,
		Errors:     &n.errorRates,
		Reports:    &n.reports,
		DrainMax:   requestsEndWithin,
	})
	return err
}

// Run serves until ctx ends. Then it stops in this order: it becomes not ready, leaves the cluster while it still
// serves and forwards requests, ends requests, and closes the listener, raft, the transport and the stores.
func (n *Node) Run(ctx context.Context) error {
	if n.cfg.Dev {
		n.log.Warn("development node: one node, in memory, without any security; its data is lost when it ends")
	}
	n.security.warn()
	n.warnOf(n.cfg)
	n.log.Info("serving", "http", n.listener.Addr().String(), "peers", n.replica.PeerAddr(), "version", n.version)
	replicaCtx, stopReplica := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReplica()
	edgeCtx, stopEdge := context.WithCancel(replicaCtx)
	var group errgroup.Group
	handshakes := overload.NewHandshakes(runtime.GOMAXPROCS(0), n.overload)
	listener := n.security.listenHTTP(countingListener{n.listener, &n.accepted}, handshakes)
	n.listener = nil // httpapi closes it
	group.Go(func() error { return endWith(n.replica.Run(replicaCtx), stopEdge) })
	group.Go(func() error { return endWith(n.edge.Serve(edgeCtx, listener), stopReplica) })
	group.Go(func() error { return n.backups.run(edgeCtx) })
	group.Go(func() error { return n.history.Run(edgeCtx, n.reading) })
	if n.security.file != nil {
		group.Go(func() error { return n.security.file.Run(edgeCtx) })
	}
	if n.audit != nil {
		changes, stop := n.replica.Watch("audit", "")
		defer stop()
		group.Go(func() error { return n.audit.run(replicaCtx, changes, n.edge.AuditSince) })
	}
	group.Go(func() error {
		defer stopReplica()
		n.reportReadiness(ctx, edgeCtx)
		if ctx.Err() != nil {
			n.depart(context.WithoutCancel(ctx))
		}
		stopEdge()
		return nil
	})
	err := group.Wait()

	n.present.Load().failovers.AdvanceMarkers(ctx)
	return errors.Join(err, n.close())
}

// exposed is the warning about config.Config.Exposed.
const exposed = "everybody on this machine can read the passwords in the configuration: chmod o-r, or write ${file:PATH} in their place"

func (n *Node) warnOf(cfg config.Config) {
	if cfg.Exposed != "" {
		n.log.Warn(exposed, "file", cfg.Exposed)
	}
	for _, warning := range cfg.Warnings {
		n.log.Warn(warning)
	}
}

// endWith stops the other half of the node when one half has ended.
func endWith(err error, stop context.CancelFunc) error {
	stop()
	return err
}

// How often a node checks whether it is ready. Each check wakes the process, which costs more than the check itself.
const (
	untilReadyEvery = 50 * time.Millisecond
	whileReadyEvery = 250 * time.Millisecond
)

// reportReadiness sets the node's readiness until the shutdown begins or the HTTP server has ended.
func (n *Node) reportReadiness(ctx, edge context.Context) {
	timer := time.NewTimer(untilReadyEvery)
	defer timer.Stop()
	was := false
	var unit systemd
	for {
		ready, reason := n.replica.Ready()
		n.edge.SetReady(ready, reason)
		unit.report(ready, n.replica.AwaitsFounding(), reason)
		if ready != was {
			n.log.Info("readiness changed", "ready", ready, "reason", reason)
		}
		was = ready
		if ready {
			timer.Reset(whileReadyEvery)
		} else {
			timer.Reset(untilReadyEvery)
		}
		select {
		case <-timer.C:
		case <-ctx.Done():
			n.edge.SetReady(false, "this node is stopping")
			return
		case <-edge.Done():
			return
		}
	}
}

// Departed returns a channel that is closed when a stopping node has done all that its cluster needs of it. From then on, its
// process may end at any moment.
func (n *Node) Departed() <-chan struct{} { return n.departed }

func (n *Node) depart(ctx context.Context) {
	defer close(n.departed)
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ShutdownTimeout)
	defer cancel()
	n.log.Info("stopping", "on_sigterm", n.cfg.OnSIGTERM, "drain_delay", n.cfg.DrainDelay)
	d := n.replica.Depart(ctx, replica.DepartConfig{DrainDelay: n.cfg.DrainDelay, QuorumWait: n.cfg.QuorumWait, StopOnly: n.cfg.OnSIGTERM == "stop",
		Settle: n.present.Load().failovers.CoverWrites})
	switch {
	case d.Left:
		n.log.Info("left the cluster; the next start joins it again")
	case !n.cfg.Dev: // which said at its start that its data will be lost
		n.log.Warn("stopping in place", "reason", d.Reason)
	}
}

func (n *Node) close() error {
	n.reloading.Lock()
	defer n.reloading.Unlock()
	n.closed = true
	var errs []error
	if n.listener != nil {
		errs = append(errs, n.listener.Close())
	}
	if n.replica != nil {
		errs = append(errs, n.replica.Close())
	}
	if n.prober != nil {
		n.prober.Close()
	}
	if w := n.present.Load(); w != nil {
		errs = append(errs, w.closeNow())
	}
	return errors.Join(errs...)
}

func (n *Node) reported() alert.Reports {
	return alert.Reports{Outage: n.errorRates.Outage, FailingJobs: n.reports.FailingJobs}
}
