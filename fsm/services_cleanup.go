package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// CleanupState is where a cleanup stands.
type CleanupState string

const (
	CleanupWaiting   CleanupState = "waiting"
	CleanupRunning   CleanupState = "running"
	CleanupDone      CleanupState = "done"
	CleanupStopped   CleanupState = "stopped" // an instance of a service with an overlapping pattern was registered
	CleanupCancelled CleanupState = "cancelled"
	CleanupFailed    CleanupState = "failed"
)

func (st CleanupState) ended() bool { return st != CleanupWaiting && st != CleanupRunning }

// Cleanup removes cache keys by pattern. The state decides when it may run; package reaper removes the keys.
type Cleanup struct {
	ID        uint64       `cbor:"1,keyasint"`
	Target    string       `cbor:"2,keyasint"`
	Patterns  []string     `cbor:"3,keyasint"`
	Service   string       `cbor:"4,keyasint,omitempty"` // the service whose last instance left; empty if an operator began it
	DryRun    bool         `cbor:"5,keyasint,omitempty"`
	Reason    string       `cbor:"6,keyasint,omitempty"`
	State     CleanupState `cbor:"7,keyasint"`
	Why       string       `cbor:"8,keyasint,omitempty"`
	DueAt     uint64       `cbor:"9,keyasint"`            // cluster time
	Pattern   int          `cbor:"10,keyasint,omitempty"` // index of the pattern that is under way
	Cursor    uint64       `cbor:"11,keyasint,omitempty"` // of its SCAN
	Scanned   uint64       `cbor:"12,keyasint,omitempty"`
	Matched   uint64       `cbor:"13,keyasint,omitempty"`
	Removed   uint64       `cbor:"14,keyasint,omitempty"`
	Samples   []string     `cbor:"15,keyasint,omitempty"`
	CreatedAt uint64       `cbor:"16,keyasint"`
	Index     uint64       `cbor:"17,keyasint"`
	Mapping   string       `cbor:"18,keyasint,omitempty" json:",omitempty"` // only keys that a row of this mapping could have
	Templates []string     `cbor:"19,keyasint,omitempty" json:",omitempty"` // of those keys, in place of the mapping's present ones
	Spared    uint64       `cbor:"20,keyasint,omitempty" json:",omitempty"` // keys that match, and belong to a mapping

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// CleanupResult is the result of the cleanup commands.
type CleanupResult struct {
	ID       uint64       `cbor:"1,keyasint"`
	State    CleanupState `cbor:"2,keyasint"`
	Services []string     `cbor:"3,keyasint,omitempty" json:",omitempty"` // that use an overlapping pattern
}

// literal returns the part of a pattern before its first wildcard.
func literal(pattern string) string {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

func validPatterns(patterns []string) bool {
	return patternsFit(patterns) && !slices.ContainsFunc(patterns, func(p string) bool { return len(literal(p)) < PatternLiteralMin })
}

func patternsFit(patterns []string) bool {
	isTooLong := func(p string) bool { return len(p) > PatternBytesMax }
	return len(patterns) > 0 && len(patterns) <= CleanupPatternsMax && !slices.ContainsFunc(patterns, isTooLong)
}

// overlap reports whether two patterns could match the same key. It may return true for patterns that cannot, but never
// false for patterns that can.
func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool {
			return strings.HasPrefix(literal(x), literal(y)) || strings.HasPrefix(literal(y), literal(x))
		})
	})
}

// usersOf returns the services that declare an overlapping pattern on the target and have a live instance or an awaited
// replacement.
func (s *services) usersOf(target string, patterns []string) (users []string) {
	s.services.ascend("", func(name string, v Service) bool {
		if v.Cleanup != nil && v.Cleanup.Target == target && overlap(v.Cleanup.Patterns, patterns) &&
			(s.members.count(name) > 0 || s.held.count(name) > 0) {
			users = append(users, name)
		}
		return true
	})
	return users
}

