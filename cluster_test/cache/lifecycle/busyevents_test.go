package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
)

// busyEvent is something that happens to a busy table.
type busyEvent struct {
	name      string
	needsNode bool
	play      func(b *busyTable, r *rand.Rand)
}

func busyEvents() []busyEvent {
	return []busyEvent{
		{"other keys", true, (*busyTable).changeKeys},
		{"other keys while changes wait", true, (*busyTable).changeKeysWhileChangesWait},
		{"the parent comes or goes", true, func(b *busyTable, _ *rand.Rand) {
			d := b.declared
			d.parent = !d.parent
			b.declare(d)
		}},
		{"other columns and keys", true, func(b *busyTable, r *rand.Rand) {
			b.declared.columns = pick(r, []string{"id, n", "id, n, cat", "n, slug"}, nil)
			b.changeKeys(r)
		}},
		{"a cascade", false, func(b *busyTable, r *rand.Rand) {
			b.write("DELETE FROM @_owners WHERE id = %d", 1+hotOwners+r.IntN(4))
		}},
		{"TRUNCATE", false, func(b *busyTable, _ *rand.Rand) { b.write("TRUNCATE @") }},
		{"a column comes and goes", false, func(b *busyTable, r *rand.Rand) {
			b.exec("ALTER TABLE @ ADD passing INT DEFAULT -1 FIRST")
			b.changeColdRows(r)
			b.exec("ALTER TABLE @ DROP passing")
		}},
		{"a column moves", false, func(b *busyTable, r *rand.Rand) { b.exec(movedColumn(r)) }},
		{"a column moves outside the log", false, func(b *busyTable, r *rand.Rand) { b.unlogged(movedColumn(r)) }},
		{"a column moves outside the log, and an index follows", false, func(b *busyTable, r *rand.Rand) {
			b.unlogged(movedColumn(r))
			b.changeColdRows(r)
			b.exec("CREATE INDEX passing ON @ (n)", "DROP INDEX passing ON @")
		}},
	}
}

func movedColumn(r *rand.Rand) string {
	return "ALTER TABLE @ MODIFY secret INT NOT NULL " + pick(r, []string{"FIRST", "AFTER id", "AFTER n", "AFTER cat"}, nil)
}

func (b *busyTable) changeColdRows(r *rand.Rand) {
	cold := func() int { return hotRows + 1 + r.IntN(busyRows-hotRows) }
	b.write("UPDATE @ SET n = $ WHERE id IN (%d, %d, %d)", cold(), cold(), cold())
	b.write("UPDATE @ SET n = $, slug = 's$', cat = 102 + $ MOD 9 WHERE id = %d", cold())
	b.write("DELETE FROM @ WHERE id = %d", cold())
	b.write("UPDATE @_owners SET n = $ WHERE id = %d", 1+hotOwners+r.IntN(4))
}

func (b *busyTable) changeKeys(r *rand.Rand) {
	d := b.declared
	d.keys = slices.Clone(keyColumns)
	r.Shuffle(len(d.keys), func(i, j int) { d.keys[i], d.keys[j] = d.keys[j], d.keys[i] })
	d.keys = d.keys[:2+r.IntN(2)]
	if !b.adopted {
		d.keys = []string{pick(r, []string{"id", "slug"}, nil)}
	}
	b.declare(d)
}

func (b *busyTable) changeKeysWhileChangesWait(r *rand.Rand) {
	b.quiesce("outbox pause --mapping @", 0)
	b.changeColdRows(r)
	b.resumeDuring(func() { b.changeKeys(r) })
}

// resumeDuring resumes the deliveries as soon as a command has changed the mapping, because the command then waits for them.
func (s *scene) resumeDuring(command func()) {
	before := s.revision()
	resume := sync.OnceFunc(func() { s.quiesce("outbox resume --mapping @", 0) })
	defer resume()
	defer repeatedly(300*time.Millisecond, func() {
		if s.revision() != before {
			resume()
		}
	})()
	command()
}

// playBusyTables plays rounds in which each table has one event. In one round of five, the node is down meanwhile.
func playBusyTables(t *testing.T, steps int) {
	w := newWorld(t, api.WayBinlog, 1, withNodesOf(t))
	w.cluster.WatchBarriers(t)
	all := []*busyTable{
		newBusyTable(newScene(t, w, "adopted1"), true, false),
		newBusyTable(newScene(t, w, "adopted2"), true, false),
		newBusyTable(newScene(t, w, "written"), false, true),
		newBusyTable(newScene(t, w, "sharing"), false, false),
	}
	all[0].declaresKeep = true
	dice := map[*busyTable]*rand.Rand{}
	r := rand.New(rand.NewPCG(*seed, uint64(len(all))))
	for _, b := range all {
		dice[b] = rand.New(rand.NewPCG(*seed, r.Uint64()))
		defer func() { add(&randomTotal.TrueBarriers, b.passed) }()
		defer repeatedly(busyEvery, b.writeHotRow, b.readSomeRow)()
		defer repeatedly(2*busyEvery, b.judgeOnce)()
	}
	each := func(f func(*busyTable)) { long.SideBySide(len(all), all, f) }

	for done := 0; done < steps && !t.Failed(); done += len(all) {
		each((*busyTable).warm)
		down := r.IntN(5) == 0
		if down {
			w.cluster.Nodes[0].Kill()
		}
		each(func(b *busyTable) { b.playEvent(dice[b], down) })
		if down {
			w.cluster.Nodes[0].Start()
			w.cluster.AwaitWhole()
		}
		each(func(b *busyTable) { count(b.awaitRecovery()) })
		each(func(b *busyTable) { b.checkPlanted(b.events...) })
		add(&randomTotal.BusySteps, len(all))
		fmt.Printf("%-7s %3d of %d events\n", "busy", done+len(all), steps)
	}
}

// warm gives each row its keys.
func (b *busyTable) warm() {
	if len(b.latest()) < busyRows/2 {
		b.restock(1, busyRows)
		_ = b.client.Barrier(b.t.Context(), b.table) // otherwise the keys may be removed again, which only makes the round easier
	}
	b.readRows(b.latest())
}

func (b *busyTable) playEvent(r *rand.Rand, down bool) {
	event := pick(r, busyEvents(), func(e busyEvent) bool { return !down || !e.needsNode })
	if down {
		b.note("while the node is down:")
	}
	b.note(event.name)
	b.changeColdRows(r)
	event.play(b, r)
	b.changeColdRows(r)
}
