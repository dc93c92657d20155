package lifecycle

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	operatedTables = 4 // of each way
	typedInRound   = 4 // events before such a table is judged

	stepsPerBusyStep = 3 // a busy table is judged after each event, which takes longer
)

// randomTotal is the last line of the output of a random run. The outcomes count a cache once for each round.
var randomTotal struct {
	Seed              uint64 `json:"seed"`
	Steps             int    `json:"steps"`
	OperatorSteps     int    `json:"operator_steps"`
	FullRedisSteps    int    `json:"full_redis_steps"`
	BusySteps         int    `json:"busy_steps"`
	Migrations        int    `json:"migrations"` // this and the next four count the events of sites
	Restores          int    `json:"restores"`
	Truncations       int    `json:"truncations"`
	OddTexts          int    `json:"odd_texts"`
	PastRecheck       int    `json:"judged_past_recheck"`
	TrueBarriers      int    `json:"true_barriers"`
	Healed            int    `json:"healed"`
	Reported          int    `json:"reported"`
	SilentlyWrong     int    `json:"silently_wrong"`
	LostKeys          int64  `json:"lost_keys"` // that existed only in Redis
	Questions         int64  `json:"questions"` // about keys without a row, in the caches with planted keys
	Stuck             int    `json:"stuck"`
	Failed            int    `json:"failed"` // cases that did not pass, for these or other reasons
	ApplicationErrors int    `json:"application_errors"`
}

// G9, G10 and the status: they hold after any sequence of events, and of commands that operators type.
func TestLong_RandomSequencesLeaveNoCacheWrong(t *testing.T) {
	tier.Long(t)
	if *steps == 0 {
		t.Skip("-random asks for it")
	}
	randomTotal.Seed = *seed
	fmt.Println("the seed is", *seed)
	eachWay(t, func(t *testing.T, way string, number int) {
		share := (*steps + 1) / 2
		if *ways == way {
			share = *steps
		}
		var cases sync.WaitGroup
		cases.Go(func() {
			randomCase(t, "events ("+way+")", func(t *testing.T) { playEvents(t, way, rand.New(rand.NewPCG(*seed, uint64(number))), share) })
		})
		cases.Go(func() { operateTables(t, way, share) })
		if way == api.WayBinlog {
			cases.Go(func() {
				randomCase(t, "barriers of busy tables", func(t *testing.T) { playBusyTables(t, *steps/stepsPerBusyStep) })
			})
		}
		cases.Wait()
	})
}

func randomCase(t *testing.T, name string, play func(*testing.T)) {
	if !long.Case(t, name, play) {
		add(&randomTotal.Failed, 1)
	}
}

func add(figure *int, n int) { long.Count(func() { *figure += n }) }

// count adds an outcome to the last line.
func count(outcome string) {
	figures := map[string]*int{healed: &randomTotal.Healed, reported: &randomTotal.Reported,
		silentlyWrong: &randomTotal.SilentlyWrong, stuck: &randomTotal.Stuck}
	if figure := figures[outcome]; figure != nil {
		add(figure, 1)
	}
}

func playEvents(t *testing.T, way string, r *rand.Rand, steps int) {
	w := newWorld(t, way, 1)
	if *lowerCase {
		w.keepLowerCase()
	}
	w.cluster.WatchBarriers(t)
	var all []*subject
	for _, x := range randomShapes(way) {
		s := &subject{scene: newScene(t, w, x.name), shape: x}
		s.setUp()
		all = append(all, s)
		t.Cleanup(func() { s.app.without(func() { add(&randomTotal.ApplicationErrors, s.app.failed) }) })
	}
	judgeAll(all, r)
	for done := 0; done < steps && !t.Failed(); {
		n := playRound(all, r)
		done += n
		add(&randomTotal.Steps, n)
		judgeAll(all, r)
		if w.unfill != nil { // the keys that were left out must come now
			add(&randomTotal.FullRedisSteps, n)
			w.makeRoom()
			judgeAll(all, r)
		}
		fmt.Printf("%-7s %3d of %d events\n", way, done, steps)
	}
}

// judgeAll follows all caches until they are right.
func judgeAll(all []*subject, r *rand.Rand) {
	var judging sync.WaitGroup
	for _, s := range all {
		waits := r.IntN(2) == 0
		judging.Go(func() {
			events := s.events
			s.app.without(func() { count(s.follow(waits, s.wrongKey)) })
			s.checkPlanted(events...)
		})
	}
	judging.Wait()
}

// operateTables shares the steps among some tables. Their node keeps running, because commands need it.
func operateTables(t *testing.T, way string, steps int) {
	var tables []string
	for i := range operatedTables {
		tables = append(tables, fmt.Sprintf("%s%d", way, i))
	}
	world := sync.OnceValue(func() *world {
		w := newWorld(t, way, 1)
		w.cluster.WatchBarriers(t)
		return w
	})
	long.SideBySide(len(tables), tables, func(table string) {
		randomCase(t, "commands for table "+table, func(t *testing.T) {
			r := rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(table)))))
			o := newOperated(newScene(t, world(), table))
			for done := 0; done < steps/len(tables) && !t.Failed(); done += typedInRound {
				for range typedInRound {
					o.step(r)
				}
				add(&randomTotal.OperatorSteps, typedInRound)
				count(o.judge(r))
			}
		})
	})
}
