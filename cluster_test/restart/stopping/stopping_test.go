package stopping

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// This test runs the cases that take a few seconds. make stopping runs all of them.
func TestStopping_ShortCasesHold(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, c := range cases {
		if !c.short {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.play(&world{t: t})
		})
	}
}
