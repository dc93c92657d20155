package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// The judge of a site asks the barrier again and again. Behind each true barrier, no key that the application uses may be stale. A false
// barrier must become true: by itself after a harmless event, and otherwise with the steps of an operator.

const (
	siteBarrierWait = 3 * time.Second
	siteJudgedEvery = 500 * time.Millisecond

	// personAwaitedMax is how long a barrier may seem to wait for a person after a harmless event. The leader checks a table twice in
	// a minute. The limit is below the minute after which a recheck could hide the fault.
	personAwaitedMax = 45 * time.Second

	// recheckWithin covers the minute after which the leader checks a finding again, and the other sites' turns, of 6 seconds each. A
	// correct leader may begin no recheck at all, so there is no condition to wait for.
	recheckWithin = 110 * time.Second
)

// passingReasons are the reasons of a false barrier that end by themselves, and say nothing about the cache's keys.
var passingReasons = []string{api.CacheCatchingUp, api.CacheTargetSilent, api.CacheSourceSilent, api.CacheChangesUnread,
	api.CacheEventsPending, api.CacheTableUnchecked}

// verdict is the response of a barrier.
type verdict struct {
	behind error  // nil if the barrier is true
	reason string // empty if it is true, or the cluster has not responded in time
}

func (v verdict) isCurrent() bool { return v.behind == nil }

// hasDoubt reports whether the leader knows that keys may be stale.
func (v verdict) hasDoubt() bool { return v.reason != "" && !slices.Contains(passingReasons, v.reason) }

func (v verdict) awaitsPerson() bool {
	return v.hasDoubt() && v.reason != api.CacheNeedsRepair && v.reason != api.CacheRepairPostponed
}

// stopwatch returns a function that returns the time since now, without the time by which the machine was late.
func (s *site) stopwatch() (elapsed func() time.Duration) {
	began, late := time.Now(), s.late()
	return func() time.Duration { return time.Since(began) - (s.late() - late) }
}

// fail ends the site's story.
func (s *site) fail(outcome, format string, arguments ...any) {
	s.t.Helper()
	count(outcome)
	s.t.Fatalf("%s: %s\n  status: %+v\n  events: %q", outcome, fmt.Sprintf(format, arguments...), s.status(), s.events)
}

func (s *site) askBarrier() verdict {
	ctx, cancel := context.WithTimeout(s.t.Context(), siteBarrierWait)
	defer cancel()

	v := verdict{behind: s.client.Barrier(ctx, s.table)}
	if behind, hasReason := errors.AsType[*client.CacheBehindError](v.behind); hasReason {
		v.reason = behind.Reason
	}
	return v
}

// judgeBarrier asks the barrier, and judges the keys if it is true.
func (s *site) judgeBarrier() verdict {
	v := s.askBarrier()
	if !v.isCurrent() {
		return v
	}

	add(&randomTotal.TrueBarriers, 1)
	if stale := s.staleKeys(); len(stale) > 0 {
		s.fail(silentlyWrong, "behind a true barrier, %d of %d keys are stale: %s", len(stale), len(s.used), stale[0])
	}
	return v
}

// staleKeys describes each key whose value differs from what the application would load. A write-through cache may lack no key.
func (s *site) staleKeys() (stale []string) {
	correct := s.load()
	for key := range correct {
		s.used[key] = true
	}

	keys := slices.Sorted(maps.Keys(s.used))
	held, err := services.GoRedis(s.redis).MGet(s.t.Context(), keys...).Result()
	if err != nil {
		s.t.Fatal(err)
	}

	for i, key := range keys {
		value, exists := held[i].(string)
		mayBeAbsent := !exists && !s.cached.written
		if value != correct[key] && !mayBeAbsent {
			stale = append(stale, fmt.Sprintf("%.80q is %.120q, and should be %.120q", key, value, correct[key]))
		}
	}
	return stale
}

// judgeUntil judges the barrier until its verdict is the awaited one.
func (s *site) judgeUntil(what string, isAwaited func(verdict) bool) {
	for elapsed := s.stopwatch(); ; <-time.After(siteJudgedEvery) {
		v := s.judgeBarrier()
		if isAwaited(v) {
			return
		}
		if elapsed() > caseMax {
			s.fail(stuck, "timed out waiting for %s; the barrier says: %v", what, v.behind)
		}
	}
}

