package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// said returns the obstacles and the notes of a plan.
func said(plan api.CachePlan) (all string) {
	for _, o := range plan.Obstacles {
		all += "REFUSED " + o.Text + "\n"
	}
	for _, note := range plan.Notes {
		all += note.Text + "\n"
	}
	return all
}

func TestEntry_OfARollbackPublishesNoExcludedColumn(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.carryOut(w.plan(w.request("apply {}")))
	w.migrate("add bonus")
	w.carryOut(w.plan(w.request("apply {exclude: [bonus]}")))

	rollback := w.plan(w.request("apply {}"))
	if lists(mapping.SpecOf(rollback.Spec).Columns, "bonus") || !strings.Contains(said(rollback), "bonus stays out, because it was excluded earlier; to cache") {
		t.Errorf("the rollback has the specification %s, and says %q; want no bonus, and how to get it", rollback.Spec, said(rollback))
	}
	if named := w.plan(w.request("apply {columns: [id, bonus]}")); !lists(mapping.SpecOf(named.Spec).Columns, "bonus") {
		t.Errorf("a file that names bonus has the specification %s", named.Spec)
	}

	w.migrate("rename bonus extra")
	if renamed := w.plan(w.request("apply {exclude: [bonus]}")); lists(mapping.SpecOf(renamed.Spec).Columns, "extra") {
		t.Errorf("the excluded column returns under its new name: %s", renamed.Spec)
	}

	w.migrate("drop extra")
	w.carryOut(w.plan(w.request("apply {}")))
	w.migrate("add city")
	if later := w.plan(w.request("apply {}")); !lists(mapping.SpecOf(later.Spec).Columns, "city") {
		t.Errorf("the exclusion of a dropped column holds back a new one: %s", said(later))
	}
}

func TestEntry_ExclusionHoldsBackOnlyWhatMayBeItsColumn(t *testing.T) {
	t.Parallel()
	const excluding = "apply {exclude: [password, salary]}"
	const excludingLast = "apply {exclude: [password, photo]}"
	for _, c := range []struct{ first, migrations, entry, want string }{
		{excluding, "drop salary", "apply {embed: [posts]}", "id email height photo posts.id posts.user_id posts.draft"},
		{excluding, "drop salary; add city", "apply {}", "id email height photo city"},
		{"apply {exclude: [salary]}", "rename salary rank", "apply {}", "id email rank height photo"}, // as after a drop and an add in one step
		{excluding, "rename salary rank", "apply {}", "id email height photo"},
		{excluding, "rename salary pay", "apply {table: members}", "id email height photo"},
		{excluding, "", "apply {table: members}", "id email height photo"},
		{excluding, "rename salary salary_old; add salary int", excluding, "id email height photo"},
		{excluding, "replace salary salary_old", excluding, "id email height photo"},
		{excludingLast, "replace photo photo_old; add city", excludingLast, "id email salary height city"},
		{excludingLast, "add photo_small blob", excludingLast, "id email salary height photo_small"},
		{excluding, "insert base_salary", excluding, "id email height photo"},
		{excluding, "drop salary; add salary_band", "apply {}", "id email height photo salary_band"},
		{excluding, "add salary_band", excluding, "id email height photo salary_band"},
		{"apply {columns: [id]}", "rename salary base_salary; add salary int", "apply {exclude: [salary]}", "id email base_salary height photo"},
		{excluding, "rename email salary_note", excluding, "id salary_note height photo"},
		{"apply {adopt: ['u:{id}'], exclude: [salary]}", "drop salary; add city", "apply {overwrite: true}", "id email height photo city"},
	} {
		w := newWorld(t)
		w.carryOut(w.plan(w.request(c.first)))
		for migration := range strings.SplitSeq(c.migrations, "; ") {
			if migration != "" {
				w.migrate(migration)
			}
		}

		plan := w.plan(w.request(c.entry))
		if got := strings.Join(cachedBy(mapping.SpecOf(plan.Spec)), " "); got != c.want || strings.Contains(said(plan), "exclude names") {
			t.Errorf("%s after %q caches %q, want %q without a warning about exclude: %s", c.entry, c.migrations, got, c.want, said(plan))
		}
	}
}

func TestEntry_ExclusionInTheFileFollowsItsColumnToAnotherTable(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const entry = "apply {embed: [posts], exclude: [salary]}"
	w.carryOut(w.plan(w.request(entry)))
	w.migrate("add posts.pay")
	w.migrate("drop salary")
	if cached := cachedBy(mapping.SpecOf(w.plan(w.request(entry)).Spec)); slices.Contains(cached, "posts.pay") || len(cached) == 0 {
		t.Errorf("got the columns %q, want the former ones without posts.pay", cached)
	}

	// The embedded table was called notes when the exclusion was written.
	w = newWorld(t)
	w.carryOut(w.plan(w.request("apply {}")))
	remembering := w.plan(w.request("apply {}"))
	remembering.Excluded, remembering.Remembers = []string{"notes.draft"}, true
	w.carryOut(remembering)
	renamed := w.plan(w.request("apply {embed: [posts], exclude: [notes.draft]}"))
	if cached := cachedBy(mapping.SpecOf(renamed.Spec)); slices.Contains(cached, "posts.draft") || !slices.Contains(cached, "posts.id") {
		t.Errorf("got the columns %q, want posts without its draft: %s", cached, said(renamed))
	}
}

