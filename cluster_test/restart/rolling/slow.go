package rolling

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
)

const (
	slowService = "shop"
	slowProgram = "cluster_test/restart/stopping/shop"
	slowTakes   = 15 * time.Second // longer than all phases of a drain together allow for any kind of work by default
	slowGrace   = 60 * time.Second
	slowKinds   = 3 // kinds of slow work that each drain must wait for
)

// beginSlow starts the service whose instances still have long work when they are asked to stop.
func (r *run) beginSlow() {
	r.t.Helper()
	r.declare(slowService)
	for n := range appsCount {
		r.slow = append(r.slow, r.startSlow(fmt.Sprintf("shop-%d", n+1)))
	}
	r.settled(slowService)
}

func (r *run) startSlow(name string) *App {
	r.t.Helper()
	addr := harness.FreeAddr(r.t)
	a := BeginApp(r.t, slowProgram, r.dir, name, append(Environment(r.c, slowGrace), "ADDR="+addr)...)
	a.Base = "http://" + addr
	r.await(name+" to be ready", func() string {
		response, err := http.Get(a.Base + "/readyz")
		if err != nil {
			return err.Error()
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return response.Status
		}
		return ""
	})
	return a
}

// restartSlow sends an instance a request, an upload and a job, and then SIGTERM. The returned function waits until the
// work and the instance have ended, and starts the instance again.
func (r *run) restartSlow(ctx context.Context, i int) (finish func()) {
	r.t.Helper()
	a, bytes := r.slow[i], int(slowTakes/traffic.DripEvery)
	order := traffic.Begin(ctx, a.Base+"/orders?takes="+slowTakes.String(), nil)
	upload := traffic.Begin(ctx, a.Base+"/upload", &traffic.Drip{Left: bytes})
	job := <-traffic.Begin(ctx, a.Base+"/report?takes="+slowTakes.String(), nil)
	if err := a.Signal(syscall.SIGTERM); err != nil {
		r.t.Fatal(err)
	}
	return func() {
		r.t.Helper()
		r.finished("a request", <-order, "200 ordered")
		r.finished("an upload", <-upload, fmt.Sprint("200 ", bytes))
		if code := a.Wait(r.t, slowGrace); code != 0 {
			r.complain("%s exited with %d", a.Name, code)
		}
		if !strings.Contains(a.Output(), "the report is finished") {
			job = "it was cut"
		}
		r.finished("a job", job, "200 ")
		r.slow[i] = r.startSlow(a.Name)
		r.settled(slowService)
	}
}

// finished counts slow work, and reports an error unless the client got the wanted answer.
func (r *run) finished(what, got, want string) {
	r.t.Helper()
	if r.report.Slow++; got != want {
		r.report.Cancelled++
		r.complain("%s of %s ended with %q", what, slowTakes, got)
	}
}
