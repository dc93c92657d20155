package main

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestExit_SaysThatNothingWasChangedOnlyIfThatIsSo(t *testing.T) {
	pool.Parallel(t)
	down := []any{api.Problem{Code: api.CodeOverloaded, RetryAfterMs: 3_600_000}} // the client gives up at once
	done := []any{struct{}{}}
	s := newStory(t, map[string][]any{
		"PATCH /v1/services/orders": done, "POST /v1/services/orders/accept": done, "GET /v1/services/orders": down,
		"POST /v1/rollouts/7/pause": done, "GET /v1/rollouts/7": down, "PATCH /v1/services/other": down,
	})
	for line, want := range map[string]int{
		"service set orders --replicas 2": 0, "service accept orders": 0, "rollout pause 7": exitUnknown,
		"service set other --replicas 2": exitUnavailable, "service show orders": exitUnavailable,
	} {
		_, said, code := s.tell(strings.Fields(line)...)
		if code != want || strings.Contains(said, "the change was applied") == (want == exitUnavailable) {
			t.Errorf("%s: exit code %d, want %d: %s", line, code, want, said)
		}
	}
}
