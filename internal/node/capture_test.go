package node

import (
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestUnreadMs_CountsOnlyAReaderThatIsBehind(t *testing.T) {
	t.Parallel()
	keepsUp, behind := api.Capture{LagMs: 900}, api.Capture{LagMs: 40_000}
	if calm, late := unreadMs([]api.Capture{keepsUp}), unreadMs([]api.Capture{behind, keepsUp}); calm != 0 || late != behind.LagMs {
		t.Errorf("%d ms with a reader that keeps up, and %d ms with one that is behind", calm, late)
	}
}
