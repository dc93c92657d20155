package lifecycle

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var (
	ways  = flag.String("ways", api.WayTrigger+","+api.WayBinlog, "ways to play the cases for, separated by commas")
	steps = flag.Int("random", 0, "play this many random events instead of the cases")
	seed  = flag.Uint64("seed", rand.Uint64N(1e9), "of the random events")

	nodesOf   = flag.String("nodes-of", "", "the commit whose nodes the tests of barriers, the busy tables, the sites and the limits use")
	ownAtOnce = flag.Int("own-at-once", 1, "how many cases of one way may have servers of their own")
	lowerCase = flag.Bool("lower-case", false, "play the random events with lower_case_table_names=1, which needs MariaDB")
)

// casesAtOnce is how many cases of one way share its cluster. Most wait for the leader's next check.
const casesAtOnce = 5

// total is the last line of the output.
var total struct {
	Cases             int   `json:"cases"`
	Healed            int   `json:"healed"`
	Reported          int   `json:"reported"`
	SilentlyWrong     int   `json:"silently_wrong"`
	LostKeys          int64 `json:"lost_keys"` // that existed only in Redis
	Questions         int64 `json:"questions"` // about keys without a row, in the caches with planted keys
	Failed            int   `json:"failed"`
	ApplicationErrors int   `json:"application_errors"`
}

func TestMain(m *testing.M) {
	os.Exit(long.Main(m, func(r long.Results) any {
		if *steps > 0 {
			randomTotal.LostKeys, randomTotal.Questions = lostKeys.Load(), answeredQuestions.Load()
			return randomTotal
		}
		total.LostKeys, total.Questions = lostKeys.Load(), answeredQuestions.Load()
		total.Cases = r.Cases()
		total.Failed = len(r.Failed) - total.SilentlyWrong
		return total
	}))
}

// withNodesOf returns the change of a cluster's options that -nodes-of asks for.
func withNodesOf(t *testing.T) func(*harness.Options) {
	return func(o *harness.Options) {
		if *nodesOf != "" {
			o.Binary = harness.Build(t, harness.Checkout(t, *nodesOf), "cmd/node")
		}
	}
}

// eachWay runs a subtest for each way, side by side.
func eachWay(t *testing.T, f func(t *testing.T, way string, number int)) {
	all := strings.Split(*ways, ",")
	long.SideBySide(len(all), all, func(way string) {
		t.Run(way, func(t *testing.T) { f(t, way, slices.Index(all, way)) })
	})
}

// G9 and the status: whatever happens to a cache, it heals, or its status says what to do.
func TestLong_CacheIsNeverSilentlyWrong(t *testing.T) {
	tier.Long(t)
	if *steps > 0 {
		t.Skip("-random asks for the other tests")
	}
	all := allCases()
	eachWay(t, func(t *testing.T, way string, _ int) {
		var together, alone, own []numberedTrial
		for i, c := range all {
			switch numbered := (numberedTrial{c, i}); {
			case c.way != "" && c.way != way, !long.Wanted(c.nameFor(way)):
			case c.own:
				own = append(own, numbered)
			case c.alone:
				alone = append(alone, numbered)
			default:
				together = append(together, numbered)
			}
		}
		w := newWorld(t, way, 3)
		play := func(c numberedTrial) { long.Case(t, c.nameFor(way), func(t *testing.T) { c.run(t, w) }) }
		long.SideBySide(casesAtOnce, together, play)
		var lanes sync.WaitGroup
		lanes.Go(func() { long.SideBySide(1, alone, play) })
		lanes.Go(func() { long.SideBySide(*ownAtOnce, own, play) })
		lanes.Wait()
	})
}

func allCases() []trial {
	return slices.Concat(tableCases(), removalCases(), ownerCases(), spotCases(), applicationCases(), dumpCases(), costCases(), serverCases(),
		cascadeCases(), logCases(), topologyCases(), sharedRedisCases(), sharedMySQLCases(), shardCases(), copyCases(), adviceCases(),
		incidentCases(), outboxIncidentCases(), limitTrials(), plantedCases())
}

func TestAdvice_IsFollowedForEveryReason(t *testing.T) {
	source, err := os.ReadFile("../../../client/api/cache.go")
	_, codes, _ := strings.Cut(string(source), "// Reasons why")
	codes, _, _ = strings.Cut(codes, "\n)")
	reasons := regexp.MustCompile(`= "(\w+)"`).FindAllStringSubmatch(codes, -1)
	if len(reasons) == 0 {
		t.Fatalf("found no reason in package api: %v", err)
	}
	for _, reason := range reasons {
		if !slices.ContainsFunc(allCases(), func(c trial) bool { return c.reason == reason[1] }) {
			t.Errorf("no case brings about the reason %s and follows its advice; add one to advicecases.go", reason[1])
		}
	}
}

func (c trial) nameFor(way string) string { return fmt.Sprintf("%s (%s)", c.name, way) }

// numberedTrial is a case with the number of its table.
type numberedTrial struct {
	trial
	number int
}

func (c numberedTrial) run(t *testing.T, w *world) {
	var outcome string
	s := newScene(t, w, fmt.Sprint("t", c.number))
	t.Cleanup(func() { // after the application has ended
		long.Count(func() {
			total.ApplicationErrors += s.app.failed
			switch {
			case outcome == silentlyWrong:
				total.SilentlyWrong++
				t.Error("the cache was silently wrong")
			case t.Failed():
			case outcome == healed:
				total.Healed++
			case outcome == reported:
				total.Reported++
			}
		})
	})
	outcome = c.play(s)
	s.remove()
}