// LostUser returns a lost instance that may still serve with the keys of a cleanup: it was not draining, and nothing
// has taken its name or its place.
func (s *services) LostUser(c Cleanup) (found Instance, ok bool) {
	var lost []Instance
	newest := map[[2]string]uint64{}
	s.Instances("", func(v Instance) bool {
		service, _ := s.services.get(v.Service)
		if service.Cleanup == nil || service.Cleanup.Target != c.Target || !overlap(service.Cleanup.Patterns, c.Patterns) {
			return true
		}
		name := [2]string{v.Service, v.Name}
		newest[name] = max(newest[name], v.Incarnation)
		if v.State == InstanceLost && v.Grant == 0 && v.Successor == "" {
			lost = append(lost, v)
		}
		return true
	})
	for _, v := range lost {
		if v.Incarnation == newest[[2]string{v.Service, v.Name}] {
			return v, true
		}
	}
	return Instance{}, false
}

// NewCleanup begins a cleanup at an operator's request.
type NewCleanup struct {
	Target   string   `cbor:"1,keyasint"`
	Patterns []string `cbor:"2,keyasint"`
	DelayMs  uint64   `cbor:"3,keyasint,omitempty"`
	DryRun   bool     `cbor:"4,keyasint,omitempty"`
	Reason   string   `cbor:"5,keyasint,omitempty"`
	WallMs   uint64   `cbor:"6,keyasint,omitempty"` // wall clock of the request, only to be shown
	Mapping  string   `cbor:"7,keyasint,omitempty"` // see Cleanup

	Templates []string `cbor:"8,keyasint,omitempty" json:",omitempty"` // see Cleanup

	// IsRecorded means that the keys are the [FormerKeys] of Mapping, whose values are examined. A pattern may then have any beginning.
	IsRecorded bool `cbor:"9,keyasint,omitempty" json:",omitempty"`
}

// AllowingAnyBeginning returns the cleanup of recorded former keys, with the flag if its patterns need it.
func (c NewCleanup) AllowingAnyBeginning() NewCleanup {
	c.IsRecorded = slices.ContainsFunc(c.Patterns, func(p string) bool { return len(literal(p)) < PatternLiteralMin })
	return c
}

func (NewCleanup) kind() Kind { return kindNewCleanup }

// CheckCleanup returns a refusal if a cleanup is invalid, or would remove the keys of a live service.
func (s *services) CheckCleanup(c NewCleanup) Result {
	hasValidPatterns := validPatterns(c.Patterns) || (c.IsRecorded && patternsFit(c.Patterns))
	if c.Target == "" || len(c.Target) > NameBytesMax || len(c.Mapping) > NameBytesMax || !hasValidPatterns || c.DelayMs > CleanupDelayMaxMs || len(c.Reason) > ReasonBytesMax {
		return refuse(CodeInvalid, "target, patterns, delay or reason out of bounds; a pattern begins with at least 2 literal bytes")
	}
	if len(c.Templates) > CleanupPatternsMax || slices.ContainsFunc(c.Templates, func(t string) bool { return len(t) > PKBytesMax }) {
		return refuse(CodeInvalid, "templates out of bounds")
	}
	if users := s.usersOf(c.Target, c.Patterns); len(users) > 0 && !c.DryRun && !c.IsRecorded {
		r := refuse(CodePatternInUse, "live services use such keys: "+strings.Join(users, ", "))
		r.Cleanup = &CleanupResult{Services: users}
		return r
	}
	return Result{}
}

func (c NewCleanup) apply(s *services) Result {
	if r := s.CheckCleanup(c); r.Refused() {
		return r
	}
	if !roomInHistory(s.kernel, s.cleanups, CleanupsMax, func(old Cleanup) bool { return old.State.ended() }) {
		return refuseShare(quotaCleanups)
	}
	v, ok := s.addCleanup(Cleanup{Target: c.Target, Patterns: c.Patterns, DryRun: c.DryRun, Reason: c.Reason, Mapping: c.Mapping,
		Templates: c.Templates, Creator: s.creator()}, c.DelayMs)
	if !ok {
		return refuse(CodeCleanupsFull, "the cluster runs its maximum of cleanups")
	}
	s.auditCleanup("cleanups.new", v, c.WallMs, c.Reason)
	return Result{Cleanup: &CleanupResult{ID: v.ID, State: v.State}}
}

