package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// columnsWithMasks lists the columns of the values, with a star after each masked one.
func columnsWithMasks(spec mapping.Spec) string {
	var names []string
	list := func(prefix string, columns []mapping.ColumnSpec) {
		for _, c := range columns {
			name := prefix + c.Name
			if c.Mask {
				name += "*"
			}
			names = append(names, name)
		}
	}

	list("", spec.Columns)
	for _, e := range spec.Embed {
		list(e.Table+".", e.Columns)
	}
	return strings.Join(names, " ")
}

// newWorldWithSecrets has the secrets refreshToken and posts.editToken, beside columns that only sound like secrets.
func newWorldWithSecrets(t *testing.T) *world {
	w := newWorld(t)
	w.users.Columns = []api.TableColumn{column("id", "int"), column("refreshToken", varchar), column("tokens", "int"), column("secretary", varchar)}
	w.users.UniqueKeys = [][]string{{"id"}, {"refreshToken"}}
	w.posts.Columns = []api.TableColumn{column("id", "int"), column("user_id", "int"), column("editToken", varchar)}
	return w
}

func TestSecret_IsCachedOnlyIfItIsNamed(t *testing.T) {
	t.Parallel()
	const (
		harmless = "id tokens secretary"
		withheld = "column refreshToken is left out, because it looks secret; "
		embedded = "column posts.editToken is left out, because it looks secret; "
	)
	for request, want := range map[string]struct{ columns, warning string }{
		"add":                                 {harmless, withheld + "--columns '*,refreshToken' caches it"},
		"add --columns *":                     {harmless, withheld},
		"-f {way: binlog}":                    {harmless, withheld},
		"apply {}":                            {harmless, withheld + "to cache it, list it"},
		"add --exclude refreshToken":          {harmless, ""},
		"add --columns *,refreshToken":        {"id refreshToken* tokens secretary", ""},
		"apply {columns: [id, refreshToken]}": {"id refreshToken*", ""},
		"add --key u:{refreshToken}":          {"id refreshToken tokens secretary", ""},
		"add --embed posts":                   {harmless + " posts.id posts.user_id", embedded + "--columns '*,posts.editToken' caches it"},
		"apply {embed: [posts]}":              {harmless + " posts.id posts.user_id", embedded},
		"add --embed posts --columns id,posts.editToken": {"id posts.id posts.user_id posts.editToken*", ""},
	} {
		w := newWorldWithSecrets(t)
		plan := w.plan(w.request(request))
		if got := columnsWithMasks(mapping.SpecOf(plan.Spec)); got != want.columns || len(plan.Obstacles) > 0 {
			t.Errorf("%s caches %q with the obstacles %v, want %q", request, got, plan.Obstacles, want.columns)
		}

		isWanted := func(note api.CacheNote) bool {
			return note.Setting == "columns" && strings.HasPrefix(note.Text, want.warning)
		}
		if slices.ContainsFunc(plan.Notes, isWanted) != (want.warning != "") {
			t.Errorf("%s has the notes %v, want the warning %q", request, plan.Notes, want.warning)
		}
	}
}

func TestSecret_NeedsATypeThatCanHoldOneAndIsNoKey(t *testing.T) {
	t.Parallel()
	const collation = "utf8mb4_general_ci"
	table := valueTable{Table: api.Table{ForeignKeys: []api.ForeignKey{{Parent: "cards", On: map[string]string{"card_token": "token"}}}}}
	for c, want := range map[api.TableColumn]bool{
		{Name: "token", Type: "text", Collation: collation}:              true,
		{Name: "token", Type: "varbinary(32)"}:                           true,
		{Name: "token", Type: "json"}:                                    true,
		{Name: "token", Type: "uuid"}:                                    true,
		{Name: "token", Type: "bigint"}:                                  false,
		{Name: "token", Type: "datetime"}:                                false,
		{Name: "token", Type: "enum('a','b')", Collation: collation}:     false,
		{Name: "token", Type: varchar, Collation: collation, KeyPart: 1}: false,
		{Name: "pin", Type: "smallint"}:                                  true,
		{Name: "pin", Type: "tinyint(1)"}:                                false,
		{Name: "card_token", Type: varchar, Collation: collation}:        true,
	} {
		if got := table.looksSecret(columnOf(c)); got != want {
			t.Errorf("%+v looks secret: %t, want %t", c, got, want)
		}
	}
}

