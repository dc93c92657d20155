package health

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestMayRepair_WaitsForTheLatestCauseButNotForEver(t *testing.T) {
	const now = 1_000_000
	m := fsm.Mapping{Name: "products", Source: "main", Spec: []byte(`{"mode":"invalidate"}`)}
	for name, c := range map[string]struct {
		need         fsm.Need
		horizon      uint64 // ten seconds ago
		begin, early bool
	}{
		"passed":                         {fsm.Need{Since: now - 11_000}, now - 10_000, true, false},
		"a later cause":                  {fsm.Need{Since: now - 11_000, Latest: now - 5_000}, now - 10_000, false, false},
		"causes all the time":            {fsm.Need{Since: now - 31_000, Latest: now - 5_000}, now - 10_000, true, true},
		"a dump":                         {fsm.Need{Since: now - 31_000}, now - 90_000, true, true},
		"a dump, after the early repair": {fsm.Need{Since: now - 80_000, Early: now - 50_000}, now - 90_000, false, false},
		"a dump, and a further cause":    {fsm.Need{Since: now - 80_000, Early: now - 50_000, Latest: now - 40_000}, now - 90_000, true, true},
		"the dump has ended":             {fsm.Need{Since: now - 80_000, Early: now - 50_000}, now - 10_000, true, false},
	} {
		f := Facts{NowMs: now, Mapping: m, Spec: mapping.SpecOf(m.Spec), Horizon: observe.Horizon{Earlier: c.horizon}}
		if begin, early := f.readersAreGone(c.need); begin != c.begin || early != c.early {
			t.Errorf("%s: begin is %t, and early %t", name, begin, early)
		}
	}
}
