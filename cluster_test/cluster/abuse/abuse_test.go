package abuse

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestAbuse_NothingGetsThrough(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	if r := attack(t, 50); r.Attacks < 500 || r.Refused != r.Attacks || r.GotThrough != 0 || r.LeaderChanges != 0 {
		t.Errorf("%+v", r)
	}
}
