package catalog

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// pagesRecord returns an adopted cache with one key for the id of a page, and one for its URL.
func pagesRecord() fsm.Mapping {
	id, url := mapping.NewColumn("id", "bigint", false), mapping.NewColumn("url", "varchar(2048)", false)
	id.KeyPart, url.Collation = 1, "utf8mb4_bin"
	spec := mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, KeyColumns: []string{"id", "url"}, Target: "c",
		Keys: []string{"page:{id}", "url:{url}"}, Mode: mapping.Invalidate}
	record := fsm.Mapping{Name: "pages", Revision: 1}
	record.Spec, _ = json.Marshal(spec)
	record.Columns, _ = json.Marshal([]mapping.Column{id, url})
	return record
}

func TestRequestKeys_ATextThatIsTooLongSparesTheOtherKeys(t *testing.T) {
	t.Parallel()
	record := pagesRecord()
	mappings := Mappings{compiled: &mapping.Cache{}}
	for length, fits := range map[int]bool{255: true, 300: true, 900: false, 2000: false} {
		text := strings.Repeat("a", length)
		event := RowKeys{New: raw("7", strconv.Quote(text))}
		whole := []string{mapping.EncodeKey([]string{"7", text})}
		if got, err := mappings.Keys(t.Context(), record, event); err != nil || !slices.Equal(got, whole) {
			t.Errorf("%d characters in the outbox table: got %.40q and %v, want the whole key", length, got, err)
		}

		want := whole
		if !fits {
			want = []string{mapping.EncodeKey([]string{"7", mapping.NoValue})}
		}
		got, err := mappings.RequestKeys(t.Context(), record, event)
		if _, isUnkeyed := errors.AsType[*mapping.UnkeyedError](err); isUnkeyed == fits || !slices.Equal(got, want) {
			t.Errorf("%d characters in a request: got %.40q and %v, want %.40q", length, got, err, want)
		}
	}
}

// A wait for a row would end too early if it named the row differently from the row's event.
func TestKey_OfAPrimaryKeyIsThatOfTheRowsEvent(t *testing.T) {
	t.Parallel()
	dsn := services.Require(t).MySQLDSN
	db := services.Open(t, dsn)
	services.Exec(t, db, "CREATE TABLE t (id BIGINT PRIMARY KEY, url VARCHAR(2048) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL)")
	source, err := mysql.Open(mysql.Config{Name: "s", DSN: dsn, QueryTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { source.Close() })

	record := pagesRecord()
	record.Source = "s"
	columns, err := source.ColumnsOf(t.Context(), mapping.SpecOf(record.Spec))
	if err != nil {
		t.Fatal(err)
	}
	record.Columns, _ = json.Marshal(columns)

	for _, length := range []int{255, 300, 900, 2000} {
		id, url := strconv.Itoa(length), strings.Repeat("a", length)
		services.Exec(t, db, "INSERT INTO t VALUES (?, ?)", id, url)

		mappings := NewMappings(Servers{Sources: map[string]*mysql.Source{"s": source}}, solo.New("n1"), &mapping.Cache{}, nil)
		want, _ := mappings.RequestKeys(t.Context(), record, RowKeys{New: raw(id, strconv.Quote(url))}) // the error says that the text is left out
		if got, err := mappings.Key(t.Context(), record, raw(id), fsm.PKBytesMax); err != nil || !slices.Equal([]string{got}, want) {
			t.Errorf("%d characters: got %.40q and %v, want %.40q", length, got, err, want)
		}

		whole := mapping.EncodeKey([]string{id, url})
		if got, err := mappings.Key(t.Context(), record, raw(id), fsm.VeryLongPKBytesMax); err != nil || got != whole {
			t.Errorf("%d characters: got the whole key %.40q and %v, want %.40q", length, got, err, whole)
		}
	}
}

func TestKeys_FromTriggersNameAZeroTimestampAndNoOtherTime(t *testing.T) {
	t.Parallel()
	for columnType, fraction := range map[string]string{"timestamp": "", "timestamp(3)": ".000"} {
		f := newTriggered(t, services.Require(t).MySQLDSN, "id BIGINT PRIMARY KEY, at "+columnType+" NULL")
		id, at := mapping.NewColumn("id", "bigint", false), mapping.NewColumn("at", columnType, true)
		id.KeyPart = 1
		spec := mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, KeyColumns: []string{"id", "at"}, Target: "c",
			Keys: []string{"row:{id}", "at:{at}"}, Mode: mapping.Invalidate, Way: mapping.WayTrigger}
		record := fsm.Mapping{Name: "m", Revision: 1}
		record.Spec, _ = json.Marshal(spec)
		record.Columns, _ = json.Marshal([]mapping.Column{id, at})
		f.applyTriggers(spec)

		times := []string{"0000-00-00 00:00:00", "1970-01-01 00:00:01"}
		f.exec("SET sql_mode = '', time_zone = '+00:00'", "INSERT INTO t VALUES (0, '"+times[0]+"'), (1, '"+times[1]+"')")
		batch, err := f.outbox.Read(t.Context(), 10)
		if err != nil || len(batch.Rows) != len(times) {
			t.Fatalf("the outbox has %+v, %v; want a row for each time", batch.Rows, err)
		}

		for i, row := range batch.Rows {
			var event RowKeys
			if err := json.Unmarshal(row.NewKey, &event.New); err != nil {
				t.Fatal(err)
			}
			want := []string{mapping.EncodeKey([]string{strconv.Itoa(i), times[i] + fraction})}
			if got, err := (Mappings{compiled: &mapping.Cache{}}).Keys(t.Context(), record, event); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: the trigger's %s names %q, %v; want %q", columnType, row.NewKey, got, err, want)
			}
		}
	}
}

