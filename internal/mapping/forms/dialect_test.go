package forms

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// cutValues has the beginnings of long values, as a survey reads them: a head, and a part that is repeated.
var cutValues = map[string][2]string{
	"HTML in JSON": {`{"id":1,"v":"`, `<a href=\"3L\">`},
	"JSON in JSON": {`{"id":1,"v":"`, `{\"a\":3L},`},
	"a digest":     {"x", "1f"},
	"dates":        {"", "new Date(1"},
	"lists":        {"", "["},
	"PHP":          {"a:9999999:{", `i:1;s:1:"a";`},
}

func cutValue(parts [2]string, bytes int) string {
	return parts[0] + strings.Repeat(parts[1], bytes/len(parts[1]))
}

func TestFromFastjson_DoesNotSearchAStringThatIsCutOff(t *testing.T) {
	t.Parallel()
	value := cutValue(cutValues["HTML in JSON"], 30)
	if got := string(fromFastjson([]byte(value))); got != value {
		t.Errorf("got %s, want the unchanged value %s", got, value)
	}
}

func TestInspect_AcceptsAllSeventeenDigitsOfAFloat(t *testing.T) {
	t.Parallel()
	examiner := NewExaminer(adopted(t, "decimal(10,2)", ""), Rules{})
	for cached, want := range map[string]mapping.Verdict{"19.899999999999999": mapping.Equal, "19.890000000000001": mapping.Stale} {
		if got := examiner.Verdict("k:1", rowWith("19.90"), stringOf(phpWith("d:"+cached+";"))); got != want {
			t.Errorf("%s for 19.90 is %s, want %s", cached, got, want)
		}
	}
}

// A linear reader has about the same MB/s for both sizes.
func BenchmarkObjectsOf_CutValue(b *testing.B) {
	for name, parts := range cutValues {
		for _, bytes := range []int{16 << 10, 64 << 10} {
			value := stringOf(cutValue(parts, bytes))
			b.Run(fmt.Sprint(name, "/", bytes), func(b *testing.B) {
				b.SetBytes(int64(bytes))
				for b.Loop() {
					ObjectsOf(value)
				}
			})
		}
	}
}
