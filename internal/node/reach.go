package node

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// ping asks a source or target of the configuration in force for a sign of life.
func (p *present) ping(ctx context.Context, server reach.Server) error {
	w := p.use()
	defer w.done()
	if source := w.servers.sources[server.Name]; source != nil && server.Kind == reach.Source {
		if !w.hasJustSeen(fsm.ServerSource, server.Name) {
			if err := source.Ping(ctx); err != nil {
				return err
			}
		}
		return w.pingAccounts(ctx, server.Name)
	}

	if target := w.servers.targets[server.Name]; target != nil && server.Kind == reach.Target {
		if w.hasJustSeen(fsm.ServerTarget, server.Name) {
			return nil
		}
		_, err := target.Identity(ctx)
		return err
	}

	return fmt.Errorf("this node has no %s %s", server.Kind, server.Name)
}

// justSeen is a little longer than the time between two of the leader's looks at a server.
const justSeen = 1200 * time.Millisecond

// hasJustSeen reports whether a server has answered this node so recently that it need not be asked for a sign of life.
func (w *work) hasJustSeen(kind fsm.ServerKind, name string) bool {
	return w.opened.Load() && time.Since(w.failovers.Seen(kind, name).At) < justSeen
}

// identify returns what a source or target of the configuration in force says about itself.
func (p *present) identify(ctx context.Context, server reach.Server) (string, error) {
	w := p.use()
	defer w.done()
	if source := w.servers.sources[server.Name]; source != nil && server.Kind == reach.Source {
		return source.Fingerprint(ctx)
	}
	if target := w.servers.targets[server.Name]; target != nil && server.Kind == reach.Target {
		return target.Fingerprint(ctx)
	}
	return "", fmt.Errorf("this node has no %s", server)
}

// accounts returns the optional accounts of each source in the configuration in force.
func (p *present) accounts() map[string][]string {
	all := map[string][]string{}
	for name, source := range p.Load().servers.cfg.Sources {
		all[name] = nil
		for account, dsn := range map[string]string{
			reach.BinlogAccount: source.Binlog.DSN, reach.OutboxAccount: source.Outbox.DSN, reach.WatchAccount: source.Watch.DSN,
		} {
			if dsn != "" {
				all[name] = append(all[name], account)
			}
		}
	}
	return all
}

// pingAccounts asks a source through the further accounts that its caches need.
func (w *work) pingAccounts(ctx context.Context, source string) error {
	if !w.opened.Load() { // other nodes may ask while this one starts
		return nil
	}

	ways := w.readers.waysOf(source)
	if ways[mapping.WayBinlog] {
		log := w.readers.capture.Sources[source]
		if log == nil {
			return fmt.Errorf("this node has no binlog account for source %s", source)
		}
		if !w.readers.capture.HasSeenSince(source, time.Now().Add(-justSeen)) {
			if err := log.Ping(ctx); err != nil {
				return err
			}
		}
	}

	outbox := w.servers.outboxes[source]
	delete(ways, mapping.WayBinlog)
	switch {
	case outbox != nil && len(ways) > 0:
		return outbox.Ping(ctx)
	case ways[mapping.WayTrigger], len(ways) > 0 && w.prober.LacksAccount(source, reach.OutboxAccount):
		return fmt.Errorf("this node has no outbox account for source %s", source)
	}
	return nil
}

// waysOf returns the ways of the caches of a source.
func (r *readers) waysOf(source string) map[string]bool {
	var specs [][]byte
	r.capture.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Source == source {
				specs = append(specs, m.Spec)
			}
			return true
		})
	})

	ways := map[string]bool{}
	for _, spec := range specs {
		ways[mapping.SpecOf(spec).Way] = true
	}
	return ways
}

// countingListener counts the connections that it accepts.
type countingListener struct {
	net.Listener
	accepted *atomic.Uint64
}

func (l countingListener) Accept() (net.Conn, error) {
	runtime.Gosched() // a crowd should wait in the kernel, where it cannot delay the goroutines of Raft
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
	}
	return conn, err
}
