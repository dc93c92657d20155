package forms

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func adopted(t testing.TB, columnType, zone string) *mapping.Mapping {
	t.Helper()
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	m, err := mapping.Compile(mapping.Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}", Mode: mapping.Invalidate,
		Compare: []string{"k:{id}"}, Encoding: mapping.JSON, Zone: zone, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "v"}}},
		1, []mapping.Column{id, mapping.NewColumn("v", columnType, true)})
	if err != nil {
		t.Fatal(err)
	}
	return m.Compared()
}

func rowWith(cell string) *mapping.Row {
	row := &mapping.Row{Key: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte("1")}, {Bytes: []byte(cell)}}}
	if cell == "NULL" {
		row.Values[1] = mapping.Cell{Null: true}
	}
	return row
}

func stringOf(value string) mapping.Actual {
	return mapping.Actual{Type: mapping.TypeString, Value: []byte(value), TTLMillis: mapping.NoExpiry}
}

func withMember(v string) string { return `{"id":1,"v":` + v + "}" }

func phpWith(v string) string { return `a:2:{s:2:"id";i:1;s:1:"v";` + v + "}" }

func gzipped(value []byte) string {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(value)
	_ = w.Close()
	return packed.String()
}

const (
	ten        = "2026-01-02 10:00:00"
	packedLamp = "\x82\xa2id\x01\xa1v\xa4lamp"
)

