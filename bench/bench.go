package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/loads"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// etcdConnections are the numbers of connections with which etcd is measured.
var etcdConnections = [...]int{1, 8}

const (
	crowdMax   = 8 * time.Second
	sessionTTL = 10 * time.Second
	closeMax   = 30 * time.Second
)

// bench is one run.
type bench struct {
	options
	progress io.Writer
	results  results
	runs     int // part of the name of each wire client

	quiesce *system.Quiesce
	agent   *system.Agent
	etcd    *system.Etcd
	redis   *services.RedisServer
	nodes   int // 0 for a cluster of three
}

// start starts the systems that are needed. All run until the end: an idle cluster hardly affects the others, and with
// a new start for each case only empty stores would be measured.
func (b *bench) start(t harness.T) {
	binary := b.Node(t, b.Profiles != "")
	b.say("starting the systems")
	b.quiesce = system.StartQuiesce(t, harness.Options{Binary: binary, Nodes: b.nodes, Open: b.plain})
	if b.Has(partSocket) {
		b.agent = b.quiesce.StartAgent(b.Root)
	}
	if b.hasEtcd() {
		b.etcd = system.StartEtcd(t, !b.plain)
	}
	if b.Has(partRedis) { // it syncs its log after every command, as a lock requires
		b.redis = services.OwnRedis(t, "--appendonly", "yes", "--appendfsync", "always")
	}
}

// pids returns the processes of all systems.
func (b *bench) pids() []int {
	out := b.quiesce.PIDs()
	if b.agent != nil {
		out = append(out, b.agent.PID())
	}
	if b.etcd != nil {
		out = append(out, b.etcd.PIDs...)
	}
	if b.redis != nil {
		out = append(out, b.redis.PID())
	}
	return out
}

func (b *bench) say(format string, a ...any) { fmt.Fprintf(b.progress, format+"\n", a...) }

func (b *bench) all(ctx context.Context) error {
	for round := range b.rounds {
		last := round == b.rounds-1
		for _, workers := range b.workers {
			b.say("round %d of %d, %d workers", round+1, b.rounds, workers)
			if err := b.cycles(ctx, workers, last); err != nil {
				return err
			}
		}
		if b.Has(partHandOff) {
			b.say("round %d of %d, hand-off", round+1, b.rounds)
			if err := b.handOffs(ctx, last); err != nil {
				return err
			}
		}
	}
	if b.agent != nil { // the keepalives need every session that a cluster can have
		b.quiesce.StopAgent(b.agent)
		b.agent = nil
	}
	if b.Has(partWaiters) {
		if err := b.crowds(ctx); err != nil {
			return err
		}
	}
	if b.Has(partKeepalive) {
		return b.keepalives(ctx)
	}
	return nil
}

// cycles measures each kind of lock once, with etcd between ours.
func (b *bench) cycles(ctx context.Context, workers int, last bool) error {
	if b.Has(partSDK) {
		if err := b.sample(ctx, caseOf{partSDK, workers, b.quiesce.PIDs(), last}, b.openSDK(1), loads.Cycle); err != nil {
			return err
		}
	}
	if b.hasCycles() {
		if err := b.sample(ctx, caseOf{etcdWith(etcdConnections[0]), workers, b.etcd.PIDs, false}, b.openEtcd(etcdConnections[0], etcdConnections[0]), loads.Cycle); err != nil {
			return err
		}
	}
	if b.Has(partHTTP) {
		if err := b.sample(ctx, caseOf{partHTTP, workers, b.quiesce.PIDs(), last}, b.openWire(workers), loads.Cycle); err != nil {
			return err
		}
	}
	if more := etcdConnections[1]; workers > 1 && b.hasCycles() {
		if err := b.sample(ctx, caseOf{etcdWith(more), workers, b.etcd.PIDs, false}, b.openEtcd(more, more), loads.Cycle); err != nil {
			return err
		}
	}
	if b.agent != nil {
		open := func(context.Context) (loads.Locks, error) { return loads.Socket{Path: b.agent.Socket}, nil }
		servers := append(b.quiesce.PIDs(), b.agent.PID())
		if err := b.sample(ctx, caseOf{partSocket, workers, servers, last}, open, loads.Cycle); err != nil {
			return err
		}
	}
	if b.redis != nil {
		open := func(ctx context.Context) (loads.Locks, error) { return loads.NewRedis(ctx, b.redis.Addr, workers) }
		return b.sample(ctx, caseOf{partRedis, workers, []int{b.redis.PID()}, false}, open, loads.Cycle)
	}
	return nil
}

