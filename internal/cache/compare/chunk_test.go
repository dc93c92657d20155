package compare

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var kindsOfCaches = map[string]func(*mapping.Spec){
	"JSON":         nil,
	"hash":         func(s *mapping.Spec) { s.Encoding = mapping.Hash },
	"string":       func(s *mapping.Spec) { s.Encoding = mapping.String },
	"expiring":     func(s *mapping.Spec) { s.TTLMillis = 60_000 },
	"with markers": func(s *mapping.Spec) { s.TTLMillis, s.NegativeTTLMillis = 60_000, 1_000 },
	"if present":   func(s *mapping.Spec) { s.Mode, s.TTLMillis = mapping.WriteIfPresent, 60_000 },
}

var damages = []func(c, other cachedRow){
	func(c, _ cachedRow) {
		c.values[0] = mapping.Actual{Type: mapping.TypeNone, TTLMillis: mapping.NoExpiry}
	},
	func(c, _ cachedRow) {
		c.values[0] = mapping.Actual{Type: mapping.TypeOther, TTLMillis: c.values[0].TTLMillis}
	},
	func(c, _ cachedRow) { c.values[0].Value = append([]byte(" "), c.values[0].Value...) },
	func(c, _ cachedRow) { c.values[0].Value = []byte("null") },
	func(c, _ cachedRow) { c.values[0].Fields = append(c.values[0].Fields, mapping.Field{Name: "likes"}) },
	func(c, _ cachedRow) { c.values[0].TTLMillis = mapping.NoExpiry },
	func(c, _ cachedRow) { c.values[0].TTLMillis = 60_001 },
	func(c, other cachedRow) { c.values[0], other.values[0] = other.values[0], c.values[0] },
	func(c, _ cachedRow) { c.row.Values[0] = mapping.Cell{Bytes: []byte("changed")} },
	func(c, _ cachedRow) { c.row.Values[0] = mapping.Cell{Bytes: []byte{0xff}} },
	func(c, _ cachedRow) { c.row.Values[0] = mapping.Cell{Null: true} },
	func(c, _ cachedRow) { c.row.Excluded = true },
}

func deliveredChunk(t *testing.T, m *mapping.Mapping, rows int) (chunk []cachedRow) {
	for id := range rows {
		row := &mapping.Row{Key: []string{fmt.Sprint(id)}, Values: []mapping.Cell{{Bytes: fmt.Append(nil, "né ", id)}}}
		w, err := m.Render(row.Key, row, 1)
		if err != nil {
			t.Fatal(err)
		}

		value := mapping.Actual{Type: m.Spec().Encoding.Type(), Value: w.Value, Fields: w.Fields, TTLMillis: mapping.NoExpiry}
		if w.TTLMillis > 0 {
			value.TTLMillis = w.TTLMillis
		}
		chunk = append(chunk, cachedRow{row: row, keys: []string{w.Key}, values: []mapping.Actual{value}, result: &Result{}})
	}
	return chunk
}

func TestDigests_SettleRowsAsExaminingThemWould(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	t.Logf("seed %d", seed)

	for name, change := range kindsOfCaches {
		random, m := rand.New(rand.NewPCG(seed, 0)), compiled(t, change)
		for round := range 600 {
			comparer, chunk := New(Parts{Mapping: m, Fill: random.IntN(4) == 0}), deliveredChunk(t, m, 5)
			for range round % 3 {
				damages[random.IntN(len(damages))](chunk[random.IntN(5)], chunk[random.IntN(5)])
			}

			unmatched := comparer.matchByDigests(chunk)
			if round%3 == 0 && len(unmatched) > 0 {
				t.Fatalf("%s: %d rows of a correct chunk are examined, want none", name, len(unmatched))
			}

			for _, c := range chunk {
				want, err := comparer.compareRow(c.row, c.keys, c.values)
				sameValue := !want.Differs() || want.Verdict.OnlyExpiry()
				isMarker := string(c.values[0].Value) == "null" // it has no digest
				if err != nil || (want.Expected == want.Actual) != sameValue && !isMarker {
					t.Fatalf("%s: the verdict and the digests disagree: %+v, %v", name, want, err)
				}

				isSettled := !slices.ContainsFunc(unmatched, func(u cachedRow) bool { return u.row == c.row })
				if isSettled && !reflect.DeepEqual(*c.result, want) {
					t.Fatalf("%s: the digests give %+v, want %+v", name, *c.result, want)
				}
			}
		}
	}
}
