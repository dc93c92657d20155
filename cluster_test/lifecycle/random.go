package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
)

const (
	stepsInRound = 12 // events before all caches are judged

	stuck = "STUCK"

	// randomCommandsMax is how many printed commands a cache may need after several events.
	randomCommandsMax = 8
)

// randomReport is the last line of the output of a random run. The outcomes count a cache once for each round.
type randomReport struct {
	Seed              uint64 `json:"seed"`
	Steps             int    `json:"steps"`
	Healed            int    `json:"healed"`
	Reported          int    `json:"reported"`
	SilentlyWrong     int    `json:"silently_wrong"`
	Stuck             int    `json:"stuck"`
	Failed            int    `json:"failed"` // ways that the run could not finish
	ApplicationErrors int    `json:"application_errors"`

	mu sync.Mutex
}

// playRandom shares the steps among the ways, which run side by side, and reports whether all went well.
func playRandom(ctx context.Context, ways []string, seed uint64, steps int) bool {
	total := &randomReport{Seed: seed}
	var running sync.WaitGroup
	for i, way := range ways {
		running.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(i)))
			err := harness.Run(ctx, way, os.Stderr, func(t harness.T) { total.play(t, way, r, (steps+len(ways)-1)/len(ways)) })
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
				total.add(&total.Failed, 1)
			}
		})
	}
	running.Wait()
	good := total.Steps >= steps && total.SilentlyWrong+total.Stuck+total.Failed+total.ApplicationErrors == 0
	return json.NewEncoder(os.Stdout).Encode(total) == nil && good
}

func (total *randomReport) add(to *int, n int) {
	total.mu.Lock()
	defer total.mu.Unlock()
	*to += n
}

func (total *randomReport) play(t harness.T, way string, r *rand.Rand, steps int) {
	w := newWorld(t, way, 1)
	var all []*subject
	for _, x := range randomShapes() {
		s := &subject{scene: newScene(t, w, x.name), shape: x}
		s.setUp()
		all = append(all, s)
		t.Cleanup(func() { s.app.without(func() { total.add(&total.ApplicationErrors, s.app.failed) }) })
	}
	for round, done := 0, 0; ; round++ {
		began := time.Now()
		if !total.judgeAll(all, r) {
			t.Fatalf("round %d of seed %d has left a cache wrong", round, total.Seed)
		}
		fmt.Fprintf(os.Stderr, "%-7s %3d of %d steps; judged in %.0f s\n", way, done, steps, time.Since(began).Seconds())
		if done >= steps {
			return
		}
		n := playRound(all, r)
		done += n
		total.add(&total.Steps, n)
	}
}

// playRound plays some events, in one round of three partly while the node is down. It returns their number.
func playRound(all []*subject, r *rand.Rand) int {
	node := all[0].cluster.Nodes[0]
	downFrom, downTo := stepsInRound, stepsInRound
	if r.IntN(3) == 0 {
		downFrom = r.IntN(stepsInRound / 2)
		downTo = downFrom + 1 + r.IntN(stepsInRound/2)
	}
	note := func(event string, subjects ...*subject) {
		for _, s := range subjects {
			s.events = append(s.events, event)
		}
	}
	for step := range stepsInRound {
		if step == downFrom {
			node.Kill()
			note("the node is killed", all...)
		}
		if step == downTo {
			node.Start()
			note("the node starts", all...)
		}
		s := pick(r, all, nil)
		if r.IntN(12) == 0 {
			event := pick(r, serverEvents(), nil)
			standingStill(all, func() { event.play(s.scene) })
			note(event.name, all...)
		} else {
			event := pick(r, tableEvents(), func(e tableEvent) bool { return e.fits(s) })
			s.app.without(func() { event.play(s, r) })
			note(event.name, s)
		}
		<-time.After(time.Duration(r.IntN(400)) * time.Millisecond)
	}
	if !node.Running() {
		node.Start()
	}
	all[0].cluster.AwaitWhole()
	return stepsInRound
}

// standingStill runs f while no application writes. They get new connections afterwards.
func standingStill(all []*subject, f func()) {
	if len(all) == 0 {
		f()
		return
	}
	all[0].app.without(func() {
		standingStill(all[1:], f)
		all[0].reconnect()
	})
}

// judgeAll follows all caches until they are right, and reports whether they are.
func (total *randomReport) judgeAll(all []*subject, r *rand.Rand) bool {
	var judging sync.WaitGroup
	outcomes := make([]string, len(all))
	for i, s := range all {
		waits := r.IntN(2) == 0
		judging.Go(func() { s.app.without(func() { outcomes[i] = s.follow(waits) }) })
	}
	judging.Wait()
	counts := map[string]*int{healed: &total.Healed, reported: &total.Reported, silentlyWrong: &total.SilentlyWrong, stuck: &total.Stuck}
	good := true
	for _, outcome := range outcomes {
		if counts[outcome] != nil {
			total.add(counts[outcome], 1)
		}
		good = good && (outcome == healed || outcome == reported)
	}
	return good
}

// follow does what the status says, until the status and the oracle both call the cache right. If it waits, a successful
// cache wait must mean that the cache is right. Otherwise it only watches, and the status has the usual time to notice.
func (s *subject) follow(waits bool) (outcome string) {
	var commands []string
	var commanded time.Time
	began, late := time.Now(), s.late()
	end := func(outcome, why string) string {
		fmt.Fprintf(os.Stderr, "%s: %s of way %s: %s\n  events: %q\n  commands: %q\n", outcome, s.table, s.way, why, s.events, commands)
		return outcome
	}
	for ; s.t.Context().Err() == nil; <-time.After(time.Second) {
		current := false
		if waits {
			_, code := s.shell(s.t, s.named("quiesce cache wait @ --within 3s"))
			current = code == 0
		}
		overdue := time.Since(began) > changedTable+s.late()-late
		wrong := s.wrongKey()
		cache := s.status()
		switch {
		case inStep(cache) && wrong == "" && (current || !waits):
			if waits = true; !current {
				continue // only a wait shows that nothing is on its way, so that readers may fill the cache
			}
			if s.events = nil; s.readers {
				s.read()
			}
			if len(commands) > 0 {
				return reported
			}
			return healed
		case inStep(cache) && wrong != "" && (current || overdue) && s.wrongKey() != "":
			return end(silentlyWrong, fmt.Sprintf("%s (a wait has succeeded: %v)", wrong, current))
		case time.Since(began) > caseMax+s.late()-late || len(commands) > randomCommandsMax:
			return end(stuck, fmt.Sprintf("%+v; %s", cache, wrong))
		case cache.State != api.CacheUnknown && cache.State != api.CacheDifferent, cache.Next == "":
		case strings.HasPrefix(cache.Next, "quiesce cache wait"):
			waits = true
		case len(commands) > 0 && commands[len(commands)-1] == cache.Next && time.Since(commanded) < lostData:
		default:
			for command := range strings.SplitSeq(cache.Next, " && ") {
				s.shell(s.t, command) // the next status shows whether it has helped
			}
			commands, commanded = append(commands, cache.Next), time.Now()
		}
	}
	return ""
}
