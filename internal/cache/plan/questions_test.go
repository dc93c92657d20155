package plan

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func notesOf(plan api.CachePlan) string {
	var texts []string
	for _, note := range plan.Notes {
		texts = append(texts, note.Text)
	}
	return strings.Join(texts, "\n")
}

func TestOwnership_IsAskedOnlyForNewKeysThatNobodyHasDeclared(t *testing.T) {
	t.Parallel()
	const owned = "apply {adopt: ['u:{email}', 'v:{id}'], owns_prefix: true}"
	for _, c := range []struct {
		before, request string
		asks, owns      bool
	}{
		{"", "adopt --keys v:{id}", true, false},
		{"", "add --mode invalidate", true, false},
		{"add", "add --mode invalidate", true, false},
		{"", "add", false, true},
		{"", "adopt --keys users:all", false, false},
		{"", "apply {adopt: ['v:{id}'], keep: ['v:*']}", false, false},
		{"", "apply {adopt: ['v:{id}'], keep: ['v:0']}", true, false},
		{"", "apply {adopt: ['v:{id}'], owns_prefix: false}", false, false},
		{"adopt --keys v:{id}", "adopt --keys v:{id}", false, false},
		{owned, "apply {adopt: ['u:{email}', 'v:{id}']}", false, true},
		{owned, "apply {adopt: ['v:{id}']}", false, true},
		{owned, "adopt --keys w:{id}", true, false},
	} {
		w := newWorld(t)
		if c.before != "" {
			w.carryOut(w.plan(w.request(c.before)))
		}
		plan := w.plan(w.request(c.request))
		if owns := mapping.SpecOf(plan.Spec).OwnsPrefix; len(plan.Obstacles) > 0 || plan.AsksOwnership != c.asks || owns != c.owns {
			t.Errorf("%q after %q: asks %t and owns %t, want %t and %t %v", c.request, c.before, plan.AsksOwnership, owns, c.asks, c.owns, plan.Obstacles)
		}
	}
}

func TestFile_TheWarningSaysUndoneOnlyOfWhatApplyUndoes(t *testing.T) {
	t.Parallel()
	const undoes, mentions = "its next apply undoes this change", "if it mentions what changes here"
	for _, c := range []struct{ migration, request, want string }{
		{"", "add", ""},
		{"", "add --ttl_ms 5000", undoes},
		{"", "add --exclude salary", mentions},
		{"drop salary", "add", mentions},
		{"drop salary", "add --exclude salary", mentions},
		{"drop salary", "add --encoding hash", undoes},
		{"rename salary pay", "add --renamed salary=pay", mentions},
	} {
		w := newWorld(t)
		entry := w.request("apply {}")
		entry.File = "shop"
		w.carryOut(w.plan(entry))
		if c.migration != "" {
			w.migrate(c.migration)
		}
		notes := notesOf(w.plan(w.request(c.request)))
		if !strings.Contains(notes, c.want) || strings.Contains(notes, "YAML file") != (c.want != "") {
			t.Errorf("%q after %q has the notes\n%s\nwant %q", c.request, c.migration, notes, c.want)
		}
	}
}

func TestMigration_ShowsNoValueThatMayBeSecret(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ entry, column, want string }{
		{"{columns: [id, salary, height]}", "salary", "users:1 loses 4711"},
		{"{columns: [id, {name: salary, mask: true}, height]}", "salary", "because the column looks secret"},
		{"{columns: [id, password, height]}", "password", "because the column looks secret"},
	} {
		w := newWorld(t)
		held := mapping.Actual{Type: mapping.TypeString, Value: []byte(`{"id":1,"salary":4711,"password":"4711"}`)}
		w.rewrites = []catalog.Rewrite{{Key: "users:1", Before: held}}
		w.carryOut(w.plan(w.request("apply " + c.entry)))
		w.migrate("drop " + c.column)
		notes := notesOf(w.plan(w.request("add")))
		if !strings.Contains(notes, c.want) || strings.Contains(notes, "4711") != strings.Contains(c.want, "4711") {
			t.Errorf("without %s, the cache %s has the notes\n%s\nwant %q", c.column, c.entry, notes, c.want)
		}
	}
}
