package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// services is the domain of services: their instances and budgets, the rollouts that stop or restart them, and the
// cleanups of cache keys after their last instance.
type services struct {
	*kernel

	services  table[string, Service]
	instances table[string, Instance]
	records   table[string, Record] // by service
	rollouts  table[uint64, Rollout]
	cleanups  table[uint64, Cleanup]

	// Derived from the tables, rebuilt by reindex, no part of the digest.
	members   roster                 // the live instances
	ended     roster                 // the others
	drains    index                  // service / queued instance, first to be granted first
	held      index                  // service / ended instance whose replacement is awaited
	heldNames index                  // the same, grouped by service and name
	unreaped  index                  // "" / ended instance that the reaper must clean up after
	named     map[serviceName]string // live instance
	occupied  map[string]occupancy
	working   map[string]uint64 // service -> running or paused rollout

	onGrant func(Instance) // test hook, called at each drain grant; nil outside tests
}

func newServices(k *kernel) *services {
	return &services{
		kernel:    k,
		services:  newTable[string, Service](k, "services"),
		instances: newTable[string, Instance](k, "instances").large(),
		records:   newTable[string, Record](k, "records"),
		rollouts:  newTable[uint64, Rollout](k, "rollouts").large(),
		cleanups:  newTable[uint64, Cleanup](k, "cleanups").large(),

		members:   roster{},
		ended:     roster{},
		heldNames: newIndex(),
		drains:    newIndex(),
		held:      newIndex(),
		unreaped:  newIndex(),
		named:     map[serviceName]string{},
		occupied:  map[string]occupancy{},
		working:   map[string]uint64{},
	}
}

func (s *services) reindex() {
	s.instances.ascend("", func(_ string, v Instance) bool { s.indexInstance(v); return true })
	s.rollouts.ascend(0, func(_ uint64, v Rollout) bool { s.indexRollout(v); return true })
	s.cleanups.ascend(0, func(_ uint64, v Cleanup) bool { s.indexCleanup(v); return true })
}

