package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const cache = "users"

// world has the real replicated state, described tables and an empty Redis. The table members is always like users.
type world struct {
	Keyspace
	t            *testing.T
	state        *fsm.State
	users, posts api.Table
	rewrites     []catalog.Rewrite
	zone         string // in the address of the source
	serverZone   string
	level        int
}

func column(name, kind string) api.TableColumn {
	c := api.TableColumn{Name: name, Type: kind}
	if kind == varchar {
		c.Collation = "utf8mb4_general_ci"
	}
	if name == "id" {
		c.KeyPart = 1
	}
	return c
}

const varchar = "varchar(50)"

func newWorld(t *testing.T) *world {
	return &world{t: t, state: fsm.New(),
		users: api.Table{UniqueKeys: [][]string{{"id"}, {"email"}}, Columns: []api.TableColumn{column("id", "int"), column("email", varchar),
			column("password", varchar), column("salary", "int"), column("height", "float"), column("photo", "blob")}},
		posts: api.Table{ForeignKeys: []api.ForeignKey{{Parent: "users", On: map[string]string{"user_id": "id"}}},
			Columns: []api.TableColumn{column("id", "int"), column("user_id", "int"), column("draft", varchar)}}}
}

func (w *world) View(read func(*fsm.State)) { read(w.state) }

func (w *world) TableFor(_ context.Context, _ mapping.Spec, name mapping.TableName) (api.Table, error) {
	table := w.users
	if name.Table == "posts" {
		table = w.posts
	}
	table.Name = name.Table
	table.ForeignKeys = slices.Clone(table.ForeignKeys)
	return table, nil
}

func (w *world) Level() int { return cmp.Or(w.level, fsm.Level) }

func (w *world) ServerZone(context.Context, string) (string, error) { return w.serverZone, nil }

func (w *world) Triggers(context.Context, string, mapping.Spec) ([]string, error) { return nil, nil }

func (w *world) ExamineKeys(context.Context, *mapping.Mapping) ([]adopt.Template, bool, error) {
	return nil, true, nil
}

func (w *world) FindOrphans(context.Context, string, *mapping.Mapping) (adopt.Orphans, error) {
	return adopt.Orphans{}, nil
}

func (w *world) SampleRewrites(context.Context, string, []byte, string) ([]catalog.Rewrite, error) {
	return w.rewrites, nil
}

func (w *world) Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error) {
	_, err := w.Check(ctx, name, spec)
	return api.MappingCheck{OK: err == nil, Setup: &api.MappingSetup{PrefixUnused: true}}, err
}

func (w *world) Check(_ context.Context, name string, raw []byte) (catalog.Checked, error) {
	spec := mapping.SpecOf(raw)
	columns := columnsOf(w.users)
	for _, c := range columnsOf(w.posts) {
		c.Table = "posts"
		columns = append(columns, c)
	}
	_, err := mapping.Compile(spec, 0, columns)
	isUnique := slices.ContainsFunc(w.users.UniqueKeys, func(key []string) bool {
		return len(appendNew(spec.UsedKeyColumns(), key)) == len(spec.UsedKeyColumns())
	})
	if err == nil && !isUnique && spec.Mode != mapping.Invalidate {
		err = &mapping.InvalidError{Faults: []mapping.Fault{{Field: "key_columns", Reason: "need a unique index"}}}
	}
	checked := catalog.Checked{Spec: raw, Source: spec.Source, Target: spec.Target, Table: spec.Table, Columns: encoded(columns)}
	checked.Succession = &fsm.Succession{}
	if record, exists := w.state.Mapping(name); exists && record.Table == spec.Table {
		checked.Succession.Gained = spec.Gained(catalog.GuardOf(record), record.Columns, checked.Columns)
	}
	return checked, err
}

// tableChecks is the leader, which notes when a mapping no longer fits its table.
type tableChecks struct{ w *world }

func (tableChecks) Way(fsm.Mapping) observe.Way { return observe.Way{Name: api.WayBinlog} }

func (c tableChecks) Check(ctx context.Context, name string) {
	record, exists := c.w.state.Mapping(name)
	if !exists {
		return
	}
	seen := fsm.ObserveTable{Mapping: name, Index: record.Index, Columns: record.Columns}
	if checked, err := c.w.Check(ctx, name, record.Spec); err != nil {
		seen.Changed = "it does not fit"
	} else {
		seen.Columns = checked.Columns
	}
	if found := catalog.WithExclusions(c.w.state, record, &seen, nil); found != nil {
		c.w.log(*found)
	}
}

