package releases

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// countedRestart is a rollout that counts instances. A node of d2ee4c14 ran it with a canary and waves of one instance, on a service
// whose instances a and b reported the release v1.
type countedRestart struct {
	state   fsm.RolloutState
	stage   string
	targets string // with their states, in the order in which they stop
	release string
	fact    string // a part of the JSON of its steps that sets it apart from the others
}

// countedRestarts has one set of rollouts, by their first service.
var countedRestarts = map[string]countedRestart{
	"draft":     {fsm.RolloutDraft, "", "", "v2", `"Begun":false`},
	"queued":    {fsm.RolloutRunning, fsm.StageCanary, "a:queued b:pending", "", `"Owed":1`}, // the service is frozen
	"draining":  {fsm.RolloutRunning, fsm.StageCanary, "a:draining b:pending", "", `"InBatch":1`},
	"vacant":    {fsm.RolloutRunning, fsm.StageCanary, "a:waiting b:pending", "v2", `"LeastWork":3`},
	"observed":  {fsm.RolloutRunning, fsm.StageObserving, "a:done b:pending", "", `"Proven":1`}, // for a day
	"paused":    {fsm.RolloutPaused, fsm.StageWaves, "a:done b:pending", "", `"Due":1`},
	"waves":     {fsm.RolloutRunning, fsm.StageWaves, "a:done b:draining", "", `"Declared":2`},
	"succeeded": {fsm.RolloutSucceeded, fsm.StageWaves, "a:done b:done", "v2", `"Stopped":2`},
	"cancelled": {fsm.RolloutCancelled, fsm.StageObserving, "a:done b:pending", "", `"CompleteAt":2`},

	// In these, the new a has crashed, has started with the former release, or has not come.
	"crashed":  {fsm.RolloutFailed, fsm.StageCanary, "a:failed b:pending", "", `"Unrecovered":["a"]`},
	"tolerant": {fsm.RolloutRunning, fsm.StageCanary, "a:failed b:queued", "", `"Failures":1`}, // it halts after two failures
	"mistaken": {fsm.RolloutFailed, fsm.StageCanary, "a:failed b:pending", "v2", `"Failed":[`},
	"short":    {fsm.RolloutFailed, fsm.StageCanary, "a:failed b:pending", "", `"Excused":1`},

	"retried":   {fsm.RolloutRunning, fsm.StageCanary, "a:draining b:pending", "", `"SuspectsJoin":true`},
	"spared":    {fsm.RolloutRunning, fsm.StageCanary, "a:undone b:draining", "", `"Spared":[`},
	"recycled":  {fsm.RolloutRunning, fsm.StageObserving, "a:done b:pending", "", `"Recycled":[{"Name":"a"`},
	"overtaken": {fsm.RolloutRunning, fsm.StageCanary, "a:done b:pending", "", `"Overtaken":[`}, // c was ready before the new a
	"lost":      {fsm.RolloutRunning, fsm.StageCanary, "a:pending b:pending", "", `"Lost":[`},
	"returned":  {fsm.RolloutRunning, fsm.StageCanary, "a:pending b:draining", "", `"Stopped":1`}, // the lost b has registered again
	"standby":   {fsm.RolloutRunning, fsm.StageCanary, "b:waiting a:pending", "", `"Standbys":1`},

	// The instance c got SIGTERM before this one began.
	"autoscaled": {fsm.RolloutRunning, fsm.StageCanary, "c:waiting a:pending b:pending", "", `"LeastWork":5`},

	// This one has two further steps, for the services down and stopped.
	"first": {fsm.RolloutRunning, fsm.StageCanary, "a:draining b:pending", "", `"WentDown":true`},
}

func TestFolder_CountingRestartsOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "d2ee4c14", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			hasDataOfLevel9(t, stateOf(t, c), prefixInSnapshot, prefixInLog)
		})
	}
}

func TestBackup_CountingRestartsOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "d2ee4c14")

	servesRecordedState(t, c)
	hasDataOfLevel9(t, stateOf(t, c), prefixInSnapshot)
}

func TestFolder_CountingRestartsOfAReleaseGoOnByTheirRules(t *testing.T) {
	t.Parallel()
	c, _ := onFolder(t, "d2ee4c14", "wal")
	c.Nodes[0].Start()
	c.AwaitReady()

	for _, prefix := range []string{prefixInSnapshot, prefixInLog} {
		for name, story := range map[string]struct {
			play func(recordedService)
			want fsm.RolloutState
		}{
			"draining": {func(s recordedService) { s.replace("a"); s.replace("b") }, fsm.RolloutSucceeded},
			"waves":    {func(s recordedService) { s.replace("b") }, fsm.RolloutSucceeded},
			"spared":   {func(s recordedService) { s.replace("b") }, fsm.RolloutSucceeded},
			"observed": {func(s recordedService) { s.crash("a") }, fsm.RolloutFailed},
			"tolerant": {func(s recordedService) { s.start("a"); s.crash("a") }, fsm.RolloutFailed},
			"vacant":   {func(s recordedService) { s.register("a", "v1") }, fsm.RolloutFailed},
		} {
			s := recordedService{t: t, c: c, name: prefix + name}
			story.play(s)
			harness.Until(t, "the rollout of "+s.name+" has "+string(story.want), func() bool {
				return lastRolloutOf(stateOf(t, c), s.name).State == story.want
			})
		}
	}
}

