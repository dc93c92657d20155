package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestUsurpedColumn_IsCachedOnlyIfAPersonNamesIt(t *testing.T) {
	t.Parallel()
	const file = "apply {exclude: [phone_full]}"
	id, phone, city, full := column("id", "int"), column("phone", varchar), column("city", varchar), column("phone_full", varchar)
	short := column("phone", "varchar(4)")
	for name, c := range map[string]struct {
		before, after []api.TableColumn
		waits         bool
	}{
		"it has the place of the excluded column": {[]api.TableColumn{id, phone, city, full}, []api.TableColumn{id, city, phone}, true},
		"it has the type of its neighbour":        {[]api.TableColumn{id, short, full, city}, []api.TableColumn{id, phone, city}, true},
		"the two have swapped their names":        {[]api.TableColumn{id, phone, city, full}, []api.TableColumn{id, full, city, phone}, true},
		"the excluded column is dropped":          {[]api.TableColumn{id, phone, full, city}, []api.TableColumn{id, phone, city}, false},
		"the cached one is widened":               {[]api.TableColumn{id, short, full, city}, []api.TableColumn{id, phone, full, city}, false},
		"a column is added beside it as well":     {[]api.TableColumn{id, short, full, city}, []api.TableColumn{id, phone, full, column("nick", "int"), city}, false},
		"the excluded column is moved":            {[]api.TableColumn{id, phone, city, full}, []api.TableColumn{full, id, phone, city}, false},
	} {
		for _, isSeen := range []bool{false, true} {
			w := newWorld(t)
			w.users.Columns = c.before
			w.carryOut(w.plan(w.request(file)))
			if w.users.Columns = c.after; isSeen {
				tableChecks{w}.Check(t.Context(), cache)
				tableChecks{w}.Check(t.Context(), cache)
			}

			if record, _ := w.state.Mapping(cache); (record.Changed != "") != (c.waits && isSeen) {
				t.Errorf("%s: the cache waits for %q, want it to wait: %t", name, record.Changed, c.waits && isSeen)
			}
			for _, request := range []string{file, "add", "add --columns *", "-f {ttl_ms: 60000}"} {
				if plan := w.plan(w.request(request)); (len(plan.Obstacles) > 0) != c.waits {
					t.Errorf("%s: %s says %q, want a refusal: %t", name, request, said(plan), c.waits)
				}
			}
			if !c.waits {
				continue
			}

			for request, want := range map[string]bool{"apply {exclude: [phone_full, phone]}": false, "add --exclude phone": false,
				"apply {columns: [id, phone]}": len(c.after) < len(c.before), "add --columns *,phone": true} {
				plan := w.plan(w.request(request))
				if got := lists(mapping.SpecOf(plan.Spec).Columns, "phone"); got != want || (len(plan.Obstacles) > 0) != (!want && request == "apply {columns: [id, phone]}") {
					t.Errorf("%s: %s caches the column: %t, want %t: %s", name, request, got, want, said(plan))
				}
			}
		}
	}
}

func TestUsurpedColumn_IsNotConfirmedByAnUnchangedFile(t *testing.T) {
	t.Parallel()
	const file = "apply {columns: [id, phone, city], exclude: [phone_full]}"
	id, phone, city, full := column("id", "int"), column("phone", varchar), column("city", varchar), column("phone_full", varchar)
	w := newWorld(t)
	w.users.Columns = []api.TableColumn{id, phone, city, full}
	w.carryOut(w.plan(w.request(file)))
	w.users.Columns = []api.TableColumn{id, city, phone}
	tableChecks{w}.Check(t.Context(), cache)
	w.users.Columns = append(w.users.Columns, full)

	if plan := w.plan(w.request(file)); len(plan.Obstacles) == 0 || !strings.Contains(said(plan), "--columns id,phone,city") {
		t.Fatalf("the file is not refused with a command: %s", said(plan))
	}
	w.carryOut(w.plan(w.request("add --columns id,phone,city")))
	if plan := w.plan(w.request(file)); len(plan.Obstacles) > 0 {
		t.Errorf("after that command, the file is refused: %s", said(plan))
	}
}

