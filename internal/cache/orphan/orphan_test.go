package orphan

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// adopted returns a cache of users with one template and further settings.
func adopted(t *testing.T, template, settings string) *mapping.Mapping {
	t.Helper()
	columns := []mapping.Column{mapping.NewColumn("id", "int", false), mapping.NewColumn("name", "varchar(60)", false),
		mapping.NewColumn("city", "varchar(60)", true), mapping.NewColumn("uuid", "char(36)", false)}
	columns[0].KeyPart = 1
	for i := 1; i < len(columns); i++ {
		columns[i].Collation = "utf8mb4_bin"
	}

	text := `{"source":"s","target":"c","table":"users","primary_key":["id"],"mode":"invalidate","key":"@"` + settings + "}"
	spec := mapping.SpecOf([]byte(strings.ReplaceAll(text, "@", template)))
	spec.KeyColumns = mapping.TemplateColumns(template, []string{"id", "name", "uuid"})
	stored, _ := json.Marshal(spec)

	m, err := mapping.Compile(mapping.SpecOf(stored), 1, columns)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestClassify_FirstMatchingLineApplies(t *testing.T) {
	t.Parallel()
	const (
		readable   = `,"encoding":"json","compare":["@"],"columns":[{"name":"id"},{"name":"name"},{"name":"city"}]`
		onlyID     = `,"encoding":"json","compare":["@"],"columns":[{"name":"id"}]`
		oneColumn  = `,"encoding":"string","compare":["@"],"columns":[{"name":"id"}]`
		asValue    = `,"encoding":"json","compare":["@"],"columns":[{"name":"city","as":"value"}]`
		onlyString = `,"encoding":"json","on_wrong_type":"dead"`
		owns       = `,"owns_prefix":true`
		shares     = `,"owns_prefix":false`
		keeps      = `,"keep":["u:next_id","u:*:views"]`

		row    = `{"id":7,"name":"ann","city":"Oslo"}`
		pickle = "\x80\x05\x95ann"
		uuid   = "0b9f6c1e-52a7-4c0e-9d3b-6f1f0a8c2e44"
	)
	expiring := func(value string) mapping.Actual {
		return mapping.Actual{Type: mapping.TypeString, Value: []byte(value), TTLMillis: 5000}
	}
	permanent := func(value string) mapping.Actual {
		return mapping.Actual{Type: mapping.TypeString, Value: []byte(value), TTLMillis: mapping.NoExpiry}
	}
	typed := permanent(typedMarker + strings.Repeat("x", 16))
	queue := mapping.Actual{Type: "list", TTLMillis: 5000}

	for name, c := range map[string]struct {
		template, settings, key string
		value                   mapping.Actual
		want                    Class
	}{
		"a typed value":                    {"u:{name}", shares + keeps, "u:a:views", typed, Owned},
		"a declared owner":                 {"u:{name}", readable + owns, "u:lock", permanent("1"), Owned},
		"an owner's key with two columns":  {"u:{name}:{id}", owns, "u:ann:7", permanent("1"), Owned},
		"a further part under an owner":    {"u:{name}:{id}", owns, "u:ann:cart:7", permanent("1"), Unknown},
		"a tab under an owner":             {"u:{name}", owns, "u:ann\tcart", permanent("1"), Unknown},
		"a kept key of an owner":           {"u:{name}", owns + keeps, "u:next_id", permanent("1"), Unrelated},
		"a kept pattern":                   {"u:{name}", keeps, "u:a:b:views", permanent("1"), Unrelated},
		"a key that only begins as it":     {"u:{name}", keeps, "u:next_id2", permanent("1"), Unknown},
		"another type":                     {"u:{id}", onlyString, "u:7", queue, Unrelated},
		"a queue among keys of any type":   {"u:{id}", "", "u:7", queue, Unknown},
		"a counter among rows":             {"u:{id}", readable, "u:7", expiring("12"), Unknown},
		"a cart with an id":                {"u:{id}", readable, "u:7", expiring(`{"id":7,"items":[1]}`), Unknown},
		"a session with its user":          {"u:{name}", readable, "u:session1", expiring(row), Unknown},
		"the row of another id":            {"u:{id}", readable, "u:8", expiring(row), Unknown},
		"a row behind a new header":        {"u:{id}", readable, "u:7", expiring("v2|" + row), Unknown},
		"a cached miss among rows":         {"u:{id}", readable, "u:7", expiring("null"), Unrelated},
		"a cached miss":                    {"u:{name}", "", "u:ann", expiring("*"), Unrelated},
		"a cached empty text":              {"u:{name}", "", "u:ann", expiring(""), Unrelated},
		"a text that was not read":         {"u:{name}", "", "u:ann", mapping.Actual{Type: mapping.TypeString}, Unknown},
		"an empty text of a single column": {"u:{name}", oneColumn, "u:ann", expiring(""), Unknown},
		"an empty field named value":       {"u:{id}", asValue, "u:7", expiring(`{"value":""}`), Unknown},
		"a cached miss of Keyv":            {"u:{id}", readable, "u:7", expiring(`{"value":null}`), Unrelated},
		"a zero":                           {"u:{id}", "", "u:7", expiring("0"), Unknown},
		"a row":                            {"u:{name}", readable, "u:ann", expiring(row), Unknown},
		"a row with a computed member":     {"u:{name}", readable, "u:ann", expiring(`{"id":7,"name":"ann","url":"/7"}`), Unknown},
		"a row whose columns were dropped": {"u:{id}", onlyID, "u:7", expiring(row), Unknown},
		"a cart among such rows":           {"u:{name}", onlyID, "u:cart", expiring(`{"id":7,"items":[1]}`), Unknown},
		"a row that is not compared":       {"u:{name}", "", "u:ann", expiring(row), Unknown},
		"a session among such rows":        {"u:{name}", "", "u:session1", expiring(row), Unknown},
		"a row without an expiry":          {"u:{id}", readable, "u:7", permanent(row), Unknown},
		"a row under a shared prefix":      {"u:{id}", readable + shares, "u:7", expiring(row), Unknown},
		"one member of a row":              {"u:{name}", readable, "u:draft", expiring(`{"city":"Oslo"}`), Unknown},
		"a counter among single columns":   {"u:{name}", oneColumn, "u:next_id", expiring("12"), Unknown},
		"an unreadable value by number":    {"u:{id}", "", "u:7", expiring(pickle), Unknown},
		"an unreadable value by UUID":      {"u:{uuid}", "", "u:" + uuid, expiring(pickle), Unknown},
		"a word in a column of UUIDs":      {"u:{uuid}", "", "u:lock", expiring(pickle), Unknown},
		"a UUID in a column of names":      {"u:{name}", "", "u:" + uuid, expiring(pickle), Unknown},
		"a number in a column of names":    {"u:{name}", "", "u:7", expiring(pickle), Unknown},
		"a number and a name":              {"u:{id}:{name}", "", "u:7:cart", expiring(pickle), Unknown},
		"a template without a word":        {":1:{id}", "", ":1:7", expiring(pickle), Unknown},
	} {
		if got := Classify(adopted(t, c.template, c.settings), c.key, c.value); got != c.want {
			t.Errorf("%s has the class %s, want %s", name, got, c.want)
		}
	}
}

func TestCountsNoRows_OnlyUnderATemplateThatSeveralRowsShare(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		template, key, value string
		uniqueKeys           [][]string
		want                 bool
	}{
		"no rows":                      {"n:{name}", "n:ann", "0", [][]string{{"id"}}, true},
		"a part of a unique key":       {"n:{name}", "n:ann", "0", [][]string{{"id"}, {"name", "city"}}, false},
		"the count of deleted rows":    {"n:{name}", "n:ann", "3", [][]string{{"id"}}, false},
		"a column by the primary key":  {"n:{id}", "n:7", "0", [][]string{{"id"}}, false},
		"a column by another one":      {"n:{name}", "n:ann", "0", [][]string{{"id"}, {"Name"}}, false},
		"a table with unknown indexes": {"n:{name}", "n:ann", "0", nil, false},
	} {
		value := mapping.Actual{Type: mapping.TypeString, Value: []byte(c.value)}
		if got := CountsNoRows(adopted(t, c.template, ""), c.key, value, c.uniqueKeys); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestDeletedParents_ProveOnlyTheRowsThatReferToThem(t *testing.T) {
	t.Parallel()
	const readable = `,"encoding":"json","compare":["@"],"columns":[{"name":"id"},{"name":"name"},{"name":"city","as":"City"}]`
	lines := ParentLine([]string{"city"}, []string{"Oslo"}) + ParentLine([]string{"name", "city"}, []string{"bob", "Rome"})
	isOfRows := func(member string) bool { return member == "url" || member == "*" }
	parents := NewDeletedParents(adopted(t, "u:{id}", readable), lines, isOfRows)

	for value, want := range map[string]bool{
		`{"id":7,"name":"ann","City":"Oslo"}`:                              true,
		`{"id":7,"name":"ann","City":{"String":"Oslo","Valid":true}}`:      true,
		`{"value":{"id":7,"name":"ann","City":"Oslo"},"expires":1}`:        true,
		`a:3:{s:2:"id";i:7;s:4:"name";s:1:"a";s:4:"City";s:4:"Oslo";}`:     true,
		`{"id":7,"name":"bob","City":"Rome"}`:                              true,
		`{"id":7,"name":"ann","City":"Oslo","url":"/7","deleted_at":null}`: true,
		`{"id":7,"name":"ann","City":"Rome"}`:                              false,
		`{"id":7,"name":"bob"}`:                                            false,
		`{"id":7,"name":"Oslo","City":null}`:                               false,
		`{"id":7,"name":"ann","City":"Oslo","unsaved":"text"}`:             false,
		`{"id":7,"name":"ann","City":"Oslo","page 2":"text"}`:              false,
		`{"id":8,"name":"ann","City":"Oslo"}`:                              false,
		`{"id":7,"name":null,"City":"Oslo"}`:                               false,
		`{"id":7,"City":"Oslo"}`:                                           false,
		`{"name":"ann","City":"Oslo"}`:                                     false,
		"\x80\x05\x95" + `{"id":7,"name":"ann","City":"Oslo"}`:             false,
	} {
		if got := parents.Prove("u:7", mapping.Actual{Type: mapping.TypeString, Value: []byte(value)}); got != want {
			t.Errorf("%q: got %t, want %t", value, got, want)
		}
	}

	row := mapping.Actual{Type: mapping.TypeString, Value: []byte(`{"id":7,"name":"ann","city":"Oslo"}`)}
	permanent := mapping.Actual{Type: mapping.TypeString, Value: []byte(`{"id":7,"name":"bob","City":"Rome"}`), TTLMillis: mapping.NoExpiry}
	if parents.Prove("u:7", permanent) {
		t.Error("a value without an expiry has proved a deletion")
	}
	if NewDeletedParents(adopted(t, "u:{id}", ""), lines, isOfRows).Prove("u:7", row) {
		t.Error("a value that is not compared has proved a deletion")
	}
}

func TestClassify_CacheThatQuiesceWritesOwnsOnlyItsOwnValues(t *testing.T) {
	t.Parallel()
	const (
		objects = `,"mode":"write_through","encoding":"json","columns":[{"name":"id"},{"name":"name"},{"name":"city"}]`
		hashes  = `,"mode":"write_through","encoding":"hash","columns":[{"name":"id"},{"name":"name"},{"name":"city"}]`
		texts   = `,"mode":"write_through","encoding":"string","columns":[{"name":"city"}]`
		owns    = `,"owns_prefix":true`
		keeps   = `,"keep":["u:*"]`
		expires = `,"ttl_ms":60000`
		row     = `{"id":7,"name":"ann","city":null}`
	)
	text := func(value string, ttlMillis int64) mapping.Actual {
		return mapping.Actual{Type: mapping.TypeString, Value: []byte(value), TTLMillis: ttlMillis}
	}
	hash := func(names ...string) mapping.Actual {
		value := mapping.Actual{Type: mapping.TypeHash, TTLMillis: mapping.NoExpiry}
		for _, name := range names {
			value.Fields = append(value.Fields, mapping.Field{Name: name, Value: []byte("7")})
		}
		return value
	}

	for name, c := range map[string]struct {
		settings string
		value    mapping.Actual
		want     Class
	}{
		"its own value":                            {objects + owns, text(row, mapping.NoExpiry), Owned},
		"its own value with its expiry":            {objects + owns + expires, text(row, 5000), Owned},
		"its own value under keep":                 {objects + owns + keeps, text(row, mapping.NoExpiry), Owned},
		"its mark for a missing row":               {objects + owns + `,"negative_ttl_ms":9000`, text("null", 5000), Owned},
		"such a value under a shared prefix":       {objects, text(row, mapping.NoExpiry), Unknown},
		"a counter":                                {objects + owns, text("17", mapping.NoExpiry), Unknown},
		"a counter under keep":                     {objects + owns + keeps, text("17", mapping.NoExpiry), Unrelated},
		"a cart":                                   {objects + owns, text(`{"id":7,"items":[1]}`, mapping.NoExpiry), Unknown},
		"a draft with some columns":                {objects + owns, text(`{"id":7,"name":"ann"}`, mapping.NoExpiry), Unknown},
		"a draft with an expiry":                   {objects + owns, text(row, 5000), Unknown},
		"a draft without the cache's expiry":       {objects + owns + expires, text(row, mapping.NoExpiry), Unknown},
		"its own hash with a NULL":                 {hashes + owns, hash("id", "name"), Owned},
		"its own hash with a further field":        {hashes + owns, hash("id", "name", "views"), Owned},
		"its own hash without the id":              {`,"mode":"write_through","encoding":"hash","columns":[{"name":"city"}]` + owns, hash("city", "views"), Owned},
		"a cart in a hash":                         {hashes + owns, hash("id", "items"), Unknown},
		"a text of a declared owner in PHP's form": {texts + owns, text(`a:1:{s:1:"a";i:1;}`, mapping.NoExpiry), Owned},
		"a cart beside nullable columns":           {`,"mode":"write_through","encoding":"hash","columns":[{"name":"id"},{"name":"city"}]` + owns, hash("id", "items"), Unknown},
		"a text of a declared owner":               {texts + owns, text("17", mapping.NoExpiry), Owned},
		"a text under keep":                        {texts + owns + keeps, text("17", mapping.NoExpiry), Unrelated},
		"a text without an owner":                  {texts, text("17", mapping.NoExpiry), Unknown},
	} {
		if got := Classify(adopted(t, "u:{id}", c.settings), "u:7", c.value); got != c.want {
			t.Errorf("%s has the class %s, want %s", name, got, c.want)
		}
	}
}

func TestFate_OnlyOwnershipDeletesAKey(t *testing.T) {
	t.Parallel()
	for class, want := range map[Class][2]Fate{
		Owned:     {Delete, Delete},
		Unrelated: {Ignore, Ignore},
		Unknown:   {Report, Ask},
	} {
		if got := [2]Fate{class.Fate(Routine), class.Fate(MissedChanges)}; got != want {
			t.Errorf("the class %s has the fates %v, want %v", class, got, want)
		}
	}
}

func TestExample_HidesSecretsAndAddresses(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]string{
		"user:next_id":                 "user:next_id",
		"cart:900":                     "cart:900",
		"user_session_a-B_c":           "user_session_*",
		"user:ann@example.test:page":   "user:*:page",
		"user:13800000001":             "user:*",
		"user:9f86d081884c7d659a2feaa": "user:*",
	} {
		if got := Example(key); got != want {
			t.Errorf("%s is shown as %s, want %s", key, got, want)
		}
	}
}

func TestWithoutExamples_LeavesNoKeyInAnySentenceOfAGroup(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{1, examplesMax, examplesMax + 1} {
		var group Group
		for i := range keys {
			group.Add("plum (" + strings.Repeat("a", i) + ") plum")
		}

		counted := Group{Keys: group.Keys}
		for with, without := range map[string]string{group.String(): counted.String(), group.Outlook(): counted.Outlook()} {
			if got := WithoutExamples(with); got != without || !strings.Contains(with, "plum") {
				t.Errorf("%q: got %q, want %q", with, got, without)
			}
		}
	}
}

func TestFateOfSpelling_DeletesOnlyWhatIsACachedRow(t *testing.T) {
	t.Parallel()
	const row, typed = "\x80\x05\x95ann", "\xc1Q0123456789abcdef"
	for name, c := range map[string]struct {
		settings, value string
		ttlMillis       int64
		want            Fate
	}{
		"it expires":                    {"", row, 5000, Delete},
		"it has no expiry":              {"", row, mapping.NoExpiry, Ask},
		"all keys are declared as rows": {`,"owns_prefix":true`, row, mapping.NoExpiry, Delete},
		"it is kept":                    {`,"keep":["u:ANN"]`, row, 5000, Ignore},
		"it is typed":                   {"", typed, 5000, Ignore},
		"it caches an absence":          {`,"owns_prefix":true`, "null", 5000, Ignore},
	} {
		value := mapping.Actual{Type: mapping.TypeString, Value: []byte(c.value), TTLMillis: c.ttlMillis}
		if got := FateOfSpelling(adopted(t, "u:{name}", c.settings), "u:ANN", value); got != c.want {
			t.Errorf("%s: got the fate %d, want %d", name, got, c.want)
		}
	}
}
