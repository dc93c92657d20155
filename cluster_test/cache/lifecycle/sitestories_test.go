package lifecycle

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// story is what happens to one site. It opens the site, and leaves it with rows.
type story struct {
	name string
	play func(s *site)
}

// G10: a cache is current only if the keys that its application reads are correct, and no text of a user keeps it from being current.
func TestLong_SitesReadNoStaleKeyBehindABarrier(t *testing.T) {
	tier.Long(t)
	if *steps == 0 {
		t.Skip("-random asks for it")
	}

	eachWay(t, func(t *testing.T, way string, _ int) {
		nameOf := func(st story) string { return fmt.Sprintf("site: %s (%s)", st.name, way) }
		stories := slices.DeleteFunc(siteStories(way), func(st story) bool { return !long.Wanted(nameOf(st)) })
		if len(stories) == 0 {
			return
		}

		// The stories mostly wait, so they all run at once.
		w := newWorld(t, way, 1, withNodesOf(t))
		w.cluster.WatchBarriers(t)
		long.SideBySide(len(stories), stories, func(st story) {
			randomCase(t, nameOf(st), func(t *testing.T) { st.run(t, w) })
		})
	})
}

// diceFor returns random numbers that depend only on the seed and a name, so that a story is the same when it is played alone.
func diceFor(name string) *rand.Rand {
	return rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(name)))))
}

func (st story) run(t *testing.T, w *world) {
	table := fmt.Sprintf("site%08x", crc32.ChecksumIEEE([]byte(st.name)))
	s := &site{scene: newScene(t, w, table), dice: diceFor(st.name + w.way)}
	st.play(s)

	// Whatever has happened, the cache must follow later changes without a person.
	s.awaitCurrent()
	s.read()
	s.changeRows()
	s.awaitCurrent()
	s.awaitWatermark()
	s.checkPlanted(s.events...)

	if s.helped {
		count(reported)
	} else {
		count(healed)
	}
}

func siteStories(way string) []story {
	stories := []story{
		{"TRUNCATE under opaque values", func(s *site) { playTruncation(s, adoptedRowKeys(false)) }},
		{"TRUNCATE under a whole-table key", func(s *site) { playTruncation(s, wholeTableKey()) }},
		{"TRUNCATE under a prefix", func(s *site) { playTruncation(s, queryKeys()) }},
		{"odd texts at the end of an adopted key", func(s *site) { playOddTexts(s, adoptedRowKeys(false)) }},
		{"odd texts within an adopted key", func(s *site) { playOddTexts(s, adoptedRowKeys(true)) }},
		{"odd texts at the end of a written key", func(s *site) { playOddTexts(s, writtenRowKeys(false)) }},
		{"odd texts within a written key", func(s *site) { playOddTexts(s, writtenRowKeys(true)) }},
	}
	for _, r := range siteRestores(way) {
		stories = append(stories, story{r.name, r.play})
	}
	return append(stories, migrationStories(way)...)
}

func siteRestores(way string) []siteRestore {
	opaque := adoptedRowKeys(false)
	if way == api.WayTrigger {
		return []siteRestore{{name: "a restore under opaque values", cached: opaque}}
	}
	return []siteRestore{
		{name: "a slow restore", cached: opaque, slow: true, logged: true},
		{name: "a slow restore outside the log", cached: opaque, slow: true},
		{name: "a slow restore outside the log that lacks rows", cached: opaque, slow: true, lacksRows: true},
	}
}

// migrationStories has each migration for the binary log. With triggers each migration may await a recheck, and the leader runs those
// one after the other, so the seed draws a few.
func migrationStories(way string) (stories []story) {
	dice := diceFor(way)
	respelling, harmless := respellingMigrations(), harmlessMigrations()
	dice.Shuffle(len(respelling), func(i, j int) { respelling[i], respelling[j] = respelling[j], respelling[i] })
	if way == api.WayTrigger {
		respelling = respelling[:2]
		harmless = []migration{pick(dice, harmless, nil)}
	}

	for i, m := range respelling {
		reverts := i%2 == 0
		stories = append(stories, story{m.name, func(s *site) { m.playRespelling(s, reverts) }})
	}
	for _, m := range harmless {
		stories = append(stories, story{m.name, m.playHarmless})
	}
	return stories
}
