package sdk_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Serving reports every change of readiness, as the readiness probe does, for health protocols that push changes to
// their clients.
func TestServing_TellsOfEachTurn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster, client.Grace(client.GraceDefault), client.LameDuck(3*time.Second), client.ManualReady())
		code := run(app)
		turnsTo := func(want bool, what string) {
			t.Helper()
			deadline := time.After(10 * time.Second)
			for {
				is, changed := app.Serving()
				if is == want {
					answer := httptest.NewRecorder()
					app.Readiness().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
					if ready := answer.Code == http.StatusOK; ready != want {
						t.Errorf("%s: Serving returns %v, and the readiness probe answers %d", what, is, answer.Code)
					}
					return
				}
				select {
				case <-changed:
				case <-deadline:
					t.Fatalf("%s: nobody was told", what)
				}
			}
		}
		turnsTo(false, "before Ready")
		go app.Ready()
		turnsTo(true, "after Ready")
		harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
		id := cluster.Instances()[0].ID
		for _, turn := range []struct {
			what string
			do   func(string) error
			to   bool
		}{{"pause", cluster.Pause, false}, {"resume", cluster.Unpause, true}, {"drain", cluster.Drain, false}, {"undo", cluster.Undo, true}} {
			must(t, turn.do(id))
			turnsTo(turn.to, turn.what)
		}
		app.Close()
		<-code
	})
}
