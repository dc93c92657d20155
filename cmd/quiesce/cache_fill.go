package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// cacheFillMax limits the wait for the events of a fill, while they do not become fewer. They are delivered even after
	// it.
	cacheFillMax = 5 * time.Minute
	checkWaitMax = time.Minute

	progressAfter = 2 * time.Second // shorter work shows none

	// The leader looks at Redis' memory each second, and a key is written some seconds after its row was read. So a fill
	// takes at least this many seconds to use up what is free.
	fillSecondsMin = 30
	fillRateMin    = 200
)

// fill writes the present rows of the table into the cache, and waits until it is current.
func (a *addition) fill(ctx context.Context) error {
	// Changes must be followed before the first row is read.
	if _, err := a.settle(ctx, func(cache api.Cache) bool { return cache.State == api.CacheBehind }); err != nil {
		return err
	}
	if a.spec.Mode == mapping.Invalidate {
		a.step("rows", "are not written: in mode invalidate, readers fill the cache")
		return nil
	}
	last, err := a.reconcile(ctx)
	if err != nil {
		return err
	}
	if last.State != api.ReconciliationDone {
		return reconciliationVerdict(last, theCache)
	}
	end, err := a.settle(ctx, func(cache api.Cache) bool {
		return cache.State != api.CacheDifferent && cache.State != api.CacheUnknown
	})
	if err != nil {
		return err
	}
	if !end.Current {
		return advise(errors.New(end.Cache.Why), "%s", end.Cache.Next)
	}
	var after api.MappingCheck
	if err := a.post(ctx, mappingPath(a.name)+"/check", nil, &after); err != nil {
		return err
	}
	counts := last.Counts
	if after.Setup != nil && after.Setup.Evicted > a.check.Setup.Evicted {
		return advise(fmt.Errorf("%s rows were written, but Redis evicted %s keys meanwhile", thousands(counts.Repaired), thousands(after.Setup.Evicted-a.check.Setup.Evicted)),
			"give it more memory and run the command again, or undo it: quiesce cache rm %s --keys", a.name)
	}
	a.step("rows", "%s of %s are in the cache, %s of them written now", thousands(counts.Equal+counts.Differences+counts.InFlight), thousands(counts.Rows), thousands(counts.Repaired))
	a.showSample()
	writeNotComparable(a.out, last.NotComparable)
	return nil
}

// settle waits until the cache is current as of now, for as long as its state passes by itself. It says what it waits
// for.
func (a *addition) settle(ctx context.Context, passes func(api.Cache) bool) (answer api.CacheWaited, err error) {
	began, moved, said := time.Now(), time.Now(), ""
	for {
		ask := api.WaitCache{WaitMs: millis(min(time.Second, a.timeout/2)), BeforeMs: uint64(min(time.Since(began), 24*time.Hour).Milliseconds())}
		if err := a.post(ctx, "/v1/caches/"+url.PathEscape(a.name)+"/wait", ask, &answer); err != nil {
			return answer, err
		}
		cache := answer.Cache
		// A slow server may not have been checked since, and an earlier check may have seen half of the triggers.
		outdated := cache.CheckedAgeMs == nil || *cache.CheckedAgeMs > ask.BeforeMs
		unchecked := cache.Reason == api.CacheTableUnchecked || outdated && time.Since(began) < checkWaitMax
		switch {
		case answer.Current, !unchecked && cache.State != api.CacheInStep && !passes(cache):
			return answer, nil
		case cache.Why != said && cache.Why != "" && time.Since(began) > progressAfter:
			said, moved = cache.Why, time.Now()
			a.say(cache.Why)
		}
		if time.Since(moved) > cacheFillMax || !waitFor(ctx, nil) {
			return answer, advise(&exitError{exitNotInTime, fmt.Errorf("%s is not current yet: %s", a.name, cache.Why)}, "quiesce cache status %s shows when it is", a.name)
		}
	}
}

// reconcile runs the reconciliation that fills the cache. One that runs already is waited for, unless it may take
// hours.
func (a *addition) reconcile(ctx context.Context) (api.Reconciliation, error) {
	ask := api.StartReconciliation{Mapping: a.name, ReconciliationOptions: api.ReconciliationOptions{Mode: api.ReconciliationRewrite, FillMissing: a.spec.Mode == mapping.WriteThrough}}
	if a.old != nil || a.spec.OwnsPrefix { // the keys are its own
		ask.Cap = new(uint64(noLimit))
	}
	if setup := a.check.Setup; setup.FreeBytes != nil && setup.Bytes > 0 {
		ask.Rate = max(fillRateMin, *setup.FreeBytes/fillSecondsMin/max(1, setup.Bytes/setup.Rows))
	}
	for said := false; ; {
		var started api.ReconciliationStarted
		err := a.post(ctx, "/v1/reconciliations", ask, &started)
		if err == nil {
			return a.followReconciliation(ctx, started.ID)
		}
		if !refusedWith(err, api.CodeReconciliationRunning) {
			return api.Reconciliation{}, err
		}
		var others api.Reconciliations
		if err := a.call(ctx, http.MethodGet, "/v1/reconciliations?state=running&state=paused&state=awaiting_approval&mapping="+a.name, nil, &others); err != nil {
			return api.Reconciliation{}, err
		}
		for _, other := range others.Reconciliations {
			if err := a.outlast(ctx, other); err != nil {
				return other, err
			}
		}
		if len(others.Reconciliations) == 0 && !said {
			said = true
			a.say("waiting for other reconciliations to end; quiesce reconciliation ls lists them")
		}
		if !waitFor(ctx, nil) {
			return api.Reconciliation{}, ctx.Err()
		}
	}
}

// outlast returns when another reconciliation of the cache is over.
func (a *addition) outlast(ctx context.Context, other api.Reconciliation) error {
	switch {
	case other.State == api.ReconciliationPaused:
		return advise(fmt.Errorf("reconciliation %d of this cache is paused", other.ID), "quiesce reconciliation cancel %d ends it; then run the command again", other.ID)
	case other.State == api.ReconciliationAwaitingApproval:
		return reconciliationVerdict(other, theCache)
	case other.Slot != "":
		if err := a.post(ctx, fmt.Sprintf("/v1/reconciliations/%d/cancel", other.ID), nil, nil); !refusedWith(err, api.CodeReconciliationEnded) {
			return err
		}
		return nil
	}
	_, err := a.followReconciliation(ctx, other.ID)
	return err
}

func (a *addition) followReconciliation(ctx context.Context, id uint64) (last api.Reconciliation, err error) {
	began, view := time.Now(), newReconciliationView(a.cli)
	err = follow(ctx, a.cli, fmt.Sprintf("/v1/reconciliations/%d", id), view.say, func(p api.Reconciliation) (bool, error) {
		if last = p; time.Since(began) < progressAfter {
			return !underWay(p), nil
		}
		return !underWay(p), view.show(p)
	})
	return last, err
}
