package harness

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Backup takes a backup through a node.
func (c *Cluster) Backup(through *Node) []byte {
	c.t.Helper()
	answer, err := c.client.Get(c.URL(through) + "/v1/cluster/backup")
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(answer.Body, api.BackupBytesMax))
	if err != nil || answer.StatusCode != http.StatusOK {
		c.t.Fatalf("backup through %s: %d %v", through.ID, answer.StatusCode, err)
	}
	return text
}

// Restore sends a backup to a node, without retries. query is the query of the URL, such as reason=test.
func (c *Cluster) Restore(through *Node, backup []byte, query string) (Answer, error) {
	answer, err := c.client.Post(c.URL(through)+"/v1/cluster/restore?"+query, api.ContentBackup, bytes.NewReader(backup))
	if err != nil {
		return Answer{}, err
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(answer.Body, answerBytesMax))
	return Answer{Status: answer.StatusCode, Header: answer.Header, Body: text}, err
}

// MustRestore restores a backup, and tries again during an election.
func (c *Cluster) MustRestore(t T, through *Node, backup []byte) api.Restored {
	t.Helper()
	answer, err := c.Restore(through, backup, "reason=test")
	for tries := 0; tries < 10 && err == nil && answer.Problem().Code == api.CodeNotApplied; tries++ { // an election
		time.Sleep(time.Second)
		answer, err = c.Restore(through, backup, "reason=test")
	}
	var out api.Restored
	if err == nil {
		err = answer.Into(&out)
	}
	if err != nil || answer.Status != http.StatusOK {
		t.Fatalf("restore through %s: %v", through.ID, err)
	}
	return out
}
