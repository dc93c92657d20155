package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// recount counts the instances of a service in the simplest way: it looks at each of them.
func recount(s *State, service string) (o occupancy) {
	s.Instances("", func(v Instance) bool {
		if v.Service != service || !v.Served {
			return true
		}
		switch v.State {
		case InstanceReady, InstanceQueued:
			o.staying++
			if v.AvailableAt == 0 && v.Failing == "" {
				o.available++
			}
		case InstancePaused, InstanceRegistered: // one that has served is registered only after it has come back
			o.staying++
		case InstanceDraining, InstanceDrained:
			if v.Intent == IntentRemove {
				o.leaving++
			} else {
				o.staying++
			}
		case InstanceLeft, InstanceForced, InstanceLost:
		}
		return true
	})
	return o
}

func mayTake(s *State, id string) bool {
	v, _ := s.Instance(id)
	return s.mayTake(v)
}

// checkGrant is called at each grant. The budget must hold at this moment, whatever happens later in the same entry.
func checkGrant(t testing.TB, s *State, v Instance) {
	t.Helper()
	if v.OverBudget || v.From != InstanceReady || v.Failing != "" || s.liftedByRollout(v.Service) {
		return
	}
	service, _ := s.Service(v.Service)
	o, expected := recount(s, v.Service), s.expected(service)
	unavailable := expected - o.available
	var bad bool
	switch {
	case service.Freeze:
		bad = true
	case service.MaxUnavailable > 0:
		bad = unavailable > int(service.MaxUnavailable)
	case service.MaxUnavailablePercent > 0:
		bad = unavailable > 1 && unavailable*100 > expected*int(service.MaxUnavailablePercent)
	case service.MinAvailable > 0:
		bad = o.available < int(service.MinAvailable)
	default:
		bad = o.available*100 < expected*int(service.MinAvailablePercent)
	}
	if bad {
		t.Fatalf("I7: %s was granted with %+v under %+v", v.ID, o, service)
	}
}

func checkServices(s *State) error {
	var err error
	s.Services("", func(v Service) bool {
		if have, want := s.occupied[v.Name], recount(s, v.Name); have != want {
			err = fmt.Errorf("I7: %s is counted as %+v, and is %+v", v.Name, have, want)
		}
		if head, waiting := s.drains.first(v.Name); waiting && err == nil && mayTake(s, head.name) {
			err = fmt.Errorf("I7: %s waits although there is room", head.name)
		}
		return err == nil
	})
	// After a restore, some deadlines may already have passed. They take effect with the first entry.
	if t, ok := s.timers.tree.Min(); ok && t.due <= s.Now() {
		return err
	}
	if t, ok := s.urgent.tree.Min(); ok && t.due <= s.Now() {
		return err
	}
	s.Instances("", func(v Instance) bool {
		switch {
		case err != nil:
		case v.State == InstanceQueued && v.GrantBy != 0 && v.GrantBy <= s.Now():
			err = fmt.Errorf("I7: %s is still queued %d ms after its platform's patience", v.ID, s.Now()-v.GrantBy)
		case v.State == InstanceDraining && v.DrainUntil != 0 && v.DrainUntil < s.Now():
			err = fmt.Errorf("%s drains past its deadline", v.ID)
		case v.AwaitedUntil != 0 && (v.AwaitedUntil <= s.Now() || v.State.Live() || !s.services.services.has(v.Service)):
			err = fmt.Errorf("%s keeps a place that it should not", v.ID)
		}
		return err == nil
	})
	return err
}

func checkRollouts(s *State) error {
	var err error
	busy := map[string]uint64{}
	s.Rollouts(0, func(p Rollout) bool {
		if !p.State.underWay() {
			return true
		}
		for i, step := range p.Steps {
			if other := busy[step.Service]; other != 0 {
				err = fmt.Errorf("rollouts %d and %d work on %s", other, p.ID, step.Service)
			}
			busy[step.Service] = p.ID
			if i != p.Step {
				continue
			}
			if p.State == RolloutRunning && !step.Begun {
				err = fmt.Errorf("rollout %d runs and has not begun with %s", p.ID, step.Service)
			}
			failed := p.Strays
			if step.Progress != nil {
				failed = step.Progress.Failures
			}
			for _, t := range step.Targets {
				v, known := s.Instance(t.ID)
				if t.State == TargetFailed && !p.Counts {
					failed++
				}
				if known && (t.State == TargetQueued) != (v.State == InstanceQueued) && !t.State.through() && t.State != TargetPending {
					err = fmt.Errorf("rollout %d believes %s %s, it is %s", p.ID, t.ID, t.State, v.State)
				}
			}
			if failed >= int(p.Rules.HaltAfter) {
				err = fmt.Errorf("rollout %d goes on after %d failures of %d", p.ID, failed, p.Rules.HaltAfter)
			}
		}
		return err == nil
	})
	return err
}

