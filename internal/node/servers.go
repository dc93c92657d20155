package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/repeat"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/outbox"
)

// servers has the sources and targets of this node's configuration. They connect when they are used.
type servers struct {
	sources  map[string]*mysql.Source
	readers  map[string]*mysql.SharedReader // of each source's transactions
	outboxes map[string]*mysql.OutboxSource // for sources with an account for it
	horizons map[string]repeat.Source
	targets  map[string]rediscache.Target
	shards   *shard.Reader // reads from the sources; set with the tasks
	cfg      config.Config

	joined        map[string]config.SourceConfig // the sources of cfg, from which accounts are opened
	sharedReaders map[string]*mysql.SharedReader // those of readers and horizons, by account and purpose
}

func openServers(cfg config.Config) (*servers, error) {
	p := &servers{sources: map[string]*mysql.Source{}, readers: map[string]*mysql.SharedReader{}, outboxes: map[string]*mysql.OutboxSource{},
		targets: map[string]rediscache.Target{}, cfg: cfg, joined: config.Joined(cfg.Sources), sharedReaders: map[string]*mysql.SharedReader{}}
	for _, name := range slices.Sorted(maps.Keys(p.joined)) {
		c := p.joined[name]
		source, err := openSource(name, c)
		if err != nil {
			return p, err
		}
		p.sources[name] = source
		if p.readers[name], err = p.sharedReader(name, "", fmt.Sprint("watch from ", c.Watch.Reaper().Threshold)); err != nil {
			return p, fmt.Errorf("watch: %w", err)
		}
		if c.Outbox.DSN == "" {
			continue
		}
		if p.outboxes[name], err = openOutbox(name, c); err != nil {
			delete(p.outboxes, name)
			return p, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Targets)) {
		redis, err := cfg.Targets[name].Redis(name)
		if err != nil {
			return p, err
		}
		target, err := rediscache.Open(redis)
		if err != nil {
			return p, err
		}
		p.targets[name] = target
	}
	return p, p.openHorizons()
}

func openSource(name string, c config.SourceConfig) (*mysql.Source, error) {
	account, err := c.MySQL(name, func(c config.SourceConfig) string { return c.DSN })
	if err != nil {
		return nil, err
	}
	return mysql.Open(account)
}

func (p *servers) close() error {
	var errs []error
	for _, s := range p.sources {
		errs = append(errs, s.Close())
	}
	for _, r := range p.sharedReaders {
		errs = append(errs, r.Close())
	}
	for _, o := range p.outboxes {
		errs = append(errs, o.Close())
	}
	for _, t := range p.targets {
		errs = append(errs, t.Close())
	}
	return errors.Join(errs...)
}

// identity returns a hash of an address without accounts. Nodes publish it, so that a node that uses the same name for
// another server is detected.
func identity(where string) string {
	sum := sha256.Sum256([]byte(where))
	return hex.EncodeToString(sum[:8])
}

func (p *servers) sourceServers() []fsm.NodeServer {
	var out []fsm.NodeServer
	for _, name := range slices.Sorted(maps.Keys(p.sources)) {
		out = append(out, fsm.NodeServer{Name: name, Identity: identity(p.sources[name].Where())})
	}
	return out
}

func (p *servers) targetServers() []fsm.NodeServer {
	var out []fsm.NodeServer
	for _, name := range slices.Sorted(maps.Keys(p.targets)) {
		out = append(out, fsm.NodeServer{Name: name, Identity: identity(p.cfg.Targets[name].Where())})
	}
	return out
}

func (p *servers) catalogServers() catalog.Servers {
	return catalog.Servers{Sources: p.sources, Outboxes: p.outboxes, Targets: p.targets, Shards: p.shards}
}

// each returns the servers as a task's interface.
func each[Server, Interface any](servers map[string]Server, as func(Server) Interface) map[string]Interface {
	all := make(map[string]Interface, len(servers))
	for name, server := range servers {
		all[name] = as(server)
	}
	return all
}

// Source implements httpapi.Servers. It describes a source as this node sees it.
func (p *servers) Source(ctx context.Context, name string) (api.Server, bool) {
	s, ok := p.sources[name]
	if !ok {
		return api.Server{}, false
	}
	id, err := s.Identity(ctx)
	if err != nil {
		return api.Server{Detail: catalog.PublicReason(err)}, true
	}
	server := api.Server{Reachable: true, Role: "primary", Flavour: id.Flavour + " " + id.Version}
	if id.ReadOnly {
		server.Role = "read_only"
	}
	server.Fingerprint, _ = s.Fingerprint(ctx) // absent if the server has just gone
	server.Ways = p.ways()[name]
	server.Accounts, server.Databases = p.cfg.Sources[name].UsersAndDatabases()
	return server, true
}

