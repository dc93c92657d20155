package catalog

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRequestKeys_ATextThatIsTooLongSparesTheOtherKeys(t *testing.T) {
	t.Parallel()
	id, url := mapping.NewColumn("id", "bigint", false), mapping.NewColumn("url", "varchar(2048)", false)
	id.KeyPart, url.Collation = 1, "utf8mb4_bin"
	spec := mapping.Spec{Source: "s", Table: "t", PrimaryKey: []string{"id"}, KeyColumns: []string{"id", "url"}, Target: "c",
		Keys: []string{"page:{id}", "url:{url}"}, Mode: mapping.Invalidate}
	record := fsm.Mapping{Name: "pages", Revision: 1}
	record.Spec, _ = json.Marshal(spec)
	record.Columns, _ = json.Marshal([]mapping.Column{id, url})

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
