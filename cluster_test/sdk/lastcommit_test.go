package sdk_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/pool"
)

// A middleware that owns the transaction commits after the handler has written its answer.
func TestReadYourWrites_WaitsAgainForACommitAfterTheAnswer(t *testing.T) {
	pool.Parallel(t)
	w := newDBWorld(t, client.BarrierWait(patient))
	w.app.Handler(w.app.ReadYourWrites(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		_, _ = rw.Write([]byte("saved"))
		must(t, w.insert(r.Context(), 1, "late"))
	}))).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	if n := len(w.cluster.Requests("/v1/barrier")); n != 2 {
		t.Errorf("%d barriers", n)
	}
}
