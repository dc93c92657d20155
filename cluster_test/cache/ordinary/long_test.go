package ordinary

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var (
	seed        = flag.Uint64("seed", rand.Uint64N(1e9), "of the order of the events")
	atLeast     = flag.Duration("for", 0, "play the events again and again for this long")
	reboots     = flag.Int("reboots", 20, "the number of reboots in random orders")
	nodesOf     = flag.String("nodes-of", "", "the commit whose nodes are used")
	nodeProgram = flag.String("node", "", "the path of a node that is built already")
)

// total is the last line of the output.
var total struct {
	Seed             uint64  `json:"seed"`
	Events           int     `json:"events"`
	Harmful          int     `json:"harmful"`
	NeededPerson     int     `json:"needed_person"`  // events with a question or another step of a person
	LeftWrongKey     int     `json:"left_wrong_key"` // events after which a key stayed stale until a person acted, or behind a true barrier
	Questions        int     `json:"questions"`      // about planted keys, after a real gap or a manual repair
	LostKeys         int     `json:"lost_keys"`      // that existed only in Redis
	Barriers         int     `json:"barriers"`
	TrueBarriers     int     `json:"true_barriers"`
	MigratedBarriers int     `json:"migrated_barriers"`
	MigratedTrue     int     `json:"migrated_true_barriers"`
	LoadsRatio       float64 `json:"loads_ratio"`
	WritesRatio      float64 `json:"write_latency_ratio"`
	RecoverySeconds  float64 `json:"recovery_seconds"`

	Pairs             int `json:"pairs"`
	PairsNeededPerson int `json:"pairs_needed_person"`
	PairsLeftWrongKey int `json:"pairs_left_wrong_key"`

	Reboots         int `json:"reboots"`
	RebootsRepaired int `json:"reboots_repaired"`
	costs
}

func TestMain(m *testing.M) {
	_ = mysql.SetLogger(&mysql.NopLogger{}) // it would log each connection that a restart ends
	os.Exit(long.Main(m, func(r long.Results) any {
		total.Seed = *seed
		total.Harmful = len(r.Failed)
		return total
	}))
}

func shuffledEvents(random *rand.Rand) []event {
	order := slices.Clone(events)
	random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	return order
}

func requireNoHarm(t *testing.T, h *harm) {
	t.Helper()
	if slices.Max(h.counts()) > 0 {
		t.Errorf("%s: stale reads, wrong keys, foreign keys changed, locks lost, steps of a person, correct keys deleted and needless repairs are %v, "+
			"want none: %q", h.name, h.counts(), h.notes)
	}
}

// This test judges only the counts.
func TestOrdinaryDay_DoesNoHarm(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	playShortDay(t, func(e event) bool { return !e.slow })
}

func TestOrdinaryDay_MaintenanceNeedsNoPerson(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	playShortDay(t, func(e event) bool { return e.slow })
}

func playShortDay(t *testing.T, isChosen func(event) bool) {
	order := tier.Seed()
	t.Log("the seed is", order)

	d := newDay(newWorld(t, shortDay))
	for _, e := range shuffledEvents(rand.New(rand.NewPCG(order, 0))) {
		if isChosen(e) {
			requireNoHarm(t, d.judge(e))
		}
	}
}

func TestLong_OrdinaryDayIsUneventful(t *testing.T) {
	tier.Long(t)
	if !slices.ContainsFunc(events, func(e event) bool { return long.Wanted(e.name) }) {
		t.Skip("no event of the day is chosen")
	}

	fmt.Println("Creating the tables and the caches. The seed is", *seed)
	d := newDay(newWorld(t, wholeDay))

	fmt.Println("Measuring a quiet minute.")
	began := time.Now()
	quiet := d.judge(event{name: "quiet minute", play: func(d *day) { time.Sleep(d.quiet) }})
	requireNoHarm(t, quiet)
	table := tableHead + rowOf(quiet, quiet, d.leaderHeapMB())
	defer func() { fmt.Print("\n", table) }()

	random := rand.New(rand.NewPCG(*seed, 0))
	for round := 0; round == 0 || time.Since(began) < *atLeast; round++ {
		for _, e := range shuffledEvents(random) {
			long.Case(t, e.name, func(t *testing.T) {
				total.Events++
				h := d.judge(e)
				table += rowOf(h, quiet, d.leaderHeapMB())
				requireNoHarm(t, h)
			})
		}
	}
}

const tableHead = `                                 stale   wrong foreign   locks  person    keys needless       true   loads   write back after leader's
event                            reads    keys    keys    lost   steps deleted repairs    barriers         latency             heap
`

// rowOf returns a row of the table, and adds it to the total.
func rowOf(h, quiet *harm, heapMB float64) string {
	row := fmt.Sprintf("%-30s", h.name)
	for _, n := range h.counts() {
		row += fmt.Sprintf("%8d", n)
	}
	row += fmt.Sprintf("%12s", fmt.Sprint(h.trueBarriers, "/", h.barriers))
	total.MigratedBarriers += h.migratedBarriers
	total.MigratedTrue += h.migratedTrue
	total.Barriers += h.barriers
	total.TrueBarriers += h.trueBarriers
	total.Questions += h.questions
	total.LostKeys += h.foreignKeys
	if h.questions+h.decisions+h.personSteps > 0 {
		total.NeededPerson++
	}
	if h.staleReads+h.wrongKeys > 0 {
		total.LeftWrongKey++
	}

	var ratios, recovery string
	if h.ofBlog {
		loads, writes := h.loadShare()/quiet.loadShare(), h.meanWrite()/quiet.meanWrite()
		ratios = fmt.Sprintf("%8.2f%8.2f", loads, writes)
		total.LoadsRatio = max(total.LoadsRatio, loads)
		total.WritesRatio = max(total.WritesRatio, writes)
	}
	if h.outage {
		recovery = fmt.Sprintf("%.1f s", h.recovery().Seconds())
		total.RecoverySeconds = max(total.RecoverySeconds, h.recovery().Seconds())
	}
	row += fmt.Sprintf("%16s%11s%6.0f MB", ratios, recovery, heapMB)

	if h.questions > 0 {
		row += fmt.Sprintf("  questions: %d", h.questions)
	}
	if h.decisions > 0 {
		row += fmt.Sprintf("  decisions: %d", h.decisions)
	}
	if h.migratedBarriers > 0 {
		row += fmt.Sprintf("  migrated caches: %d/%d", h.migratedTrue, h.migratedBarriers)
	}
	for _, reason := range slices.Sorted(maps.Keys(h.falseBy)) {
		row += fmt.Sprintf("  %s: %d", reason, h.falseBy[reason])
	}
	return row + "\n"
}
