package catalog

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRequire_CommandNeedsExactlyTheLevelOfItsMapping(t *testing.T) {
	t.Parallel()
	for _, level := range []int{0, mapping.LevelCapture, mapping.LevelKeys, mapping.LevelShards, mapping.LevelZones, mapping.LevelKeep} {
		var c Checked
		c.require(level)

		put := fsm.PutMapping{Extended: c.Extended, Broad: c.Broad, Qualified: c.Qualified, Zoned: c.Zoned, MinLevel: c.MinLevel}
		if got := (fsm.Op{Command: put}).Level(); got != level {
			t.Errorf("the command needs level %d, want %d", got, level)
		}
		if level < mapping.LevelKeep && c.MinLevel != 0 {
			t.Errorf("got the field MinLevel for level %d, want a flag that the nodes of that level can read", level)
		}
	}
}
