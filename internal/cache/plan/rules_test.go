package plan

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// history is a random sequence of requests and migrations.
type history struct {
	*world
	*rand.Rand
	steps    []string
	excluded map[string]bool // by the names that the columns have now
	file     []string        // what the team's file excludes; nobody tidies that list
}

func (h *history) pick(choices ...string) string { return choices[h.IntN(len(choices))] }

// column returns one that no key needs.
func (h *history) column() string { return h.pick(columnNames(h.users)[2:]...) }

func (h *history) fail(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("%s\nafter:\n  %s", fmt.Sprintf(format, args...), strings.Join(h.steps, "\n  "))
}

func playHistories(t *testing.T, play func(*history)) {
	t.Parallel()
	seed := tier.Seed()
	t.Log("seed", seed)
	for i := range tier.Choose[uint64](4, 60) {
		play(&history{world: newWorld(t), Rand: rand.New(rand.NewPCG(seed, i)), excluded: map[string]bool{}})
	}
}

func (h *history) migrateSomehow() {
	old, fresh := h.column(), fmt.Sprint(h.pick("note", "size", "secret"), len(h.steps))
	if strings.HasPrefix(old, "secret") { // only its name keeps it out
		fresh = fmt.Sprint("secret", len(h.steps))
	}
	statement := h.pick("add "+fresh, "add posts."+fresh, "rename "+old+" "+fresh, "drop "+old, h.pick("key id", "key id email"))
	if len(h.users.Columns) == 3 {
		statement = "add " + fresh
	}
	if strings.HasPrefix(statement, "rename") {
		h.excluded[fresh] = h.excluded[old]
	}
	h.steps = append(h.steps, statement)
	h.migrate(statement)
}

func (h *history) someFlag() string {
	return h.pick("--table "+h.pick("users", "members"), "--source "+h.pick("main", "second"), "--key "+h.pick("u:{id}", "user:{email}", "users:{email}:{id}"),
		"--exclude "+h.column(), "--exclude posts.draft", "--columns *", "--columns "+h.pick("id,", "*,")+h.column(), "--embed "+h.pick("posts", "''"),
		"--encoding "+h.pick("json", "hash"), "--ttl_ms "+h.pick("0", "5000"), "--way "+h.pick("binlog", "outbox"),
		"--mode "+h.pick("invalidate", "write_through", "write_through_if_present"), "--escape "+h.pick("none", "percent"))
}

// step migrates, or makes a request. It returns the request if that was carried out.
func (h *history) step() (done string) {
	setting := h.pick("table: members", "key: 'user:{email}'", "embed: [posts]", "encoding: hash", "mode: invalidate", "mode: write_through",
		"codec: 1", "columns: [id, "+h.column()+"]")
	line := h.pick("add "+h.someFlag(), "add "+h.someFlag()+" "+h.someFlag(), "-f {"+setting+"}",
		"apply {"+setting+", exclude: ["+strings.Join(h.file, ", ")+"]}", "")
	if line == "" {
		h.migrateSomehow()
	}
	if line == "" || !h.send(line) {
		return ""
	}
	return line
}

// send plans a request, and confirms the plan as the command line does.
func (h *history) send(line string) bool {
	r := h.request(line)
	plan := h.plan(r)
	if len(plan.Obstacles) > 0 {
		return false
	}
	h.steps = append(h.steps, line)
	confirmed := h.plan(api.CacheRequest{Spec: plan.Spec, Revision: &plan.Revision, Exclude: plan.Excluded, Whole: r.Whole, Adopt: r.Adopt})
	if string(confirmed.Spec) != string(plan.Spec) {
		h.fail("the confirmed plan differs from the shown one: %s", outcome(mapping.SpecOf(plan.Spec), confirmed))
	}
	h.carryOut(confirmed)
	for _, name := range append(cachedBy(mapping.SpecOf(r.Spec)), r.Columns...) {
		delete(h.excluded, name)
		h.file = slices.DeleteFunc(h.file, func(listed string) bool { return listed == name })
	}
	for _, name := range r.Exclude {
		h.excluded[name] = true
	}
	h.file = appendNew(h.file, r.Exclude)
	return true
}

func cachedBy(spec mapping.Spec) (names []string) {
	for _, c := range spec.Columns {
		names = append(names, c.Name)
	}
	for _, e := range spec.Embed {
		for _, c := range e.Columns {
			names = append(names, e.Table+"."+c.Name)
		}
	}
	return names
}

func TestRule_TheSameDeclarationGivesTheSameMapping(t *testing.T) {
	playHistories(t, func(h *history) {
		for range 10 {
			h.migrateSomehow()
			key, encoding, excluded := h.pick("u:{id}", "user:{email}"), h.pick("json", "hash"), h.column()
			flags := fmt.Sprintf("add --key %s --encoding %s --exclude %s", key, encoding, excluded)
			settings := fmt.Sprintf("key: '%s', encoding: %s", key, encoding)
			for name, value := range map[string]string{"columns": h.pick("", "id,"+h.column()), "embed": h.pick("", "posts")} {
				if value != "" {
					flags += " --" + name + " " + value
					settings += ", " + name + ": [" + value + "]"
				}
			}
			file := h.request("-f {" + settings + "}")
			file.Exclude = []string{excluded}
			outcomeOf := func(r api.CacheRequest) string { // an example in a refusal is a flag or a field, as the user has written
				result, _, _ := strings.Cut(outcome(mapping.Spec{}, h.plan(r)), ", as in ")
				return result
			}
			want := outcomeOf(h.request(flags))
			for _, r := range []api.CacheRequest{file, h.request("apply {" + settings + ", exclude: " + excluded + "}")} {
				if got := outcomeOf(r); got != want {
					h.fail("%s gives\n%s\nbut %s gives\n%s", flags, want, encoded(r), got)
				}
			}
		}
	})
}

