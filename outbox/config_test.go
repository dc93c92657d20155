package outbox

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestDefault_BatchFitsOneStatementAndOneCommand(t *testing.T) {
	t.Parallel()
	if got, limit := Default().BatchRowsMax, min(mysql.BatchRowsMax, fsm.EventsBatchMax); got > limit {
		t.Errorf("a batch has %d rows, want at most %d", got, limit)
	}
}