func (w *world) log(command fsm.Command) {
	if results, _ := w.state.Apply(1, fsm.Entry{Ops: []fsm.Op{{Command: command}}}); results[0].Refused() {
		w.t.Fatalf("%T was refused: %v", command, results[0].Detail)
	}
}

func (w *world) planner() *Planner {
	return &Planner{Log: w, Catalog: w, Tables: tableChecks{w}, Targets: []string{"cache"}, Zones: map[string]string{"main": w.zone},
		Ways: map[string][]string{"main": {mapping.WayBinlog}, "second": {mapping.WayBinlog}}}
}

// plan lets the caller use the second source only if the request or the cache names it.
func (w *world) plan(r api.CacheRequest) api.CachePlan {
	plan, err := w.planner().Plan(w.t.Context(), cache, r, func(server string) error {
		if server == "second" && !strings.Contains(string(encoded(r))+w.spec().Source, server) {
			return context.Canceled
		}
		return nil
	})
	w.must(err)
	return plan
}

func (w *world) carryOut(plan api.CachePlan) {
	command, err := w.planner().Command(w.t.Context(), plan)
	w.must(err)
	w.log(command)
}

func (w *world) spec() mapping.Spec {
	record, _ := w.state.Mapping(cache)
	return mapping.SpecOf(record.Spec)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func encoded(value any) []byte {
	text, _ := json.Marshal(value)
	return text
}

// migrate changes a table, as in "add nick", "add age int", "drop posts.draft", "rename height size" or "key id email".
func (w *world) migrate(statement string) {
	table := &w.users
	if strings.Contains(statement, "posts.") {
		table = &w.posts
	}
	words := strings.Fields(strings.ReplaceAll(statement, "posts.", ""))
	at := slices.IndexFunc(table.Columns, func(c api.TableColumn) bool { return c.Name == words[1] })
	switch words[0] {
	case "add":
		table.Columns = append(table.Columns, column(words[1], append(words, varchar)[2]))
	case "insert": // before the column salary, and of its kind
		table.Columns = slices.Insert(table.Columns, 3, column(words[1], "int"))
	case "replace": // renames a column, and adds another with its name in the same statement
		table.Columns = append(table.Columns, table.Columns[at])
		table.Columns[at].Name = words[2]
	case "drop":
		table.Columns = slices.Delete(table.Columns, at, at+1)
	case "rename":
		table.Columns[at].Name = words[2]
	case "key":
		table.UniqueKeys[0] = words[1:]
		for i, c := range table.Columns {
			table.Columns[i].KeyPart = slices.Index(words[1:], c.Name) + 1
		}
	}
	tableChecks{w}.Check(w.t.Context(), cache)
}

// request reads "add FLAGS", "adopt FLAGS", "-f MAPPING" or "apply ENTRY".
func (w *world) request(line string) api.CacheRequest {
	command, rest, _ := strings.Cut(line, " ")
	switch command {
	case "-f":
		spec, lines, err := appfile.DecodeSpec([]byte(rest))
		w.must(err)
		var all map[string]json.RawMessage
		w.must(json.Unmarshal(encoded(spec), &all))
		named := map[string]json.RawMessage{}
		for setting := range lines {
			if !strings.ContainsAny(setting, ".[") {
				named[setting] = all[setting]
			}
		}
		return api.CacheRequest{Spec: encoded(named)}
	case "apply":
		app, err := appfile.Read([]string{appfile.Stdin}, strings.NewReader("caches:\n  users: "+rest))
		w.must(err)
		return app.Caches[0].Request
	}
	flags := map[string]any{"adopt": command == "adopt"}
	for pair := range slices.Chunk(strings.Fields(rest), 2) {
		switch name := strings.TrimPrefix(pair[0], "--"); name {
		case "columns", "exclude", "embed", "renamed", "keys", "prefixes", "may_be_absent":
			flags[name] = strings.Split(strings.Trim(pair[1], "'"), ",")
		case "keep":
			flags[name] = []string{pair[1]}
		case "ttl_ms", "typed", "owns_prefix":
			flags[name] = json.RawMessage(pair[1])
		default:
			flags[name] = pair[1]
		}
	}
	var r api.CacheRequest
	w.must(json.Unmarshal(encoded(flags), &r))
	return r
}
