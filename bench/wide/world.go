package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// world is a single node at one size. Its methods end the part if a request fails.
type world struct {
	meter
	t     harness.T
	q     *system.Quiesce
	cli   string
	scale int // 1 for the usual size
	names int
}

func (b *bench) newWorld(t harness.T, scale int, o harness.Options) *world {
	o.Binary, o.Nodes = b.node, 1
	w := &world{t: t, q: system.StartQuiesce(t, o), cli: b.cli, scale: scale}
	w.bystander = w.openSessions(1)[0]
	return w
}

func (w *world) check(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

// fresh returns a name that was not used yet.
func (w *world) fresh(prefix string) string {
	w.names++
	return fmt.Sprintf("%s-%06d", prefix, w.names)
}

// send makes one attempt, and decodes the response into out unless that is nil.
func (w *world) send(method, path string, body, out any) error {
	answer, err := w.q.Send(w.t.Context(), w.q.Nodes[0], harness.Request{Method: method, Path: path, Body: body, Limit: time.Minute})
	if err == nil {
		err = answer.Into(out)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

func (w *world) get(path string, out any) { w.check(w.send(http.MethodGet, path, nil, out)) }

func (w *world) post(path string, body, out any) { w.check(w.send(http.MethodPost, path, body, out)) }

// run runs the command line.
func (w *world) run(args ...string) {
	command := exec.CommandContext(w.t.Context(), w.cli, args...)
	command.Env, command.Dir = append(os.Environ(), w.q.Env()...), w.t.TempDir()
	if output, err := command.CombinedOutput(); err != nil {
		w.t.Fatalf("quiesce %v: %v\n%.1000s", args, err, output)
	}
}

// batch applies n operations of one kind in as few requests as possible, and returns their responses.
func batch[A any](w *world, op string, n int, nth func(i int) (id string, body any)) []A {
	ops := make([]api.BatchOp, n)
	for i := range ops {
		id, body := nth(i)
		ops[i] = api.BatchOp{Op: op, ID: id}
		if body != nil {
			text, err := json.Marshal(body)
			w.check(err)
			ops[i].Body = text
		}
	}

	var all []A
	for some := range slices.Chunk(ops, api.BatchOpsMax) {
		var answer api.BatchAnswer
		w.post("/v1/batch", api.Batch{Ops: some}, &answer)
		for _, result := range answer.Results {
			if result.Problem != nil {
				w.t.Fatalf("%s in a batch: %s: %s", op, result.Problem.Code, result.Problem.Detail)
			}
			var a A
			if len(result.Body) > 0 {
				w.check(json.Unmarshal(result.Body, &a))
			}
			all = append(all, a)
		}
	}
	return all
}

// ignored is the type of a response that is not needed.
type ignored struct{}

func (w *world) openSessions(n int) (ids []string) {
	open := func(int) (string, any) { return "", api.OpenSession{TTLMs: api.SessionTTLMaxMs} }
	for _, session := range batch[api.Session](w, api.OpOpenSession, n, open) {
		ids = append(ids, session.ID)
	}
	return ids
}
