package plan

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var update = flag.Bool("update", false, "rewrite the plans in testdata")

var (
	beginnings = map[string]string{
		"new":      "",
		"plain":    "add",
		"chosen":   "add --key user:{email} --exclude password,salary --encoding hash --ttl_ms 60000",
		"document": "add --columns id,height --embed posts --exclude posts.draft",
		"adopted":  "adopt --keys u:{email},v:{id}",
	}
	migrations = []string{"add nick", "add totp_secret", "drop salary", "rename salary pay", "rename height size", "rename height HEIGHT", "key id email"}
	// These are also made after each migration.
	usualRequests = []string{"add", "add --columns *", "-f {way: binlog}", "apply {}", "apply {key: 'user:{email}', exclude: [password, salary]}"}
	otherRequests = []string{
		"add --table members", "-f {table: members}", "apply {table: members}",
		"add --source second", "-f {source: second}", "apply {source: second}",
		"add --key k:{email}", "-f {key: 'k:{email}'}", "apply {key: 'k:{email}'}", "add --key k:{nope}",
		"add --columns id,password,height", "-f {columns: [id, password, height]}", "apply {columns: [id, password, height]}", "add --columns nope",
		"add --exclude height", "apply {exclude: [height]}", "add --exclude later", "apply {exclude: [later]}", "apply {exclude: [slary]}",
		"add --embed posts", "-f {embed: [posts]}", "apply {embed: [posts]}", "add --embed ''",
		"add --mode invalidate", "-f {mode: invalidate}", "apply {mode: invalidate}", "add --mode write_through", "-f {mode: write_through}",
		"add --encoding hash", "add --ttl_ms 0", "add --way trigger", "add --typed true", "apply {typed: true}", "-f {codec: 2}", "apply {codec: 2}",
		"adopt --keys w:{salary}", "apply {adopt: ['v:{id}', 'u:{email}']}",
	}
)

// Each line of a table has a request, the settings in which its plan differs from the cache, and in brackets the topics of its notes.
func TestPlans_AreAsRecorded(t *testing.T) {
	t.Parallel()
	for name, beginning := range beginnings {
		table := plansAfter(t, beginning, "", slices.Concat(usualRequests, otherRequests))
		for _, migration := range migrations {
			table += plansAfter(t, beginning, migration, usualRequests)
		}
		table += plansAfter(t, beginning, "rename height size", []string{"add --renamed height=size", "add --exclude height"})
		file := "testdata/" + name + ".txt"
		if *update {
			newWorld(t).must(os.WriteFile(file, []byte(table), 0o600))
		}
		if recorded, err := os.ReadFile(file); err != nil || string(recorded) != table {
			t.Errorf("the plans differ from %s; run this test with -update, and read the difference (%v)", file, err)
		}
	}
}

func plansAfter(t *testing.T, beginning, migration string, requests []string) string {
	w := newWorld(t)
	first := w.plan(w.request(cmp.Or(beginning, "add")))
	if beginning != "" {
		w.carryOut(first)
	}
	base := mapping.SpecOf(first.Spec)
	table := fmt.Sprintf("# %s\n# %s\n", cmp.Or(beginning, "There is no cache. Plans are compared with the defaults."), differences(mapping.Spec{}, base))
	if migration != "" {
		w.migrate(migration)
		table = "\n# after the migration: " + migration + "\n"
	}
	for _, line := range requests {
		table += fmt.Sprintf("%-40s => %s\n", line, outcome(base, w.plan(w.request(line))))
	}
	return table
}

func outcome(base mapping.Spec, plan api.CachePlan) string {
	if len(plan.Obstacles) > 0 {
		why, _, _ := strings.Cut(plan.Obstacles[0].Text, ";")
		return "REFUSED " + why
	}
	var topics []string
	for _, note := range plan.Notes {
		topics = append(topics, note.Topic)
	}
	for word, holds := range map[string]bool{"FILL": plan.Fills, "SCHEDULE": plan.Schedules, "UNCHANGED": plan.Unchanged} {
		if holds {
			topics = append(topics, word)
		}
	}
	slices.Sort(topics)
	return fmt.Sprintf("%s (%s)", cmp.Or(differences(base, mapping.SpecOf(plan.Spec)), "the same"), strings.Join(slices.Compact(topics), ", "))
}

var plainColumn = regexp.MustCompile(`\{name:(\w+)\}`)

func fieldsOf(spec mapping.Spec) map[string]string {
	var raw map[string]json.RawMessage
	_ = json.Unmarshal(encoded(spec), &raw)
	fields := map[string]string{}
	for name, value := range raw {
		short := plainColumn.ReplaceAllString(strings.ReplaceAll(string(value), `"`, ""), "$1")
		fields[name] = strings.NewReplacer("name:", "", ",mask:true", " masked", ",binary:", " ").Replace(short)
	}
	return fields
}

func changedFields(was, is mapping.Spec) []string {
	before, after := fieldsOf(was), fieldsOf(is)
	all := maps.Clone(before)
	maps.Copy(all, after)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return before[name] == after[name] })
}

func differences(was, is mapping.Spec) string {
	var parts []string
	for _, name := range changedFields(was, is) {
		parts = append(parts, name+"="+cmp.Or(fieldsOf(is)[name], "none"))
	}
	return strings.Join(parts, " ")
}
