package sdk_test

import (
	"context"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestDrain_WorkGetsTheTimeOfPhasesWithNothingToDo(t *testing.T) {
	pool.Parallel(t)
	for name, c := range map[string]struct {
		job, flush time.Duration
		options    []client.Option
		code       int
	}{
		"without later work":      {job: 20 * time.Second},
		"before a flush":          {job: 16 * time.Second, flush: 3 * time.Second},
		"a flush keeps its time":  {job: 30 * time.Second, flush: 3 * time.Second, code: client.ExitLeftovers},
		"a limit that is set too": {job: 20 * time.Second, options: []client.Option{client.PhaseLimit(client.PhaseFlush, 4*time.Second)}, code: client.ExitLeftovers},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				app := join(t, start(t), append(c.options, client.Grace(client.GraceDefault))...)
				must(t, app.Go("job", func(context.Context) error {
					time.Sleep(c.job)
					return nil
				}))
				if c.flush > 0 {
					app.Flush("buffer", func(ctx context.Context) (int, error) {
						time.Sleep(c.flush)
						if ctx.Err() != nil {
							t.Error("the flush had no time")
						}
						return 0, nil
					})
				}
				began := time.Now()
				if code := app.Shutdown(t.Context()); code != c.code || time.Since(began) > client.GraceDefault {
					t.Errorf("exit code %d after %v", code, time.Since(began))
				}
				time.Sleep(c.job)
			})
		})
	}
}
