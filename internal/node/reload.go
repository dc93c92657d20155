package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/util/text"
)

var (
	// workSettings are the settings from which a work is built.
	workSettings = []string{"sources", "targets", "webhooks", "reconcile", "outage_max"}
	reloadable   = append([]string{"log_level", "backup"}, workSettings...)
)

// Reload reads the cluster key and the certificate again, and takes over the reloadable settings of the configuration
// that load returns. It logs the outcome. After an error the former settings stay in force.
func (n *Node) Reload(load func() (config.Config, error)) error {
	n.reloading.Lock()
	defer n.reloading.Unlock()
	if n.closed {
		return errors.New("the node has stopped")
	}

	n.security.reload()
	cfg, err := load()
	var changed []string
	if err == nil {
		changed, err = n.takeOver(cfg)
	}
	if err != nil {
		failure := strings.ReplaceAll(err.Error(), "\n", "; ")
		n.reloadFailure.Store(&failure)
		n.log.Error("the configuration was not reloaded; the former settings stay in force", "error", failure)
		return err
	}

	n.reloadFailure.Store(nil)
	n.warnOf(cfg)
	if later := slices.DeleteFunc(config.Diff(n.cfg, cfg), isReloadable); len(later) > 0 {
		n.log.Warn("some changed settings need a restart", "settings", strings.Join(later, ", "))
	}
	n.log.Info("reloaded", "changed", strings.Join(changed, ", "))
	return nil
}

// notices returns what needs a person, but must not stop a rolling restart, which may be its fix.
func (n *Node) notices() []string {
	notices := n.reloadNotices()
	for _, lacking := range n.prober.LackingAccounts() {
		notices = append(notices, explain.LackingAccount(lacking.Nodes, lacking.Source, lacking.Account))
	}
	if w := n.present.Load(); w.opened.Load() { // other nodes may ask while this one starts
		notices = append(notices, w.readers.relays.Notices()...)
	}
	return notices
}

// reloadNotices returns a sentence if the last reload has failed, because the sender of a signal gets no response.
func (n *Node) reloadNotices() []string {
	const failureBytesMax = 400
	failure := n.reloadFailure.Load()
	if failure == nil {
		return nil
	}
	return []string{fmt.Sprintf("Node %s could not reload its configuration, and keeps its previous settings (%s). Correct the file, and reload again.",
		n.cfg.NodeID, text.Clip(text.Escape(*failure), failureBytesMax))}
}

func isReloadable(setting string) bool { return slices.Contains(reloadable, setting) }

// takeOver puts the reloadable settings in force, all or none, and returns those that have changed.
func (n *Node) takeOver(cfg config.Config) (changed []string, err error) {
	changed = slices.DeleteFunc(config.Diff(n.loaded, cfg), func(setting string) bool { return !isReloadable(setting) })
	if slices.ContainsFunc(changed, func(setting string) bool { return slices.Contains(workSettings, setting) }) {
		if err := n.replaceWork(cfg); err != nil {
			return nil, err
		}
	}

	setLevel(n.log, cfg.LogLevel)
	n.backups.configure(cfg.Backup)
	n.loaded = cfg
	return changed, nil
}

func (n *Node) replaceWork(cfg config.Config) (err error) {
	cfg.NodeID = n.cfg.NodeID
	next := &work{}
	if next.servers, err = openServers(cfg); err == nil {
		err = next.openTasks(n.replica, n.prober, n.reported(), n.log)
	}
	if err != nil {
		return errors.Join(err, next.close())
	}

	// Switch requests and tasks over first: the former work may be closed only when its tasks have ended.
	former := n.present.Swap(next)
	n.assign(next)
	if err := former.close(); err != nil {
		n.log.Warn("the former sources and targets were not closed cleanly", "error", err)
	}

	n.warnOfStranded(next.servers)
	return nil
}

func (n *Node) assign(w *work) {
	leadershipTransfer := &reach.Task{Cluster: n.replica, Prober: n.prober, PortWithin: n.replica.PortWithin(),
		Accepted: n.accepted.Load, Logger: n.log}
	n.replica.Assign(append(w.tasks, leadershipTransfer), w.servers.sourceServers(), w.servers.targetServers())
}

// warnOfStranded logs the mappings whose source or target this node lacks.
func (n *Node) warnOfStranded(p *servers) {
	var stranded []string
	n.replica.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if p.sources[m.Source] == nil || p.targets[m.Target] == nil {
				stranded = append(stranded, m.Name)
			}
			return true
		})
	})

	if len(stranded) > 0 {
		n.log.Warn("the configuration lacks the source or target of some caches: their events wait while this node leads", "mappings", strings.Join(stranded, ", "))
	}
}

// reload reads the cluster key and the certificate again. What cannot be read stays as it was.
func (s *security) reload() {
	if s.file != nil {
		s.file.Reload()
	}

	if own := s.own; own != nil {
		own.mu.Lock()
		own.written = time.Time{} // a copy may have the time of the file that it replaces
		own.mu.Unlock()
		_, _ = own.get() // it logs a failure
	}
}
