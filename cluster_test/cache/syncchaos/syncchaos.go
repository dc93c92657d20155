package syncchaos

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	complaintsMax = 12
	longRun       = 2 * time.Minute // a run of at least this time must have every kind of fault
)

// Options configures a run.
type Options struct {
	Seed   uint64
	For    time.Duration // how long faults happen; in any case, one fault of each group happens
	Writer string        // a program that calls writer.Main if EnvRole is set, and reader.Main if reader.EnvRole is
	Keep   string        // the folder for the files of a failed run
}

// Report is the result of a run. A key that differs from its row counts either as explained or as unequal.
type Report struct {
	OK      bool    `json:"ok"`
	Seed    uint64  `json:"seed"`
	Seconds float64 `json:"seconds"`

	Verdict
	UnequalAfterReconciliation int            `json:"unequal_after_reconciliation"` // keys of all ways, explained or not
	RestSeconds                float64        `json:"rest_seconds"`                 // from the end of the faults until nothing was pending
	Needs                      int            `json:"needs"`                        // restarts of Redis after which the cluster had to reconcile its mappings
	Approved                   int            `json:"approved"`                     // reconciliations that asked for approval to remove orphan keys: keys that a dump brought back, or whose deletion was not reported
	RepairedLate               int            `json:"repaired_late"`                // differences of direct mappings that the cluster found around the last commit, or after it
	Redelivered                int            `json:"redelivered"`                  // restarts of Redis after which lost writes were repeated
	Faults                     map[string]int `json:"faults"`
	Controls                   map[string]int `json:"controls"`
	Barriers                   Barriers       `json:"barriers"`
	Adopted                    Adopted        `json:"adopted"`
	Ages                       Ages           `json:"ages,omitzero"`          // the caller adds the result of RunAges
	RedisCluster               ClusterReport  `json:"redis_cluster,omitzero"` // and that of RunOnRedisCluster
}

// run is the state of one run.
type run struct {
	t      testing.TB
	o      Options
	rng    *rand.Rand
	began  time.Time
	world  *world
	apps   []*instance
	term   uint64    // of the leader, when it was last checked
	termed time.Time // when this term was first seen
	lives  []life    // contents of the append-only file, read before its end was cut off
	report Report
	wrong  []string

	migrations int // of the counters
	fromBinlog int // see Counters

	adoption *adoption
	readers  []*harness.Process
	losses   []period // from a kill of Redis until the cluster had noticed it
}

// Run performs a run and checks it. Every error fails the test.
func Run(t testing.TB, o Options) Report {
	t.Helper()
	t.Logf("seed %d", o.Seed)
	r := &run{t: t, o: o, rng: rand.New(rand.NewPCG(o.Seed, 0)), report: Report{Seed: o.Seed, Faults: map[string]int{}, Controls: map[string]int{}}}
	r.report.Barriers.Behind = map[string]int{}
	r.world = newWorld(t)
	t.Cleanup(r.keep)
	r.world.c.WatchBarriers(t)
	r.adoption = r.world.startAdoption()
	r.startReaders()
	r.disturbReaders()
	if o.For < longRun { // it runs beside other tests and with the race detector, where both loads together starve the leader
		r.endReaders()
	}
	r.startApps()
	r.began = time.Now()
	stopCounting := r.startCounting()
	r.inflict()
	stopCounting()
	r.adoption.stopReading()
	r.endApps()
	r.endReaders()
	r.report.Seconds = time.Since(r.began).Seconds()
	ended := time.Now()
	r.awaitRest()
	r.report.RestSeconds = time.Since(ended).Seconds()
	r.endAdoption()
	r.judge()
	r.report.RepairedLate = r.world.directDifferencesSince(ended.Add(-unreportedEvery))
	r.reconciliation()
	r.control()
	r.conclude()
	r.report.OK = len(r.wrong) == 0
	t.Log(r.report.Line())
	return r.report
}

// keep copies the ledgers and logs of a failed run to Options.Keep.
func (r *run) keep() {
	if !r.t.Failed() || r.o.Keep == "" {
		return
	}
	if err := os.CopyFS(r.o.Keep, os.DirFS(r.world.dir)); err != nil {
		r.t.Logf("the ledgers could not be kept: %v", err)
		return
	}
	r.t.Logf("ledgers and logs of the applications are in %s", r.o.Keep)
}

// judge checks all results. It needs a cluster in which nothing is pending.
func (r *run) judge() {
	r.t.Helper()
	r.report.Verdict = r.look(r.evidence())
	r.report.Counters.FromBinlog = r.fromBinlog
	r.settled()
}