func TestExclusion_HoldsBackNoColumnThatWasOnlyLeftOutOfAList(t *testing.T) {
	t.Parallel()
	const all, listed = "apply {exclude: [salary]}", "apply {columns: [id, email]}"
	for _, c := range []struct{ steps, want string }{
		{all + "; " + listed + "; " + all, "id email height photo"},
		{all + "; " + listed + "; add nick; " + all, "id email height photo nick"},
		{all + "; add --columns id; add --columns *", "id email height photo"},
		{"apply {columns: [id], exclude: [salary]}; " + all, "id email height photo"},
		{listed + "; " + all + "; " + listed + "; " + all, "id email height photo"},
		{all + "; " + listed + "; rename salary pay; " + all, "id email"},
		{all + "; rename salary pay; " + listed + "; " + all, "id email height photo"},
		{"apply {}; rename salary pay; apply {columns: [id], exclude: [salary]}; " + all, "id email height photo"},
		{"apply {}; rename salary pay; " + all + "; " + all, "id email height photo"},
	} {
		w := newWorld(t)
		for step := range strings.SplitSeq(c.steps, "; ") {
			if step == "add nick" || strings.HasPrefix(step, "rename") {
				w.migrate(step)
			} else {
				w.carryOut(w.plan(w.request(step)))
			}
			tableChecks{w}.Check(t.Context(), cache)
		}
		if got := strings.Join(cachedBy(w.spec()), " "); got != c.want {
			t.Errorf("%s: the cache has %q, want %q", c.steps, got, c.want)
		}
	}
}

func TestExclusion_HoldsBackNoRenamedNeighbourThatWasCached(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ after, want string }{
		{"id mail salary height", "id mail height"},
		{"id email salary size", "id email size"},
		{"id email salary pay height", "id email height"},
		{"id email salary pay size", "id email"},
		{"id email pay height", "id email height"},
	} {
		w := newWorld(t)
		layOut := func(names string) {
			w.users.Columns = w.users.Columns[:1]
			for _, name := range strings.Fields(names)[1:] {
				w.users.Columns = append(w.users.Columns, column(name, "int"))
			}
		}
		for _, names := range []string{"id email salary height", c.after, c.after} {
			layOut(names)
			tableChecks{w}.Check(t.Context(), cache)
			w.carryOut(w.plan(w.request("apply {exclude: [salary]}")))
		}
		if got := strings.Join(cachedBy(w.spec()), " "); got != c.want {
			t.Errorf("with the columns %s, the cache has %q, want %q", c.after, got, c.want)
		}
	}
}

func TestExclusion_OfAKeyOrADroppedColumnHoldsBackNoAppendedOne(t *testing.T) {
	t.Parallel()
	for _, excluded := range []string{"id", "user_id", "draft"} {
		w, file := newWorld(t), "apply {embed: [posts], exclude: [posts."+excluded+"]}"
		w.carryOut(w.plan(w.request(file)))
		if excluded == "draft" {
			w.posts.Columns = slices.DeleteFunc(w.posts.Columns, func(c api.TableColumn) bool { return c.Name == excluded })
			tableChecks{w}.Check(t.Context(), cache)
			w.carryOut(w.plan(w.request(file)))
		}

		w.posts.Columns = append(w.posts.Columns, column("likes", "int"))
		plan := w.plan(w.request(file))
		if !slices.Contains(cachedBy(mapping.SpecOf(plan.Spec)), "posts.likes") {
			t.Errorf("beside the excluded posts.%s: %s", excluded, said(plan))
		}
	}
}

// planPosts plans the entry posts of a file, which may also have the entry users.
func (w *world) planPosts(entries string) (parentColumns string, plan api.CachePlan) {
	app, err := appfile.Read([]string{appfile.Stdin}, strings.NewReader("caches: {"+entries+"}"))
	w.must(err)
	entry := app.Caches[slices.IndexFunc(app.Caches, func(c appfile.Cache) bool { return c.Name == "posts" })]
	entry.Request.Beside = app.Beside(entry)

	d, err := w.planner().declare(w.t.Context(), "posts", w.planner().stored("posts"), entry.Request, func(string) error { return nil })
	w.must(err)
	var names []string
	for _, c := range d.spec.Parents[0].Columns {
		names = append(names, c.Name)
	}
	return strings.Join(names, " "), d.plan
}

