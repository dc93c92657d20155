package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestAudit_HidesAKeyHoweverItsEntryIsWorded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		action, text string
		forReader    string
		mayBeSecret  bool // it names no cache that is known to have harmless keys
	}{
		{"keys.check", `users ["ann"]`, "users [hidden]", false},
		{"keys.check", `users["ann"]`, "[hidden]", true},
		{"keys.check", `removed ["ann"]`, "removed [hidden]", true},
		{"outbox.replay", `the first of users: ["ann"]`, "the first of users: [hidden]", false},
		{"outbox.replay", `row ["ann"] of users`, "[hidden]", false},
		{"cleanups.new", "cache: visit:ann", "cache: [hidden]", false},
		{"cleanups.new", "visit:ann in cache", "[hidden]", false},
	} {
		e := closedEdge(t)
		e.must(fsm.PutMapping{Name: "users", Source: "shop"})
		isSubject := c.action == "keys.check"
		if isSubject {
			e.must(fsm.RecordAudit{Action: c.action, Subject: c.text})
		} else {
			e.must(fsm.RecordAudit{Action: c.action, Subject: "something", Details: []string{c.text}})
		}

		forOperator := c.text
		if c.mayBeSecret {
			forOperator = c.forReader
		}
		for right, want := range map[string]string{"read:*": c.forReader, "operate:*": forOperator} {
			entries := into[api.Audit](t, e.as(right[:4], right).do(get, "/v1/audit", "")).Entries
			entry := entries[slices.IndexFunc(entries, func(a api.AuditEntry) bool { return a.Action == c.action })]
			got := entry.Subject
			if !isSubject {
				got = entry.Details[0]
			}
			if got != want {
				t.Errorf("%s with the right %s: got %q, want %q", c.action, right, got, want)
			}
		}
	}
}

// storeCache stores a cache without masks, whose table has columns of text. The first is its key, and those after cached are left out.
func (e *edge) storeCache(table string, encoding mapping.Encoding, cached int, names ...string) {
	spec := mapping.Spec{Source: "shop", Target: "main", Table: table, PrimaryKey: names[:1], Key: table + ":{" + names[0] + "}",
		Mode: mapping.WriteThrough, Encoding: encoding}
	var columns []mapping.Column
	for i, name := range names {
		column := mapping.NewColumn(name, "varchar(40)", false)
		column.Collation = "utf8mb4_bin"
		columns = append(columns, column)
		if i < cached {
			spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: name})
		}
	}
	columns[0].KeyPart = 1
	e.must(fsm.PutMapping{Name: table, Source: "shop", Target: "main", Table: table, Spec: raw(spec), Columns: raw(columns)})
}

func TestCursor_LeadsThroughSecretKeysWithoutShowingThem(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.storeCache("countries", mapping.JSON, 1, "code")
	e.storeCache("gates", mapping.JSON, 1, "token")
	var rows []fsm.RowRef
	for i := range 3 {
		rows = append(rows, fsm.RowRef{Mapping: "countries", PK: fmt.Sprintf(`["pear%d"]`, i)},
			fsm.RowRef{Mapping: "gates", PK: fmt.Sprintf(`["plum%d%s"]`, i, strings.Repeat("m", fsm.PKBytesMax-len(`["plum0"]`)))})
	}
	e.must(fsm.EnqueueEvents{Events: rows})

	tokens := map[uint64]bool{}
	cursor := ""
	for range rows {
		page := into[api.Events](t, e.do(get, "/v1/outbox/events?limit=1&cursor="+cursor, ""))
		tokens[page.Events[0].Token] = true
		cursor = page.Cursor
		if decoded, _ := base64.RawURLEncoding.DecodeString(cursor); strings.Contains(string(decoded), "plum") {
			t.Errorf("the cursor shows a secret key: %.60q", decoded)
		}
	}
	if len(tokens) != len(rows) || cursor != "" {
		t.Errorf("got %d events and then the cursor %q, want %d events and the end", len(tokens), cursor, len(rows))
	}

	ofAnotherNode := base64.RawURLEncoding.EncodeToString([]byte("outbox.list\x01" + strings.Repeat("x", 40)))
	e.expect(get, "/v1/outbox/events?cursor="+ofAnotherNode, "", "query.cursor")
}

