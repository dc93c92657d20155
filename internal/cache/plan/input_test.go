package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// store declares a cache as an earlier release would have, whose plan had some other settings.
func (w *world) store(line string, change func(*mapping.Spec, *api.CachePlan)) {
	plan := w.plan(w.request(line))
	spec := mapping.SpecOf(plan.Spec)
	change(&spec, &plan)
	plan.Spec, plan.Remembers = encoded(spec), true
	w.carryOut(plan)
}

// wantPlan checks that a request is refused with a text if want begins with REFUSED, and otherwise what show makes of its mapping.
func (w *world) wantPlan(line, want string, show func(mapping.Spec) any) {
	w.t.Helper()
	plan := w.plan(w.request(line))
	got := fmt.Sprint(show(mapping.SpecOf(plan.Spec)))
	if len(plan.Obstacles) > 0 {
		got = "REFUSED " + plan.Obstacles[0].Text
	}

	text, wantsRefusal := strings.CutPrefix(want, "REFUSED ")
	isRefusedAsWanted := wantsRefusal && len(plan.Obstacles) > 0 && strings.Contains(got, text)
	if got != want && !isRefusedAsWanted {
		w.t.Errorf("%s\n got %s\nwant %s", line, got, want)
	}
}

func keepOf(s mapping.Spec) any      { return strings.Join(s.Keep, " + ") }
func zoneOf(s mapping.Spec) any      { return s.Zone }
func cachedNames(s mapping.Spec) any { return strings.Join(cachedBy(s), " ") }

func TestKeep_ProtectsWhatWasMeantOrIsRefused(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"add --keep users:next_id,users:lock":                 "users:next_id + users:lock",
		"apply {keep: 'users:a, users:b:*'}":                  "users:a + users:b:*",
		"apply {keep: [users:a users:b]}":                     "users:a + users:b",
		"apply {keep: ['users:Ann Lee', '*:lock']}":           "users:Ann Lee + *:lock",
		"add --key u:{id},{email} --keep u:0,*":               "u:0,*",
		"add --key u?id={id} --keep u?id=0":                   "u?id=0",
		"add --keep users:a,usres:b":                          "REFUSED write --keep users:a --keep usres:b",
		"add --keep users:a,usres:b,":                         "REFUSED write --keep users:a --keep usres:b, and",
		"add --keep users:next_id,":                           "users:next_id",
		"add --keep *:lock,*:next":                            "*:lock + *:next",
		"add --key {email}:k:{id} --keep *:k:next,eu:k:lock":  "*:k:next + eu:k:lock",
		"apply {keep: ['users:a ', 'users:b;users:c']}":       "users:a + users:b + users:c",
		"apply {keep: ['users:next_id *:lock']}":              "users:next_id + *:lock",
		"apply {keep: ['users:Ann *', 'users:a;b']}":          "users:Ann * + users:a;b",
		"add --key u:{id},{email} --keep u:0,*.org":           "u:0,*.org",
		"apply {key: '{email}:{id}', keep: ['hold:1 12:00']}": "hold:1 12:00",
		"add --keep usres:*":                                  "REFUSED fits no template",
		"add --keep users:lock:{name}":                        "REFUSED write users:lock:*",
		"add --keep users:9[0-9]":                             "REFUSED write users:9*",
		"adopt --keys u:{id} --prefixes list: --keep list:1":  "REFUSED keep does not protect list:1",
	} {
		newWorld(t).wantPlan(line, want, keepOf)
	}
}

func TestKeep_PatternOfAnEarlierReleaseStopsNoCommand(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.store("adopt --keys u:{id}", func(s *mapping.Spec, _ *api.CachePlan) { s.Keep = []string{"u:Lee,Ann", "list:1", "u:a,u:b"} })

	const want = "u:Lee,Ann + list:1 + u:a + u:b"
	w.wantPlan("add --keep u:a,u:b", want, keepOf)
	w.wantPlan("apply {adopt: ['u:{id}'], keep: ['u:Lee,Ann', 'list:1', 'u:a,u:b']}", want, keepOf)
	w.wantPlan("adopt --prefixes list:", "REFUSED keep does not protect list:1", keepOf)
}

func TestExclude_ThatAnEarlierReleaseMisreadTakesEffectOrIsRefused(t *testing.T) {
	t.Parallel()
	for excluded, want := range map[string]string{
		"users.salary": "id email height photo taxNumber",
		"tax_number":   `REFUSED has no column "tax_number"`,
		"iban":         "id email salary height photo taxNumber",
	} {
		w := newWorld(t)
		w.migrate("add taxNumber")
		w.store("apply {}", func(_ *mapping.Spec, plan *api.CachePlan) {
			plan.Excluded, plan.ExcludedAbsent = []string{excluded}, []string{excluded}
		})
		w.wantPlan("apply {exclude: ["+excluded+"]}", want, cachedNames)
		w.wantPlan("add --columns *,salary", "id email salary height photo taxNumber", cachedNames)
	}
}

