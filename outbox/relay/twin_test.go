package relay_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

// The cache item is not added yet, and its name resembles that of the cache items. A reading has at most ten rows.
func TestRelay_CacheThatIsReportedEarlyGivesAnotherNoGap(t *testing.T) {
	t.Parallel()
	rows := func(name, key string, count int) string {
		values := make([]string, count)
		for i := range values {
			values[i] = fmt.Sprintf(`('%s', '["%s%d"]')`, name, key, i)
		}
		return strings.Join(values, ", ")
	}

	const owner = `{"owns_prefix": true}`
	for name, c := range map[string]struct {
		spec, values string
		events       int
		hasGap       bool
	}{
		"twins in one reading":          {owner, rows("items", "k", 3) + ", " + rows("item", "k", 3), 3, false},
		"twins in earlier readings":     {owner, rows("items", "k", 26) + ", " + rows("item", "k", 26), 26, false},
		"twins in later readings":       {owner, rows("item", "k", 26) + ", " + rows("items", "k", 26), 26, false},
		"a few rows without twins":      {owner, rows("item", "k", 3), 0, true},
		"many rows without twins":       {owner, rows("item", "k", 26), 26, false},
		"many rows of invalid keys":     {owner, rows("item", "wrong", 26), 0, true},
		"other data may have its keys":  {`{}`, rows("item", "k", 26), 0, true},
		"the cache keeps some keys":     {`{"owns_prefix": true, "keep": ["item:*"]}`, rows("item", "k", 26), 0, true},
		"the name is that of its table": {`{"table": "item"}`, rows("item", "k", 26), 26, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.log.Must(t, fsm.PutMapping{Name: mappingName, Source: sourceName, Target: "cache", Table: "items", Spec: []byte(c.spec), Columns: []byte("[]")})
			w.cfg.RowsMax = 10
			w.exec("INSERT INTO quiesce_outbox (mapping, pk) VALUES " + c.values)
			w.start()
			w.until("the table is empty", func() bool { return w.rows() == 0 })

			var record fsm.Mapping
			w.log.View(func(s *fsm.State) { record, _ = s.Mapping(mappingName) })
			if events := w.log.pending(); events != c.events || (record.Miss != nil) != c.hasGap {
				t.Errorf("got %d events and the gap %+v; want %d events, and a gap: %t", events, record.Miss, c.events, c.hasGap)
			}
		})
	}
}
