package operating

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestOutboxStats_CountsFanOuts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startParentWorld(t)
	for rows := 2; rows < 4_000; rows *= 2 {
		w.Exec(fmt.Sprintf("INSERT INTO cities SELECT id + %d, code FROM cities", rows))
	}
	w.Run("cache wait cities")
	w.Run("outbox pause --mapping cities")
	w.Exec("UPDATE countries SET name = 'new'")
	harness.Until(t, "the fan-out is counted", func() bool { return strings.Contains(w.Run("outbox stats"), "1 changed parent row") })
	w.Run("outbox resume --mapping cities")
	harness.Until(t, "the fan-out has ended", func() bool { return !strings.Contains(w.Run("outbox stats"), "parent row") })
}
