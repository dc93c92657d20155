package adopt

import (
	"io"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestSighting_DoesNotDoubtAConfirmedTemplateAfterATruncate(t *testing.T) {
	t.Parallel()
	spec := mapping.Spec{Key: "user:{id}"}
	for _, c := range []struct {
		name      string
		counted   Tally
		missing   []string
		isDoubted bool
	}{
		{"all rows are gone", Tally{rowless: 20}, nil, false},
		{"a few keys fit by chance", Tally{withRow: 2, rowless: 20}, nil, true},
		{"no key has ever had a row", Tally{rowless: 20}, spec.Templates(), true},
	} {
		x := sighting{counts: []Tally{c.counted}}
		if x.conclude(spec, c.missing); (x.note+x.against != "") != c.isDoubted {
			t.Errorf("%s: got the doubt %q, want one: %t", c.name, x.note+x.against, c.isDoubted)
		}
	}
}

func TestSearch_ThatAnOutageCutsShortIsRepeatedSoon(t *testing.T) {
	t.Parallel()
	w := &watch{Scout: &Scout{}}
	x := &w.sighting
	x.beginIfDue()
	x.counter, x.cost = &tallier{}, costOf(keyscan.Pass{Size: 5_000_000})

	w.countKeys(t.Context(), keyscan.Batch{Err: io.EOF}, false)
	if rest := time.Until(x.due); x.isOn() || rest > searchEvery {
		t.Errorf("the next search begins in %v, want at most %v", rest, searchEvery)
	}
}
