package sdk_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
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

func TestReadYourWrites_WaitsAgainForEachExecOfAStream(t *testing.T) {
	pool.Parallel(t)
	w := newDBWorld(t, client.BarrierWait(patient))
	w.app.Handler(w.app.ReadYourWrites(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		for statement, args := range map[string][]any{"INSERT INTO t VALUES (1, 'plain')": nil, "INSERT INTO t VALUES (2, ?)": {"prepared"}} {
			must(t, http.NewResponseController(rw).Flush())
			_, err := w.db.ExecContext(r.Context(), statement, args...)
			must(t, err)
		}
	}))).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	w.app.ReadYourWrites(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("QUERY", "/", nil))
	if n := len(w.cluster.Requests("/v1/barrier")); n != 3 {
		t.Errorf("%d barriers, want three for the stream and none for the safe method QUERY", n)
	}
}