// ways returns, for each source, the ways for which it has an account. The preferred one is first.
func (p *servers) ways() map[string][]string {
	out := map[string][]string{}
	for name := range p.sources {
		out[name] = nil
		if p.cfg.Sources[name].Binlog.DSN != "" {
			out[name] = append(out[name], api.WayBinlog)
		}
		if p.outboxes[name] != nil {
			out[name] = append(out[name], api.WayTrigger)
		}
	}
	return out
}

// Target implements httpapi.Servers. It describes a target as this node sees it.
func (p *servers) Target(ctx context.Context, name string) (api.Server, bool) {
	t, ok := p.targets[name]
	if !ok {
		return api.Server{}, false
	}
	id, err := t.Identity(ctx)
	if err != nil {
		return api.Server{Detail: catalog.PublicReason(err)}, true
	}
	server := api.Server{Reachable: true, Role: id.Role, Flavour: "redis " + id.Version}
	if err := t.Check(ctx); err != nil {
		server.Detail = catalog.PublicReason(err)
	} else if err := t.CheckWrites(ctx); err != nil {
		server.Detail = incident.Cause(fsm.ServerTarget, err)
	} else if isFull(t, id) {
		server.Detail = redisFull
	}
	return server, true
}

const redisFull = "Redis has used over 90 % of its maxmemory, so Quiesce adds no keys; give it more memory"

// isFull leaves out a Redis that evicts keys to make room, because being full is its normal state.
func isFull(t rediscache.Target, id rediscache.Identity) bool {
	headroom, limited := id.Room()
	return limited && headroom == 0 && !id.EvictsAnyKey() && !t.MayEvict()
}

// address returns where a source or a target of this configuration is.
func (p *servers) address(kind fsm.ServerKind, name string) string {
	if kind != fsm.ServerTarget {
		return p.sources[name].Where()
	}

	target := p.cfg.Targets[name]
	if target.Kind == string(rediscache.Cluster) { // the failing server need not be among the configured ones
		return "one of the servers in the Redis Cluster of " + strings.Join(target.Addrs, ",")
	}
	return target.Where()
}

// outboxView implements httpapi.Outbox.
type outboxView struct{ task *outbox.Task }

// Breakers implements httpapi.Outbox.
func (v outboxView) Breakers() []api.Breaker {
	out := []api.Breaker{}
	for _, b := range v.task.Breakers() {
		name := b.Kind + ":" + b.Name
		if b.Table != "" {
			name += "/" + b.Table
		}
		out = append(out, api.Breaker{Name: name, State: strings.ReplaceAll(b.State, "-", "_")})
	}
	return out
}

// Delivery implements httpapi.Outbox.
func (v outboxView) Delivery(mapping string) httpapi.Delivery {
	share := v.task.Share(mapping)
	return httpapi.Delivery{Delivered: share.Delivered, Superseded: share.Superseded, Failed: share.Failed, Blocked: blockedWords[share.Blocked]}
}

// blockedWords maps the delivery's reasons to those of the API.
var blockedWords = map[string]string{outbox.BlockedTargetMissing: api.BlockedTargetMissing, outbox.BlockedSourceMissing: api.BlockedSourceMissing,
	outbox.BlockedMappingBroken: api.BlockedMappingBroken, outbox.BlockedTargetDown: api.BlockedTargetDown, outbox.BlockedSourceDown: api.BlockedSourceDown,
	outbox.BlockedTableChanged: api.BlockedTableChanged, outbox.BlockedSourceLocked: api.BlockedSourceLocked}

// Sent implements httpapi.Outbox.
func (v outboxView) Sent(row fsm.RowRef) bool { return v.task.Claimed(row) }

// Timeline implements httpapi.Outbox.
func (v outboxView) Timeline(row fsm.RowRef) api.KeyTimeline {
	since, entries := v.task.Timeline(row)
	out := api.KeyTimeline{SinceMs: uint64(since.Milliseconds()), Entries: make([]api.KeyEntry, 0, len(entries))}
	for _, e := range entries {
		out.Entries = append(out.Entries, api.KeyEntry{AgeMs: uint64(e.Age.Milliseconds()), What: e.What, Token: e.Token, Detail: e.Detail})
	}
	return out
}
