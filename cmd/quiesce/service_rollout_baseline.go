package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// A rollout of several services may have failed at a later one. A check of the whole system then fails until the rollback has reached
// that service, and would end the rollback at the first. So the check runs once before anything restarts. If it fails for both
// services already, it says nothing about the first one's canary, and is postponed. That canary keeps its size and its observation.

// postponedChecks maps a service to the later one during whose observation it is checked.
type postponedChecks map[string]string

// during returns the services to check while the canary of one is observed.
func (later postponedChecks) during(service string) (services []string) {
	if later[service] != "" {
		return nil
	}

	for _, earlier := range slices.Sorted(maps.Keys(later)) {
		if later[earlier] == service {
			services = append(services, earlier)
		}
	}
	return append(services, service)
}

// suspectsAhead returns the checks that may have to be postponed.
func (d *rolloutDraft) suspectsAhead(ctx context.Context) (postponedChecks, error) {
	later := postponedChecks{}
	if d.watched.check == "" || len(d.ask.Services) == 1 || d.ask.DryRun {
		return later, nil
	}

	trial := d.ask
	trial.Start, trial.DryRun = false, true
	var outline api.RolloutStatus
	if err := d.cli.post(ctx, "/v1/rollouts", trial, &outline); err != nil {
		return nil, err
	}

	for _, step := range outline.Rollout.Estimate.Services {
		if step.SuspectsIn != "" {
			later[step.Service] = step.SuspectsIn
		}
	}
	return later, nil
}

// startAfterBaseline creates the rollout as a draft, because a check is given its id. It then starts and follows the rollout.
func (d *rolloutDraft) startAfterBaseline(ctx context.Context, later postponedChecks) error {
	d.ask.Start = false
	var made api.RolloutStatus
	if err := d.cli.post(ctx, "/v1/rollouts", d.ask, &made); err != nil {
		return err
	}

	id := fmt.Sprint(made.ID)
	fails := func(service string) bool {
		_, err := d.watched.runCheck(ctx, d.cli, id, service)
		return err != nil
	}
	d.watched.postponed = postponedChecks{}
	for _, service := range slices.Sorted(maps.Keys(later)) {
		if fails(service) && fails(later[service]) {
			d.watched.postponed[service] = later[service]
			d.cli.say(fmt.Sprintf("the check fails already, and %s still has instances of an unsuccessful rollout, so all of %s is restarted before it is checked",
				later[service], service))
		}
	}

	if err := d.cli.post(ctx, "/v1/rollouts/"+id+"/start", api.RolloutWish{}, nil); err != nil {
		return err
	}
	return d.watched.follow(ctx, d.cli, made.ID)
}

// finishPostponed runs the postponed checks after the rollout has succeeded. The later service may have had no canary after all.
func (f *rolloutWatched) finishPostponed(ctx context.Context, c *cli, id string, view *rolloutView) error {
	for _, service := range slices.Sorted(maps.Keys(f.postponed)) {
		if output, err := f.runCheck(ctx, c, id, service); err != nil {
			view.say(fmt.Sprintf("the check failed: %s", err), output)
			return &exitError{exitFailed, fmt.Errorf("rollout %s has restarted everything, but the check of %s still fails", id, service)}
		}
	}
	return nil
}