func TestExclusion_HoldsWhereItsTableIsAParent(t *testing.T) {
	t.Parallel()
	const posts, without, with = "posts: {parents: [users]}", "id email height photo", "id email salary height photo"
	for _, c := range []struct{ stored, migration, file, want string }{
		{"", "", posts, with},
		{"", "", posts + ", users: {exclude: [salary]}", without},
		{"", "", posts + ", staff: {table: users, exclude: 'users.salary, photo'}", "id email height"},
		{"", "", posts + ", users: {exclude: [salary]}, payroll: {table: users, key: 'pay:{id}'}", with},
		{"", "", posts + ", users: {exclude: [salary]}, names: {table: users, key: 'name:{id}', columns: [id]}", without},
		{"", "", posts + ", users: {adopt: ['u:{id}'], exclude: [salary]}", with},
		{"", "", posts + ", members: {exclude: [salary]}", with},
		{"", "", "posts: {parents: [{table: users, columns: [salary]}]}, users: {exclude: [salary]}", "salary"},
		{"add --exclude salary", "", posts, without},
		{"add --columns id", "", posts, with},
		{"add --exclude salary", "add nick", posts, without + " nick"},
		{"add --exclude salary", "add nick", posts + ", users: {exclude: [salary, nick]}", without},
		{"add --exclude salary", "rename salary pay", posts, without},
		{"add --exclude salary", "replace salary pay", posts + ", users: {exclude: [salary]}", without},
	} {
		w := newWorld(t)
		if c.stored != "" {
			w.carryOut(w.plan(w.request(c.stored)))
		}
		if c.migration != "" {
			w.migrate(c.migration)
		}
		if got, plan := w.planPosts(c.file); got != c.want {
			t.Errorf("%+v: the parent has the columns %q: %s", c, got, said(plan))
		}
	}
}

func TestExclusion_HoldsForAParentOfTheSameTable(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.posts.Columns = append(w.posts.Columns, column("reply_to", "int"))
	if got, plan := w.planPosts("posts: {parents: ['posts:reply_to'], exclude: [draft]}"); got != "id user_id reply_to" {
		t.Errorf("the parent has the columns %q: %s", got, said(plan))
	}
}

func TestPlan_OfANewCacheNamesItsColumns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	request := w.request("apply {embed: [posts], exclude: [salary, posts.draft]}")
	request.NoRows = true
	want := api.CacheNote{Topic: "columns", Text: "id, email, height, photo, posts.id, posts.user_id"}
	if plan := w.plan(request); !slices.Contains(plan.Notes, want) {
		t.Errorf("got the notes %v, want %v among them", plan.Notes, want)
	}
}

func TestMappingFile_ChangesOnlyWhatItNames(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.users.Columns = append(w.users.Columns, column("seen", "datetime"))
	w.carryOut(w.plan(w.request("add --typed true --zone Asia/Shanghai --ttl_ms 3600000 --embed posts --encoding json")))

	for file, want := range map[string]string{
		"{where: [{column: salary, op: '>', value: 1}]}": "where",
		"{ttl_ms: 0}":                        "ttl_ms",
		"{embed: []}":                        "embed",
		"{key: 'u:{id}'}":                    "key",
		"{zone: UTC}":                        "zone",
		"{columns: [id, seen]}":              "columns",
		"{primary_key: [id], columns: [id]}": "columns embed ttl_ms zone",
	} {
		plan := w.plan(w.request("-f " + file))
		planned := mapping.SpecOf(plan.Spec)
		if got := strings.Join(changedFields(w.spec(), planned), " "); got != want || len(plan.Obstacles) > 0 {
			t.Errorf("%s changes %q, want %q: %s", file, got, want, said(plan))
		}
		if seen := specOf(planned.Columns, "seen"); seen.Name != "" && seen != specOf(w.spec().Columns, "seen") {
			t.Errorf("%s changes the format of a time to %+v", file, seen)
		}
	}
}
