package stopping

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
)

// longer is how long work takes that does not fit into the default phases of a drain: 8 s for requests, 1 s for jobs.
const longer = 13 * time.Second // work also continues during the lame duck of 3 s

// work starts a request or a job. The returned function requires that it ends well.
type work func(w *world, p *program, takes time.Duration) (finished func())

func order(w *world, p *program, takes time.Duration) func() {
	answered := p.post("/orders?takes="+takes.String(), nil)
	return func() { w.wantAnswer(answered, "200 ordered") }
}

func upload(w *world, p *program, takes time.Duration) func() {
	bytes := int(takes / traffic.DripEvery)
	answered := p.post("/upload", &traffic.Drip{Left: bytes})
	return func() { w.wantAnswer(answered, fmt.Sprint("200 ", bytes)) }
}

func job(w *world, p *program, takes time.Duration) func() {
	w.wantAnswer(p.post("/report?takes="+takes.String(), nil), "200 ")
	return func() { w.awaitSaid(p.Process, "the report is finished", endWithin) }
}

func (w *world) longWork(begin work) {
	w.start()
	p := w.openOne("QUIESCE_GRACE=60s")
	finished := begin(w, p, longer)
	w.signal(p.Process, syscall.SIGTERM)
	finished()
	w.wantCode(p.Process, 0, endWithin)
	w.wantCancelled(0)
}

// wantCancelled checks how many cancelled requests the only instance has reported to the cluster.
func (w *world) wantCancelled(want uint64) {
	w.t.Helper()
	w.wantAllLeft()
	if got := w.instances()[0].Counters["cancelled"]; got != want {
		w.t.Errorf("%d requests count as cancelled, not %d", got, want)
	}
}

// cancelled stops a program whose request does not end in time. The client gets an error, and the exit code reports
// leftovers.
func cancelled(w *world) {
	w.start()
	p := w.openOne("QUIESCE_GRACE=6s")
	answered := p.post("/orders?takes=1m", nil)
	w.signal(p.Process, syscall.SIGTERM)
	w.wantCode(p.Process, leftovers, 6*time.Second)
	if got := <-answered; !strings.HasPrefix(got, "500 ") {
		w.t.Errorf("the answer is %q", got)
	}
	w.wantCancelled(1)
}

// dockerStop stops a program while a browser reads a stream. Docker would kill the program 10 s after the signal, so
// its last task must end before that.
func (w *world) dockerStop(stream string) {
	w.start()
	p := w.openOne()
	defer w.listen(p, stream, "Accept", "text/event-stream")()
	w.stopAsDocker(p)
}

// hangingRequest stops a program while a request hangs. It needs the short grace of Docker, as in the Dockerfile of the
// recipe.
func hangingRequest(w *world) {
	w.start()
	p := w.openOne("QUIESCE_GRACE=9s")
	p.post("/orders?takes=1m", nil)
	w.stopAsDocker(p)
}

func (w *world) stopAsDocker(p *program) {
	w.t.Helper()
	w.signal(p.Process, syscall.SIGTERM)
	p.Wait(w.t, 10*time.Second)
	w.awaitSaid(p.Process, "sales are saved", 0)
	w.wantAllLeft()
}

// listen opens a stream, and returns a function that closes it.
func (w *world) listen(p *program, path, header, value string) (closes func()) {
	w.t.Helper()
	request, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+p.addr+path, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	request.Header.Set(header, value)
	if header == "Upgrade" {
		request.Header.Set("Connection", header)
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		w.t.Fatal(err)
	}
	return func() { _ = answer.Body.Close() }
}

// openWebSocket stops a program while a WebSocket is open. The SDK cannot close it properly, but logs how the program
// could.
func openWebSocket(w *world) {
	w.start()
	p := w.openOne("QUIESCE_GRACE=9s")
	defer w.listen(p, "/chat", "Upgrade", "websocket")()
	w.stopAsDocker(p)
	w.awaitSaid(p.Process, "App.Hijacked", 0)
}

// patientDrain drains a program without a deadline, so that it waits for a request that takes 15 s.
func patientDrain(w *world) {
	w.start()
	p := w.openOne("QUIESCE_INSTANCE=web-1")
	finished := order(w, p, 15*time.Second)
	w.must("instance", "drain", "shop/web-1", "--wait")
	finished()
	w.wantCode(p.Process, 0, soon)
	w.wantCancelled(0)
}

func killIn(w *world) {
	w.start()
	p := w.openOne("QUIESCE_INSTANCE=web-1")
	answered := p.post("/orders?takes=1m", nil)
	w.must("instance", "drain", "shop/web-1", "--kill-in", "6s")
	w.wantCode(p.Process, leftovers, 8*time.Second)
	if got := <-answered; !strings.HasPrefix(got, "500 ") {
		w.t.Errorf("the answer is %q", got)
	}
	w.wantCancelled(1)
}

// readOnly makes a service read-only. With --wait, the command returns when the last older write has ended.
func readOnly(w *world) {
	w.start()
	p := w.openOne()
	w.awaitInstances("it to be registered", soon, func(all []api.Instance) bool { return len(all) == 1 })
	answered := p.post("/orders?takes=4s", nil)
	waits := w.quiesce("service", "read-only", service, "on", "--wait")
	harness.Eventually(w.t, soon, "new orders to be refused", func() error {
		if got := <-p.post("/orders", nil); !strings.HasPrefix(got, "503 ") {
			return fmt.Errorf("the answer is %s", got)
		}
		return nil
	})
	if !waits.Running() {
		w.t.Error("it has not waited for the order")
	}
	w.wantAnswer(answered, "200 ordered")
	w.wantCode(waits, 0, soon)
}