func TestCleanup_ShowsOnlyTheFormOfKeysThatNoHarmlessCacheHas(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.storeCache("countries", mapping.JSON, 1, "code")
	for _, c := range []struct{ cache, pattern, keys, want string }{
		{"", "gates:*", "gates:pluma gates:plumb gates:plumc:west", "gates:* gates:*:*"},
		{"", "carts:*:draft", "carts:pluma:draft", "carts:*:draft"},
		{"", "ga*", "gates_pluma gates/7", "ga* ga*/*"},
		{"countries", "countries:*", "countries:pear", "countries:pear"},
	} {
		cleanup := fsm.Cleanup{Target: "main", Mapping: c.cache, Patterns: []string{"other:*", c.pattern}, Samples: strings.Fields(c.keys)}
		var got api.Cleanup
		e.view(func(v view) { got = cleanupOf(v.seenBy(everybody), cleanup) })
		if strings.Join(got.Samples, " ") != c.want {
			t.Errorf("%s: got the samples %q, want %s", c.pattern, got.Samples, c.want)
		}
	}
}

func TestDifferences_ThatWereStoredWithoutMasksShowNoSecret(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		encoding mapping.Encoding
		cached   int // of id, name and password
		stored   string
		isShown  bool
	}{
		{mapping.JSON, 3, `{"id":"1","name":"Ada","password":"plum"}`, false},
		{mapping.JSON, 3, `{"id":"1","name":"Ada","password":"plum`, false},
		{mapping.JSON, 3, `…plum","name":"Ada"}`, false},
		{mapping.JSON, 2, `{"name":"Ada","passwordHash":"plum"}`, false},
		{mapping.JSON, 2, `a:1:{s:8:"password";s:4:"plum";}`, false},
		{mapping.Hash, 3, `name=Ada Lee password=plum`, false},
		{mapping.Hash, 3, `…plum name=Ada`, false},
		{mapping.JSON, 3, `{"id":"1","name":"Ada","password":"***"}`, true},
		{mapping.JSON, 3, `{"password":"***","name":"Ada Lov`, true},
		{mapping.JSON, 3, `{"name":"Ada","password":"*`, true},
		{mapping.JSON, 2, `(12 bytes, digest 0123456789ab)`, true},
		{mapping.JSON, 2, `null`, true},
		{mapping.Hash, 3, `name=Ada Lee password=***`, true},
	} {
		e := newEdge(t)
		e.storeCache("users", c.encoding, c.cached, "id", "name", "password")
		id := into[api.ReconciliationStarted](t, e.do(post, "/v1/reconciliations", `{"mapping":"users"}`)).ID
		e.must(fsm.CheckpointReconciliation{ID: id, Cursor: "a", Counts: fsm.ReconciliationCounts{Rows: 2, Stale: 2}, Samples: []fsm.Difference{
			{Class: "stale", Expected: c.stored, Actual: c.stored, Member: "name", ExpectedMember: "Ada", ActualMember: "Bo"},
			{Class: "stale", Member: "password", ExpectedMember: "plum1", ActualMember: "plum2"},
		}})

		got := into[api.Differences](t, e.do(get, fmt.Sprintf("/v1/reconciliations/%d/differences", id), "")).Differences
		all, _ := json.Marshal(got)
		if strings.Contains(string(all), "plum") || (got[0].Actual == c.stored) != c.isShown || got[0].ActualMember != "Bo" {
			t.Errorf("%s: got %s, want no secret, the names, and the whole value: %t", c.stored, all, c.isShown)
		}
	}
}
