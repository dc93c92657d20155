package compare

import (
	"context"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// script returns row 1 with one name per read. An empty name means that the row was deleted.
type script struct {
	names []string
}

func (s *script) ReadRows(context.Context, *mapping.Mapping, [][]string) (map[string]*mapping.Row, error) {
	name := s.names[0]
	s.names = s.names[1:]
	if name == "" {
		return nil, nil
	}
	return map[string]*mapping.Row{`["1"]`: {Key: []string{"1"}, PK: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte(name)}}}}, nil
}

func (s *script) Received(context.Context) (mysql.Received, error) { return nil, nil }

func (s *script) AwaitApplied(context.Context, mysql.Received) error { return nil }

// scripted returns the same value for every key.
type scripted struct{}

func (scripted) Read(context.Context, []rediscache.KeyRequest) ([]mapping.Actual, error) {
	return []mapping.Actual{{Type: mapping.TypeString, Value: []byte(`{"name":"a"}`), TTLMillis: mapping.NoExpiry}}, nil
}

func lookAt(t *testing.T, s *Suspect, settled uint64, names ...string) *Reading {
	t.Helper()
	log := solo.New("n1")
	for i := range 8 { // revision 9, because the term begins with revision 1
		log.Must(t, fsm.PutMapping{Name: "t", Spec: []byte{byte(i)}})
	}
	c := New(Parts{Name: "t", Mapping: compiled(t, nil), Log: log, Source: &script{names: names}, Target: scripted{}, Deliveries: settledAt(settled)})
	s.Tuple = []string{"1"}
	s.Ref = c.Ref(s.Tuple)
	seen, err := c.Reread(t.Context(), []*Suspect{s})
	if err != nil {
		t.Fatal(err)
	}
	return seen[0]
}

// settledAt is the revision of the last delivery of every row.
type settledAt uint64

func (s settledAt) Recent(_ fsm.RowRef, since uint64) (touched, covered bool) {
	return uint64(s) > since, true
}

func TestReread_ReadingIsSteadyOnlyIfBothReadingsAgree(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		before, after string
		steady        bool
		verdict       mapping.Verdict
	}{
		{"a", "a", true, mapping.Equal},
		{"b", "b", true, mapping.Stale},
		{"b", "a", false, mapping.Equal},
		{"a", "b", false, mapping.Stale},
		{"", "b", false, mapping.Stale},
	} {
		v := lookAt(t, &Suspect{}, 0, test.before, test.after)
		if v.steady != test.steady || v.Verdict != test.verdict {
			t.Errorf("%q then %q: steady %v, %s", test.before, test.after, v.steady, v.Verdict)
		}
	}
	if v := lookAt(t, &Suspect{}, 0, "a", ""); v.Row != nil {
		t.Error("a row that vanished is still there")
	}
}

func TestReread_AsksForDeliveriesSinceTheDifferenceWasOpened(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		suspect Suspect
		settled uint64
		touched bool
	}{
		"not open, settled before this look":    {Suspect{}, 9, false},
		"not open, settled since this look":     {Suspect{}, 10, true},
		"open, settled before it was opened":    {Suspect{progress: progress{open: true, revision: 4}}, 4, false},
		"open, settled between opening and now": {Suspect{progress: progress{open: true, revision: 4}}, 5, true},
	} {
		if v := lookAt(t, &test.suspect, test.settled, "b", "b"); v.delivered != test.touched || v.revision != 9 {
			t.Errorf("%s: touched %v since %d", name, v.delivered, v.revision)
		}
	}
}