func TestKeys_OfAUUIDNameBothOrdersOfItsBytesUnlessATemplateNamesOne(t *testing.T) {
	t.Parallel()
	const dashed, other = `"6ccd780c-baba-1026-9564-5b8c656024db"`, `"0199c82c-c000-7abc-8def-0123456789ab"`
	const plain, swapped = "6ccd780cbaba102695645b8c656024db", "1026baba6ccd780c95645b8c656024db"
	for _, c := range []struct {
		template string
		event    RowKeys
		want     []string
	}{
		{"u:{id}", RowKeys{PK: raw(dashed)}, []string{plain, swapped}},
		{"u:{id}", RowKeys{Old: raw(dashed), New: raw(dashed)}, []string{plain, swapped}},
		{"u:{id}", RowKeys{PK: raw(`"` + plain + `"`)}, []string{plain}},
		{"u:{id:uuid}", RowKeys{PK: raw(dashed)}, []string{plain}},
		{"u:{id:uuid_swapped}", RowKeys{PK: raw(dashed)}, []string{swapped}},
		{"u:{id}", RowKeys{Old: raw(dashed), New: raw(other)}, []string{plain, "0199c82cc0007abc8def0123456789ab", swapped, "7abcc0000199c82c8def0123456789ab"}},
	} {
		id := mapping.NewColumn("id", "binary(16)", false)
		id.KeyPart = 1
		record := fsm.Mapping{Name: "users", Revision: 1}
		record.Spec, _ = json.Marshal(mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, Target: "c", Keys: []string{c.template}, Mode: mapping.Invalidate})
		record.Columns, _ = json.Marshal([]mapping.Column{id})

		var want []string
		for _, digits := range c.want {
			want = append(want, mapping.EncodeKey([]string{digits}))
		}
		if got, err := (Mappings{compiled: &mapping.Cache{}}).keys(record, c.event); !slices.Equal(got, want) || err != nil {
			t.Errorf("%s with %s: got %q and %v, want %q", c.template, c.event, got, err, want)
		}
	}
}
