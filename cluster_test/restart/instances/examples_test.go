package instances

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

const (
	frameworks   = "examples/frameworks"
	shopExample  = frameworks + "/nethttp" // docs/sdk.md shows it too
	exampleGrace = 40 * time.Second
)

// example is a running program from the folder of framework examples.
type example struct {
	*harness.Process
	name, addr string
}

// startExample starts an example as an instance of the service shop. The instance has the name of the program.
func startExample(t *testing.T, c *harness.Cluster, name string, variables ...string) *example {
	t.Helper()
	e := &example{name: name, addr: harness.FreeAddr(t)}
	variables = append(append(rolling.Environment(c, exampleGrace), "ADDR="+e.addr, "QUIESCE_INSTANCE="+name, "QUIESCE_LAME_DUCK=1s"), variables...)
	e.Process = harness.Exec(t, filepath.Join(harness.BuildAll(t, frameworks), name), filepath.Join(t.TempDir(), "log"), variables)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", name, e.Output())
		}
	})
	return e
}

// readyz returns the status of the readiness probe, or 0 if there is no answer.
func readyz(addr string) int {
	answer, err := http.Get("http://" + addr + "/readyz") //nolint:noctx // on loopback, and answered at once
	if err != nil {
		return 0
	}
	_ = answer.Body.Close()
	return answer.StatusCode
}

// Each example serves requests, is no longer ready after the signal, finishes the order that it is receiving, and exits
// with 0. The examples run at the same time, because they wait most of the time.
func TestExamples_FinishTheRequestUnderWayAndLeave(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	if err := declare(c, "shop", 100, 0, 0, 0); err != nil { // all instances may stop at the same time
		t.Fatal(err)
	}
	b := watchInstances(t, c)
	var all []*example
	for _, name := range []string{"nethttp", "gin", "chi", "echo", "gorm", "sqlx", "fx", "kratos", "gozero"} {
		var variables []string
		if name == "gorm" || name == "sqlx" {
			variables = append(variables, "MYSQL_DSN="+services.Require(t).MySQLDSN)
		}
		all = append(all, startExample(t, c, name, variables...))
	}
	orders := map[string]*order{}
	for _, e := range all {
		awaitReady(t, e.name, e.addr)
		orders[e.name] = beginOrder(t, e.addr)
	}
	for _, e := range all {
		if err := e.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	for _, e := range all {
		orders[e.name].finishInDrain(t, e.name, e.addr)
	}
	for _, e := range all {
		if code := e.Wait(t, seenWithin); code != client.ExitClean {
			t.Errorf("%s: exit code %d", e.name, code)
		}
		if err := b.hasLeft(e.name); err != nil {
			t.Error(err)
		}
	}
}

func awaitReady(t *testing.T, name, addr string) {
	t.Helper()
	if err := harness.Poll(seenWithin, name+" to be ready", func() bool { return readyz(addr) == http.StatusOK }); err != nil {
		t.Fatal(err)
	}
}

// order is a request of which the first half has been sent.
type order struct {
	rest     func()
	answered <-chan string
}

// finishInDrain sends the second half when the instance is draining, and checks the answer.
func (o *order) finishInDrain(t *testing.T, name, addr string) {
	t.Helper()
	if err := harness.Poll(seenWithin, name+" to drain", func() bool { return readyz(addr) != http.StatusOK }); err != nil {
		t.Error(err)
	}
	o.rest()
	if got := <-o.answered; got != "200 ordered: tea" {
		t.Errorf("%s answered the order under way with %q", name, got)
	}
}

// beginOrder sends the first half of an order, and returns when the handler reads it.
func beginOrder(t *testing.T, addr string) *order {
	t.Helper()
	const text = `{"Item": "tea"}`
	body, write := io.Pipe()
	reads, answer := make(chan struct{}), make(chan string, 1)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got100Continue: func() { close(reads) }})
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/orders", body)
	if err != nil {
		t.Fatal(err)
	}
	request.ContentLength = int64(len(text))
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Expect", "100-continue") // the server answers that when the handler begins to read
	go func() {
		transport := &http.Transport{ExpectContinueTimeout: seenWithin}
		defer transport.CloseIdleConnections()
		got, err := transport.RoundTrip(request)
		if err != nil {
			answer <- err.Error()
			return
		}
		defer func() { _ = got.Body.Close() }()
		said, _ := io.ReadAll(got.Body)
		answer <- fmt.Sprintf("%d %s", got.StatusCode, strings.Trim(string(said), "\"\n"))
	}()
	select {
	case <-reads:
	case <-time.After(seenWithin):
		t.Fatal("no handler reads the order")
	}
	if _, err := io.WriteString(write, text[:8]); err != nil {
		t.Fatal(err)
	}
	return &order{rest: func() { _, _ = io.WriteString(write, text[8:]); _ = write.Close() }, answered: answer}
}

