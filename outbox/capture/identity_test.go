package capture

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

func TestHiddenRestore_IsExcusedByATruncateButByNoCascade(t *testing.T) {
	t.Parallel()
	cascade := fsm.Cause("a cascade").Does(fsm.OfDeletions)
	for name, c := range map[string]struct {
		known     fsm.Harm
		isRoutine bool
	}{
		"a harmless statement": {},
		"a migration":          {known: fsm.Cause("ALTER").Does(fsm.OfMigration)},
		"a cascade":            {known: cascade},
		"a TRUNCATE":           {known: fsm.Cause("TRUNCATE").Does(fsm.OfTruncation), isRoutine: true},
	} {
		if got := withHiddenRestore(c.known, "a doubt").Add(cascade).Damage.IsRoutine(); got != c.isRoutine {
			t.Errorf("after %s that was read late, and a cascade, the leader approves deletions: %t, want %t", name, got, c.isRoutine)
		}
	}
}