// Service is a group of instances with one disruption budget, which is one of four numbers.
type Service struct {
	Name                  string          `cbor:"1,keyasint"`
	Version               uint64          `cbor:"2,keyasint"` // +1 per change; PutService can require it
	MaxUnavailable        uint32          `cbor:"3,keyasint,omitempty"`
	Index                 uint64          `cbor:"4,keyasint"`
	MaxUnavailablePercent uint32          `cbor:"5,keyasint,omitempty"`
	MinAvailable          uint32          `cbor:"6,keyasint,omitempty"`
	MinAvailablePercent   uint32          `cbor:"7,keyasint,omitempty"`
	Replicas              uint32          `cbor:"8,keyasint,omitempty"` // 0: the highest number that was available together
	MinReadyMs            uint64          `cbor:"9,keyasint,omitempty"`
	RestartWaitMs         uint64          `cbor:"10,keyasint,omitempty"`
	LostWaitMs            uint64          `cbor:"11,keyasint,omitempty"`
	DependsOn             []string        `cbor:"12,keyasint,omitempty"` // sorted
	ReadOnly              bool            `cbor:"13,keyasint,omitempty"`
	Freeze                bool            `cbor:"14,keyasint,omitempty"`
	Cleanup               *ServiceCleanup `cbor:"15,keyasint,omitempty"`
	File                  string          `cbor:"16,keyasint,omitempty" json:",omitempty"` // the name of the file that has declared it

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// ServiceCleanup selects the cache keys that are removed after the last instance has ended.
type ServiceCleanup struct {
	Target   string   `cbor:"1,keyasint"`
	Patterns []string `cbor:"2,keyasint"`
	DelayMs  uint64   `cbor:"3,keyasint,omitempty"`
}

// Defaults of a service.
const (
	MaxUnavailableDefault = 1
	MinReadyDefaultMs     = 10_000
	RestartWaitDefaultMs  = 120_000
	LostWaitDefaultMs     = 120_000
)

// Switch is a bool that a command can leave unchanged.
type Switch uint8

const (
	SwitchAsIs Switch = iota
	SwitchOff
	SwitchOn
)

func (w Switch) of(was bool) bool {
	if w == SwitchAsIs {
		return was
	}
	return w == SwitchOn
}

// ServiceResult is the result of the service commands.
type ServiceResult struct {
	Name    string `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Version uint64 `cbor:"2,keyasint,omitempty" json:",omitempty"`
}

// PutService declares a service or changes it. It sets at most one of the four budgets; none means MaxUnavailable 1.
// Nil times mean the defaults. See IfAny for IfVersion. If nothing changes, the version stays.
type PutService struct {
	Name                  string          `cbor:"1,keyasint"`
	MaxUnavailable        uint32          `cbor:"2,keyasint,omitempty"`
	IfVersion             uint64          `cbor:"3,keyasint,omitempty"`
	MaxUnavailablePercent uint32          `cbor:"4,keyasint,omitempty"`
	MinAvailable          uint32          `cbor:"5,keyasint,omitempty"`
	MinAvailablePercent   uint32          `cbor:"6,keyasint,omitempty"`
	Replicas              uint32          `cbor:"7,keyasint,omitempty"`
	MinReadyMs            *uint64         `cbor:"8,keyasint,omitempty"`
	RestartWaitMs         *uint64         `cbor:"9,keyasint,omitempty"`
	LostWaitMs            *uint64         `cbor:"10,keyasint,omitempty"`
	DependsOn             []string        `cbor:"11,keyasint,omitempty"`
	ReadOnly              Switch          `cbor:"12,keyasint,omitempty"`
	Freeze                Switch          `cbor:"13,keyasint,omitempty"`
	Cleanup               *ServiceCleanup `cbor:"14,keyasint,omitempty"`
	WallMs                uint64          `cbor:"15,keyasint,omitempty"`                   // wall clock of the request, only to be shown
	Reason                string          `cbor:"16,keyasint,omitempty"`                   // why a switch was changed, for the audit
	Keep                  ServiceFields   `cbor:"17,keyasint,omitempty"`                   // fields that stay as they are; if there are any, the service must exist
	File                  string          `cbor:"18,keyasint,omitempty" json:",omitempty"` // see Service.File; empty: it stays as it is
}

// ServiceFields is a set of fields of a service.
type ServiceFields uint16

const (
	ServiceExists ServiceFields = 1 << iota // no field: only requires that the service exists
	ServiceReplicas
	ServiceBudget
	ServiceSettle
	ServiceRestartHold
	ServiceLostHold
	ServiceDependsOn
	ServiceCleanupTarget
	ServiceCleanupPatterns
	ServiceCleanupDelay

	ServiceCleanupAll = ServiceCleanupTarget | ServiceCleanupPatterns | ServiceCleanupDelay
)

// over returns the command with the fields that it keeps taken from the old service.
func (c PutService) over(old Service) PutService {
	keep := func(f ServiceFields) bool { return c.Keep&f == f }
	if keep(ServiceReplicas) {
		c.Replicas = old.Replicas
	}
	if keep(ServiceBudget) {
		c.MaxUnavailable, c.MaxUnavailablePercent, c.MinAvailable, c.MinAvailablePercent =
			old.MaxUnavailable, old.MaxUnavailablePercent, old.MinAvailable, old.MinAvailablePercent
	}
	if keep(ServiceSettle) {
		c.MinReadyMs = &old.MinReadyMs
	}
	if keep(ServiceRestartHold) {
		c.RestartWaitMs = &old.RestartWaitMs
	}
	if keep(ServiceLostHold) {
		c.LostWaitMs = &old.LostWaitMs
	}
	if keep(ServiceDependsOn) {
		c.DependsOn = old.DependsOn
	}
	switch {
	case keep(ServiceCleanupAll):
		c.Cleanup = old.Cleanup
	case c.Cleanup != nil && old.Cleanup != nil:
		cleanup := *c.Cleanup
		if keep(ServiceCleanupTarget) {
			cleanup.Target = old.Cleanup.Target
		}
		if keep(ServiceCleanupPatterns) {
			cleanup.Patterns = old.Cleanup.Patterns
		}
		if keep(ServiceCleanupDelay) {
			cleanup.DelayMs = old.Cleanup.DelayMs
		}
		c.Cleanup = &cleanup
	}
	return c
}

func (PutService) kind() Kind { return kindPutService }

func (c PutService) apply(s *services) Result {
	old, known := s.services.get(c.Name)
	if c.Keep != 0 && !known {
		return refuse(CodeServiceNotFound, "no such service")
	}
	if c = c.over(old); !c.valid() {
		return refuse(CodeInvalid, "service name, budget, times, dependencies or cleanup out of bounds")
	}
	switch {
	case !met(c.IfVersion, old.Version):
		return refuse(CodeVersionMismatch, "the service has another version")
	case !known && s.services.len() >= ServicesMax:
		return refuse(CodeServicesFull, "the cluster has its maximum of services")
	case !known && s.hasShare(quotaServices, ServicesMax):
		return refuseShare(quotaServices)
	case s.dependsOn(c.DependsOn, c.Name):
		return refuse(CodeDependencyCycle, "the dependency is circular: a service that it depends on depends on it")
	}
	v := c.service(old)
	if v.Creator = old.Creator; !known {
		v.Creator = s.creator()
	}
	if known && bytes.Equal(encode(v), encode(old)) {
		return Result{Service: &ServiceResult{Name: old.Name, Version: old.Version}}
	}
	s.auditSwitch("read_only", c, old.ReadOnly, v.ReadOnly)
	s.auditSwitch("freeze", c, old.Freeze, v.Freeze)
	v.Version, v.Index = old.Version+1, s.nextRevision()
	s.services.set(c.Name, v)
	if known && v.Replicas != old.Replicas {
		s.expectPresent(c.Name)
		if s.missing(v) == 0 {
			s.forgetAwaited(c.Name)
		}
	}
	if s.members.count(c.Name) > 0 {
		s.stopCleanups(c.Name)
	}
	s.reconsider(c.Name)
	return Result{Service: &ServiceResult{Name: v.Name, Version: v.Version}}
}

// auditSwitch adds an audit entry if a switch has changed.
func (s *services) auditSwitch(name string, c PutService, was, is bool) {
	if was != is {
		s.audit(AuditEntry{WallMs: c.WallMs, Action: "services." + name, Subject: c.Name, Reason: c.Reason, Details: []string{fmt.Sprint(is)}})
	}
}

// service returns the service after the command.
func (c PutService) service(old Service) Service {
	or := func(ms *uint64, otherwise uint64) uint64 {
		if ms != nil {
			return *ms
		}
		return otherwise
	}
	v := Service{Name: c.Name, Version: old.Version, Index: old.Index, Replicas: c.Replicas, MaxUnavailable: c.MaxUnavailable,
		MaxUnavailablePercent: c.MaxUnavailablePercent, MinAvailable: c.MinAvailable, MinAvailablePercent: c.MinAvailablePercent,
		MinReadyMs: or(c.MinReadyMs, MinReadyDefaultMs), RestartWaitMs: or(c.RestartWaitMs, RestartWaitDefaultMs), LostWaitMs: or(c.LostWaitMs, LostWaitDefaultMs),
		ReadOnly: c.ReadOnly.of(old.ReadOnly), Freeze: c.Freeze.of(old.Freeze), Cleanup: c.Cleanup, File: cmp.Or(c.File, old.File)}
	if c.budgets() == 0 {
		v.MaxUnavailable = MaxUnavailableDefault
	}
	if len(c.DependsOn) > 0 {
		v.DependsOn = slices.Compact(slices.Sorted(slices.Values(c.DependsOn)))
	}
	return v
}

func (c PutService) budgets() int {
	n := 0
	for _, v := range [...]uint32{c.MaxUnavailable, c.MaxUnavailablePercent, c.MinAvailable, c.MinAvailablePercent} {
		if v > 0 {
			n++
		}
	}
	return n
}

func (c PutService) valid() bool {
	within := func(ms *uint64) bool { return ms == nil || *ms <= ReplacementWaitMaxMs }
	return c.Name != "" && len(c.Name) <= NameBytesMax && len(c.File) <= NameBytesMax && len(c.Reason) <= ReasonBytesMax && c.budgets() <= 1 && c.Replicas <= ReplicasMax &&
		c.MaxUnavailable <= ReplicasMax && c.MinAvailable <= ReplicasMax && c.MaxUnavailablePercent <= 100 && c.MinAvailablePercent <= 100 &&
		within(c.MinReadyMs) && within(c.RestartWaitMs) && within(c.LostWaitMs) && c.ReadOnly <= SwitchOn && c.Freeze <= SwitchOn &&
		len(c.DependsOn) <= DependsOnMax &&
		!slices.ContainsFunc(c.DependsOn, func(name string) bool { return name == "" || len(name) > NameBytesMax }) &&
		(c.Cleanup == nil || c.Cleanup.Target != "" && len(c.Cleanup.Target) <= NameBytesMax && validPatterns(c.Cleanup.Patterns) && c.Cleanup.DelayMs <= CleanupDelayMaxMs)
}

// dependsOn reports whether wanted is among the services, or among their direct or indirect dependencies.
func (s *services) dependsOn(names []string, wanted string) bool {
	found := false
	s.walkDependencies(names, func(name string) { found = found || name == wanted })
	return found
}

// walkDependencies visits the services and all their dependencies, each once. Dependencies come first.
func (s *services) walkDependencies(names []string, visit func(name string)) {
	seen := map[string]bool{}
	var walk func(names []string)
	walk = func(names []string) {
		for _, name := range names {
			if seen[name] {
				continue
			}
			seen[name] = true
			v, _ := s.services.get(name)
			walk(v.DependsOn)
			visit(name)
		}
	}
	walk(names)
}

// AcceptInstances makes the present number of instances the expected one.
type AcceptInstances struct {
	Service string `cbor:"1,keyasint"`
	WallMs  uint64 `cbor:"2,keyasint,omitempty"` // wall clock of the request, only to be shown
}

func (AcceptInstances) kind() Kind { return kindAcceptInstances }

func (c AcceptInstances) apply(s *services) Result {
	v, known := s.services.get(c.Service)
	if !known {
		return refuse(CodeServiceNotFound, "no such service")
	}
	was := s.expected(v)
	s.expectPresent(c.Service)
	if v.Replicas > 0 {
		r, _ := s.records.get(c.Service)
		v.Replicas, v.Version, v.Index = uint32(r.highest()), v.Version+1, s.nextRevision()
		s.services.set(c.Service, v)
	}
	s.audit(AuditEntry{WallMs: c.WallMs, Action: "services.accept", Subject: c.Service, Details: []string{fmt.Sprintf("%d instances instead of %d", s.expected(v), was)}})
	s.forgetAwaited(c.Service)
	s.restartSawAccept(c.Service)
	s.legacySawAccept(c.Service)
	s.reconsider(c.Service)
	s.considerCleanups(c.Service)
	return Result{Service: &ServiceResult{Name: v.Name, Version: v.Version}}
}

// DeleteService deletes a service without live instances, with its records and the replacements that it awaits.
type DeleteService struct {
	Name      string `cbor:"1,keyasint"`
	IfVersion uint64 `cbor:"2,keyasint,omitempty"`
}

func (DeleteService) kind() Kind { return kindDeleteService }

func (c DeleteService) apply(s *services) Result {
	old, known := s.services.get(c.Name)
	switch {
	case !known:
		return refuse(CodeServiceNotFound, "no such service")
	case !met(c.IfVersion, old.Version):
		return refuse(CodeVersionMismatch, "the service has another version")
	case s.working[c.Name] != 0:
		return refuse(CodeServiceInUse, "a rollout of the service is running")
	}
	if s.members.count(c.Name) > 0 {
		return refuse(CodeServiceInUse, "the service has live instances")
	}
	s.forgetAwaited(c.Name)
	s.considerCleanups(c.Name)
	s.services.delete(c.Name)
	s.records.delete(c.Name)
	return Result{Service: &ServiceResult{Name: c.Name, Version: old.Version}}
}

// Service returns a service by name.
func (s *services) Service(name string) (Service, bool) { return s.services.get(name) }

// Services visits the services in the order of their names, from the given one.
func (s *services) Services(from string, visit func(Service) bool) {
	s.services.ascend(from, func(_ string, v Service) bool { return visit(v) })
}