func TestZone_ComesFromTheAddressUnlessTheCacheHasOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ before, zone, line, want string }{
		{"", "Asia/Shanghai", "add --typed true", "Asia/Shanghai"},
		{"", "Asia/Shanghai", "apply {typed: true}", "Asia/Shanghai"},
		{"add", "+08:00", "add --typed true", "+08:00"},
		{"", "Asia/Shanghai", "add --typed true --zone Europe/Berlin", "Europe/Berlin"},
		{"", "Asia/Shanghai", "add --typed true --zone UTC", "UTC"},
		{"", "", "add --typed true --zone UTC", ""},
		{"", "Asia/Shanghai,UTC", "add", ""},
		{"", "Asia/Shanghai,UTC", "add --typed true", "REFUSED name the zone"},
		{"add", "Asia/Shanghai", "apply {typed: true, zone: UTC}", "UTC"},
		{"apply {zone: UTC}", "Asia/Shanghai", "apply {zone: UTC}", ""},
		{"apply {typed: true}", "Asia/Shanghai", "apply {typed: true, zone: UTC}", ""},
		{"", "UTC", "add --typed true", ""},
		{"", "Local", "add", ""},
		{"", "Local", "add --typed true", "REFUSED name the zone"},
		{"apply {typed: true}", "Asia/Shanghai", "apply {typed: true}", ""},
		{"add --typed true", "Local", "add --typed true", ""},
		{"", "Europe/London", "adopt --keys u:{id}", "Europe/London"},
		{"", "Europe/London", "apply {adopt: ['u:{id}']}", "Europe/London"},
		{"", "Europe/London", "apply {adopt: ['u:{id}'], zone: UTC}", "UTC"},
		{"", "Local", "adopt --keys u:{id}", ""},
		{"apply {adopt: ['u:{id}']}", "Europe/London", "apply {adopt: ['u:{id}']}", ""},
	} {
		h := &history{world: newWorld(t), excluded: map[string]bool{}}
		h.users.Columns = append(h.users.Columns, column("born", "datetime"))
		if c.before != "" {
			h.send(c.before)
		}

		h.zone = c.zone
		h.wantPlan(c.line, c.want, zoneOf)
		if h.send(c.line) {
			h.wantNoChange(c.line)
			h.wantNoChange(h.export())
		}
	}
}

func TestZone_DeclaredUTCLastsUntilTheCacheNeedsIt(t *testing.T) {
	t.Parallel()
	h := &history{world: newWorld(t), excluded: map[string]bool{}}
	h.users.Columns = append(h.users.Columns, column("born", "datetime"))
	h.zone = "Asia/Shanghai"

	h.send("add --zone UTC")
	h.wantPlan("add --typed true", "UTC", zoneOf)
}

func TestExclude_WithoutANameIsRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"add --exclude ,", "apply {exclude: [' ']}"} {
		newWorld(t).wantPlan(line, "REFUSED has no column", cachedNames)
	}
}

func TestPreview_WarnsOfAnExcludedColumnThatMayHaveBeenDropped(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for excluded, wantsWarning := range map[string]bool{"legacy": true, "salary": false} {
		request := w.request("apply {adopt: ['u:{id}'], exclude: [" + excluded + "]}")
		_, plan, err := w.planner().PreviewAdoption(t.Context(), cache, request)
		warns := slices.ContainsFunc(plan.Notes, func(n api.CacheNote) bool { return n.Topic == "warning" && strings.Contains(n.Text, excluded) })
		if err != nil || warns != wantsWarning {
			t.Errorf("%s: got the error %v and the notes %v, want no error and a warning: %t", excluded, err, plan.Notes, wantsWarning)
		}
	}
}

func TestTyped_ChoosesAFormatThatTheLastReleaseKnows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.users.Columns = append(w.users.Columns, column("state", "tinyint(1)"))
	w.wantPlan("apply {typed: true}", mapping.FormatBool, func(s mapping.Spec) any { return s.Columns[len(s.Columns)-1].Format })
}

func TestLists_AreCountedBeforeAnyServerIsAsked(t *testing.T) {
	t.Parallel()
	long := slices.Repeat([]string{"a"}, 60_000)
	for list, request := range map[string]api.CacheRequest{
		"keep": {Keep: long}, "prefixes": {Prefixes: long}, "keys": {Keys: long}, "may_be_absent": {MayBeAbsent: long},
		"columns": {Columns: long}, "exclude": {Exclude: long}, "renamed": {Renamed: long}, "parents": {Parents: long},
		"skip_tables": {SkipTables: long}, "ignore_changes": {IgnoreChanges: long},
		"embed": {Spec: encoded(mapping.Spec{Embed: make([]mapping.Embed, 9)})},
	} {
		withoutServers := &Planner{Log: newWorld(t)}
		plan, err := withoutServers.Plan(t.Context(), cache, request, nil)
		if err != nil || len(plan.Obstacles) != 1 || !strings.HasPrefix(plan.Obstacles[0].Text, list+": has ") {
			t.Errorf("%s: got %.200v and %v, want one obstacle with its limit", list, plan.Obstacles, err)
		}
	}
}
