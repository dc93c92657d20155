package outbox_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestMain(m *testing.M) {
	pool.Use()
	goleak.VerifyTestMain(m)
}
