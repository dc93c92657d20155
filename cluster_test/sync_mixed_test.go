package cluster_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestUpgrade_AMappingThatAnOlderNodeCannotFollowIsRefusedByItsName(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	place := ownPlace(t)
	w := newTable(t, place.MySQLDSN, place.RedisAddr, place.Prefix)
	w.exec("CREATE TABLE parts (id INT PRIMARY KEY, item BIGINT NOT NULL, KEY (item))")
	file := filepath.Join(t.TempDir(), "mapping.yaml")
	spec := "{source: main, target: cache, table: parts, primary_key: [id], key_columns: [item], key: 'parts:{item}', mode: write_through, encoding: set, columns: [{name: id}], group: {}}"
	if err := os.WriteFile(file, []byte(spec), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.Start(t, harness.Options{Binary: harness.Build(t, harness.Checkout(t, "48ad541"), "cmd/node"), MySQL: place.MySQLDSN, Redis: place.RedisAddr})
	q, old := newCLI(t, c), c.Nodes[2]
	upgrade := func(n *harness.Node) {
		n.Term()
		n.Wait()
		n.Binary = harness.Build(t, "", "cmd/node")
		n.Start()
		c.AwaitWhole()
	}
	upgrade(c.Nodes[0])
	upgrade(c.Nodes[1])
	c.Await("a new node to lead", func() error {
		if c.Leader() != old {
			return nil
		}
		_, err := c.Send(t.Context(), old, harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"})
		return errors.Join(errors.New("the old one leads"), err)
	})
	refused := q.start(t, "mapping", "apply", "parts", "-f", file)
	refused.wantCode(t, 1)
	wantPart(t, refused.err.String(), old.ID)
	upgrade(old)
	c.Await("the mapping to be accepted", func() error {
		run := q.start(t, "mapping", "apply", "parts", "-f", file)
		if <-run.done; run.ProcessState.ExitCode() != 0 {
			return errors.New(run.err.String())
		}
		return nil
	})
}
