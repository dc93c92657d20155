package releases

import (
	"net/http"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
)

// judgedRestart is a rollout that judges only new instances. A node of 78b3b0cc ran it on a service with the instances a and b.
type judgedRestart struct {
	state fsm.RolloutState
	a, b  fsm.TargetState // a is the canary
}

// judgedRestarts has one set of rollouts, by service.
var judgedRestarts = map[string]judgedRestart{
	"succeeded": {fsm.RolloutSucceeded, fsm.TargetDone, fsm.TargetDone},
	"outlived":  {fsm.RolloutSucceeded, fsm.TargetDone, fsm.TargetDone},    // the old b crashed before its turn
	"shrunk":    {fsm.RolloutSucceeded, fsm.TargetDone, fsm.TargetSkipped}, // the old b left for good
	"crashed":   {fsm.RolloutFailed, fsm.TargetFailed, fsm.TargetPending},  // the new a crashed
	"observed":  {fsm.RolloutRunning, fsm.TargetDone, fsm.TargetPending},   // it observes the new a for a day
	"vacant":    {fsm.RolloutRunning, fsm.TargetWaiting, fsm.TargetPending},
	"unproven":  {fsm.RolloutRunning, fsm.TargetWaiting, fsm.TargetPending}, // the new a is ready, but has sent no keepalive
}

func TestFolder_RestartsAndMigratedCachesOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "78b3b0cc", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			hasDataOfLevel8(t, stateOf(t, c), prefixInSnapshot, prefixInLog)
		})
	}
}

func TestBackup_RestartsAndMigratedCachesOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "78b3b0cc")

	servesRecordedState(t, c)
	hasDataOfLevel8(t, stateOf(t, c), prefixInSnapshot)
}

func TestFolder_RunningRestartsOfAReleaseGoOnByTheirRules(t *testing.T) {
	t.Parallel()
	c, _ := onFolder(t, "78b3b0cc", "wal")
	c.Nodes[0].Start()
	c.AwaitReady()

	for _, prefix := range []string{prefixInSnapshot, prefixInLog} {
		observed := recordedService{t: t, c: c, name: prefix + "observed"}
		observed.crash("b")
		if got := judgedRestartOf(stateOf(t, c), observed.name); got.state != fsm.RolloutRunning {
			t.Errorf("%s: got the rollout %+v after the crash of an old instance, want a running one", observed.name, got)
		}
		observed.crash("a")
		observed.awaitRollout(fsm.RolloutFailed)

		vacant := recordedService{t: t, c: c, name: prefix + "vacant"}
		vacant.start("a")
		vacant.replace("b")
		vacant.awaitRollout(fsm.RolloutSucceeded)

		unproven := recordedService{t: t, c: c, name: prefix + "unproven"}
		if got := unproven.instance("b").State; got != fsm.InstanceReady {
			t.Errorf("%s: got b in the state %s before the canary's sign of life, want it ready", unproven.name, got)
		}
		unproven.report("a", "keepalive")
		unproven.replace("b")
		unproven.awaitRollout(fsm.RolloutSucceeded)
	}
}

// hasDataOfLevel8 takes the prefixes in the order in which they were recorded.
func hasDataOfLevel8(t *testing.T, state *fsm.State, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		hasJudgedRestarts(t, state, prefix)
		hasInstancesOfLevel8(t, state, prefix)
		hasMigratedCaches(t, state, prefix)
	}

	// Each part of the recording ended with a migration, and the next part has repaired that cache.
	altered := prefixes[len(prefixes)-1] + "altered"
	if need, _ := state.NeedOf(altered); !need.KeepsRows {
		t.Errorf("%s: got the need %+v, want one after a migration that has kept all rows", altered, need)
	}
}

func hasJudgedRestarts(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range judgedRestarts {
		if got := judgedRestartOf(state, prefix+name); got != want {
			t.Errorf("%s%s: got the rollout %+v, want %+v", prefix, name, got, want)
		}
	}

	if crashed, _ := state.Record(prefix + "crashed"); crashed.Suspicion == nil {
		t.Errorf("%scrashed: got no suspects after its failed rollout, want some", prefix)
	}
}

func judgedRestartOf(state *fsm.State, service string) (found judgedRestart) {
	state.Rollouts(0, func(r fsm.Rollout) bool {
		step := r.Steps[0]
		if step.Service == service && r.JudgesNew && len(step.Targets) == 2 {
			found = judgedRestart{state: r.State, a: step.Targets[0].State, b: step.Targets[1].State}
		}
		return true
	})
	return found
}

func hasInstancesOfLevel8(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	continued, _ := state.Named(prefix+"continued", "a")
	if continued.FirstIncarnation == 0 || continued.FirstIncarnation >= continued.Incarnation {
		t.Errorf("%scontinued: got %+v, want an instance that continues a lost one", prefix, continued)
	}

	// It has reported the connections 900001 and 900002.
	draining, _ := state.Named(prefix+"draining", "a")
	if len(draining.CutOff) != 1 || !slices.Equal(draining.CutOff[0].IDs, []uint64{900002}) {
		t.Errorf("%sdraining: got %+v as given up, want the connection 900002", prefix, draining.CutOff)
	}
}

// recordedService acts for the instances of a service in a recorded state.
type recordedService struct {
	t    *testing.T
	c    *harness.Cluster
	name string
}

func (s recordedService) instance(name string) fsm.Instance {
	s.t.Helper()
	v, isLive := stateOf(s.t, s.c).Named(s.name, name)
	if !isLive {
		s.t.Fatalf("%s has no live instance %s", s.name, name)
	}
	return v
}

// report posts to a route of an instance that needs only its incarnation.
func (s recordedService) report(name, route string) {
	v := s.instance(name)
	s.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances/" + v.ID + "/" + route, Body: api.Incarnation{Incarnation: v.Incarnation}}, nil)
}

func (s recordedService) crash(name string) {
	v := s.instance(name)
	crash := api.Incarnation{Incarnation: v.Incarnation, Crash: "exit code 2"}
	s.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances/" + v.ID + "/left", Body: crash}, nil)
}

// start adds a ready instance. With such a long lease, it becomes available without a keepalive.
func (s recordedService) start(name string) {
	body := api.RegisterInstance{Service: s.name, Name: name, LeaseTTLMs: 600_000}
	s.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances", Body: body}, nil)
	s.report(name, "ready")
}

// replace waits until the rollout drains an instance, and then restarts it.
func (s recordedService) replace(name string) {
	harness.Until(s.t, s.name+"/"+name+" drains", func() bool { return s.instance(name).State == fsm.InstanceDraining })
	s.report(name, "drained")
	s.report(name, "left")
	s.start(name)
}

func (s recordedService) awaitRollout(want fsm.RolloutState) {
	harness.Until(s.t, "the rollout of "+s.name+" has "+string(want), func() bool {
		return judgedRestartOf(stateOf(s.t, s.c), s.name).state == want
	})
}
