package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	// cacheFillMax limits the wait for the events of a fill, while they do not become fewer. They are delivered even after
	// it.
	cacheFillMax = 5 * time.Minute
	checkWaitMax = time.Minute

	progressAfter = 2 * time.Second // shorter work shows none
)

// awaitFill waits until the leader has filled the cache, and prints the result.
func (a *addition) awaitFill(ctx context.Context) error {
	if a.plan.InvalidatesExisting { // the file says that some keys are stale
		end, err := a.awaitCurrent(ctx, a.needsPerson)
		if err == nil && !end.Current {
			return advise(errors.New(end.Cache.Why), "%s", end.Cache.Next)
		}
		return err
	}

	if a.spec.Mode == mapping.Invalidate { // the gradual removal of its keys may take long
		_, err := a.awaitCurrent(ctx, func(cache api.Cache) bool { return cache.State != api.CacheInStep && cache.State != api.CacheBehind })
		if err == nil && !a.asked.adopt {
			a.step("rows", "are not written: in mode invalidate, readers fill the cache")
		}
		return err
	}

	end, err := a.awaitCurrent(ctx, a.needsPerson)
	if err != nil {
		return err
	}

	fills, err := a.reconciliationsAfter(ctx, a.earlier)
	onlyOrphansLeft := len(fills) > 0 && fills[0].ApprovalFor == api.ApproveOrphans // all rows are in the cache
	switch {
	case err != nil:
		return err
	case onlyOrphansLeft:
	case len(fills) > 0 && fills[0].State != api.ReconciliationDone && !underWay(fills[0]):
		return reconciliationVerdict(fills[0], theCache)
	}

	var last api.Reconciliation
	for _, fill := range slices.Backward(fills) {
		if fill.State == api.ReconciliationDone || fill.Phase == api.ReconciliationPhaseKeys {
			last = fill
		}
	}

	if err := a.rowsLeftOut(last); err != nil {
		return err
	}
	if err := a.rowsWithoutRoom(ctx, last, end.Cache); err != nil {
		return err
	}
	wantsDirect := a.asked.way == api.WayDirect || a.spec.Way == mapping.WayDirect
	isDirectAsAsked := wantsDirect && end.Cache.Reason == api.CacheDirectEvents // such a cache is never current
	if !end.Current && !isDirectAsAsked && !onlyOrphansLeft && !spottedOrphan(end.Cache) && !keepsOrphans(end.Cache) {
		a.explainDead(ctx, &end.Cache)
		return advise(errors.New(end.Cache.Why), "%s", end.Cache.Next)
	}

	written, err := a.rowsWritten(ctx)
	if err != nil {
		return err
	}
	a.written = &written
	if a.entry == nil { // the caches of a file share one check
		after, err := a.setupOfTarget(ctx)
		if err := cmp.Or(err, a.checkEvictions(after)); err != nil {
			return err
		}
	}

	counts := last.Counts
	fresh := a.writtenNow(ctx, written, counts.Rows)
	a.step("rows", "%s of %s are in the cache%s", thousands(counts.Equal+counts.Differences+counts.InFlight), thousands(counts.Rows), fresh)
	if last.FillMissing && counts.NotCached > 0 {
		a.step("rows", "there is no key for %s in which every cached column is NULL", text.Count(counts.NotCached, "row"))
	}
	if a.entry == nil { // the plan of a file has shown it
		a.showSample()
	}
	writeNotComparable(a.out, last.NotComparable)
	if end.Cache.Warning != "" {
		a.step("warning", "%s", end.Cache.Warning)
	}
	if end.Cache.State == api.CacheDifferent || keepsOrphans(end.Cache) {
		a.step("warning", "%s: %s", end.Cache.Why, end.Cache.Next)
	}
	return nil
}

// nearlyFullBytes is the free memory below which Redis may have been full a moment ago, because the buffers of its clients come and go.
const nearlyFullBytes = 4 << 20

// rowsWithoutRoom returns an error if a fill has left rows out because Redis is full. The fill counts such rows together with the
// rows that have no value to write, so the state of Redis decides if the cache can have both.
func (a *addition) rowsWithoutRoom(ctx context.Context, fill api.Reconciliation, cache api.Cache) error {
	if !fill.FillMissing || fill.Counts.NotCached == 0 {
		return nil
	}

	if mayLackValue(a.spec) && !cache.TargetFull {
		target, err := a.setupOfTarget(ctx)
		if err != nil {
			return err
		}
		if isFull := target != nil && target.FreeBytes != nil && *target.FreeBytes < nearlyFullBytes; !isFull {
			return nil
		}
	}

	full := fmt.Errorf("%s of %s could not be added, because Redis has used 90 %% of its maxmemory",
		thousands(fill.Counts.NotCached), text.Count(fill.Counts.Rows, "row"))
	return a.adviseMemory(&exitError{exitFailed, full})
}

