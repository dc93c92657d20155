package harness

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Ticket takes a place in a queue and does not wait for the grant: an operation of a batch never waits.
func (c *Cluster) Ticket(t T, session, name string) uint64 {
	t.Helper()
	ask, err := json.Marshal(api.AcquireLocks{Session: session, Locks: []api.LockWanted{{Name: name}}, WaitMs: uint64(time.Minute.Milliseconds())})
	if err != nil {
		t.Fatal(err)
	}
	var answer api.BatchAnswer
	c.Must(Request{Method: http.MethodPost, Path: "/v1/batch", Key: "ticket-" + session,
		Body: api.Batch{Ops: []api.BatchOp{{Op: api.OpAcquire, Body: ask}}}}, &answer)
	var got api.Acquired
	if err := json.Unmarshal(answer.Results[0].Body, &got); err != nil || got.Ticket == 0 {
		t.Fatalf("no ticket: %+v, %v", answer.Results[0], err)
	}
	return got.Ticket
}
