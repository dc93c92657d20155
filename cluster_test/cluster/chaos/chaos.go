package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/history"
)

const (
	lanes           = 6
	judgeEach       = 2 * time.Minute // a part that takes longer to check is undecided, which is a failure
	liesEach        = 5               // how often each kind of planted error is checked: in the first histories that allow it
	lieWithin       = 5 * time.Minute // how long to wait until each kind was checked: on a busy machine rounds are small, and few histories allow a planted error
	answersPerFault = 100             // a run with less traffic proves nothing
	trafficWithin   = 2 * time.Minute // how long the next fault waits for these answers on a busy machine
	grantsAfterWait = 10
	complaintsMax   = 10
)

// Options configures a run.
type Options struct {
	Seed uint64
	For  time.Duration // the minimum duration; each kind of fault happens at least once. With 0, nodes run without the race detector, which costs minutes of processor time
	Dir  string        // the folder for wrong histories
}

// Report is the result of a run.
type Report struct {
	Passed, Failed int
	Text           string
}

// run is the state of one run.
type run struct {
	t     testing.TB
	c     *harness.Cluster
	o     Options
	began time.Time
	stop  atomic.Bool // start no new rounds, and no new steps of clients

	mu         sync.Mutex
	passed     int
	wrong      []string
	histories  []history.History
	rounds     map[string]int
	answers    int
	unknown    int
	waited     int // waits that were granted
	expired    int
	allowed    int // requests that were allowed while their token was being revoked
	refused    int
	operations int
	largest    int
	lies       map[string]int
	faults     map[string]int
}

// Run performs a run and checks it. Every error fails the test.
func Run(t testing.TB, o Options) Report {
	t.Helper()
	t.Logf("seed %d", o.Seed)
	r := &run{t: t, o: o, c: harness.Start(t, harness.Options{Prompt: true, Race: o.For > 0, Links: true}), began: time.Now(), rounds: map[string]int{}, lies: map[string]int{}, faults: map[string]int{}}
	ctx, cancel := context.WithCancel(context.Background())
	var joined sync.WaitGroup
	defer joined.Wait() // also if a fault ends the test in the middle of rounds
	defer cancel()
	defer r.stop.Store(true)
	var number atomic.Uint64
	for range lanes {
		joined.Go(func() {
			for !r.stop.Load() {
				r.play(ctx, number.Add(1))
			}
		})
	}
	r.inflict(ctx, rand.New(rand.NewPCG(o.Seed, 0)))
	for until := time.Now().Add(lieWithin); !r.lied() && time.Now().Before(until); {
		rest(ctx, calm)
	}
	r.stop.Store(true)
	joined.Wait()
	r.c.AwaitWhole()
	r.c.AwaitSameState()
	r.pass("all nodes have the same state")
	r.conclude()
	return r.report()
}

// play performs one round and checks its history.
func (r *run) play(ctx context.Context, n uint64) {
	p := newRound(r, n)
	p.play(ctx)
	h := p.record.History()
	r.count(p.kind.name, h)
	for i, v := range history.Check(h, judgeEach) {
		if v.Wrong == nil {
			r.pass("")
			continue
		}
		name := fmt.Sprintf("round-%d-%d", n, i)
		r.complain("%s round %d: %v; see %s", p.kind.name, n, v.Wrong, filepath.Join(r.o.Dir, name+".json"))
		if err := v.Write(r.o.Dir, name); err != nil {
			r.complain("%v", err)
		}
	}
	r.lie(h)
}