// mayLackValue reports whether a row can have nothing to write. A hash and a single value leave NULL out, and a key is never NULL.
func mayLackValue(spec mapping.Spec) bool {
	omitsNull := spec.Encoding == mapping.Hash || spec.Encoding == mapping.String || spec.Encoding == mapping.Raw
	isKey := func(c mapping.ColumnSpec) bool {
		return slices.Contains(spec.PrimaryKey, c.Name) || slices.Contains(spec.KeyColumns, c.Name)
	}
	return omitsNull && !slices.ContainsFunc(spec.Columns, isKey)
}

// setupOfTarget checks the cache, for the memory of its target. It returns nil if the cache fails its check.
func (a *addition) setupOfTarget(ctx context.Context) (*api.MappingSetup, error) {
	var checked api.MappingCheck
	err := a.post(ctx, mappingPath(a.name)+"/check", nil, &checked)
	return checked.Setup, err
}

// checkEvictions returns an error if Redis has evicted keys between the plan and a check after the fill, which may be nil.
func (a *addition) checkEvictions(after *api.MappingSetup) error {
	if after == nil || after.Evicted <= a.plan.Setup.Evicted {
		return nil
	}
	evicted := after.Evicted - a.plan.Setup.Evicted
	return a.adviseMemory(fmt.Errorf("the fill wrote %s, but Redis evicted %s meanwhile", text.Count(*a.written, "row"), text.Count(evicted, "key")))
}

// adviseMemory says what to do about a fill that did not fit. It offers to remove only a new cache, on which no reader depends yet.
func (a *addition) adviseMemory(err error) error {
	const again = "give it more memory and run the command again"
	if a.old != nil {
		return advise(err, again)
	}
	return advise(err, again+", or undo it: quiesce cache rm %s --keys", a.name)
}

// blockingReasons keep a cache from becoming current until somebody acts. With any other reason, such as that Redis has no key
// yet, it becomes current by itself, although it may not be in step.
var blockingReasons = []string{api.CacheTableChanged, api.CacheWayBroken, api.CacheRepairPostponed, api.CacheAwaitsApproval,
	api.CacheRepairPaused, api.CacheDeadLetters, api.CacheChangesMissed, api.CacheDirectEvents, api.CacheComparisonFailed,
	api.CacheKeysClaimed, api.CacheOtherSpelling}

// needsPerson reports whether waiting for a cache to become current is of no use.
func (a *addition) needsPerson(cache api.Cache) bool {
	if cache.Reason == api.CacheKeysClaimed && a.asked.takeOver {
		return false // the other cache stops within seconds
	}
	switch {
	case cache.State == api.CacheRepairing:
		return false
	case cache.TargetFull, keepsOrphans(cache):
		return true
	case spottedOrphan(cache): // it holds nothing up if it may be another program's
		return a.spec.OwnsPrefix
	case cache.Reason == api.CacheRowsNotComparable: // a group without a key reads as empty, and holds up the barriers
		return a.spec.Group != nil && a.spec.Fills()
	case cache.Reason == api.CacheKeysDiffer:
		return cache.Example != nil
	}
	return slices.Contains(blockingReasons, cache.Reason)
}

// spottedOrphan reports whether spot checks have found only keys without a row. Whether they do so before the command ends is a
// matter of chance, so that must not change its result.
func spottedOrphan(cache api.Cache) bool {
	return cache.Reason == api.CacheKeysDiffer && cache.Example != nil && cache.Example.Class == api.ClassOrphan
}

// keepsOrphans reports whether a cache is not current because its last comparison has left keys that only a person can have removed.
func keepsOrphans(cache api.Cache) bool {
	compared := cache.Reason == api.CacheKeysDiffer && cache.State == api.CacheDifferent && (cache.Example == nil || spottedOrphan(cache))
	leftByComparison := compared && cache.CurrentAgeMs == nil
	return leftByComparison || cache.Reason == api.CacheOrphansUnseen
}

// rowsLeftOut returns an error if a cache should have every row, and its fill has met some that it cannot have.
func (a *addition) rowsLeftOut(fill api.Reconciliation) error {
	counts := fill.Counts
	if counts.NotComparable == 0 || !a.spec.Fills() {
		return nil
	}
	a.step("rows", "%s of %s are in the cache", thousands(counts.Equal+counts.Differences+counts.InFlight), thousands(counts.Rows))
	writeNotComparable(a.out, fill.NotComparable)
	return advise(fmt.Errorf("%s of %s cannot be cached, for the reasons above", thousands(counts.NotComparable), text.Count(counts.Rows, "row")),
		"the other rows are kept up to date; correct those rows or the settings of the cache, and run the command again")
}

