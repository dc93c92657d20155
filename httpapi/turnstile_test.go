package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

func TestTurnstile_OnlyACrowdWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		for range cap(e.turnstile) {
			e.turnstile <- struct{}{}
		}
		e.session()
		e.inFlight.Add(crowdFrom)
		var answered atomic.Bool
		go func() { answered.Store(e.session() != "") }()
		if synctest.Wait(); answered.Load() {
			t.Error("one of a crowd passes a full turnstile")
		}
		<-e.turnstile
		if synctest.Wait(); !answered.Load() {
			t.Error("it does not take its turn")
		}
	})
}

func TestTurnstile_RenewalsPassACrowdWhoseRequestsAreShed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		session := e.session()
		for range cap(e.turnstile) {
			e.turnstile <- struct{}{}
		}
		e.inFlight.Add(crowdFrom)
		before := e.revision()
		var crowd sync.WaitGroup
		crowd.Go(func() {
			if p := e.do(post, "/v1/sessions", `{"ttl_ms":10000}`).problem(t); p.Code != api.CodeOverloaded || p.RetryAfterMs == 0 {
				t.Errorf("a request that has waited for too long gets %+v", p)
			}
		})
		time.Sleep(2 * time.Second)
		crowd.Go(func() {
			gone, cancel := context.WithCancel(t.Context())
			cancel()
			r := httptest.NewRequestWithContext(gone, post, "http://localhost/v1/sessions", strings.NewReader(`{"ttl_ms":10000}`))
			r.Header.Set("Content-Type", api.ContentJSON)
			e.Handler().ServeHTTP(httptest.NewRecorder(), r)
		})
		renewal := e.do(post, sessionsKeepaliveRoute, `{"ids":["`+session+`"]}`)
		if health := e.do(get, "/healthz", ""); renewal.status != http.StatusOK || health.status != http.StatusOK {
			t.Errorf("a renewal gets %d and the health check %d", renewal.status, health.status)
		}
		<-e.turnstile
		crowd.Wait()
		if e.revision() != before {
			t.Error("a request that was shed has been applied")
		}
		metrics := string(e.do(get, "/metrics", "").body)
		for _, want := range []string{"quiesce_overloaded 1\n", `quiesce_shed_total{work="request"} 2`} {
			if !strings.Contains(metrics, "\n"+want) {
				t.Errorf("the metrics lack %s", want)
			}
		}
	})
}
