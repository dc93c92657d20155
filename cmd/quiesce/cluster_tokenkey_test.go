package main

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/pool"
)

func TestToken_OlderNodeIsAskedWithoutTheNameOfTheKey(t *testing.T) {
	pool.Parallel(t)
	s := newStory(t, map[string][]any{"POST /v1/tokens": {
		api.Problem{Code: api.CodeInvalid, Faults: []api.Fault{{Field: "body.cluster_key", Reason: "is unknown"}}}, api.TokenVersion{ID: "b2"}}})
	out, said, code := s.tell("token", "new", "shop")
	if asked := s.heard(); code != 0 || len(asked) != 2 || !strings.Contains(asked[0], "cluster_key") || strings.Contains(asked[1], "cluster_key") {
		t.Errorf("%d %s%s after %q", code, out, said, asked)
	}
}
