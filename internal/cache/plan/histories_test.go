package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

// These tests play every history of up to three steps and a last request, for one excluded column. They follow its data through the
// migrations, and judge each plan by the columns that it caches.

var (
	exclusionRequests   = []string{"apply", "rollback", "star"}
	exclusionMigrations = []string{"add nick", "add age", "add NAME_band", "insert", "drop", "rename NAME_old", "rename pay",
		"replace NAME_old", "replace pay", "retype pay", "after pay", "before pay", "move pay"}
)

// exclusionTally counts histories by their last plan.
type exclusionTally struct {
	histories int
	leaks     int // that the manual does not announce
	limits    int // further leaks, within the two limits that it states
	heldBack  int // a harmless column is not cached
}

// exclusionStory is the state of one history.
type exclusionStory struct {
	*world
	isEmbedded, isWatched bool   // unless it is watched, the leader sees the migrations only with the next request
	name                  string // that the file excludes
	holder                string // the column that has the excluded data now, or ""

	seen        []string // the columns at the leader's last look
	seenHolder  string
	isAnnounced bool // the history has met one of the manual's limits
}

func (s *exclusionStory) table() (table *api.Table, prefix string) {
	if s.isEmbedded {
		return &s.posts, "posts."
	}
	return &s.users, ""
}

func (s *exclusionStory) index(name string) int {
	table, _ := s.table()
	return slices.Index(columnNames(*table), name)
}

func (s exclusionStory) clone() *exclusionStory {
	w := *s.world
	w.state, w.users.Columns, w.posts.Columns = w.state.Clone(), slices.Clone(w.users.Columns), slices.Clone(w.posts.Columns)
	s.world = &w
	return &s
}

// key is equal for two stories with the same future.
func (s *exclusionStory) key(steps int) string {
	record, _ := s.state.Mapping(cache)
	table, _ := s.table()
	return fmt.Sprint(steps, table.Columns, s.holder, s.seen, s.seenHolder, s.isAnnounced, string(record.Spec), string(record.Columns), record.Gained, record.Excluded)
}

// migrate reports whether the migration is possible.
func (s *exclusionStory) migrate(step string) bool {
	table, _ := s.table()
	verb, name, _ := strings.Cut(strings.ReplaceAll(step, "NAME", s.name), " ")
	at := s.index(s.name)
	if s.index(name) >= 0 || (verb != "add" && s.holder != s.name) {
		return false
	}

	switch verb {
	case "add":
		table.Columns = append(table.Columns, column(name, map[bool]string{true: varchar, false: "int"}[name == "nick"]))
		return true
	case "insert":
		table.Columns = slices.Insert(table.Columns, at, column("rank", "int"))
		return slices.Index(columnNames(*table), "rank") == at
	case "drop":
		table.Columns = slices.Delete(table.Columns, at, at+1)
	case "move":
		table.Columns = append(slices.Delete(table.Columns, at, at+1), column(name, "int"))
	default:
		table.Columns[at].Name = name
	}
	s.holder = name

	// These verbs also add another column under the former name.
	if place, adds := map[string]int{"replace": len(table.Columns), "retype": len(table.Columns), "after": at + 1, "before": at}[verb]; adds {
		table.Columns = slices.Insert(table.Columns, place, column(s.name, map[bool]string{true: varchar, false: "int"}[verb == "retype"]))
	}
	return true
}

// look notes whether the data has moved by migrations that look exactly like appending columns.
func (s *exclusionStory) look() {
	table, _ := s.table()
	now := columnNames(*table)
	looksAppended := len(now) > len(s.seen) && slices.Equal(now[:len(s.seen)], s.seen)
	s.isAnnounced = s.isAnnounced || (looksAppended && s.holder != s.seenHolder)
	s.seen, s.seenHolder = now, s.holder
}

func (s *exclusionStory) ask(step string) (tally exclusionTally) {
	table, prefix := s.table()
	embed := map[bool]string{true: "embed: [posts], "}[s.isEmbedded]
	line := map[string]string{"apply": "apply {" + embed + "exclude: [" + prefix + s.name + "]}", "rollback": "apply {" + embed + "}", "star": "add --columns *"}[step]
	s.look()
	s.isAnnounced = s.isAnnounced || (step == "rollback" && s.index(s.name) < 0)
	if plan := s.plan(s.request(line)); len(plan.Obstacles) == 0 {
		s.carryOut(plan)
	}
	tableChecks{s.world}.Check(s.t.Context(), cache)

	cached := cachedBy(s.spec())
	isHeldBack := func(name string) bool {
		return name != s.holder && name != s.name && !slices.Contains(cached, prefix+name)
	}
	takesAll := step != "star" || !s.isEmbedded
	if takesAll && slices.ContainsFunc(columnNames(*table), isHeldBack) {
		tally.heldBack = 1
	}
	if isLeaked := slices.Contains(cached, prefix+s.holder); isLeaked && s.isAnnounced {
		tally.limits = 1
	} else if isLeaked {
		tally.leaks = 1
	}
	tally.histories = 1
	return tally
}

