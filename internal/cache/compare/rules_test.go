package compare

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestBatchSize_BoundsKeysAndBytesOfOneRead(t *testing.T) {
	t.Parallel()
	row := func(size int) mapping.Row { return mapping.Row{Values: []mapping.Cell{{Bytes: make([]byte, size)}}} }
	many := make([]mapping.Row, keysAtOnce+1)
	for name, test := range map[string]struct {
		rows []mapping.Row
		keys int
		want int
	}{
		"as many as may be":   {many[:keysAtOnce], 1, keysAtOnce},
		"one more":            {many, 1, keysAtOnce},
		"three keys each":     {many, 3, keysAtOnce / 3},
		"full to the byte":    {[]mapping.Row{row(bytesAtOnce - 1), row(1), row(1)}, 1, 2},
		"each key has bytes":  {[]mapping.Row{row(bytesAtOnce - 1), row(1), row(1)}, 2, 1},
		"one large row alone": {[]mapping.Row{row(2 * bytesAtOnce), row(1)}, 1, 1},
	} {
		if got := BatchSize(test.rows, test.keys); got != test.want {
			t.Errorf("%s: %d, want %d", name, got, test.want)
		}
	}
}

func compiled(t *testing.T, change func(*mapping.Spec)) *mapping.Mapping {
	t.Helper()
	spec := mapping.Spec{Source: "shop", Table: "t", PrimaryKey: []string{"id"}, Target: "cache", Key: "t:{id}", Mode: mapping.WriteThrough,
		Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "name"}}}
	if change != nil {
		change(&spec)
	}
	key := mapping.NewColumn("id", "int(11)", false)
	key.KeyPart = 1
	m, err := mapping.Compile(spec, 1, []mapping.Column{key, mapping.NewColumn("name", "varchar(9)", true)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestCompare_RowWithoutRenderingMustHaveNoKey(t *testing.T) {
	t.Parallel()
	m := compiled(t, nil)
	row := &mapping.Row{Key: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte{0xff}}}}
	absent, err := New(Parts{Mapping: m}).compareKey("t:1", row, mapping.Actual{Type: mapping.TypeNone, TTLMillis: mapping.NoExpiry})
	if err != nil || absent.Verdict != mapping.NotComparable || absent.HasExpected || !strings.Contains(absent.Why, `"name" is not valid UTF-8`) {
		t.Errorf("absent: %+v, %v", absent, err)
	}
	present, err := New(Parts{Mapping: m}).compareKey("t:1", row, mapping.Actual{Type: mapping.TypeString, Value: []byte("{}"), TTLMillis: mapping.NoExpiry})
	if err != nil || present.Verdict != mapping.Stale || present.HasExpected || !present.HasActual {
		t.Errorf("present: %+v, %v", present, err)
	}
}

func TestCompare_HashOfNullsNeedsNoKey(t *testing.T) {
	t.Parallel()
	m := compiled(t, func(s *mapping.Spec) { s.Encoding = mapping.Hash })
	row := &mapping.Row{Key: []string{"1"}, Values: []mapping.Cell{{Null: true}}}
	got, err := New(Parts{Mapping: m}).compareKey("t:1", row, mapping.Actual{Type: mapping.TypeNone, TTLMillis: mapping.NoExpiry})
	if err != nil || got.Verdict != mapping.NotCached || got.HasExpected || got.HasActual {
		t.Errorf("got %+v, %v; want NotCached, without an expected or an actual value", got, err)
	}
}
