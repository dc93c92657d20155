package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/node/config"
)

func TestLogger_LeavesOutAnErrorThatIsNil(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	NewLogger(config.Config{NodeID: "n1", LogLevel: "info"}, &out).Warn("refused", "error", error(nil), "cause", errors.New("full"), "count", 0)
	if !strings.HasSuffix(out.String(), "msg=refused node=n1 cause=full count=0\n") {
		t.Errorf(`got %q, want a line that ends in "msg=refused node=n1 cause=full count=0"`, out.String())
	}
}
