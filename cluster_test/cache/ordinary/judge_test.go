package ordinary

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	// personAfter is how long the cluster gets to make all barriers true by itself.
	personAfter = 90 * time.Second
	notesMax    = 8
)

// harm is what one event has cost.
type harm struct {
	event
	ended time.Time // zero while it is being played

	staleReads, wrongKeys, foreignKeys, locksLost, personSteps, keysDeleted, needlessRepairs int

	questions int // about the planted keys, in the cache that the event lets ask
	decisions int // about a new format, which only a person can make

	migratedBarriers, migratedTrue int // of the caches whose own tables are altered

	barriers, trueBarriers int
	falseBy                map[string]int           // by reason
	recovered              map[string]time.Duration // by cache: from the end of the event to the next true barrier

	// These are the shop's.
	reads, loads int
	writes       []time.Duration

	notes []string
}

func newHarm(e event) *harm {
	return &harm{event: e, falseBy: map[string]int{}, recovered: map[string]time.Duration{}}
}

func (h *harm) note(format string, arguments ...any) {
	if len(h.notes) < notesMax {
		h.notes = append(h.notes, fmt.Sprintf(format, arguments...))
	}
}

// counts returns the figures whose limit is zero, in the order of the table.
func (h *harm) counts() []int {
	return []int{h.staleReads, h.wrongKeys, h.foreignKeys, h.locksLost, h.personSteps, h.keysDeleted, h.needlessRepairs}
}

// addBarrier leaves out the caches that the event is about. After an outage, a cache counts again from its first true barrier on.
func (h *harm) addBarrier(cache string, began time.Time, err error) {
	if slices.Contains(h.repairs, cache) || h.pauses == cache {
		return
	}
	if _, isBack := h.recovered[cache]; h.outage && !isBack {
		if err == nil && !h.ended.IsZero() && began.After(h.ended) {
			h.recovered[cache] = time.Since(h.ended)
		}
		return
	}

	if slices.Contains(h.migrates, cache) {
		h.migratedBarriers++
		if err == nil {
			h.migratedTrue++
		}
		return
	}

	h.barriers++
	if behind, isNamed := errors.AsType[*client.CacheBehindError](err); isNamed {
		h.falseBy[behind.Reason]++
	} else if err != nil {
		h.falseBy["no response"]++
	} else {
		h.trueBarriers++
	}
}

func (h *harm) recovery() (longest time.Duration) {
	for took := range maps.Values(h.recovered) {
		longest = max(longest, took)
	}
	return longest
}

func (h *harm) loadShare() float64 { return float64(h.loads) / float64(max(1, h.reads)) }

func (h *harm) meanWrite() float64 {
	var sum time.Duration
	for _, took := range h.writes {
		sum += took
	}
	return sum.Seconds() / float64(max(1, len(h.writes)))
}

// day is a world with its traffic and its judge.
type day struct {
	*world
	shop   *instance
	unlock func() // ends the jobs that hold locks

	instancesStarted, migrations, boots int
	release                             int // of the shop
	frontLoads                          atomic.Int64
	states                              string          // the members that were added to an ENUM
	lastReconciliation                  uint64          // that was judged
	examined                            map[uint64]bool // the reconciliations whose questions the operator has looked at

	mu   sync.Mutex
	harm *harm // of the present event
}

func newDay(w *world) *day {
	d := &day{world: w, harm: newHarm(event{}), examined: map[uint64]bool{}}
	d.moveIn()
	d.shop = d.startInstance("shop")
	d.startInstance("blog")
	d.startJobs()

	// The first backfills are no harm.
	if h := d.judge(event{name: "start", play: func(*day) {}}); h.staleReads+h.foreignKeys+h.personSteps > 0 {
		d.Errorf("before the first event: %q", h.notes)
	}
	return d
}

func (d *day) count(change func(*harm)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d.harm)
}

// judge plays an event, waits for its consequences, and returns its harm.
func (d *day) judge(e event) *harm {
	d.count(func(h *harm) { h.event = e })
	e.play(d)
	var during harm
	d.count(func(h *harm) {
		h.ended = time.Now()
		during = *h
	})

	time.Sleep(d.linger)
	d.awaitCalm()
	d.countRepairs(e)
	deleted := slices.DeleteFunc(d.storeColdKeys(), func(key string) bool {
		return strings.HasPrefix(key, "posts:") && slices.Contains(e.repairs, "posts") // its repair cannot compare them
	})
	lost := d.bystanders.Lost(d.Context())
	d.plantBystanders()

	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.harm
	d.harm = newHarm(event{})
	for _, key := range slices.Concat(lost, deleted) {
		h.note("%s is gone", key)
	}
	h.keysDeleted = len(deleted)
	h.foreignKeys = len(lost)
	h.reads, h.loads, h.writes = during.reads, during.loads, during.writes // the calm afterwards would dilute them
	return h
}