// auditCleanup adds an audit entry for an operator's command about a cleanup.
func (s *services) auditCleanup(action string, v Cleanup, wallMs uint64, reason string) {
	s.audit(AuditEntry{WallMs: wallMs, Action: action, Subject: fmt.Sprint("cleanup ", v.ID), Reason: reason,
		Details: []string{v.Target + ": " + strings.Join(v.Patterns, " ")}})
}

// addCleanup stores a cleanup. It deletes the oldest ended one if there are too many.
func (s *services) addCleanup(v Cleanup, delayMs uint64) (Cleanup, bool) {
	if s.cleanups.len() >= CleanupsMax {
		oldest := uint64(0)
		s.cleanups.ascend(0, func(id uint64, old Cleanup) bool {
			if old.State.ended() {
				oldest = id
			}
			return oldest == 0
		})
		if oldest == 0 {
			return v, false
		}
		s.cleanups.delete(oldest)
	}
	v.ID, v.State, v.CreatedAt, v.DueAt = s.nextToken(), CleanupWaiting, s.counters.Now, s.counters.Now+delayMs
	if delayMs == 0 {
		v.State = CleanupRunning
	}
	s.putCleanup(v)
	return v, true
}

func (s *services) putCleanup(v Cleanup) {
	v.Index = s.nextRevision()
	s.cleanups.set(v.ID, v)
	s.indexCleanup(v)
}

func (s *services) indexCleanup(v Cleanup) {
	if v.State == CleanupWaiting {
		s.setTimer(timer{due: v.DueAt, what: timerCleanup, id: v.ID})
	}
}

func (s *services) cleanupDue(id, due uint64) {
	v, ok := s.cleanups.get(id)
	if !ok || v.State != CleanupWaiting || v.DueAt != due {
		return
	}
	v.State = CleanupRunning
	s.putCleanup(v)
}

// considerCleanups begins the cleanups that became possible when an instance of the service ended, or its replacement
// is no longer awaited: the service's own, and those that only this service blocked.
func (s *services) considerCleanups(service string) {
	ended, _ := s.services.get(service)
	if ended.Cleanup == nil || s.members.count(service) > 0 || s.held.count(service) > 0 {
		return
	}
	var gone []Service
	s.services.ascend("", func(name string, v Service) bool {
		if r, _ := s.records.get(name); v.Cleanup != nil && r.Lived && v.Cleanup.Target == ended.Cleanup.Target &&
			(name == service || overlap(v.Cleanup.Patterns, ended.Cleanup.Patterns)) {
			gone = append(gone, v)
		}
		return true
	})
	for _, v := range gone {
		if len(s.usersOf(v.Cleanup.Target, v.Cleanup.Patterns)) > 0 {
			continue
		}
		if _, ok := s.addCleanup(Cleanup{Target: v.Cleanup.Target, Patterns: v.Cleanup.Patterns, Service: v.Name, Reason: "the last instance has left"}, v.Cleanup.DelayMs); ok {
			s.record(v.Name, func(r *Record) { r.Lived = false })
		}
	}
}

// stopCleanups stops the cleanups that would remove keys of a service that is coming back.
func (s *services) stopCleanups(service string) {
	v, _ := s.services.get(service)
	if v.Cleanup == nil {
		return
	}
	var stop []Cleanup
	s.cleanups.ascend(0, func(_ uint64, x Cleanup) bool {
		if !x.State.ended() && !x.DryRun && x.Target == v.Cleanup.Target && overlap(x.Patterns, v.Cleanup.Patterns) {
			stop = append(stop, x)
		}
		return true
	})
	for _, x := range stop {
		x.State, x.Why = CleanupStopped, "an instance of "+service+" has registered"
		s.putCleanup(x)
		if x.Service != "" && s.services.has(x.Service) {
			s.recordLife(x.Service) // its keys still exist, for the next cleanup
		}
	}
}

