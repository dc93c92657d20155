package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	stepsInRound = 12 // events before all caches are judged

	stuck = "STUCK"

	// randomCommandsMax is how many printed commands a cache may need after several events.
	randomCommandsMax = 8
)

// playRound plays some events, and returns their number. In one round of three the node is down for some of them, and in one of
// three Redis is full until the next event that happens to a server.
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
	switch r.IntN(6) {
	case 0:
		all[0].fillRedis("noeviction", -(10 << 20))
		note("Redis refuses writes", all...)
	case 1:
		all[0].fillRedis("allkeys-lru", 5<<20)
		note("Redis is nearly full, and would evict keys", all...)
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
			s.makeRoom()
			standingStill(all, func() { event.playAmong(all, s) })
			note(event.name, all...)
		} else {
			s, event := pickTableEvent(r, s, all)
			s.app.without(func() { event.play(s, r) })
			note(event.name, s)
			s.hidden = s.hidden || event.hidden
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

// awaitsRepeats reports whether hidden damage may still look like the old row of a slow reader. The spot check of a wait leaves such
// a key to the repeat of its row's last change, and only the age of the settled changes says that all repeats are over.
func (s *subject) awaitsRepeats(cache api.Cache, since time.Time) bool {
	isSettled := cache.SettledAgeMs != nil && *cache.SettledAgeMs < uint64(time.Since(since).Milliseconds())
	return s.readers && s.hidden && !isSettled
}

const exitDifferent = 65 // of a command that has found wrong keys

// follow does what the status says, until the status and the oracle both call the cache right. If it waits, a successful
// cache wait must mean that the cache is right. Otherwise it only watches, and the status has the usual time to notice.
func (s *subject) follow(waits bool, difference func() string) (outcome string) {
	var commands []string
	var commanded time.Time
	began, late := time.Now(), s.late()
	end := func(outcome, why string) string {
		s.t.Errorf("%s: %s of way %s: %s\n  events: %q\n  commands: %q", outcome, s.table, s.way, why, s.events, commands)
		return outcome
	}
	for ; s.t.Context().Err() == nil; <-time.After(time.Second) {
		current := false
		if waits {
			_, code := s.shell(s.t, s.named("quiesce cache wait @ --within 3s"))
			current = code == 0
		}
		overdue := time.Since(began) > changedTable+s.late()-late
		wrong := difference()
		cache := s.status()
		switch {
		case s.unfill != nil && wrong == "" && cache.Reason == api.CacheTargetFull:
			return reported
		case inStep(cache) && wrong == "" && (current || !waits):
			if waits = true; !current {
				continue // only a wait shows that nothing is on its way, so that readers may fill the cache
			}
			s.hidden = false
			if s.events = nil; s.readers && s.unfill == nil {
				s.read()
			}
			if len(commands) > 0 {
				return reported
			}
			return healed
		case inStep(cache) && wrong != "" && (current && !s.awaitsRepeats(cache, began) || overdue) && difference() != "":
			return end(silentlyWrong, fmt.Sprintf("%s (a wait has succeeded: %v)", wrong, current))
		case time.Since(began) > caseMax+s.late()-late || len(commands) > randomCommandsMax:
			return end(stuck, fmt.Sprintf("%+v; %s", cache, wrong))
		case cache.State != api.CacheUnknown && cache.State != api.CacheDifferent, cache.Next == "":
		case strings.HasPrefix(cache.Next, "quiesce cache wait"):
			waits = true
		case len(commands) > 0 && commands[len(commands)-1] == cache.Next && time.Since(commanded) < lostData:
		case s.planted != nil && cache.Reason == api.CacheAwaitsApproval:
			s.answerQuestion(cache)
			commands, commanded = append(commands, cache.Next), time.Now()
		default:
			if out, code := s.shell(s.t, cache.Next); code != 0 && code != exitDifferent { // the next status shows whether it has helped
				s.t.Logf("$ %s\n%s", cache.Next, out)
			}
			commands, commanded = append(commands, cache.Next), time.Now()
		}
	}
	return ""
}