// While its service is read-only, the gRPC example refuses calls that may write. If a drain is undone after the address
// was closed, the example finishes its current call and serves new ones. After a signal it exits with 0.
func TestExamples_GRPCHeedsReadOnlyAndServesAgainAfterAnUndo(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	b := watchInstances(t, c)
	e := startExample(t, c, "grpc")
	answers := func(method, want string) {
		t.Helper()
		if err := harness.Poll(seenWithin, method, func() bool { return guide(t.Context(), e.addr, method, nil) == want }); err != nil {
			t.Errorf("%s answers %s, want %s", method, guide(t.Context(), e.addr, method, nil), want)
		}
	}
	const ok, unimplemented, unavailable = "0", "12", "14"
	answers("GetFeature", ok)
	answers("RecordRoute", unimplemented)
	for _, readOnly := range []bool{true, false} {
		c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/shop", Body: api.PutService{MaxUnavailable: 1, MinReadyMs: new(uint64), ReadOnly: &readOnly}}, nil)
		if readOnly {
			answers("RecordRoute", unavailable)
			answers("GetFeature", ok)
		}
	}
	answers("RecordRoute", unimplemented)

	var id string
	if err := b.await("it to be ready", seenWithin, func(all map[string]api.Instance) bool {
		for id = range all {
			return all[id].State == api.StateReady
		}
		return false
	}); err != nil {
		t.Fatal(err)
	}
	rest, slow := make(chan struct{}), make(chan string, 1)
	go func() { slow <- guide(t.Context(), e.addr, "GetFeature", rest) }()
	if err := sayOf(c, id, "drain", api.DrainInstance{Intent: api.IntentRestart}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.awaitOne(id, "phase reject", seenWithin, func(v api.Instance) bool { return v.Phase == string(client.PhaseReject) }); err != nil {
		t.Fatal(err)
	}
	if got := guide(t.Context(), e.addr, "GetFeature", nil); !strings.Contains(got, "refused") {
		t.Errorf("a new connection in phase reject: %s", got)
	}
	if err := sayOf(c, id, "undo", api.InstanceWish{}); err != nil {
		t.Fatal(err)
	}
	answers("GetFeature", ok)
	close(rest)
	if got := <-slow; got != ok {
		t.Errorf("the call under way was answered %s", got)
	}
	if err := e.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := e.Wait(t, seenWithin); code != client.ExitClean {
		t.Errorf("exit code %d", code)
	}
}

// guide calls a method of the route guide without a gRPC library, and returns the gRPC status. If rest is not nil, the
// second half of the message is sent when rest is closed.
func guide(ctx context.Context, addr, method string, rest <-chan struct{}) string {
	const point = "\x08\x01\x10\x02" // latitude and longitude
	message := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(point)))
	body, write := io.Pipe()
	go func() { // ends with the request, which closes the body
		_, _ = write.Write(message)
		if rest != nil {
			<-rest
		}
		_, _ = io.WriteString(write, point)
		_ = write.Close()
	}()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/routeguide.RouteGuide/"+method, body)
	if err != nil {
		return err.Error()
	}
	request.Header.Set("Content-Type", "application/grpc")
	request.Header.Set("TE", "trailers")
	transport := &http.Transport{Protocols: &http.Protocols{}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = answer.Body.Close() }()
	_, _ = io.Copy(io.Discard, answer.Body)
	if status := answer.Header.Get("Grpc-Status"); status != "" { // an answer without a message has no trailers
		return status
	}
	return answer.Trailer.Get("Grpc-Status")
}