// The MySQL is another one than that of the recording, so the node cannot continue at its position, and repairs each cache.
func TestFolder_NodeRemembersTheDeclaredKeysOfARelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "d2ee4c14", pair.MySQLDSN, cache)
	c := startOnServers(t, "d2ee4c14", pair.MySQLDSN, cache)

	services.Exec(t, db, "UPDATE late_rechecked SET title = 'Third' WHERE id = 2")
	harness.Until(t, "the change has reached Redis", func() bool {
		return strings.Contains(cache.Get("late_rechecked:2"), "Third")
	})
	hasRespelledCache(t, stateOf(t, c), prefixInLog)

	// Only the declared type shows that this migration gives the keys their former form.
	services.Exec(t, db, "ALTER TABLE late_respelled MODIFY login VARCHAR(20) NOT NULL")
	harness.Until(t, "late_respelled follows its template again", func() bool {
		m, _ := stateOf(t, c).Mapping("late_respelled")
		return m.Inactive == "" && m.Changed == ""
	})
}

func hasDataOfLevel9(t *testing.T, state *fsm.State, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		hasCountedRestarts(t, state, prefix)
		hasInstancesOfLevel9(t, state, prefix)
		hasRespelledCache(t, state, prefix)

		// A dry run had found a stale key, which was then corrected.
		if m, _ := state.Mapping(prefix + "rechecked"); !migratedCacheOf(state, m).recheck {
			t.Errorf("%srechecked: got the last comparison %+v, want a recheck", prefix, m.Compared)
		}
	}
}

func hasCountedRestarts(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range countedRestarts {
		r := lastRolloutOf(state, prefix+name)
		if !r.Counts {
			t.Fatalf("%s%s: got the rollout %+v, want one that counts instances", prefix, name, r)
		}

		var targets []string
		for _, target := range r.Steps[0].Targets {
			targets = append(targets, target.Name+":"+string(target.State))
		}
		steps, err := json.Marshal(r.Steps)
		must(t, err)

		got := countedRestart{state: r.State, stage: r.Stage, targets: strings.Join(targets, " "), release: r.Rules.Release, fact: string(steps)}
		if strings.Contains(got.fact, want.fact) {
			got.fact = want.fact
		}
		if got != want {
			t.Errorf("%s%s: got the rollout %+v, want %+v", prefix, name, got, want)
		}
	}

	if steps := lastRolloutOf(state, prefix+"first").Steps; len(steps) != 3 || !steps[2].WasStopped {
		t.Errorf("%sfirst: got the steps %+v, want a third one whose service was stopped", prefix, steps)
	}
}

func lastRolloutOf(state *fsm.State, service string) (last fsm.Rollout) {
	state.Rollouts(0, func(r fsm.Rollout) bool {
		if r.Steps[0].Service == service && r.ID > last.ID {
			last = r
		}
		return true
	})
	return last
}

func hasInstancesOfLevel9(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range map[string]string{"a": "v2", "b": "v1"} {
		if v, _ := state.Named(prefix+"observed", name); v.Release != want {
			t.Errorf("%sobserved/%s: got the release %q, want %q", prefix, name, v.Release, want)
		}
	}
	if v, _ := state.Named(prefix+"returned", "b"); !v.MayBeNew {
		t.Errorf("%sreturned/b: got %+v, want an instance that may be new", prefix, v)
	}

	if record, _ := state.Record(prefix + "autoscaled"); len(record.Signals) != 1 || record.Signals[0].Name != "c" {
		t.Errorf("%sautoscaled: got the signals %+v, want that of c", prefix, record.Signals)
	}
	if record, _ := state.Record(prefix + "standby"); record.Standbys != 1 {
		t.Errorf("%sstandby: got %d standbys, want 1", prefix, record.Standbys)
	}
}

// hasRespelledCache checks an adopted cache whose key column has gone from VARCHAR to VARBINARY.
func hasRespelledCache(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	m, _ := state.Mapping(prefix + "respelled")
	var columns []mapping.Column
	must(t, json.Unmarshal(m.Columns, &columns))

	change, _ := mapping.SpecOf(m.Spec).Respelled(columns)
	if change.WasType != "varchar(20)" || !m.IsRespelled() {
		t.Errorf("%s: got the change %+v and the note %q, want keys that were declared for varchar(20)", m.Name, change, m.Inactive)
	}
}

// register adds an instance that is not ready yet.
func (s recordedService) register(name, release string) {
	body := api.RegisterInstance{Service: s.name, Name: name, LeaseTTLMs: 600_000, Release: release}
	s.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances", Body: body}, nil)
}