func TestInspect_TellsDifferentFromNotUnderstood(t *testing.T) {
	t.Parallel()
	const right, equal, stale, unread = "right", "equal", "stale", "not_comparable"
	for _, c := range []struct{ columnType, zone, cell, held, want string }{
		{"int", "", "5", withMember("5"), right},
		{"int", "", "5", withMember("6"), stale},
		{"int", "", "5", withMember("null"), stale},
		{"int", "", "5", withMember(`"five"`), unread},
		{"int", "", "5", withMember(`{"id":5}`), unread},
		{"int", "", "5", withMember("true"), equal},
		{"int", "", "0", withMember("true"), stale},
		{"int", "", "NULL", withMember("0"), equal},
		{"int", "", "NULL", withMember("5"), stale},
		{"int", "", "0", withMember("null"), stale},
		{"int", "", "0", withMember(`{"Int64":0,"Valid":false}`), stale},
		{"int", "", "0", phpWith("N;"), stale},
		{"decimal(9,2)", "", "0.00", withMember("null"), stale},
		{"tinyint(1)", "", "0", withMember("null"), stale},
		{"tinyint(1)", "", "NULL", withMember("false"), equal},
		{"text", "", "", withMember("null"), stale},
		{"text", "", "NULL", withMember(`""`), equal},
		{"text", "", "[]", withMember("null"), equal},
		{"json", "", "false", withMember("null"), stale},
		{"json", "", "{}", withMember("null"), equal},
		{"datetime", "", "0000-00-00 00:00:00", withMember("null"), equal}, // as the drivers of Java and Python read it
		{"datetime", "", "NULL", withMember(`"0001-01-01T00:00:00Z"`), equal},
		{"int", "", "0", `{"id":1}`, equal},
		{"int", "", "5", `{"id":1}`, stale},
		{"int", "", "5", `{"id":1,"v":5,"link":"x"}`, equal},
		{"int", "", "5", "*", unread},
		{"int", "", "5", `{"id":0,"v":0}`, unread},
		{"int", "", "5", `{"id":1,"missing":true}`, unread},
		{"int", "", "5", "null", unread},
		{"int", "", "5", `{"error":"not found"}`, unread},
		{"int", "", "16777217", withMember("16777216"), stale},
		{"bigint", "", "1234567890123456789", withMember("1234567890123456800"), equal},
		{"bigint", "", "1234567890123456789", withMember("1234567890123456788"), stale},
		{"decimal(9,2)", "", "19.99", withMember("19.989999771118164"), equal},
		{"enum('new','paid')", "", "paid", withMember("2"), unread},
		{"text", "", "", withMember(`"0"`), stale},
		{"text", "", "lamp", withMember(`{"String":"lamp","Valid":true}`), right},
		{"text", "", "lamp", withMember(`{"String":"","Valid":false}`), stale},
		{"text", "", "NULL", withMember(`{"String":"","Valid":false}`), right},
		{"datetime", "", ten, withMember(`"2026-01-02T10:00:00+08:00"`), equal},
		{"datetime", "", ten, withMember(`"2026-01-02T18:00:00+08:00"`), equal},
		{"datetime", "", ten, withMember(`"2026-01-02T11:00:00+08:00"`), stale},
		{"datetime", "", ten, withMember(`"2026-01-02T10:00:01+08:00"`), stale},
		{"datetime", "", ten, withMember(`"2026-01-02T09:59:59.7Z"`), equal},
		{"datetime", "", ten, withMember(`"yesterday"`), unread},
		{"datetime", "", "NULL", withMember(`"2026-01-02T10:00:00+08:00"`), stale},
		{"datetime", "Asia/Shanghai", ten, withMember(`"2026-01-02T10:00:00+08:00"`), right},
		{"datetime", "Asia/Shanghai", ten, withMember(`"2026-01-02T18:00:00+08:00"`), stale},
		{"datetime(3)", "", ten + ".124", withMember(`"2026-01-02T10:00:00.123Z"`), stale},
		{"timestamp", "Asia/Shanghai", ten, withMember(`"2026-01-02T10:00:00+08:00"`), equal},
		{"date", "", "2026-01-02", withMember(`"2026-01-02T00:00:00-05:00"`), equal},
		{"int", "", "5", `["com.example.User",{"id":1,"v":5}]`, right},
		{"int", "", "5", `{"@type":"com.example.User","id":1L,"v":6S}`, stale},
		{"text", "", "3L Set[", `{"@type":"com.example.User","id":1L,"v":"3L Set["}`, right},
		{"json", "", `{"@type":"com.example.Lamp"}`, withMember(`{"@type":"com.example.Lamp"}`), right},
		{"json", "", `{"@type":"Lamp"}`, withMember(`{"@type":"Desk"}`), stale},
		{"text", "", `";}日`, phpWith(`s:6:"";}日";`), right},
		{"int", "", "5", phpWith("i:6;"), stale},
		{"int", "", "5", phpWith("i:6;") + "x", unread},
		{"int", "", "5", `a:1:{s:2:"id";i:1;}`, equal},
		{"json", "", "{}", phpWith("a:0:{}"), equal},
		{"json", "", "[1]", phpWith("R:1;"), unread},
		{"text", "", "paid", phpWith(`E:11:"Status:Paid";`), unread},
		{"datetime", "", ten, phpWith(`O:8:"DateTime":2:{s:4:"date";s:26:"` + ten + `.000000";s:13:"timezone_type";i:3;}`), right},
		{"json", "", "[]", phpWith(strings.Repeat("a:1:{i:0;", 100) + "N;" + strings.Repeat("}", 100)), unread},
		{"json", "", "[]", phpWith("a:9000000000000000000:{}"), unread},
		{"text", "", "lamp", packedLamp, right},
		{"text", "", "desk", packedLamp + "\x00", stale},
		{"text", "", "lamp", compressed(packedLamp), right},
		{"text", "", "desk", gzipped([]byte(withMember(`"lamp"`))), stale},
		{"text", "", "desk", gzipped(append([]byte(withMember(`"lamp"`)), bytes.Repeat([]byte(" "), unpackedBytesMax)...)), unread},
		{"datetime", "", "1970-01-01 00:01:00", "\x82\xa2id\x01\xa1v\xd6\xff\x00\x00\x00\x3c", right},
		{"text", "", "lamp", "\xdd\xff\xff\xff\xff", unread},
	} {
		x := NewExaminer(adopted(t, c.columnType, c.zone), Rules{})
		got := x.Verdict("k:1", rowWith(c.cell), stringOf(c.held)).String()
		if x.Right("k:1", rowWith(c.cell), stringOf(c.held)) {
			got = right
		}
		if got != c.want {
			t.Errorf("%.80q for the %s %q in the zone %q is %s, want %s", c.held, c.columnType, c.cell, c.zone, got, c.want)
		}
	}
}