func TestRule_AFlagChangesOnlyWhatItNames(t *testing.T) {
	dependent := map[string]string{"key": "key_columns fold owns_prefix", "exclude": "columns embed",
		"mode": "columns embed encoding ttl_ms fold owns_prefix"}
	playHistories(t, func(h *history) {
		for range 20 {
			h.step()
			chosen := h.spec().Key
			if !h.send("add") { // it only follows the migrations
				continue
			}
			if chosen != "" && chosen != "users:{id}" && h.spec().Key != chosen {
				h.fail("the key %s was replaced", chosen)
			}
			before, flag := h.spec(), h.someFlag()
			name := strings.Fields(flag)[0][len("--"):]
			h.send("add " + flag)
			for _, changed := range changedFields(before, h.spec()) {
				if changed != name && !slices.Contains(strings.Fields(dependent[name]), changed) {
					h.fail("%s has changed %s", flag, differences(before, h.spec()))
				}
			}
		}
	})
}

func TestRule_AnExcludedOrSecretColumnIsAddedOnlyByName(t *testing.T) {
	playHistories(t, func(h *history) {
		h.send("add --exclude " + h.column())
		for range 40 {
			before := cachedBy(h.spec())
			line := h.step()
			for _, name := range cachedBy(h.spec()) {
				own, _ := strings.CutPrefix(name, "posts.")
				isText := slices.Contains(slices.Concat(h.users.Columns, h.posts.Columns), column(own, varchar))
				newSecret := isText && strings.HasPrefix(own, "secret") && !slices.Contains(before, name) && !strings.Contains(line, name)
				if h.excluded[name] || newSecret {
					h.fail("%s is cached", name)
				}
			}
		}
	})
}

func TestRule_ApplyingAgainOrApplyingAnExportChangesNothing(t *testing.T) {
	playHistories(t, func(h *history) {
		for range 20 {
			if line := h.step(); line != "" {
				h.wantNoChange(line)
				h.wantNoChange(h.export())
			}
		}
	})
}

// The file has each specification that the planner of that release makes for the requests of plans_test.go.
func TestRule_CachesOfTheLastReleaseStayAsTheyAre(t *testing.T) {
	t.Parallel()
	stored, err := os.ReadFile("testdata/ef3ac436.jsonl")
	newWorld(t).must(err)
	for line := range strings.Lines(string(stored)) {
		h := &history{world: newWorld(t), steps: []string{line}}
		h.carryOut(api.CachePlan{Name: cache, Spec: []byte(strings.TrimSpace(line)), Setup: &api.MappingSetup{}})
		h.wantNoChange("add")
		h.wantNoChange(h.export())
	}
}

func (h *history) export() string {
	spec := h.spec()
	if spec.Mode != mapping.Invalidate {
		spec.Codec = cmp.Or(spec.Codec, codecOriginal) // as the command does for a table with a FLOAT
	}
	_, scheduled := h.state.Schedule(cache)
	file := appfile.NewExport("")
	file.AddCache(cache, spec, scheduled)
	return "apply " + string(encoded(file.Caches[cache]))
}

func (h *history) wantNoChange(line string) {
	plan := h.plan(h.request(line))
	causesWork := strings.HasPrefix(line, "apply") && !plan.Unchanged && h.spec().Way != mapping.WayTrigger // nobody creates triggers here
	if string(plan.Spec) != string(encoded(h.spec())) || plan.Remembers || causesWork {
		h.fail("%s gives %s, and excludes %q of which %q are absent", line, outcome(h.spec(), plan), plan.Excluded, plan.ExcludedAbsent)
	}
}

func TestExclude_OfAColumnThatDoesNotExistPublishesNothingThatWasMeant(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"apply {exclude: [pwd]}":                                                         "",
		"apply {exclude: [slaary]}":                                                      "",
		"apply {exclude: [SALARY]}":                                                      "",
		"add taxNumberEu; apply {exclude: [tax_number_eu]}":                              "",
		"apply {exclude: [users.salary]}; again":                                         "id email height photo",
		"apply {exclude: 'salary, users.photo'}; again":                                  "id email height",
		"apply {exclude: [salary photo]}; again":                                         "id email height",
		"apply {exclude: 'salary, phtoo'}":                                               "",
		"apply {exclude: [users.salary]}; drop salary; again; add nick; again":           "id email height photo nick",
		"apply {exclude: [salary photo]}; drop salary; again; add nick; again":           "id email height nick",
		"add a_b; apply {exclude: [a_b]}; rename a_b aB; again":                          "id email salary height photo",
		"apply {exclude: [password, salary]}; drop salary; again; add nick; again":       "id email height photo nick",
		"apply {exclude: [password, salary]}; rename salary pay; again; add nick; again": "id email height photo nick",
	} {
		h := &history{world: newWorld(t), excluded: map[string]bool{}}
		entry := ""
		for step := range strings.SplitSeq(script, "; ") {
			switch {
			case strings.HasPrefix(step, "apply"):
				entry = step
				h.send(entry)
			case step == "again":
				if !h.send(entry) {
					t.Errorf("%s: the file that has declared the cache is refused", script)
				}
			default:
				h.migrate(step)
			}
		}
		if got := strings.Join(cachedBy(h.spec()), " "); got != want {
			t.Errorf("%s caches %q, want %q", script, got, want)
		}
	}
}
