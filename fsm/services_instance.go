package fsm

import "slices"

// InstanceState is the state of an instance between its start and its end.
type InstanceState string

const (
	InstanceRegistered InstanceState = "registered"
	InstanceReady      InstanceState = "ready"
	InstancePaused     InstanceState = "paused"
	InstanceQueued     InstanceState = "queued"   // waits for its drain, and still serves
	InstanceDraining   InstanceState = "draining" // its drain was granted
	InstanceDrained    InstanceState = "drained"  // may exit
	InstanceLeft       InstanceState = "left"
	InstanceForced     InstanceState = "forced" // its drain passed its deadline
	InstanceLost       InstanceState = "lost"   // its session expired; Phase is the last reported phase of its drain
)

// Live reports whether the instance has not ended.
func (st InstanceState) Live() bool {
	return st != InstanceLeft && st != InstanceForced && st != InstanceLost
}

// Drain intents.
const (
	IntentRestart = "restart"
	IntentRemove  = "remove"
)

// PlatformKubernetes takes an instance out of its load balancing when it signals it.
const PlatformKubernetes = "kubernetes"

// Instance is one running process of a service. It is identified by service, name and incarnation. Each start with the
// same name is a new incarnation, and requests of older ones are refused.
type Instance struct {
	ID          string        `cbor:"1,keyasint"`
	Service     string        `cbor:"2,keyasint"`
	Name        string        `cbor:"3,keyasint"`
	Incarnation uint64        `cbor:"4,keyasint"`
	Session     string        `cbor:"5,keyasint"`
	Address     string        `cbor:"6,keyasint,omitempty"`
	State       InstanceState `cbor:"7,keyasint"`
	Ticket      uint64        `cbor:"8,keyasint,omitempty"`  // for the drain queue; from the token counter
	Grant       uint64        `cbor:"9,keyasint,omitempty"`  // token of the drain's grant
	OverBudget  bool          `cbor:"10,keyasint,omitempty"` // granted although the budget had no room, because the platform would not wait
	Intent      string        `cbor:"11,keyasint,omitempty"` // restart or remove
	Reason      string        `cbor:"12,keyasint,omitempty"`
	Phase       string        `cbor:"13,keyasint,omitempty"` // last reported drain phase
	PhaseSeq    uint64        `cbor:"14,keyasint,omitempty"`
	Counters    []Counter     `cbor:"15,keyasint,omitempty"`
	History     []Moment      `cbor:"16,keyasint"`
	KeptUntil   uint64        `cbor:"17,keyasint,omitempty"` // cluster time at which the ended instance is deleted
	Index       uint64        `cbor:"18,keyasint"`

	GraceMs      uint64        `cbor:"19,keyasint,omitempty"` // from the platform's signal to its kill
	Phases       []PhaseLimit  `cbor:"20,keyasint,omitempty"`
	Platform     string        `cbor:"21,keyasint,omitempty"`
	Labels       []Label       `cbor:"22,keyasint,omitempty"` // in the order of their keys
	Served       bool          `cbor:"23,keyasint,omitempty"` // it was ready at least once
	AvailableAt  uint64        `cbor:"24,keyasint,omitempty"` // cluster time at which it becomes available; 0 if it already is, or does not serve
	From         InstanceState `cbor:"25,keyasint,omitempty"` // state before the drain
	KillAt       uint64        `cbor:"26,keyasint,omitempty"` // cluster time at which its platform kills it; 0 if it does not
	GrantBy      uint64        `cbor:"27,keyasint,omitempty"` // while queued: cluster time at which the drain is granted at the latest
	GrantedAt    uint64        `cbor:"28,keyasint,omitempty"`
	DrainUntil   uint64        `cbor:"29,keyasint,omitempty"` // cluster time at which the drain is forced
	PhaseSince   uint64        `cbor:"30,keyasint,omitempty"`
	EndedAt      uint64        `cbor:"31,keyasint,omitempty"`
	AwaitedUntil uint64        `cbor:"32,keyasint,omitempty"`                   // of an ended instance: cluster time until which its replacement is awaited
	Abandoned    bool          `cbor:"42,keyasint,omitempty"`                   // no replacement came in time
	Successor    string        `cbor:"33,keyasint,omitempty"`                   // its replacement
	Follows      string        `cbor:"34,keyasint,omitempty"`                   // the instance that it replaces, until this one is available
	Counted      bool          `cbor:"43,keyasint,omitempty"`                   // it was counted as available
	Rollout      uint64        `cbor:"35,keyasint,omitempty"`                   // the rollout that asked it to stop
	Failing      string        `cbor:"50,keyasint,omitempty"`                   // error of its ready check; empty unless it is failing
	NoUndoFrom   string        `cbor:"51,keyasint,omitempty" json:",omitempty"` // its point of no return, if that is an earlier phase than usual
	KeepIfLost   bool          `cbor:"52,keyasint,omitempty" json:",omitempty"` // its row stays while it is lost and missed, see keepsLost
	Crash        string        `cbor:"56,keyasint,omitempty" json:",omitempty"` // how it has crashed, such as "exit code 1"; empty if it has not

	ProvesLife       bool   `cbor:"57,keyasint,omitempty" json:",omitempty"` // it needs a sign of life to become available
	SeenAt           uint64 `cbor:"58,keyasint,omitempty" json:",omitempty"` // cluster time of the last sign of life that it was asked for
	FirstIncarnation uint64 `cbor:"59,keyasint,omitempty" json:",omitempty"` // of its process, if it continues a lost instance
	MayScaleAway     bool   `cbor:"62,keyasint,omitempty" json:",omitempty"` // its SIGTERM is recorded, see services_autoscaler.go
	Release          string `cbor:"63,keyasint,omitempty" json:",omitempty"` // as it has reported it; empty if it has not
	MayBeNew         bool   `cbor:"64,keyasint,omitempty" json:",omitempty"` // FirstIncarnation is only assumed, because it has the name of a lost instance
	MayPrecedeSignal bool   `cbor:"65,keyasint,omitempty" json:",omitempty"` // a preStop hook may have asked for its drain, so it can end before its SIGTERM

	Keys        []RowRef           `cbor:"36,keyasint,omitempty"` // rows whose cache entries may be stale, as it reported at its end
	Notes       []string           `cbor:"37,keyasint,omitempty"` // other unfinished work that it reported
	Connections []Connections      `cbor:"38,keyasint,omitempty"`
	Origins     []ConnectionOrigin `cbor:"55,keyasint,omitempty"`                   // one for each of Connections, or none
	CutOff      []Connections      `cbor:"61,keyasint,omitempty" json:",omitempty"` // those whose work its drain has given up; empty if it does not report that
	LocksFreed  uint32             `cbor:"39,keyasint,omitempty"`
	Reaping     []ReapingStep      `cbor:"40,keyasint,omitempty"`
	Unreaped    bool               `cbor:"41,keyasint,omitempty"` // it has ended, and the reaper must clean up after it

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// Counter is a number that an instance reports about itself, such as requests in flight.
type Counter struct {
	_     struct{} `cbor:",toarray"`
	Name  string
	Value uint64
}

// Label is a key and value for people and filters.
type Label struct {
	_          struct{} `cbor:",toarray"`
	Key, Value string
}

// Moment is one step of an instance's history.
type Moment struct {
	_     struct{} `cbor:",toarray"`
	At    uint64   // cluster time
	State InstanceState
	Phase string
}

// InstanceResult is the result of the instance commands.
type InstanceResult struct {
	ID          string        `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Incarnation uint64        `cbor:"2,keyasint,omitempty" json:",omitempty"`
	Session     string        `cbor:"3,keyasint,omitempty" json:",omitempty"`
	State       InstanceState `cbor:"4,keyasint,omitempty" json:",omitempty"`
	Ticket      uint64        `cbor:"5,keyasint,omitempty" json:",omitempty"`
	Grant       uint64        `cbor:"6,keyasint,omitempty" json:",omitempty"`
	OverBudget  bool          `cbor:"7,keyasint,omitempty" json:",omitempty"`
	Keys        int           `cbor:"10,keyasint,omitempty" json:",omitempty"`
}

// RegisterInstance creates an instance. The leader drew ID and Session at random. An older live incarnation with the
// same name is superseded.
type RegisterInstance struct {
	ID       string       `cbor:"1,keyasint"`
	Session  string       `cbor:"2,keyasint"`
	Service  string       `cbor:"3,keyasint"`
	Name     string       `cbor:"4,keyasint"`
	Address  string       `cbor:"5,keyasint,omitempty"`
	TTLMs    uint64       `cbor:"6,keyasint"`
	GraceMs  uint64       `cbor:"7,keyasint,omitempty"`
	Phases   []PhaseLimit `cbor:"8,keyasint,omitempty"`
	Platform string       `cbor:"9,keyasint,omitempty"`
	Labels   []Label      `cbor:"10,keyasint,omitempty"`

	Continues  string `cbor:"11,keyasint,omitempty" json:",omitempty"` // id of the lost incarnation of the same process
	NoUndoFrom string `cbor:"12,keyasint,omitempty" json:",omitempty"` // see Instance
	KeepIfLost bool   `cbor:"13,keyasint,omitempty" json:",omitempty"` // see Instance
	ProvesLife bool   `cbor:"14,keyasint,omitempty" json:",omitempty"` // see Instance
	KeepsStart bool   `cbor:"15,keyasint,omitempty" json:",omitempty"` // with Continues: set Instance.FirstIncarnation

	Release string `cbor:"16,keyasint,omitempty" json:",omitempty"` // see Instance
}

func (RegisterInstance) kind() Kind { return kindRegisterInstance }

func (c RegisterInstance) apply(s *services) Result {
	switch {
	case !c.valid():
		return refuse(CodeInvalid, "instance id, service, name, address, TTL, labels or phases out of bounds")
	case s.instances.len() >= s.capacity.instances:
		return refuse(CodeInstancesFull, "the cluster has its maximum of instances")
	case s.hasShare(quotaInstances, s.capacity.instances):
		return refuseShare(quotaInstances)
	case s.instances.has(c.ID) || s.sessions.has(c.Session):
		return refuse(CodeSessionExists, "an instance or session with this id exists")
	case s.sessions.len() >= s.capacity.sessions:
		return refuse(CodeSessionsFull, "the cluster has its maximum of sessions")
	}
	if r := s.roomFor(quotaSessions, 1, s.capacity.sessions); r.Refused() {
		return r
	}
	if !s.services.has(c.Service) {
		if r := (PutService{Name: c.Service}).apply(s); r.Refused() {
			return r
		}
	}
	s.supersede(c.Service, c.Name)
	s.openSession(c.Session, c.Name, c.TTLMs, c.ID)
	v := Instance{ID: c.ID, Service: c.Service, Name: c.Name, Incarnation: s.nextToken(), Session: c.Session, Address: c.Address,
		GraceMs: c.GraceMs, Phases: c.Phases, Platform: c.Platform, Labels: c.Labels, Creator: s.creator(), NoUndoFrom: c.NoUndoFrom, KeepIfLost: c.KeepIfLost}
	v.ProvesLife, v.Release = c.ProvesLife, c.Release
	if c.KeepsStart {
		lost, _ := s.instances.get(c.Continues)
		v.FirstIncarnation = max(1, lost.started()) // a forgotten instance counts as older than every rollout
	}
	if c.Continues != "" {
		v = s.continueLost(v, c.Continues)
	}
	v = s.moveInstance(v, InstanceRegistered)
	s.stopCleanups(v.Service)
	if c.Continues != "" {
		s.rolloutSawReturn(v, c.Continues)
	}
	s.forgetSignalOf(v)
	v = s.restartSawStart(v)
	return Result{Instance: &InstanceResult{ID: v.ID, Incarnation: v.Incarnation, Session: v.Session, State: v.State}}
}

func (c RegisterInstance) valid() bool {
	return c.ID != "" && len(c.ID) <= IDBytesMax && c.Session != "" && len(c.Session) <= IDBytesMax &&
		c.Service != "" && len(c.Service) <= NameBytesMax && c.Name != "" && len(c.Name) <= NameBytesMax &&
		len(c.Address) <= AddressBytesMax && c.TTLMs >= SessionTTLMinMs && c.TTLMs <= SessionTTLMaxMs &&
		c.GraceMs <= GraceMaxMs && (c.Platform == "" || c.Platform == PlatformKubernetes) && validLabels(c.Labels) && validPhases(c.Phases) &&
		len(c.Release) <= ReleaseBytesMax && len(c.Continues) <= IDBytesMax && (c.NoUndoFrom == "" || phaseNumber(c.NoUndoFrom) >= 0)
}

func validLabels(labels []Label) bool {
	return len(labels) <= LabelsMax && !slices.ContainsFunc(labels, func(l Label) bool {
		return l.Key == "" || len(l.Key) > IDBytesMax || len(l.Value) > NameBytesMax
	})
}

// serviceName is the name of an instance within its service. At most one instance with it is alive.
type serviceName struct{ service, name string }

// supersede ends the live incarnation of a name, if there is one.
func (s *services) supersede(service, name string) {
	if id, live := s.named[serviceName{service, name}]; live {
		v, _ := s.instances.get(id)
		s.endSession(v.Session, sessionSuperseded)
	}
}

// moveInstance stores an instance in a new state, and adds the change to its history.
func (s *services) moveInstance(v Instance, to InstanceState) Instance {
	v.State = to
	if to != InstanceReady && to != InstanceQueued {
		v.AvailableAt = 0
	}
	if to != InstanceQueued {
		v.GrantBy = 0
	}
	return s.putInstance(remembered(v, s.counters.Now))
}

// remembered adds a line to the history if the state or phase has changed. So a drain that reports its counters for a
// long time does not push out older lines.
func remembered(v Instance, now uint64) Instance {
	if n := len(v.History); n > 0 && v.History[n-1].State == v.State && v.History[n-1].Phase == v.Phase {
		return v
	}
	history := make([]Moment, 0, InstanceHistoryMax)
	history = append(history, v.History...)
	if len(history) == InstanceHistoryMax {
		history = append(history[:1], history[2:]...)
	}
	v.History = append(history, Moment{At: now, State: v.State, Phase: v.Phase})
	return v
}

// putInstance stores an instance, and updates the indexes, the occupancy of its service and its timers. Nothing else
// may store instances.
func (s *services) putInstance(v Instance) Instance {
	if old, known := s.instances.get(v.ID); known {
		s.unindexInstance(old)
	}
	v.Index = s.nextRevision()
	s.instances.set(v.ID, v)
	s.indexInstance(v)
	return v
}

func (s *services) indexInstance(v Instance) {
	s.occupy(v, 1)
	if v.State.Live() {
		s.members.add(s.instances.peek(v.ID))
		s.named[serviceName{v.Service, v.Name}] = v.ID
	} else {
		s.ended.add(s.instances.peek(v.ID))
		s.setTimer(timer{due: v.KeptUntil, what: timerInstance, key: v.ID})
	}
	if v.State == InstanceQueued {
		s.drains.add(queuePair(v))
	}
	if v.AwaitedUntil != 0 {
		s.held.add(pair{group: v.Service, num: v.Incarnation, name: v.ID})
		s.heldNames.add(pair{group: nameGroup(v.Service, v.Name), num: v.Incarnation, name: v.ID})
	}
	if v.Unreaped {
		s.unreaped.add(pair{num: v.Incarnation, name: v.ID})
	}
	if !s.awaitsSignOfLife(v) {
		s.timeInstance(timerAvailable, v.AvailableAt, v.ID)
	}
	s.timeInstance(timerOverBudget, v.GrantBy, v.ID)
	s.timeInstance(timerAwaited, v.AwaitedUntil, v.ID)
	if v.State == InstanceDraining {
		s.timeInstance(timerForce, v.DrainUntil, v.ID)
	}
}

func (s *services) timeInstance(what timerKind, due uint64, id string) {
	if due != 0 {
		s.setTimer(timer{due: due, what: what, key: id})
	}
}

func (s *services) unindexInstance(v Instance) {
	s.occupy(v, -1)
	s.members.remove(&v)
	s.ended.remove(&v)
	if s.named[serviceName{v.Service, v.Name}] == v.ID {
		delete(s.named, serviceName{v.Service, v.Name})
	}
	if v.AwaitedUntil != 0 {
		s.held.remove(pair{group: v.Service, num: v.Incarnation, name: v.ID})
		s.heldNames.remove(pair{group: nameGroup(v.Service, v.Name), num: v.Incarnation, name: v.ID})
	}
	s.unreaped.remove(pair{num: v.Incarnation, name: v.ID})
	if v.State == InstanceQueued {
		s.drains.remove(queuePair(v))
	}
}

// voluntaryBand sorts drains without a kill deadline behind those with one.
const voluntaryBand = 1 << 60

func queuePair(v Instance) pair {
	p := pair{group: v.Service, num: v.Ticket, name: v.ID}
	if v.KillAt == 0 && v.Failing == "" { // the others may be waiting for the restart of a failing one
		p.num += voluntaryBand
	}
	return p
}

// instanceDue deletes an ended instance, unless the reaper must still clean up after it, or it may come back.
func (s *services) instanceDue(id string, due uint64) {
	v, ok := s.instances.get(id)
	if !ok || v.KeptUntil != due || v.State.Live() {
		return
	}
	if v.Unreaped || s.keepsLost(v) {
		v.KeptUntil = s.counters.Now + instanceKeepMs
		s.putInstance(v)
		return
	}
	s.unindexInstance(v)
	s.ended.remove(&v)
	s.instances.delete(id)
}

// instanceSessionEnded ends the instance of an ended session.
func (s *services) instanceSessionEnded(of Session, how sessionEnd, freed int) {
	v, ok := s.instances.get(of.Instance)
	if !ok || !v.State.Live() {
		return
	}
	if how == sessionExpired {
		s.recordSilence(v, minus(s.counters.Now, of.TTLMs))
	}
	v.LocksFreed = uint32(freed)
	s.endInstance(v, endOf(v, how))
}

func endOf(v Instance, how sessionEnd) InstanceState {
	switch {
	case how == sessionForced:
		return InstanceForced
	case how == sessionClosed || v.State == InstanceDrained:
		return InstanceLeft
	case how == sessionSuperseded && v.State == InstanceDraining && (v.Phase == "close" || v.Phase == "leave"):
		return InstanceLeft // its drain had nothing left to do
	}
	return InstanceLost
}

func (s *services) endInstance(v Instance, to InstanceState) {
	s.recordEnd(v, to)
	v.EndedAt = s.counters.Now
	if v.Counted && v.Intent == IntentRemove {
		s.lowerHighs(v.Service, 0)
	}
	v.AwaitedUntil = s.awaitUntil(v, to)
	v.KeptUntil = max(v.EndedAt+instanceKeepMs, v.AwaitedUntil)
	if to != InstanceLeft || len(v.Keys) > 0 {
		v.Unreaped = true
		v.Reaping = append(slices.Clip(v.Reaping), ReapingStep{Step: ReapLocks, Detail: locksFreed(v), At: s.counters.Now})
	}
	v = s.moveInstance(v, to)
	s.recordSignal(v)
	s.recordScaleDown(v)
	s.restartSawEnd(v)
	s.rolloutSawEnd(v)
	s.reconsider(v.Service)
	s.considerCleanups(v.Service)
}

// liveInstance returns the instance that a command is about. Incarnation 0 is an operator's request, for any
// incarnation.
func (s *services) liveInstance(id string, incarnation uint64) (Instance, Code) {
	v, ok := s.instances.get(id)
	switch {
	case !ok:
		return v, CodeInstanceNotFound
	case !v.State.Live() || (incarnation != 0 && v.Incarnation != incarnation):
		return v, CodeStaleIncarnation
	}
	return v, ""
}

func refuseInstance(code Code) Result {
	if code == CodeInstanceNotFound {
		return refuse(code, "no such instance")
	}
	return refuse(code, "this incarnation has ended: it left, was forced or lost, or another one has taken its name")
}

// FinishInstance records that an instance is drained (it may exit) or has left.
type FinishInstance struct {
	ID          string `cbor:"1,keyasint"`
	Incarnation uint64 `cbor:"2,keyasint"`
	Left        bool   `cbor:"3,keyasint,omitempty"`
	Crash       string `cbor:"4,keyasint,omitempty" json:",omitempty"` // only with Left; see Instance
	Intent      string `cbor:"5,keyasint,omitempty" json:",omitempty"` // only with Left: it ends by itself and on purpose, to restart or for good
}

func (FinishInstance) kind() Kind { return kindFinishInstance }

func (c FinishInstance) apply(s *services) Result {
	v, code := s.liveInstance(c.ID, c.Incarnation)
	switch {
	case c.Incarnation == 0:
		return refuse(CodeInvalid, "incarnation is required")
	case c.Intent != "" && c.Intent != IntentRestart && c.Intent != IntentRemove:
		return refuse(CodeInvalid, "intent must be restart or remove")
	case code == CodeStaleIncarnation && v.State == InstanceLeft && v.Incarnation == c.Incarnation:
		return s.instanceResult(v)
	case code != "":
		return refuseInstance(code)
	case c.Left:
		if c.Intent != "" && v.Ticket == 0 {
			v.Intent = c.Intent
			v = s.putInstance(v)
		}
		s.recordCrash(v, c.Crash)
		s.endSession(v.Session, sessionClosed)
		v, _ = s.instances.get(c.ID)
		return s.instanceResult(v)
	case v.State == InstanceDrained:
		return s.instanceResult(v)
	case v.State != InstanceDraining:
		return refuse(CodeInstanceState, "the instance is not draining")
	}
	return s.instanceResult(s.moveInstance(v, InstanceDrained))
}

func (s *services) instanceResult(v Instance) Result {
	return Result{Instance: &InstanceResult{ID: v.ID, Incarnation: v.Incarnation, Session: v.Session, State: v.State, Ticket: v.Ticket, Grant: v.Grant, OverBudget: v.OverBudget}}
}

// Instance returns an instance by id.
func (s *services) Instance(id string) (Instance, bool) { return s.instances.get(id) }

// Named returns the live instance of a service with a name.
func (s *services) Named(service, name string) (Instance, bool) {
	id, live := s.named[serviceName{service, name}]
	v, _ := s.instances.get(id)
	return v, live
}

// Instances visits all instances in the order of their ids, from the given one.
func (s *services) Instances(from string, visit func(Instance) bool) {
	s.instances.ascend(from, func(_ string, v Instance) bool { return visit(v) })
}

// Members visits the live instances of a service in the order of their registration.
func (s *services) Members(service string, visit func(Instance) bool) {
	for _, v := range s.members[service] {
		if !visit(*v) {
			return
		}
	}
}
