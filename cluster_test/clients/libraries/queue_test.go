package libraries

import (
	"testing"

	"github.com/hibiken/asynq"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// The shop has the default grace of 25 s, a database pool and a flush.
func TestAsynq_AJobGetsTheTimeThatThereIsAndNothingPanics(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stoppedBy, job string
		code, stock    int
	}{
		{"task", "15s", client.ExitClean, 1},
		{"background", "15s", client.ExitClean, 1},
		{"task", "1m", client.ExitLeftovers, 0},
		{"background", "1m", client.ExitLeftovers, 0},
		{"nobody", "0s", client.ExitClean, 1},
	} {
		t.Run(c.stoppedBy+" "+c.job, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			shop := w.startShop("QUIESCE_ADDRS="+harness.FreeAddr(t), "QUEUE="+c.stoppedBy)
			_, err := asynq.NewClientFromRedisClient(w.redis).Enqueue(asynq.NewTask("job", []byte(c.job)))
			must(t, err)
			awaitText(t, shop.Output, "the job has begun")
			shop.stop(c.code)
			if stock := w.number("SELECT stock FROM products WHERE id = 1"); stock != c.stock {
				t.Errorf("the job has left the stock at %d", stock)
			}
		})
	}
}
