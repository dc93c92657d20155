package main

import (
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// idle measures three nodes that have no client, no MySQL and no Redis.
func (b *bench) idle(t harness.T) error {
	ctx, q := t.Context(), system.StartQuiesce(t, harness.Options{Binary: b.node})
	if err := load.Wait(ctx, b.idleFor/3); err != nil { // a node that has just started looks for the others more often
		return err
	}
	defer q.Profiles(b.Profiles, partIdle)()
	cores, err := coresDuring(q.PIDs(), func() error { return load.Wait(ctx, b.idleFor) })
	if err != nil {
		return err
	}
	b.Figures["idle_cores"] = cores
	b.Text("three idle nodes together\t%.1f %% of a core", 100*cores)
	return nil
}