// awaitCalm waits until every cache is current as of now. It does what the status asks of a person, and counts that.
func (d *day) awaitCalm() {
	began := time.Now()
	advised := map[string]bool{}
	for {
		d.protectPlantedKeys()

		var status api.Caches
		elapsed := time.Since(began)
		d.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches"}, &status)
		waiting := slices.DeleteFunc(status.Caches, func(c api.Cache) bool {
			return c.CurrentAgeMs != nil && *c.CurrentAgeMs < uint64(elapsed.Milliseconds()) && c.State != api.CacheRepairing
		})
		if len(waiting) == 0 {
			return
		}

		for _, c := range waiting {
			// A question about cached misses ends by itself when they have expired.
			needsPerson := c.Reason == api.CacheChangesMissed || elapsed > personAfter
			if needsPerson && c.Next != "" && !advised[c.Next] {
				advised[c.Next] = true
				d.followAdvice(c)
			}
		}
		if elapsed > 5*personAfter {
			d.Fatalf("the cache %s is still %s: %s", waiting[0].Name, waiting[0].State, waiting[0].Why)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (d *day) followAdvice(c api.Cache) {
	d.count(func(h *harm) {
		h.personSteps++
		h.note("%s needed %s: %s", c.Name, c.Next, c.Why)
	})

	// The next status shows whether the step has helped.
	if c.Reason != api.CacheAwaitsApproval {
		d.operator.Run(d, harness.Approving(c.Next))
	} else if _, err := d.question(c.Name, bystanders.IDIn(c.Next)).Answer(); err != nil {
		d.Log(err)
	}
}

func (d *day) question(cache, id string) bystanders.Question {
	return bystanders.Question{Cache: cache, ID: id, Run: func(line string) (string, int) { return d.operator.Try(d, line) }}
}

// protectPlantedKeys answers each question that lists a planted key, because such a question would never end by itself. It is harm unless
// the event lets that cache ask.
func (d *day) protectPlantedKeys() {
	for _, p := range d.reconciliations() {
		if p.State != api.ReconciliationAwaitingApproval || p.Mode != api.ReconciliationInvalidate || d.examined[p.ID] {
			continue
		}

		question := d.question(p.Mapping, fmt.Sprint(p.ID))
		keys, err := question.Keys()
		isAboutPlanted := slices.ContainsFunc(keys, bystanders.Is)
		if isAboutPlanted {
			_, err = question.Answer()
		}
		if err != nil { // the question may have ended, and otherwise gets another look
			d.Log(err)
			continue
		}

		d.examined[p.ID] = true
		d.count(func(h *harm) {
			switch {
			case !isAboutPlanted:
			case h.asks == p.Mapping:
				h.questions++
			default:
				h.personSteps++
				h.note("%s asked about planted keys: %s", p.Mapping, p.Reason)
			}
		})
	}
}

// reconciliations returns those that the cluster remembers, oldest first.
func (w *world) reconciliations() []api.Reconciliation {
	var all api.Reconciliations
	w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations?limit=1000"}, &all)
	slices.SortFunc(all.Reconciliations, func(a, b api.Reconciliation) int { return cmp.Compare(a.ID, b.ID) })
	return all.Reconciliations
}

func (d *day) countRepairs(e event) {
	// Declaring keep ends the repair that has asked, and another one takes its place.
	repairs := map[string]int{}
	d.count(func(h *harm) { repairs[e.asks] = -h.questions })

	for _, p := range d.reconciliations() {
		isNew := p.ID > d.lastReconciliation && p.Cause != ""
		isExpected := slices.Contains(e.repairs, p.Mapping) && !(e.once && repairs[p.Mapping] > 0)
		if isNew {
			repairs[p.Mapping]++
		}
		if isNew && !isExpected {
			d.count(func(h *harm) {
				h.needlessRepairs++
				h.note("%s was repaired, because %s", p.Mapping, p.Cause)
			})
		}
		d.lastReconciliation = max(d.lastReconciliation, p.ID)
	}
}

// leaderHeapMB returns the leader's live heap, from which Go has computed the size for its next collection.
func (d *day) leaderHeapMB() float64 {
	response, err := d.cluster.Send(d.Context(), d.cluster.Leader(), harness.Request{Method: http.MethodGet, Path: "/metrics"})
	d.must(err)

	metric := func(name string) (value float64) {
		_, rest, _ := strings.Cut(string(response.Body), "\n"+name+" ")
		if _, err := fmt.Sscan(rest, &value); err != nil {
			d.Fatalf("the leader has no metric %s: %v", name, err)
		}
		return value
	}
	return metric("go_memstats_next_gc_bytes") / (1 + metric("go_gc_gogc_percent")/100) / 1e6
}