func TestHoldsRow_IsFalseForTheMarkOfAMissingRow(t *testing.T) {
	t.Parallel()
	x := NewExaminer(adopted(t, "text", ""), Rules{})
	for held, want := range map[string]bool{"*": false, "": false, `{"id":0,"v":""}`: false, `{"id":1,"v":""}`: true, packedLamp: true} {
		if got := x.HoldsRow(stringOf(held)); got != want {
			t.Errorf("%q: got %t", held, got)
		}
	}
}

func TestNewSample_KeepsADifferingColumnAndGuessesNoneByItsValue(t *testing.T) {
	t.Parallel()
	sampleOf := func(columnType, cell, held string) Sample {
		return NewSample(adopted(t, columnType, ""), []*mapping.Row{rowWith(cell)}, []mapping.Actual{stringOf(held)})
	}
	if v := sampleOf("int", "5", withMember("4")).Columns[1]; v.Differing != 1 || !v.Understood() {
		t.Errorf("a stale member: %+v", v)
	}
	if s := sampleOf("int", "5", `{"id":1,"stars":5,"ann@example.test":1}`); len(s.Columns) != 1 || !slices.Equal(s.Others, []string{"*", "stars"}) {
		t.Errorf("a member that is equal by chance: %+v", s)
	}
	if s := sampleOf("int", "5", `{"id":9,"v":4}`); s.Values != 0 {
		t.Errorf("the row of another table: %+v", s)
	}
	if v := sampleOf("datetime", ten, withMember(`"2026-01-02T02:00:00Z"`)).Columns[1]; !v.NeedsZone() || v.Understood() {
		t.Errorf("a time in another zone: %+v", v)
	}
}

func FuzzInspect_NoValueIsRightForTwoRows(f *testing.F) {
	for _, seed := range []string{packedLamp, compressed(packedLamp), gzipped([]byte(packedLamp)), withMember(`{"A":"lamp","Valid":true}`)} {
		f.Add(seed)
	}
	m := adopted(f, "text", "")
	f.Fuzz(func(t *testing.T, held string) {
		x := NewExaminer(m, Rules{})
		if x.Right("k:1", rowWith("lamp"), stringOf(held)) && x.Verdict("k:1", rowWith("desk"), stringOf(held)) != mapping.Stale {
			t.Errorf("%q is not stale for another row", held)
		}
	})
}

func FuzzDocumentOf_ReturnsBoundedJSONOrNothing(f *testing.F) {
	for _, seed := range []string{phpWith(`O:1:"A":1:{s:5:"items";a:1:{i:0;d:0.5;}}`), phpWith(`C:1:"A":1:{x}`), phpWith("r:1;"),
		`{"id":1L,"v":Set[{1:new Date(0),"@type":"a.B"}]}`, `["a.B",{"id":1,"v":["java.util.Date",0]}]`, `[{"pk":1,"fields":{}}]`} {
		f.Add(seed)
	}
	m := adopted(f, "json", "")
	f.Fuzz(func(t *testing.T, held string) {
		document, _ := documentOf([]byte(held))
		if document != nil && !json.Valid(document) || len(document) > 8*len(Unpacked([]byte(held))) {
			t.Errorf("%q has become %q", held, document)
		}
		if rewritten := fromFastjson([]byte(held)); json.Valid([]byte(held)) && string(rewritten) != held {
			t.Errorf("the plain JSON %q has become %q", held, rewritten)
		}
		ObjectsOf(stringOf(held)) // neither of these may panic
		NewExaminer(m, Rules{}).Inspect(rowWith("[1]"), stringOf(held))
	})
}

// compressed returns a value as go-redis/cache stores a long one.
func compressed(value string) string {
	//lint:ignore SA1019 S2 is the format of that library, whatever has superseded it
	return string(s2.Encode(nil, []byte(value))) + "\x01"
}
