package agent

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestObserve_FollowsTheLeader(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	observer := w.ask("observe e")
	observer.expect("none")
	first := w.ask("campaign e 10.0.0.1:80")
	observer.expect("leader " + first.expect("granted ") + " 10.0.0.1:80")
	second := w.ask("campaign e 10.0.0.2:80")
	harness.Until(w.t, "a candidate", func() bool { return w.cluster.Waiting("e") == 1 })
	first.release()
	observer.expect("leader " + second.expect("granted ") + " 10.0.0.2:80")
	second.release()
	observer.expect("none")
}

func TestObserve_SaysUnknownWhileTheClusterIsAway(t *testing.T) {
	t.Parallel()
	w := start(t, Config{TTL: 6 * time.Second}, nil)
	observer := w.ask("observe e")
	observer.expect("none")
	w.cluster.Hang()
	observer.expect("unknown")
	w.cluster.Resume()
	observer.expect("none")
}

func TestObserve_ValueOfAnotherClientCannotBeginALine(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	var session api.Session
	if err := w.cluster.Call(http.MethodPost, "/v1/sessions", api.OpenSession{TTLMs: 600_000}, &session); err != nil {
		t.Fatal(err)
	}
	w.post("/v1/locks/acquire", api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: "e"}}, Value: "a b\nnone"})
	_, token := w.cluster.Holder("e")
	w.ask("observe e").expect(fmt.Sprintf(`leader %d a b\nnone`, token))
}