// awaitCurrent requires that the barrier becomes true without a person.
func (s *site) awaitCurrent() {
	personAwaited := s.stopwatch()
	s.judgeUntil("a true barrier", func(v verdict) bool {
		if !v.awaitsPerson() {
			personAwaited = s.stopwatch()
		}
		if personAwaited() > personAwaitedMax {
			s.fail(stuck, "the barrier waits for a person, who should not be needed: %v", v.behind)
		}
		return v.isCurrent()
	})
}

// awaitCurrentWithOperator runs the commands that the status prints, until the barrier is true.
func (s *site) awaitCurrentWithOperator() {
	var last string
	var lastAt time.Time
	s.judgeUntil("the operator's commands to help", func(v verdict) bool {
		if !v.awaitsPerson() && v.reason != api.CacheRepairPostponed {
			return v.isCurrent()
		}

		// A file with the same template confirms nothing, so a person answers that question whenever the status asks it.
		status := s.status()
		command := status.Next
		if confirm := s.named("quiesce cache add @ --confirm-key-form"); s.usesNewForm && strings.Contains(status.Why, confirm) {
			command = confirm
		}

		isTooSoon := command == last && time.Since(lastAt) < lostData // the leader has yet to see its effect
		if command == "" || isTooSoon {
			return false
		}

		if s.planted != nil && status.Reason == api.CacheAwaitsApproval {
			s.note("$ %s", s.answerQuestion(status))
		} else {
			s.note("$ %s", command)
			if out, code := s.shell(s.t, command); code != 0 && code != exitDifferent { // the next barrier shows whether it has helped
				s.t.Logf("$ %s\n%s", command, out)
			}
		}
		s.helped = true
		last, lastAt = command, time.Now()
		return false
	})
}

// awaitNotice follows an event that the capture method cannot see. G10 does not cover it until the leader has checked the table, so
// no barrier is judged meanwhile. After that check, it returns when the leader has a doubt, no key is stale, or a minute has passed.
func (s *site) awaitNotice() {
	happenedAt, elapsed := time.Now(), s.stopwatch()
	s.try("cache wait @ --within 5s") // it makes the leader check the table now, and may fail
	s.eventually("the leader to check the table", func() bool {
		sinceEvent := time.Since(happenedAt)
		return isYounger(s.status().CheckedAgeMs, sinceEvent)
	})

	for elapsed() < changedTable && !s.askBarrier().hasDoubt() && len(s.staleKeys()) > 0 {
		<-time.After(siteJudgedEvery)
	}
}

// isYounger reports whether an age of the status is known, and below a limit.
func isYounger(ageMillis *uint64, limit time.Duration) bool {
	return ageMillis != nil && time.Duration(*ageMillis)*time.Millisecond < limit
}

// judgePastRecheck judges the barrier while nobody acts, until the leader has had the time to check a finding again.
func (s *site) judgePastRecheck(sinceFinding func() time.Duration) {
	s.note("the time of a recheck passes")
	s.judgeUntil("the time of a recheck", func(verdict) bool { return sinceFinding() > recheckWithin })
	add(&randomTotal.PastRecheck, 1)
}

// awaitWatermark requires that the watermark passes the present time, and that no key is stale then.
func (s *site) awaitWatermark() {
	now, err := services.GoRedis(s.redis).Time(s.t.Context()).Result()
	if err != nil {
		s.t.Fatal(err)
	}

	for elapsed := s.stopwatch(); s.watermarkMillis() < now.UnixMilli(); <-time.After(siteJudgedEvery) {
		if elapsed() > personAwaitedMax {
			s.fail(stuck, "the watermark stands still at %d, and should pass %d", s.watermarkMillis(), now.UnixMilli())
		}
	}

	if stale := s.staleKeys(); len(stale) > 0 {
		s.fail(silentlyWrong, "behind the watermark, %d of %d keys are stale: %s", len(stale), len(s.used), stale[0])
	}
}

// watermarkMillis returns the cache's watermark as a reader finds it in Redis, or 0.
func (s *site) watermarkMillis() int64 {
	fields, err := services.GoRedis(s.redis).HGetAll(s.t.Context(), api.WatermarksKey).Result()
	if err != nil {
		s.t.Fatal(err)
	}

	var published api.Watermarks
	for field, text := range fields {
		if !strings.HasSuffix(field, "/cache") { // the name of the only target
			continue
		}
		if err := json.Unmarshal([]byte(text), &published); err != nil {
			s.t.Fatalf("cannot read the watermarks %q: %v", text, err)
		}
	}
	return published.Caches[s.table].AsOfMs
}
