package httpapi

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// The answer to a registration is lost, and the next leader has not heard of the instance yet.
func TestAdmission_RepeatedRegistrationIsRecognized(t *testing.T) {
	t.Parallel()
	for path, body := range map[string]string{
		"/v1/instances": registerA,
		"/v1/batch":     fmt.Sprintf(`{"ops":[{"op":%q,"body":%s}]}`, api.OpRegisterInstance, registerA),
	} {
		synctest.Test(t, func(t *testing.T) {
			former := newEdge(t)
			first := former.do(post, path, body, api.HeaderIdempotencyKey, "k")
			next, begun := newEdgeOver(t, former.rep), time.Now()
			next.admission.next = begun.Add(time.Minute)
			again := next.do(post, path, body, api.HeaderIdempotencyKey, "k")
			if again.status != http.StatusOK || string(again.body) != string(first.body) || time.Since(begun) > 0 {
				t.Errorf("%s answers after %s with %s, want %s", path, time.Since(begun), again.body, first.body)
			}
			if p := newEdgeOver(t, former.rep).do(post, "/v1/instances", registerA, api.HeaderIdempotencyKey, "other").problem(t); p.Code != api.CodeNameInUse {
				t.Errorf("another process is answered %+v", p)
			}
		})
	}
}

func TestAdmission_SlowLeaderTellsTheRestWhenToComeBack(t *testing.T) {
	t.Parallel()
	const crowd = 100
	for renewal, want := range map[time.Duration]int64{renewalCalm: 0, 400 * time.Millisecond: crowd - 1 - int64(admitWait/gapMax)} {
		synctest.Test(t, func(t *testing.T) {
			e := newEdge(t)
			for range 4 * renewalsMean {
				e.admission.renewed(time.Now().Add(-renewal))
			}
			var all sync.WaitGroup
			var refused atomic.Int64
			var times sync.Map
			for i := range crowd {
				all.Go(func() {
					body := fmt.Sprintf(`{"service":"web","name":"w%d","lease_ttl_ms":60000}`, i)
					r := e.do(post, "/v1/instances", body)
					if r.status == http.StatusOK {
						return
					}
					refused.Add(1)
					p := r.problem(t)
					if _, twice := times.LoadOrStore(p.RetryAfterMs, true); twice || p.Code != api.CodeOverloaded || r.header.Get(api.HeaderRetryAfter) == "" {
						t.Errorf("no time of its own to come back: %+v", p)
					}
					time.Sleep(time.Duration(p.RetryAfterMs) * time.Millisecond)
					if r := e.do(post, "/v1/instances", body); r.status != http.StatusOK {
						t.Errorf("it came back, and is answered %s", r.body)
					}
				})
			}
			if all.Wait(); refused.Load() != want {
				t.Errorf("with renewals of %s, %d were refused, want %d", renewal, refused.Load(), want)
			}
		})
	}
}
