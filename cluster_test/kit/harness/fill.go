package harness

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// WithoutRights is a value for Node.Under. The node then has none of root's rights over other users' files.
const WithoutRights = `exec setpriv --bounding-set=-all --inh-caps=-all "$@"`

const (
	fillOps     = 200 // per batch, with 4 KB each
	fillBatches = 400 // enough for five segments of the log
)

// FillLog writes until a node ends because it cannot create another segment of its log. The state stays small. It uses
// one connection as long as the node runs, because a node without file descriptors accepts no other.
func (c *Cluster) FillLog(n *Node) {
	c.t.Helper()
	var session api.Session
	c.Must(Request{Method: http.MethodPost, Path: "/v1/sessions", Limit: exitWithin, Body: api.OpenSession{Name: "writer", TTLMs: api.SessionTTLMaxMs}}, &session)
	var batch api.Batch
	for i := range fillOps {
		body, err := json.Marshal(map[string]any{
			"session": session.ID, "value": strings.Repeat("v", api.ValueBytesMax),
			"locks": []map[string]string{{"name": fmt.Sprintf("fill-%d", i)}},
		})
		if err != nil {
			c.t.Fatal(err)
		}
		batch.Ops = append(batch.Ops, api.BatchOp{Op: "locks.acquire", Body: body})
	}
	for range fillBatches {
		_, err := c.Send(c.t.Context(), c.Nodes[0], Request{Method: http.MethodPost, Path: "/v1/batch", Limit: exitWithin, Body: batch})
		if err != nil {
			c.t.Logf("filling the log: %v", err)
			n.Wait()
		}
		if !n.Running() {
			return
		}
	}
	c.t.Fatalf("%s runs on: its log never needed another segment", n.ID)
}
