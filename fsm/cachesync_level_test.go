package fsm

import "testing"

func TestPutMapping_WithBroadKeysIsNeverReducedForOlderNodes(t *testing.T) {
	t.Parallel()
	if level := (Op{Command: PutMapping{Extended: true, Broad: true}}).For(2).Level(); level != 3 {
		t.Errorf("its level is %d", level)
	}
}