func TestMappingFile_DropsOnlyAFilterThatItNames(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.carryOut(w.plan(w.request("-f {where: [{column: salary, op: '>', value: 1}]}")))

	for spec, want := range map[string]int{
		`{"ttl_ms":60000}`:       1,
		`{"primary_key":["id"]}`: 1,
		`{"table":"members"}`:    1,
		`{"where":[]}`:           0,
		`{"mode":"invalidate"}`:  0,
		`{"primary_key":["id"],"columns":[{"name":"id"}]}`: 0,
	} {
		plan := w.plan(api.CacheRequest{Spec: []byte(spec)})
		if got := strings.Count(string(plan.Spec), `"where"`); got != want || len(plan.Obstacles) > 0 {
			t.Errorf("%s leaves %d filters, want %d: %s %s", spec, got, want, plan.Spec, said(plan))
		}
	}

	w.migrate("drop salary")
	if got := said(w.plan(w.request("-f {ttl_ms: 60000}"))); !strings.Contains(got, "where: []") {
		t.Errorf("without the column of its filter, the plan says %q", got)
	}
}

func TestColumns_AreReadAsExclusionsAre(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	want := string(w.plan(w.request("add --columns id,email")).Spec)
	for _, columns := range [][]string{{"id", " email"}, {"id, email"}, {"users.id", "users.email"}} {
		if plan := w.plan(api.CacheRequest{Columns: columns}); string(plan.Spec) != want {
			t.Errorf("%q gives %s %s, want %s", columns, plan.Spec, said(plan), want)
		}
	}
}

func TestTemplate_FromSourceCodeIsRefusedWithItsCorrection(t *testing.T) {
	t.Parallel()
	for template, want := range map[string]string{
		"user:${id}": "user:{id}", "user:#{id}": "user:{id}", "user:$id": "user:{id}", "user:%d": "user:{id}", "user:%s:card": "user:{id}:card",
		"user:$userId": "user:{id}", "user:%(email)s": "user:{email}", "user:{{.ID}}": "user:{id}", "user:{id}:%s": "user:{id}:{COLUMN}",

		"user:{id}": "", "users:all": "", "{{users}}:all": "", "{{email}}:{id}": "", "Shop$Users::{id}": "", "q%3d{id}": "", "%d0%bf:{id}": "",
		"USER#{id}": "", "ORG#{email}#USER#{id}": "", "Config$Holder::all": "", "Outer$Email::{id}": "", "price:${id} --may_be_absent price:${id}": "",
	} {
		w := newWorld(t)
		got := said(w.plan(w.request("adopt --keys " + template)))
		if isRefused := strings.Contains(got, "REFUSED"); isRefused != (want != "") || (isRefused && !strings.Contains(got, "write "+want+" (")) {
			t.Errorf("%s: got %q, want the correction %q", template, got, want)
		}
	}
}

func TestTypedCache_NeedsAZoneOnAServerWithLocalTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		request, kind, server, address string
		isRefused                      bool
	}{
		{"add --typed true", "datetime", "+08:00", "", true},
		{"apply {typed: true}", "datetime", "CST", "", true},
		{"add --typed true", "datetime", "", "", false},
		{"add --typed true --zone UTC", "datetime", "+08:00", "", false},
		{"add --typed true", "datetime", "+08:00", "UTC", false},
		{"add --typed true", "datetime", "+08:00", "Asia/Shanghai", false},
		{"add --typed true --exclude seen", "datetime", "+08:00", "", false},
		{"add --typed true", "timestamp", "+08:00", "", false},
		{"add --typed true", "date", "+08:00", "", false},
		{"add", "datetime", "+08:00", "", false},
	} {
		w := newWorld(t)
		w.users.Columns = append(w.users.Columns, column("seen", c.kind))
		w.serverZone, w.zone = c.server, c.address

		plan := w.plan(w.request(c.request))
		if isRefused := len(plan.Obstacles) > 0; isRefused != c.isRefused {
			t.Errorf("%+v: the plan says %q", c, said(plan))
		}
	}
}

func TestTypedCache_ThatWritesUTCAlreadyNeedsNoZone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.users.Columns = append(w.users.Columns, column("seen", "datetime"))
	w.carryOut(w.plan(w.request("apply {typed: true}")))

	w.serverZone = "+08:00"
	if plan := w.plan(w.request("apply {typed: true}")); len(plan.Obstacles) > 0 {
		t.Errorf("the same file is refused: %s", said(plan))
	}
}

func TestFormerKeys_GoByThemselvesOnlyIfTheCacheOwnsThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		first, want string
	}{
		{"add", "A cleanup removes them in an hour"},
		{"add --key member:{email}", "A cleanup removes them in an hour"},
		{"add --owns_prefix false", "stay in cache"},
		{"add --mode invalidate --owns_prefix true", "removes them with --yes"},
	} {
		w := newWorld(t)
		w.carryOut(w.plan(w.request(c.first)))

		plan := w.plan(w.request("add --key member:{id}"))
		if !slices.ContainsFunc(plan.Notes, func(note api.CacheNote) bool { return strings.Contains(note.Text, c.want) }) {
			t.Errorf("%+v: the plan says %q", c, said(plan))
		}
	}
}