// conclude checks the run as a whole.
func (r *run) conclude() {
	v := &r.report.Verdict
	r.check(v.Keys > 0 && v.Unequal == 0, "every key is as its row, except for direct commits that were not reported: %d of %d are not", v.Unequal, v.Keys)
	r.check(v.Lost == 0, "no accepted event is lost: %d", v.Lost)
	r.check(v.Backwards == 0 && v.GuardWrites > 0, "no token falls: %d of %d, counting keys that went back to an older value",
		v.Backwards, v.GuardWrites)
	r.check(v.Phantom == 0 && v.ValueWrites > 0, "nothing was written that was rolled back: %d of %d", v.Phantom, v.ValueWrites)
	r.check(v.Counters.Wrong == 0 && v.Counters.Writes > 0, "no counter goes back: %d of %d", v.Counters.Wrong, v.Counters.Writes)
	r.check(v.Gaps == 0 && v.Unannounced == 0, "the ledgers are whole: %d gaps, %d commits that nobody announced", v.Gaps, v.Unannounced)
	r.check(v.Untrue == 0, "what was said to be rolled back did not happen, and what was confirmed did: %d", v.Untrue)
	barriers := r.report.Barriers
	r.check(barriers.Old == 0 && barriers.Current > 0, "no read after a barrier is old: %d of %d", barriers.Old, barriers.Current)
	r.concludeAdopted()
	r.check(v.Dead == 0 && v.Refused == 0, "no event is dead, no row refused: %d, %d", v.Dead, v.Refused)
	r.check(r.report.UnequalAfterReconciliation == 0, "a reconciliation brings the rest to what the rows say: %d", r.report.UnequalAfterReconciliation)
	for way := ledger.Direct; way <= ledger.Captured; way++ {
		wanted := max(commitsMin, int(commitsEach*r.report.Seconds))
		r.check(v.Commits[way] >= wanted, "%s: enough commits: %d of %d", way, v.Commits[way], wanted)
		r.check(v.RolledBack[way] > 0, "%s: transactions were rolled back: %d", way, v.RolledBack[way])
	}
	r.check(v.Accepted > 0 && v.Forgotten > 0, "calls were answered: %d; endings were told to nobody: %d", v.Accepted, v.Forgotten)
	r.check(r.report.Redelivered > 0 || r.report.Faults[powerCut] == 0, "what was cut off from Redis' file was written again: %d times", r.report.Redelivered)
	groups := map[string]int{}
	long := r.o.For >= longRun
	for _, f := range faults {
		groups[f.group] += r.report.Faults[f.name]
		r.check(!long || r.report.Faults[f.name] > 0, "fault fired: %s, %d times", f.name, r.report.Faults[f.name])
	}
	for group, n := range groups {
		r.check(n > 0, "a fault of %s fired: %d", group, n)
	}
	r.check(!long || v.Abandoned > 0, "the last commit of some keys was not reported: %d", v.Abandoned)
	// After a late loss of Redis, the cluster's own reconciliation ends after the last commit, and has repaired all of these keys.
	r.check(!long || v.Explained > 0 || r.report.RepairedLate > 0,
		"commits that were told to nobody left wrong keys: %d remain, and the last reconciliations found %d", v.Explained, r.report.RepairedLate)
	r.check(!long || v.Counters.FromBinlog > 0, "counters were taken from the binary log: %d", v.Counters.FromBinlog)
	r.check(!long || v.Kept > 0, "calls were kept while nobody could take them: %d", v.Kept)
	for _, c := range controls {
		r.check(r.report.Controls[c.name] > 0, "negative control found: %s", c.name)
	}
}

func (r *run) concludeAdopted() {
	a := r.report.Adopted
	r.check(a.Fetches.Old == 0 && a.Fetches.All > 0, "no fetch with a lease is old: %d of %d", a.Fetches.Old, a.Fetches.All)
	r.check(a.Settled.Old == 0 && a.Settled.All > 0, "no late fill outlives SETTLED AS OF: %d of %d", a.Settled.Old, a.Settled.All)
	r.check(r.report.LateFillsLeft == 0, "no late fill is left in the end: %d", r.report.LateFillsLeft)
	r.check(a.LostKeys == 0, "no key that exists only in Redis is lost: %d", a.LostKeys)
	r.check(a.Inherited > 0, "a new leader made the waiting repeats, without a repair: %d", a.Inherited)
}

const (
	commitsMin  = 20
	commitsEach = 1.0 // per second
)

func (r *run) check(ok bool, format string, a ...any) {
	if text := fmt.Sprintf(format, a...); !ok {
		r.complain("not so: %s", text)
	} else {
		r.t.Log(text)
	}
}

// complain records an error.
func (r *run) complain(format string, a ...any) {
	r.wrong = append(r.wrong, fmt.Sprintf(format, a...))
	if len(r.wrong) <= complaintsMax {
		r.t.Errorf(format, a...)
	}
}

// Line returns the report as one line of JSON.
func (r Report) Line() string {
	text, err := json.Marshal(r)
	if err != nil {
		return err.Error() // cannot happen: all fields can be marshalled
	}
	return string(text)
}