// CheckpointCleanup logs progress before the next batch. It is refused if the cleanup is no longer running: then no
// more keys may be removed.
type CheckpointCleanup struct {
	ID      uint64   `cbor:"1,keyasint"`
	Pattern int      `cbor:"2,keyasint,omitempty"`
	Cursor  uint64   `cbor:"3,keyasint,omitempty"`
	Scanned uint64   `cbor:"4,keyasint,omitempty"` // totals
	Matched uint64   `cbor:"5,keyasint,omitempty"`
	Removed uint64   `cbor:"6,keyasint,omitempty"`
	Samples []string `cbor:"7,keyasint,omitempty"`
	Done    bool     `cbor:"8,keyasint,omitempty"`
	Failed  string   `cbor:"9,keyasint,omitempty"`
	Spared  uint64   `cbor:"10,keyasint,omitempty" json:",omitempty"`
	Emptied []string `cbor:"11,keyasint,omitempty" json:",omitempty"` // with Done: the FormerKeys of which none is left
}

func (CheckpointCleanup) kind() Kind { return kindCheckpointCleanup }

func (c CheckpointCleanup) apply(s *State) Result {
	v, ok := s.cleanups.get(c.ID)
	switch {
	case !ok:
		return refuse(CodeCleanupNotFound, "no such cleanup")
	case v.State != CleanupRunning:
		return refuse(CodeCleanupEnded, "the cleanup is "+string(v.State))
	case c.Pattern < 0 || c.Pattern > len(v.Patterns) || len(c.Samples) > CleanupSamplesMax ||
		slices.ContainsFunc(c.Samples, func(k string) bool { return len(k) > SampleBytesMax }):
		return refuse(CodeInvalid, "pattern or samples out of bounds")
	}
	v.Pattern, v.Cursor, v.Scanned, v.Matched, v.Removed, v.Samples = c.Pattern, c.Cursor, c.Scanned, c.Matched, c.Removed, c.Samples
	v.Spared = c.Spared
	switch {
	case c.Failed != "":
		v.State, v.Why = CleanupFailed, text.Clip(c.Failed, ErrorBytesMax)
	case c.Done:
		v.State = CleanupDone
	}
	s.putCleanup(v)

	if v.State == CleanupDone {
		s.forgetKeys(c.Emptied)
		s.beginPlannedCleanups()
	}
	return Result{Cleanup: &CleanupResult{ID: v.ID, State: v.State}}
}

// CancelCleanup ends a cleanup before it is done.
type CancelCleanup struct {
	ID     uint64 `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint,omitempty"`
	WallMs uint64 `cbor:"3,keyasint,omitempty"`
}

func (CancelCleanup) kind() Kind { return kindCancelCleanup }

func (c CancelCleanup) apply(s *services) Result {
	v, ok := s.cleanups.get(c.ID)
	switch {
	case !ok:
		return refuse(CodeCleanupNotFound, "no such cleanup")
	case v.State == CleanupCancelled:
		return Result{Cleanup: &CleanupResult{ID: v.ID, State: v.State}}
	case v.State.ended():
		return refuse(CodeCleanupEnded, "the cleanup is "+string(v.State))
	}
	s.auditCleanup("cleanups.cancel", v, c.WallMs, text.Clip(c.Reason, ReasonBytesMax))
	v.State, v.Why = CleanupCancelled, text.Clip(c.Reason, ReasonBytesMax)
	s.putCleanup(v)
	return Result{Cleanup: &CleanupResult{ID: v.ID, State: v.State}}
}

// Cleanup returns a cleanup by id.
func (s *services) Cleanup(id uint64) (Cleanup, bool) { return s.cleanups.get(id) }

// Cleanups visits the cleanups in the order of their creation, from the given id.
func (s *services) Cleanups(from uint64, visit func(Cleanup) bool) {
	s.cleanups.ascend(from, func(_ uint64, v Cleanup) bool { return visit(v) })
}

// NewestCleanups visits the cleanups from the newest to the oldest, starting before the given id; 0 starts at the
// newest.
func (s *services) NewestCleanups(before uint64, visit func(Cleanup) bool) {
	newest(s.cleanups, before, visit)
}
