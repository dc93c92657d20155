package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/bench/fleet"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/bench/wire"
	"github.com/quiescehq/quiesce/client/api"
)

const (
	fleetService   = "fleet"
	rolloutLong    = 5 * time.Minute
	rolloutPoll    = 20 * time.Millisecond
	rolloutAttempt = 10 * time.Second
	rolloutPause   = 10 * time.Millisecond
)

var (
	errRollout  = errors.New("the rollout did not succeed")
	errUnpaired = errors.New("grants came that nothing had freed a place for")
)

// grants restarts a whole service by a rollout, with the instances' keepalives parked at all nodes.
func (b *bench) grants(ctx context.Context, q *system.Quiesce) (err error) {
	f, err := b.openFleet(ctx, q)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	f.Switch(fleet.Parked)
	if err := load.Wait(ctx, b.ttl/fleet.KeepalivesPerTTL+steadyFor); err != nil {
		return err
	}
	_, before, err := progress(ctx, q)
	if err != nil {
		return err
	}
	stop := q.Profiles(b.Profiles, partGrants)
	revision, started, took, err := b.runRollout(ctx, q, f)
	stop()
	if err != nil {
		return err
	}
	_, after, err := progress(ctx, q)
	if err != nil {
		return err
	}
	freed, heard := f.Grants()
	latencies, first, unpaired := fleet.Latencies(freed, heard, revision, started)
	if unpaired > 0 {
		return fmt.Errorf("%w: %d of %d", errUnpaired, unpaired, len(heard))
	}
	b.grantFigures(load.NewSample(latencies, 0), load.NewSample(first, 0), took, after.AppliedIndex-before.AppliedIndex)
	return nil
}

func (b *bench) grantFigures(s, first load.Sample, took time.Duration, entries uint64) {
	n := b.options.planned
	name := fmt.Sprintf("_%d", n)
	b.Figures["grant_p50_ms"+name], b.Figures["grant_p99_ms"+name], b.Figures["grant_max_ms"+name] = load.Ms(s.P50), load.Ms(s.P99), load.Ms(s.Max)
	b.Figures["grant_first_max_ms"+name] = load.Ms(first.Max)
	b.Figures["rollout_seconds"+name], b.Figures["rollout_log_entries"+name] = took.Seconds(), float64(entries)
	b.Figures["rollout_log_entries_per_restart"] = float64(entries) / float64(n)
	b.row(fmt.Sprintf("grant heard after the place was freed, rollout of %d, %d at a time", n, b.budget), s)
	b.row("first grants heard after the rollout was started", first)
	b.Text("the whole rollout, each drain with %s of work\t%.2f s, %d log entries, %.1f for each restart", b.work, took.Seconds(), entries, float64(entries)/float64(n))
}

// openFleet registers instances with their own client of the wire, and notes how fast that goes.
func (b *bench) openFleet(ctx context.Context, q *system.Quiesce) (*fleet.Fleet, error) {
	instances := b.options.planned
	b.Say("  registering %d instances", instances)
	if err := fleet.Declare(ctx, q.Nodes[0].HTTPAddr, partGrants+"-"+fleetService, fleetService, b.budget); err != nil {
		return nil, err
	}
	stop := q.Profiles(b.Profiles, partGrants+"-register")
	began := time.Now()
	f, err := fleet.Open(ctx, fleet.Config{Addrs: q.Addrs(), Run: partGrants, Services: []string{fleetService}, Instances: instances, TTL: b.ttl, Work: b.work})
	stop()
	if err != nil {
		return nil, err
	}
	rate := float64(instances) / time.Since(began).Seconds()
	b.Figures["register_per_s_"+partGrants] = rate
	b.Say("  %.0f registered and ready a second", rate)
	return f, nil
}

// runRollout restarts the fleet, and returns when the rollout has succeeded.
func (b *bench) runRollout(ctx context.Context, q *system.Quiesce, f *fleet.Fleet) (revision uint64, started time.Time, took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, rolloutLong)
	defer cancel()
	p := &wire.Patient{Addr: q.Nodes[0].HTTPAddr, Name: "rollout", Pause: rolloutPause, Limit: rolloutAttempt}
	defer p.Close()
	body, err := json.Marshal(api.NewRollout{RolloutRules: api.RolloutRules{Intent: api.RolloutRestart, Services: []string{fleetService}}, Start: true})
	if err != nil {
		return 0, started, 0, err
	}
	started = time.Now()
	if _, err := p.Post(ctx, "/v1/rollouts", body); err != nil {
		return 0, started, 0, err
	}
	text, _ := p.Field("quiesce-index")
	if revision, err = strconv.ParseUint(text, 10, 64); err != nil {
		return 0, started, 0, err
	}
	if err := f.AwaitRestarts(ctx, b.options.planned); err != nil {
		return 0, started, 0, err
	}
	err = awaitRollout(ctx, p)
	return revision, started, time.Since(started), err
}

// awaitRollout asks only when all is done: the answers take a while to write.
func awaitRollout(ctx context.Context, p *wire.Patient) error {
	for {
		answer, err := p.Get(ctx, "/v1/rollouts")
		if err != nil {
			return err
		}
		var page api.Rollouts
		if err := json.Unmarshal(answer, &page); err != nil {
			return err
		}
		if len(page.Rollouts) != 1 {
			return fmt.Errorf("%w: there are %d", errRollout, len(page.Rollouts))
		}
		switch rollout := page.Rollouts[0]; rollout.State {
		case api.RolloutSucceeded:
			return nil
		case api.RolloutRunning:
			if err := load.Wait(ctx, rolloutPoll); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: %s: %s", errRollout, rollout.State, rollout.Why)
		}
	}
}
