package redisquiesce_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestAttach_CommandsUnderWayAreWaitedForBeforeTheClose(t *testing.T) {
	t.Parallel()
	command := func(rdb *redis.Client, millis int) error { // WAIT for replicas that do not exist takes the whole time
		return rdb.Do(context.Background(), "WAIT", 3, millis).Err()
	}
	pipeline := func(rdb *redis.Client, millis int) error {
		_, err := rdb.Pipelined(context.Background(), func(p redis.Pipeliner) error {
			return p.Do(context.Background(), "WAIT", 3, millis).Err()
		})
		return err
	}
	for name, tc := range map[string]struct {
		slow   func(rdb *redis.Client, millis int) error
		millis int
		limit  time.Duration
		code   int
	}{
		"command":  {command, 2_500, 20 * time.Second, client.ExitClean},
		"pipeline": {pipeline, 2_500, 20 * time.Second, client.ExitClean},
		"too slow": {command, 60_000, 300 * time.Millisecond, client.ExitLeftovers},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := newInstance(t, client.Grace(time.Minute), client.PhaseLimit(client.PhaseClose, tc.limit))
			done := make(chan error, 1)
			go func() { done <- tc.slow(i.rdb, tc.millis) }()
			i.inFlight("1")
			if got := <-i.stop(); got != tc.code {
				t.Errorf("exit code %d, not %d", got, tc.code)
			}
			if err := i.rdb.Ping(t.Context()).Err(); !errors.Is(err, redis.ErrClosed) {
				t.Errorf("a command after the close: %v", err)
			}
			if err := <-done; (err != nil) != (tc.code != client.ExitClean) {
				t.Errorf("the command under way: %v", err)
			}
			i.inFlight("0")
		})
	}
}

// inFlight waits until n commands are running.
func (i instance) inFlight(n string) {
	i.Helper()
	harness.Eventually(i.T, startWithin, n+" commands under way", func() error {
		w := httptest.NewRecorder()
		i.app.Metrics().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if !strings.Contains(w.Body.String(), `quiesce_app_counter{name="redis_in_flight"} `+n+"\n") {
			return errors.New(w.Body.String())
		}
		return nil
	})
}