// findLastOver notes which reconciliations have ended before this run changes anything, and the term of the leader.
func (a *addition) findLastOver(ctx context.Context) error {
	a.term = a.currentTerm(ctx)
	all, err := a.reconciliationsAfter(ctx, 0)
	if at := slices.IndexFunc(all, func(p api.Reconciliation) bool { return !underWay(p) }); at >= 0 {
		a.over = all[at].ID
	}
	return err
}

// writtenNow returns a remark on how many rows this run has written, or "" if the count may be too low. A leader that fails has
// written more rows than it has recorded, and the next leader finds them in the cache.
func (a *addition) writtenNow(ctx context.Context, written, rows uint64) string {
	if written == 0 || (written < rows && a.currentTerm(ctx) != a.term) {
		return ""
	}
	return ", " + thousands(min(written, rows)) + " of them written now"
}

// currentTerm returns 0 if the cluster does not answer.
func (a *addition) currentTerm(ctx context.Context) uint64 {
	var cluster api.Cluster
	_ = a.call(ctx, http.MethodGet, "/v1/cluster", nil, &cluster) // only a remark depends on the term
	return cluster.Term
}

// rowsWritten returns how many rows were written by the fill, and by reconciliations that the leader began by itself.
func (a *addition) rowsWritten(ctx context.Context) (written uint64, err error) {
	all, err := a.reconciliationsAfter(ctx, a.over)
	for _, p := range all {
		written += p.Counts.Repaired
	}
	return written, err
}

func (a *addition) fillRuns(ctx context.Context) bool {
	fills, _ := a.reconciliationsAfter(ctx, a.earlier) // without an answer, the wait ends
	return len(fills) > 0 && fills[0].State == api.ReconciliationRunning
}

func (a *addition) hasNoEvents(ctx context.Context) bool {
	var pending api.Events
	err := a.call(ctx, http.MethodGet, "/v1/outbox/events?limit=1&mapping="+a.name, nil, &pending)
	return err == nil && len(pending.Events) == 0
}

// reconciliationsAfter returns the cache's latest reconciliations that began after the given one, the newest first.
func (a *addition) reconciliationsAfter(ctx context.Context, id uint64) ([]api.Reconciliation, error) {
	var list api.Reconciliations
	err := a.call(ctx, http.MethodGet, "/v1/reconciliations?mapping="+a.name, nil, &list)
	slices.SortFunc(list.Reconciliations, func(x, y api.Reconciliation) int { return cmp.Compare(y.ID, x.ID) })
	return slices.DeleteFunc(list.Reconciliations, func(p api.Reconciliation) bool { return p.ID <= id }), err
}

// awaitCurrent waits until the cache is current as of its declaration, or until its status ends the wait. It says what it waits for.
// For most caches of a large file, the leader has shown that by itself while the others were declared.
func (a *addition) awaitCurrent(ctx context.Context, endsWait func(api.Cache) bool) (answer api.CacheWaited, err error) {
	began, moved, said := time.Now(), time.Now(), ""
	asOf := cmp.Or(a.declaredAt, began)
	for {
		ask := api.WaitCache{WaitMs: millis(min(time.Second, a.timeout/2)), BeforeMs: uint64(min(time.Since(asOf), 24*time.Hour).Milliseconds())}
		if err := a.post(ctx, cachePath(a.name)+"/wait", ask, &answer); err != nil {
			return answer, err
		}
		if a.hidesRows {
			answer.Cache = withoutKeyNames(answer.Cache)
		}
		cache := answer.Cache
		// A slow server may not have been checked since, and an earlier check may have seen half of the triggers.
		outdated := cache.CheckedAgeMs == nil || *cache.CheckedAgeMs > ask.BeforeMs
		unchecked := cache.Reason == api.CacheTableUnchecked || (outdated && time.Since(began) < checkWaitMax)
		lacksOutbox := cache.Way == api.WayOutbox && cache.Reason == api.CacheChangesUnread && cache.Incident != nil
		switch {
		case answer.Current, !unchecked && endsWait(cache):
			return answer, nil
		case !unchecked && (cache.Reason == api.CachePaused || lacksOutbox) && a.hasNoEvents(ctx): // the command's own work is done
			a.step("warning", "%s: %s", cache.Why, cache.Next)
			answer.Current = true
			return answer, nil
		case cache.Why != said && cache.Why != "" && time.Since(began) > progressAfter:
			said, moved = cache.Why, time.Now()
			a.step("waiting", "%s", cmp.Or(routineWait(cache), cache.Why))
		}
		if time.Since(moved) > cacheFillMax && a.fillRuns(ctx) { // a large table takes long for each percent
			moved = time.Now()
		}
		if time.Since(moved) > cacheFillMax || !waitFor(ctx, nil) {
			return answer, advise(&exitError{exitNotInTime, fmt.Errorf("%s is not current yet: %s", a.name, cmp.Or(cache.Why, "a spot check has not finished"))}, "quiesce cache status %s shows when it is", a.name)
		}
	}
}