// count adds up the numbers of a history that show whether the run is valid.
func (r *run) count(kind string, h history.History) {
	finished := map[string]bool{}
	for _, o := range h.Ops {
		finished[o.Session] = finished[o.Session] || o.Kind == history.Finish
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rounds[kind]++
	r.histories = append(r.histories, h)
	r.operations += len(h.Ops)
	r.largest = max(r.largest, len(h.Ops))
	for _, o := range h.Ops {
		switch {
		case o.Outcome == history.Unknown:
			r.unknown++
			continue
		case o.Kind == history.Attach && o.Outcome == history.Granted:
			r.waited++
		case o.Kind == history.Renew && !finished[o.Session]:
			r.expired++
		}
		r.answers++
	}
}

// revoked counts the allowed and the refused requests that were sent while their token was being revoked.
func (r *run) revoked(uses []history.Use) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range uses {
		if u.Allowed {
			r.allowed++
		} else {
			r.refused++
		}
	}
}

// lie checks copies of the history with one planted error each, until each kind of error was refused liesEach times.
func (r *run) lie(h history.History) {
	for _, s := range history.Spoil(h) {
		r.mu.Lock()
		enough := r.lies[s.Lie] >= liesEach
		r.mu.Unlock()
		if enough {
			continue
		}
		accepted := !slices.ContainsFunc(history.Check(s.History, judgeEach), func(v history.Verdict) bool { return v.Wrong != nil })
		if accepted {
			r.complain("negative control: nothing was found wrong where %s", s.Lie)
			continue
		}
		r.mu.Lock()
		r.lies[s.Lie]++
		r.mu.Unlock()
	}
}

// lied reports whether each kind of planted error was refused at least once.
func (r *run) lied() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.lies) == len(history.Lies)
}

// hasTraffic reports whether there were enough answers for the faults so far.
func (r *run) hasTraffic() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	fired := 0
	for _, times := range r.faults {
		fired += times
	}
	return r.answers >= fired*answersPerFault
}

// conclude checks the run as a whole.
func (r *run) conclude() {
	took := time.Since(r.began)
	grants, err := history.CheckTokens(r.histories...)
	r.check(err == nil, "%d tokens of all locks rise: %v", grants, err)
	r.check(r.hasTraffic(), "enough traffic: %d answers in %s", r.answers, took.Round(time.Second))
	r.check(r.waited >= grantsAfterWait, "waits were granted: %d", r.waited)
	r.check(r.expired > 0, "sessions expired: %d", r.expired)
	r.check(r.allowed > 0 && r.refused > 0, "tokens were revoked under use: %d requests allowed, %d refused", r.allowed, r.refused)
	r.check(r.unknown > 0, "outcomes stayed unknown: %d", r.unknown)
	for _, k := range kinds {
		r.check(r.rounds[k.name] > 0, "rounds of %s: %d", k.name, r.rounds[k.name])
	}
	for _, f := range faults {
		r.check(r.faults[f.name] > 0, "fault fired: %s, %d times", f.name, r.faults[f.name])
	}
	for _, lie := range history.Lies {
		r.check(r.lies[lie] > 0, "negative control refused: %s, %d times", lie, r.lies[lie])
	}
}

func (r *run) check(ok bool, format string, a ...any) {
	text := fmt.Sprintf(format, a...)
	if !ok {
		r.complain("not so: %s", text)
		return
	}
	r.pass(text)
}

func (r *run) pass(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passed++
	if text != "" {
		r.t.Log(text)
	}
}

// complain records an error. Any goroutine may call it.
func (r *run) complain(format string, a ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wrong = append(r.wrong, fmt.Sprintf(format, a...))
	if len(r.wrong) <= complaintsMax {
		r.t.Errorf(format, a...)
	}
}

func (r *run) report() Report {
	var rounds []string
	for _, name := range slices.Sorted(maps.Keys(r.rounds)) {
		rounds = append(rounds, fmt.Sprintf("%d %s", r.rounds[name], name))
	}
	text := fmt.Sprintf("seed %d: %d operations (%d answered, %d unknown, the largest history has %d) in rounds: %s",
		r.o.Seed, r.operations, r.answers, r.unknown, r.largest, strings.Join(rounds, ", "))
	r.t.Log(text)
	return Report{Passed: r.passed, Failed: len(r.wrong), Text: text}
}
