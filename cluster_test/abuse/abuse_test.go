package abuse

import (
	"testing"
)

func TestAbuse_NothingGetsThrough(t *testing.T) {
	t.Parallel()
	if r := attack(t, 50); r.Attacks < 500 || r.Refused != r.Attacks || r.GotThrough != 0 || r.LeaderChanges != 0 {
		t.Errorf("%+v", r)
	}
}