// playOn adds up all histories that continue a story with up to some steps and a request. example gets one that leaks.
func (s *exclusionStory) playOn(steps int, played []string, known map[string]exclusionTally, example *string) (sum exclusionTally) {
	key := s.key(steps)
	if tally, isKnown := known[key]; isKnown {
		return tally
	}
	add := func(t exclusionTally) {
		sum = exclusionTally{sum.histories + t.histories, sum.leaks + t.leaks, sum.limits + t.limits, sum.heldBack + t.heldBack}
	}

	for _, step := range slices.Concat(exclusionRequests, exclusionMigrations) {
		next, history := s.clone(), append(slices.Clone(played), step)
		if slices.Contains(exclusionRequests, step) {
			tally := next.ask(step)
			if add(tally); tally.leaks > 0 && *example == "" {
				*example = strings.Join(history, ", ")
			}
		} else if steps == 0 || !next.migrate(step) {
			continue
		} else if next.isWatched {
			next.look()
			tableChecks{next.world}.Check(s.t.Context(), cache)
		}
		if steps > 0 {
			add(next.playOn(steps-1, history, known, example))
		}
	}
	known[key] = sum
	return sum
}

func newExclusionStory(t *testing.T, isEmbedded, isLast, isWatched bool) *exclusionStory {
	s := &exclusionStory{world: newWorld(t), isEmbedded: isEmbedded, isWatched: isWatched, name: "salary", holder: "salary", seenHolder: "salary"}
	s.users.Columns, s.posts.Columns = s.users.Columns[:2], s.posts.Columns[:2]
	table, _ := s.table()
	table.Columns = append(slices.Clone(table.Columns), column("salary", "int"), column("height", "int"))
	if isLast {
		table.Columns[2], table.Columns[3] = table.Columns[3], table.Columns[2]
	}
	s.ask("apply")
	return s
}

// Each cell has the present tally, and beside it that of 630e1642.
func TestExclusion_NoHistoryPublishesItsData(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		isEmbedded, isLast, isWatched bool
		want, released                exclusionTally
	}{
		{false, false, true, exclusionTally{4497, 0, 507, 1512}, exclusionTally{4497, 1572, 507, 600}},
		{false, false, false, exclusionTally{4497, 0, 507, 2109}, exclusionTally{4497, 1572, 507, 690}},
		{false, true, true, exclusionTally{4497, 0, 756, 1512}, exclusionTally{4497, 1323, 756, 600}},
		{false, true, false, exclusionTally{4497, 0, 825, 1929}, exclusionTally{4497, 1254, 825, 690}},
		{true, false, true, exclusionTally{4497, 0, 507, 1014}, exclusionTally{4497, 1490, 507, 316}},
		{true, false, false, exclusionTally{4497, 0, 507, 1356}, exclusionTally{4497, 1490, 507, 316}},
		{true, true, true, exclusionTally{4497, 0, 703, 1014}, exclusionTally{4497, 1294, 703, 316}},
		{true, true, false, exclusionTally{4497, 0, 753, 1236}, exclusionTally{4497, 1244, 753, 316}},
	} {
		t.Run(fmt.Sprintf("embedded=%t,last=%t,watched=%t", c.isEmbedded, c.isLast, c.isWatched), func(t *testing.T) {
			t.Parallel()
			var example string
			got := newExclusionStory(t, c.isEmbedded, c.isLast, c.isWatched).playOn(3, nil, map[string]exclusionTally{}, &example)
			if got != c.want || got.leaks > 0 {
				t.Errorf("got %+v, want %+v; 630e1642 had %+v. This history leaks: %q", got, c.want, c.released, example)
			}
		})
	}
}

func TestExclusion_HoldsBackNoAppendedColumn(t *testing.T) {
	t.Parallel()
	for cell := range 8 {
		s := newExclusionStory(t, cell&1 != 0, cell&2 != 0, cell&4 != 0)
		for _, step := range []string{"add nick", "add age", "apply", "apply", "add NAME_band", "apply"} {
			if step != "apply" {
				s.migrate(step)
			} else if s.ask(step).heldBack > 0 {
				t.Errorf("embedded %t, watched %t: the cache has only %q of %q", s.isEmbedded, s.isWatched, cachedBy(s.spec()), s.seen)
			}
			if s.isWatched {
				tableChecks{s.world}.Check(t.Context(), cache)
			}
		}
	}
}