func checkCleanups(s *State) error {
	var err error
	s.Cleanups(0, func(c Cleanup) bool {
		if c.State == CleanupRunning && !c.DryRun {
			s.Services("", func(v Service) bool {
				if v.Cleanup != nil && v.Cleanup.Target == c.Target && overlap(v.Cleanup.Patterns, c.Patterns) && s.members.count(v.Name) > 0 {
					err = fmt.Errorf("cleanup %d runs although %s is alive", c.ID, v.Name)
				}
				return err == nil
			})
		}
		return err == nil
	})
	return err
}

// fleetStory is one service whose instances start, stop and die. The state notices a loss later; the story counts the
// instances itself, without keepalives.
type fleetStory struct {
	t     *testing.T
	s     *State
	next  int
	alive []string
	dead  map[string]uint64 // instances whose loss the state has not noticed, and when they died
	seen  []int             // how many instances ran at the same time, since an operator last accepted a number
}

func (f *fleetStory) look() {
	if n := len(f.alive); len(f.seen) == 0 || f.seen[len(f.seen)-1] != n {
		f.seen = append(f.seen, n)
	}
}

func (f *fleetStory) start() {
	tick(f.t, f.s, 1)
	join(f.t, f.s, f.next)
	f.alive = append(f.alive, fmt.Sprint("i", f.next))
	f.next++
	f.look()
}

func (f *fleetStory) pick(r *rand.Rand) string {
	i := r.IntN(len(f.alive))
	id := f.alive[i]
	f.alive = slices.Delete(f.alive, i, i+1)
	return id
}

func (f *fleetStory) stop(id, intent string) {
	must(f.t, f.s, DrainInstance{ID: id, Intent: intent, KillInMs: 1}) // even if the budget has no room
	finish(f.t, f.s, id)
	if intent == IntentRemove {
		for i := range f.seen {
			f.seen[i]--
		}
	}
	f.look()
}

// notice lets the sessions of dead instances expire.
func (f *fleetStory) notice() {
	for _, id := range slices.SortedFunc(maps.Keys(f.dead), func(a, b string) int { return int(f.dead[a]) - int(f.dead[b]) }) {
		v, _ := f.s.Instance(id)
		tick(f.t, f.s, f.dead[id]+10_000-f.s.Now())
		session, _ := f.s.Session(v.Session)
		must(f.t, f.s, ExpireSession{ID: v.Session, Generation: session.Generation})
	}
	clear(f.dead)
}

// The expected number of instances is the highest number that was available at the same time, until an operator accepts
// another one.
func TestExpected_IsTheHighestNumberThatWasThereTogether(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seedOf(t), 0))
	for range tier.Choose(30, 300) {
		f := &fleetStory{t: t, s: fleet(t, PutService{MaxUnavailable: 1}, 0), dead: map[string]uint64{}}
		for range 25 {
			switch n := r.IntN(10); {
			case n < 5 || len(f.alive) == 0:
				f.start()
			case n < 6:
				f.stop(f.pick(r), IntentRestart)
			case n < 7:
				f.stop(f.pick(r), IntentRemove)
			case n < 9:
				tick(t, f.s, 1)
				f.dead[f.pick(r)] = f.s.Now()
				tick(t, f.s, 1)
				f.look()
			default:
				f.notice()
				must(t, f.s, AcceptInstances{Service: "svc"})
				f.seen = []int{len(f.alive)}
			}
			if r.IntN(3) == 0 {
				f.notice()
			}
			if len(f.dead) > 0 {
				continue // the state has not noticed the loss yet
			}
			v, _ := f.s.Service("svc")
			if got, want := f.s.expected(v), max(0, slices.Max(append(f.seen, 0))); got != want {
				t.Fatalf("%d are expected, and %d were there together: %v", got, want, f.seen)
			}
		}
	}
}