// The stored cache has secrets without a mask, and a mask on a harmless column.
func TestSecret_ThatACacheHasStaysUntilItIsExcluded(t *testing.T) {
	t.Parallel()
	h := &history{world: newWorldWithSecrets(t), excluded: map[string]bool{}}
	stored := mapping.SpecOf(h.plan(h.request("apply {embed: [posts]}")).Spec)
	stored.Columns = []mapping.ColumnSpec{{Name: "id"}, {Name: "refreshToken"}, {Name: "tokens"}, {Name: "secretary", Mask: true}}
	stored.Embed[0].Columns = []mapping.ColumnSpec{{Name: "id"}, {Name: "user_id"}, {Name: "editToken"}}
	h.carryOut(api.CachePlan{Name: cache, Spec: encoded(stored), Setup: &api.MappingSetup{}})

	const all = "id refreshToken tokens secretary* posts.id posts.user_id posts.editToken"
	for request, want := range map[string]string{
		"add":             all,
		"add --columns *": all,
		h.export():        all,
		"add --exclude refreshToken,posts.editToken": "id tokens secretary* posts.id posts.user_id",
	} {
		plan := h.plan(h.request(request))
		if got := columnsWithMasks(mapping.SpecOf(plan.Spec)); got != want || len(plan.Obstacles) > 0 {
			t.Errorf("%s caches %q with the obstacles %v, want %q", request, got, plan.Obstacles, want)
		}
	}

	notes := h.plan(h.request("add")).Notes
	if !slices.ContainsFunc(notes, func(note api.CacheNote) bool { return strings.HasPrefix(note.Text, "column refreshToken looks secret") }) {
		t.Errorf("got the notes %v, want a warning about the secret that the command does not name", notes)
	}

	// A file without columns has never agreed to the secrets, and is refused until it decides on each.
	for request, want := range map[string]string{
		"apply {embed: [posts]}":                                           `exclude: ["refreshToken"]`,
		"apply {embed: [posts], exclude: [refreshToken]}":                  `exclude: ["posts.editToken"]`,
		"apply {embed: [posts], exclude: [refreshToken, posts.editToken]}": "",
		"apply {columns: [id, refreshToken]}":                              "",
	} {
		obstacles := h.plan(h.request(request)).Obstacles
		if (len(obstacles) > 0) != (want != "") || !strings.Contains(fmt.Sprint(obstacles), want) {
			t.Errorf("%s has the obstacles %v, want the advice %q", request, obstacles, want)
		}
	}
}

func TestSecret_OfAnEmbeddedTableIsCachedByFollowingTheAdvice(t *testing.T) {
	t.Parallel()
	for _, isStored := range []bool{false, true} {
		w := newWorldWithSecrets(t)
		const short = "apply {columns: [id], embed: [posts]}"
		want := "id posts.id posts.user_id posts.editToken*"
		if isStored {
			stored := mapping.SpecOf(w.plan(w.request(short)).Spec)
			stored.Embed[0].Columns = append(stored.Embed[0].Columns, mapping.ColumnSpec{Name: "editToken"})
			w.carryOut(api.CachePlan{Name: cache, Spec: encoded(stored), Setup: &api.MappingSetup{}})
			want = strings.TrimSuffix(want, "*")
		}

		plan := w.plan(w.request(short))
		said := fmt.Sprint(plan.Obstacles, plan.Notes)
		entry := regexp.MustCompile(`\{table: .*?\}`).FindString(said)
		if entry == "" {
			t.Fatalf("got %s, want an entry to copy", said)
		}

		plan = w.plan(w.request("apply {columns: [id], embed: [" + entry + "]}"))
		if got := columnsWithMasks(mapping.SpecOf(plan.Spec)); got != want || len(plan.Obstacles) > 0 {
			t.Errorf("%s caches %q with the obstacles %v, want %q", entry, got, plan.Obstacles, want)
		}
	}
}

func TestSecret_ThatACacheHasLeftOutIsNotAddedWhenItCountsAsHarmless(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.users.Columns = []api.TableColumn{column("id", "int"), column("password_policy", varchar), column("token_type", varchar)}
	stored := mapping.SpecOf(w.plan(w.request("apply {}")).Spec)
	if got, want := columnsWithMasks(stored), "id password_policy token_type"; got != want {
		t.Errorf("a new cache has %q, want %q", got, want)
	}

	stored.Columns = stored.Columns[:1]
	w.carryOut(api.CachePlan{Name: cache, Spec: encoded(stored), Setup: &api.MappingSetup{}})
	for request, want := range map[string]string{
		"apply {}":                        "id token_type",
		"add --columns *":                 "id token_type",
		"add --columns *,password_policy": "id password_policy* token_type",
	} {
		if got := columnsWithMasks(mapping.SpecOf(w.plan(w.request(request)).Spec)); got != want {
			t.Errorf("%s caches %q, want %q", request, got, want)
		}
	}
}

func TestSecret_IsExemptOnlyAsAPartOfTheKeysOfRedis(t *testing.T) {
	t.Parallel()
	token := columnOf(api.TableColumn{Name: "token", Type: varchar, KeyPart: 1})
	for name, c := range map[string]struct {
		table valueTable
		want  bool
	}{
		"the cache's own key":        {valueTable{}, false},
		"a cache by another column":  {valueTable{keys: []string{"user_id"}}, true},
		"an embedded table":          {valueTable{prefix: "logins."}, true},
		"a parent, which it locates": {valueTable{prefix: "logins.", keys: []string{"token"}, isParent: true}, true},
	} {
		if got := c.table.looksSecret(token); got != c.want {
			t.Errorf("the primary key of %s is left out: %t, want %t", name, got, c.want)
		}
	}
}

func TestSecret_OfAnAdoptedCacheIsMaskedUnlessItIsAKey(t *testing.T) {
	t.Parallel()
	w := newWorldWithSecrets(t)
	w.migrate("add apiKey")
	d := &draft{table: w.users, spec: mapping.Spec{PrimaryKey: []string{"id"}, KeyColumns: []string{"refreshToken"}}}

	got := columnsWithMasks(mapping.Spec{Columns: d.masked([]mapping.ColumnSpec{{Name: "id"}, {Name: "refreshToken"}, {Name: "apiKey"}})})
	if want := "id refreshToken apiKey*"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
