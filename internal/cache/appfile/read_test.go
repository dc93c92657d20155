package appfile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func read(text string) (App, error) { return Read([]string{Stdin}, strings.NewReader(text)) }

func TestRead_FlagsAndFieldsMeanTheSame(t *testing.T) {
	t.Parallel()
	const want = `{"source":"main","table":"","primary_key":null,"columns":[{"name":"id"}],"target":"","key":"o:{id}","mode":"","ttl_ms":86400000}`
	for _, text := range []string{
		`caches: {o: {source: main, key: "o:{id}", columns: [id], ttl: 1d}}`,
		`{source: main, caches: {o: {key: "o:{id}", columns: {name: id}, ttl_ms: 24h}}}`,
		`{"caches": {"o": {"source": "main", "key": "o:{id}", "columns": "id", "ttl_ms": 86400000}}}`,
		`caches: {o: {source: main, mapping: "key: 'o:{id}'\ncolumns: [id]\nttl_ms: 24h"}}`,
	} {
		app, err := read(text)
		if err != nil || string(app.Caches[0].Request.Spec) != want {
			t.Errorf("%s: got %+v, %v; want the spec %s", text, app, err, want)
		}
	}
}

func TestRead_NamesTheLineOfEachMistake(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                   "is empty",
		"name: My Shop":                      "line 1: name: a name must have",
		"caches:\n  Orders: {}":              "line 2: caches.Orders: a name must have",
		"caches:\n  o:\n    colums: [id]":    "line 3: caches.o.colums: unknown setting; did you mean columns?",
		"caches:\n  o:\n    ttl: 5ms":        "line 3: caches.o.ttl: must be at least 1s",
		"caches:\n  o: {adopt: [a], key: b}": "line 2: caches.o.key: cannot stand beside adopt",
		"caches:\n  o: {mapping: 'key: a', key: b}":                   "line 2: caches.o.mapping: describes the whole cache",
		"caches:\n  o: {schedule: often}":                             "line 2: caches.o.schedule: ",
		"caches:\n  o: {schedule: {cron: '@daily', sample: 5}}":       "line 2: caches.o.schedule.sample: must be between",
		"caches:\n  o: {schedule: '@daily', no_schedule: true}":       "line 2: caches.o.schedule: cannot stand beside",
		"services:\n  web: {max_unavailable: 1, min_available: 1}":    "line 2: services.web.min_available: cannot stand beside",
		"services:\n  web:\n    max_unavailable: 101%":                "line 3: services.web.max_unavailable: must be a number",
		"services:\n  web: {cleanup_target: c, cleanup_pattern: '*'}": "line 2: services.web.cleanup_pattern: a pattern must begin",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestRead_DirectoryHasEachEntryOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("b.yml", "{name: two, caches: {b: {}}}")
	write("a.json", `{"name": "one", "caches": {"a": null}}`)
	write(".draft.yaml", "{")
	write("README.md", "{")
	app, err := Read([]string{dir}, nil)
	if err != nil || len(app.Caches) != 2 || app.Caches[0].File != "one" || app.Caches[1].File != "two" {
		t.Fatalf(`got %+v, %v; want two caches, with the files "one" and "two"`, app, err)
	}
	write("c.yaml", "caches:\n  b: {}")
	if _, err := Read([]string{dir}, nil); err == nil || !strings.Contains(err.Error(), "c.yaml: line 2: caches.b: is already declared in") {
		t.Errorf("got %v, want an error that line 2 of c.yaml declares caches.b again", err)
	}
}

func TestInOrder_PutsDependenciesFirstAndRefusesCycles(t *testing.T) {
	t.Parallel()
	app, err := read("services: {api: {depends_on: [web]}, web: {depends_on: [stock]}}")
	if err != nil {
		t.Fatal(err)
	}
	ordered, err := InOrder(app.Services, []api.Service{{Name: "web", DependsOn: []string{"api"}}})
	if err != nil || ordered[0].Name != "web" || ordered[1].Name != "api" {
		t.Errorf("got %+v, %v; want web before api", ordered, err)
	}
	_, err = InOrder(app.Services, []api.Service{{Name: "stock", DependsOn: []string{"api"}}})
	if err == nil || !strings.Contains(err.Error(), "api needs web needs stock needs api") {
		t.Errorf("got %v, want an error with the cycle api, web, stock, api", err)
	}
}

func TestExport_ReadsAsWhatWasExported(t *testing.T) {
	t.Parallel()
	service := api.Service{Name: "web", Replicas: 3, MinAvailablePercent: 50, MinReadyMs: 1_500, RestartWaitMs: api.RestartWaitDefaultMs,
		Freeze: true, DependsOn: []string{"api"}, Cleanup: &api.ServiceCleanup{Target: "cache", Patterns: []string{"a b:*"}, DelayMs: 600_000}}
	spec := mapping.Spec{Source: "main", Target: "cache", Table: "Orders", Key: "o:{id}", Mode: mapping.WriteIfPresent, Encoding: mapping.Hash,
		TTLMillis: 90_000, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "pin", Mask: true}}}
	file := NewExport("shop")
	file.AddService(service)
	file.AddCache("orders", spec, false)
	text, err := json.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	app, err := read(string(text))
	if err != nil {
		t.Fatalf("cannot read %s: %v", text, err)
	}
	if changes := app.Services[0].Changes(service); len(changes) > 0 || app.Services[0].Request.Freeze != nil {
		t.Errorf("%s: got the changes %q and the freeze %v, want neither", text, changes, app.Services[0].Request.Freeze)
	}
	if request := app.Caches[0].Request; string(request.Spec) != string(withoutOwnsPrefix(spec)) || !request.NoSchedule {
		t.Errorf("%s became %s", text, request.Spec)
	}
}

func TestRead_ExtensionBlocksHoldAnchors(t *testing.T) {
	t.Parallel()
	app, err := read("x-defaults: &usual {replicas: 3}\nservices: {web: {<<: *usual}}")
	if err != nil || app.Services[0].Request.Replicas != 3 {
		t.Errorf("got %+v, %v; want 3 replicas", app, err)
	}
}

func TestRead_SaysThatVariablesAreNotReplaced(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"name: ${env:APP}",
		`caches: {o: {key: "${env:STAGE}:o:{id}"}}`,
		`caches: {o: {mapping: "table: ${file:/run/table}"}}`,
		`services: {web: {replicas: "${env:REPLICAS}"}}`,
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), "only in the configuration of a node") {
			t.Errorf("%s: got %v, want an error that refers to the configuration of a node", text, err)
		}
	}
}

func TestRead_RefusesWhatAliasesMakeTooLarge(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 100_000)
	columns := func(times int) string { return "{columns: [&a " + long + strings.Repeat(", *a", times) + "]}" }
	for name, c := range map[string]struct{ text, want string }{
		"a text":         {"caches: {o: " + columns(400) + "}", "aliases repeat more than 32 MiB"},
		"a name":         {"caches: {? " + long + " : {columns: [a" + strings.Repeat(", a", 400) + "]}}", "32 MiB"},
		"a mapping file": {"caches: {o: {mapping: '" + columns(3) + "'}}", "at most 32768"},
	} {
		if _, err := read(c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %.200v, want an error with %q", name, err, c.want)
		}
	}
}