// Three instances are asked to stop one after the other, and none is replaced. The budget lets only the first one stop,
// however much time passes.
func TestBudget_StopsInARowEndWhereTheBudgetSays(t *testing.T) {
	t.Parallel()
	for _, c := range []PutService{{MaxUnavailable: 1}, {MaxUnavailable: 1, Replicas: 3}, {MinAvailable: 2}, {MinAvailablePercent: 60}, {MaxUnavailablePercent: 34}} {
		hold := uint64(1000)
		c.RestartWaitMs, c.LostWaitMs = &hold, &hold
		s := fleet(t, c, 3)
		for i := range 3 {
			id := fmt.Sprint("i", i)
			must(t, s, DrainInstance{ID: id, Intent: IntentRestart})
			if stateOf(s, id) == InstanceDraining {
				finish(t, s, id)
			}
			tick(t, s, 1_000_000) // by now, a stopped instance has been missing for long
		}
		if o := s.Occupancy("svc"); o.Available != 2 || o.Room != 0 || o.Queued != 2 {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}

// A replacement counts whether it starts before the loss is noticed or after.
func TestBudget_ReplacementCountsInEitherOrder(t *testing.T) {
	t.Parallel()
	for _, replicas := range []uint32{0, 3} {
		for _, minReadyMs := range []uint64{0, 500, 20_000} {
			for _, replacedFirst := range []bool{true, false} {
				s := fleet(t, PutService{MaxUnavailable: 1, Replicas: replicas, MinReadyMs: &minReadyMs}, 3)
				tick(t, s, 60_000)
				if replacedFirst {
					tick(t, s, 3000) // i0 has sent no keepalive since then
					join(t, s, 3)
					tick(t, s, 7000)
				} else {
					tick(t, s, 10_000)
				}
				must(t, s, ExpireSession{ID: "si0", Generation: 1})
				if !replacedFirst {
					join(t, s, 3)
				}
				tick(t, s, 60_000)
				if o := s.Occupancy("svc"); o != (Occupancy{Expected: 3, Available: 3, Room: 1}) {
					t.Errorf("%d replicas, settled after %d ms, replaced first: %v: %+v", replicas, minReadyMs, replacedFirst, o)
				}
			}
		}
	}
}

// A service shrinks from ten instances to three, and grows to ten again. Removed instances are no longer expected.
// Others are, until an operator accepts or declares a smaller number.
func TestExpected_FollowsWhatPeopleSay(t *testing.T) {
	t.Parallel()
	for name, down := range map[string]func(s *State, i int){
		"removed one by one": func(s *State, i int) {
			must(t, s, DrainInstance{ID: fmt.Sprint("i", i), Intent: IntentRemove})
			finish(t, s, fmt.Sprint("i", i))
		},
		"stopped at once, then accepted": func(s *State, i int) {
			must(t, s, DrainInstance{ID: fmt.Sprint("i", i), Intent: IntentRestart, KillInMs: 1})
			finish(t, s, fmt.Sprint("i", i))
			if i < 6 {
				return
			}
			if o := s.Occupancy("svc"); o.Expected != 10 || o.Room != 0 {
				t.Errorf("nobody said that 3 are enough: %+v", o)
			}
			must(t, s, AcceptInstances{Service: "svc"})
		},
		"stopped at once, then declared": func(s *State, i int) {
			must(t, s, DrainInstance{ID: fmt.Sprint("i", i), Intent: IntentRestart, KillInMs: 1})
			finish(t, s, fmt.Sprint("i", i))
			if i == 6 {
				must(t, s, PutService{Name: "svc", MaxUnavailable: 1, Replicas: 3, MinReadyMs: new(uint64)})
				must(t, s, PutService{Name: "svc", MaxUnavailable: 1, MinReadyMs: new(uint64)})
			}
		},
	} {
		s := fleet(t, PutService{MaxUnavailable: 1}, 10)
		for i := range 7 {
			down(s, i)
		}
		if o := s.Occupancy("svc"); o != (Occupancy{Expected: 3, Available: 3, Room: 1}) {
			t.Errorf("%s: %+v", name, o)
		}
		for i := range 7 {
			join(t, s, 10+i)
		}
		if o := s.Occupancy("svc"); o != (Occupancy{Expected: 10, Available: 10, Room: 1}) {
			t.Errorf("%s, and up again: %+v", name, o)
		}
	}
}

// If an operator accepts the present number while instances stop, those that restart are counted, and those that are
// removed are not.
func TestAccept_CountsThoseThatStay(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{MaxUnavailable: 1}, 4)
	must(t, s, DrainInstance{ID: "i0", Intent: IntentRemove})
	must(t, s, AcceptInstances{Service: "svc"})
	finish(t, s, "i0") // it was already not expected any more
	must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart})
	for _, accepted := range []bool{false, true} {
		if accepted {
			join(t, s, 4)
			must(t, s, DrainInstance{ID: "i2", Intent: IntentRestart})
			must(t, s, AcceptInstances{Service: "svc"})
			finish(t, s, "i2")
		} else {
			finish(t, s, "i1")
		}
		if o := s.Occupancy("svc"); o.Expected != 3 || o.Unavailable != 1 {
			t.Errorf("accepted while one restarts: %v: %+v", accepted, o)
		}
	}
}

// An instance that was never available does not lower the expected number when it is removed.
func TestExpected_IsNotLoweredByOneThatNeverCounted(t *testing.T) {
	t.Parallel()
	settle := uint64(100)
	s := fleet(t, PutService{MaxUnavailable: 1, MinReadyMs: &settle}, 3)
	tick(t, s, settle)
	join(t, s, 3)
	must(t, s, DrainInstance{ID: "i3", Intent: IntentRemove, KillInMs: 1})
	finish(t, s, "i3")
	must(t, s, DrainInstance{ID: "i0", Intent: IntentRestart})
	finish(t, s, "i0")
	if o := s.Occupancy("svc"); o.Expected != 3 || o.Room != 0 {
		t.Errorf("%+v", o)
	}
}
