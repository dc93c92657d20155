package sdk_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// While a service is read-only, an instance reports how many older writes are running, and reports at once when the
// last one has ended. Background work waits with its writes until the service is writable again.
func TestWrite_TheClusterHearsWhenTheLastOneHasEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LeaseTTL(time.Minute)) // keepalives are at least 12 s apart
		entered, release := make(chan struct{}), make(chan struct{})
		handler := app.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			close(entered)
			<-release
		}))
		served := make(chan struct{})
		go func() {
			defer close(served)
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/orders", nil))
		}()
		<-entered
		heard := func(n uint64) func() bool {
			return func() bool {
				all := keepalives(t, cluster, id)
				if len(all) == 0 {
					return false
				}
				got, said := all[len(all)-1].Counters[api.CounterWrites]
				return said && got == n
			}
		}
		if all := keepalives(t, cluster, id); len(all) > 0 {
			if _, said := all[len(all)-1].Counters[api.CounterWrites]; said {
				t.Error("a service that takes writes reports them")
			}
		}
		must(t, cluster.ReadOnly("orders", true))
		harness.Until(t, "the older write is reported", heard(1))
		wrote := make(chan error, 1)
		go func() {
			wrote <- app.Write(t.Context(), func(context.Context) error {
				if app.ReadOnly() {
					t.Error("it writes although the service is read-only")
				}
				return nil
			})
		}()
		gone, leave := context.WithCancel(t.Context())
		leave()
		if err := app.Write(gone, func(context.Context) error { t.Error("it writes"); return nil }); err == nil {
			t.Error("a wait that was given up ends without an error")
		}
		parked(t, cluster, id)
		close(release)
		<-served
		harness.Until(t, "the end of the last write is reported", heard(0))
		select {
		case err := <-wrote:
			t.Errorf("a write in the background did not wait: %v", err)
		default:
		}
		must(t, cluster.ReadOnly("orders", false))
		must(t, <-wrote)
	})
}