func (b *bench) handOffs(ctx context.Context, last bool) error {
	step := func(locks loads.Locks, _ int) load.Step { return loads.HandOff(locks) }
	if err := b.sample(ctx, caseOf{partHandOff, b.contend, b.quiesce.PIDs(), last}, b.openSDK(b.contend), step); err != nil {
		return err
	}
	for _, connections := range etcdConnections {
		c := caseOf{partHandOff + "-" + etcdWith(connections), b.contend, b.etcd.PIDs, false}
		if err := b.sample(ctx, c, b.openEtcd(connections, b.contend), step); err != nil {
			return err
		}
	}
	return nil
}

type opener func(context.Context) (loads.Locks, error)

func (b *bench) openSDK(sessions int) opener {
	return func(ctx context.Context) (loads.Locks, error) { return loads.NewSDK(ctx, b.quiesce.Addrs(), sessions) }
}

func (b *bench) openEtcd(connections, sessions int) opener {
	return func(ctx context.Context) (loads.Locks, error) {
		leader, err := b.etcd.Leader(ctx)
		if err != nil {
			return nil, err
		}
		return loads.NewEtcd(ctx, leader, connections, sessions)
	}
}

func (b *bench) openWire(workers int) opener {
	return func(ctx context.Context) (loads.Locks, error) {
		return loads.NewWire(ctx, b.leaderAddr(), b.runName(), workers)
	}
}

func (b *bench) leaderAddr() string { return b.quiesce.Nodes[b.quiesce.Leader()].HTTPAddr }

func (b *bench) runName() string {
	b.runs++
	return fmt.Sprintf("wire%d", b.runs)
}

// etcdWith returns the name of etcd's results with a number of connections.
func etcdWith(connections int) string { return fmt.Sprintf("etcd%d", connections) }

// caseOf is one case of one round.
type caseOf struct {
	name    string
	workers int
	servers []int // pids of the measured servers
	profile bool
}

// sample measures one case with fresh clients and keeps the result.
func (b *bench) sample(ctx context.Context, c caseOf, open opener, step func(loads.Locks, int) load.Step) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s with %d workers: %w", c.name, c.workers, err)
		}
	}()
	locks, err := open(ctx)
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeMax)
		defer cancel()
		err = errors.Join(err, locks.Close(closing))
	}()
	stop := func() {}
	if c.profile {
		stop = b.quiesce.Profiles(b.Profiles, fmt.Sprintf("%s-%d", c.name, c.workers))
	}
	m, err := startMeter(c.servers, b.pids())
	if err != nil {
		return err
	}
	s, err := load.Run(ctx, load.Loop{Workers: c.workers, Warm: b.warm, Measure: b.measure}, step(locks, c.workers))
	err = errors.Join(err, m.stop(&s))
	stop()
	if err != nil {
		return err
	}
	b.results.add(c.name, c.workers, s)
	b.say("  %-14s %9.0f /s  p50 %8.2f ms  p99 %8.2f ms  max %8.2f ms  others %.1f cores", c.name, s.Rate, load.Ms(s.P50), load.Ms(s.P99), load.Ms(s.Max), s.Others)
	return nil
}

// crowds measures many waiters for one lock, once for each system.
func (b *bench) crowds(ctx context.Context) error {
	b.say("%d waiters on one lock", b.waiters)
	leader := b.quiesce.Leader()
	parked := func(ctx context.Context, _ string) (int, error) {
		n, err := b.quiesce.Metric(ctx, leader, "quiesce_http_in_flight") // this includes waiting requests
		return int(n), err
	}
	if err := b.crowd(ctx, partWaiters, b.openSDK(b.waiters+1), func(loads.Locks) queued { return parked }); err != nil {
		return err
	}
	etcd := b.openEtcd(etcdConnections[0], b.waiters+1)
	// Etcd's count includes the holder.
	return b.crowd(ctx, partWaiters+"-etcd", etcd, func(l loads.Locks) queued {
		return func(ctx context.Context, name string) (int, error) {
			n, err := l.(*loads.Etcd).Queued(ctx, name)
			return n - 1, err
		}
	})
}

type queued = func(context.Context, string) (int, error)

func (b *bench) crowd(ctx context.Context, name string, open opener, count func(loads.Locks) queued) (err error) {
	locks, err := open(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeMax)
		defer cancel()
		err = errors.Join(err, locks.Close(closing))
	}()
	crowd := loads.Crowd{Waiters: b.waiters, AtMost: crowdMax, Queued: count(locks)}
	stop := func() {}
	if name == partWaiters {
		stop = b.quiesce.Profiles(b.Profiles, name)
	}
	s, err := crowd.Run(ctx, locks)
	stop()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	b.results.add(name, b.waiters, s)
	b.say("  %-14s %9.0f /s  p50 %8.2f ms  p99 %8.2f ms  (%d hand-offs)", name, s.Rate, load.Ms(s.P50), load.Ms(s.P99), s.Steps)
	return nil
}
