package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/bench/fleet"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	services       = 20
	maxUnavailable = 25
)

var errSameLeader = errors.New("the leader has not changed")

// fleet keeps instances alive as the SDK does, before, through and after one transfer of the leadership.
func (b *bench) fleet(t harness.T) (err error) {
	ctx, q := t.Context(), system.StartQuiesce(t, harness.Options{Binary: b.node})
	first, err := q.Metric(ctx, q.Leader(), termMetric)
	if err != nil {
		return err
	}
	f, err := b.openFleet(ctx, q, b.instances, services)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	former := q.Leader()
	before, cores, err := b.keepFleet(ctx, q)
	if err != nil {
		return err
	}
	b.Say("  transferring the leadership")
	answer, err := q.Send(ctx, q.Nodes[former], harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"})
	if err := errors.Join(err, answer.Into(nil)); err != nil {
		return err
	}
	after, err := watchMemory(ctx, q, b.keep)
	if err != nil {
		return err
	}
	last, err := q.Metric(ctx, q.Leader(), termMetric)
	if err != nil {
		return err
	}
	if last == first {
		return errSameLeader
	}
	elections, peak := last-first-1, slices.Max(slices.Concat(before.peaks(), after.peaks()))
	// The names say 10k whatever -instances says: fleet_instances has the number.
	b.Figures["fleet_instances"], b.Figures["elections_10k_instances"], b.Figures["lost_10k_instances"] = float64(b.instances), elections, float64(f.Lost())
	b.Figures["rss_10k_instances_mb"], b.Figures["rss_10k_instances_mb_before"], b.Figures["cores_10k_instances"] = peak, before.peaks()[former], cores
	b.Text("%d parked instances, through a change of leader\t%.0f unplanned elections, %d lost", b.instances, elections, f.Lost())
	b.Text("highest resident MB of each node\t%.0f before the change, %.0f after it", before.peaks(), after.peaks())
	b.Text("cores of the leader before the change\t%.2f", cores)
	return nil
}

const termMetric = "quiesce_raft_term"

// keepFleet returns the nodes' memory and the leader's cores while nothing happens but keepalives.
func (b *bench) keepFleet(ctx context.Context, q *system.Quiesce) (m memory, cores float64, err error) {
	defer q.Profiles(b.Profiles, partFleet)()
	cores, err = coresDuring([]int{q.PID(q.Leader())}, func() (err error) {
		m, err = watchMemory(ctx, q, b.keep)
		return err
	})
	return m, cores, err
}

// openFleet registers instances whose keepalives wait at the nodes.
func (b *bench) openFleet(ctx context.Context, q *system.Quiesce, instances, services int) (*fleet.Fleet, error) {
	b.Say("  registering %d instances", instances)
	var names []string
	for i := range services {
		names = append(names, serviceName(i))
		if err := fleet.Declare(ctx, q.Nodes[0].HTTPAddr, names[i], names[i], maxUnavailable); err != nil {
			return nil, err
		}
	}
	return fleet.Open(ctx, fleet.Config{Addrs: q.Addrs(), Run: "scale", Services: names, Instances: instances, TTL: b.ttl, Mode: fleet.Parked, CountLost: true})
}

func serviceName(i int) string { return fmt.Sprintf("fleet-%d", i) }

// coresDuring returns the cores that processes use while do runs.
func coresDuring(pids []int, do func() error) (float64, error) {
	before, errBefore := system.CPU(pids...)
	began := time.Now()
	err := do()
	after, errAfter := system.CPU(pids...)
	return (after - before).Seconds() / time.Since(began).Seconds(), errors.Join(err, errBefore, errAfter)
}
