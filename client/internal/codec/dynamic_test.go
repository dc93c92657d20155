package codec

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

// column has the form of the JSON columns of GORM's package datatypes.
type column[T any] struct{ data T }

func (c *column[T]) Scan(value any) error { return json.Unmarshal(value.([]byte), &c.data) }

type document struct {
	Parsed   any
	Scanned  map[string]any
	Settings map[string]column[struct{ Tags []string }]
	Keyed    map[any]bool
}

func FuzzDynamic_ComesBackAndSurvivesDamage(f *testing.F) {
	c := must(New[document](""))
	f.Add([]byte(`{"a":[1.5,null,"ä",true,{},[]],"b":null,"Tags":["x"]}`))
	f.Add([]byte{0, 0, 0, 2, 5, 1, 1}) // a slice as the key of a map
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = c.Decode(text)
		var tags column[struct{ Tags []string }]
		_ = tags.Scan(text)
		want := document{Settings: map[string]column[struct{ Tags []string }]{"": tags},
			Scanned: map[string]any{"id": int64(-1), "n": json.Number("1e400"), "raw": text, "at": time.Unix(1, 2).UTC(), "none": []any(nil)}}
		if json.Unmarshal(text, &want.Parsed) != nil || len(text) > depthMax/2 {
			return
		}
		if got, err := c.Decode(must(c.Append(nil, &want))); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v: %v", got, want, err)
		}
	})
}

func TestAppend_RefusesAnUnknownTypeInAnInterface(t *testing.T) {
	_, err := must(New[document]("")).Append(nil, &document{Parsed: []any{time.Second}})
	if err == nil || !strings.Contains(err.Error(), "time.Duration") {
		t.Errorf("got %v, want an error that names time.Duration", err)
	}
}

func TestAppend_RefusesACycleAtOnceAndTakesASharedValue(t *testing.T) {
	type node struct {
		Text string
		Next []*node
	}
	c, n := must(New[*node]("")), &node{Text: strings.Repeat("x", 100<<10)}
	shared := &node{Next: []*node{n, n}}
	must(c.Append(nil, &shared))
	n.Next = []*node{n}
	if written, err := c.Append(nil, &n); err == nil || len(written) > 2*len(n.Text) {
		t.Errorf("%d bytes were written: %v", len(written), err)
	}
}
