package outage

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const strangersMemoryMax = 512 << 20

// Any client that can connect can waste a node's time. It can neither end the node, nor make it use more memory than
// planned, nor keep members or other clients out. The cluster is open, because clients can do the most harm if they
// need no token.
func TestStrangers_CostNoNodeItsLifeOrItsPlace(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Open: true, Settings: map[string]string{"log_level": "error"}})
	leader := c.Leader()
	var session api.Session
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{TTLMs: 600_000}}, &session)
	for i := range 50 { // a table with large rows
		locks := make([]api.LockWanted, 16)
		for j := range locks {
			locks[j].Name = fmt.Sprintf("large/%d/%d", i, j)
		}
		c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire",
			Body: api.AcquireLocks{Session: session.ID, Locks: locks, Value: strings.Repeat("v", api.ValueBytesMax)}}, nil)
	}

	empty := `{"session":"s","locks":[{}` + strings.Repeat(",{}", 340_000) + `]}`
	deep := `{"session":` + strings.Repeat("[", 500_000) + strings.Repeat("]", 500_000) + `}`
	few := `{"session":"s","locks":[{}` + strings.Repeat(",{}", 60_000) + `]}`
	poll := "GET /v1/locks?limit=1000&wait_ms=10000&index=9007199254740991&consistency=stale HTTP/1.1\r\nHost: a\r\n\r\n"
	var done sync.WaitGroup
	for i, crowd := range []struct {
		size int
		to   string
		says string
	}{
		{300, leader.PeerAddr, ""},
		{300, leader.HTTPAddr, ""},
		{200, leader.HTTPAddr, "GET /v1/locks?limit=1000 HTTP/1.1\r\nHost: a\r\n\r\n"}, // these clients do not read the answer
		{1_000, leader.HTTPAddr, poll},
		{20, leader.HTTPAddr, posted(empty)},
		{20, leader.HTTPAddr, posted(deep)},
		{20, leader.HTTPAddr, posted(few)},
		{20, leader.HTTPAddr, posted(`{"session":"\xff"}`)},
	} {
		for range crowd.size {
			conn, err := net.Dial("tcp", crowd.to)
			if err != nil {
				t.Fatalf("crowd %d: %v", i, err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			done.Go(func() {
				_ = conn.SetWriteDeadline(time.Now().Add(5 * time.Second))
				_, _ = io.WriteString(conn, crowd.says)
			})
		}
	}
	for i := range 20 {
		c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire",
			Body: api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: fmt.Sprint("small/", i)}}}}, nil)
	}
	restarted := c.Others(leader)[0]
	restarted.Term()
	restarted.Wait()
	restarted.Start()
	c.AwaitReady(restarted)
	done.Wait()

	if peak := peakMemory(t, leader.PID()); peak > strangersMemoryMax {
		t.Errorf("the leader took %d MiB, planned are %d", peak>>20, strangersMemoryMax>>20)
	} else {
		t.Logf("the leader took %d MiB at most", peak>>20)
	}
	for _, n := range c.Nodes {
		if err := syscall.Kill(n.PID(), 0); err != nil || !n.Running() {
			t.Errorf("%s has ended", n.ID)
		}
	}
}

func posted(body string) string {
	return fmt.Sprintf("POST /v1/locks/acquire HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// peakMemory returns the highest resident size of a process, in bytes.
func peakMemory(t *testing.T, pid int) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kilobytes, err := strconv.Atoi(strings.Fields(rest)[0])
	if err != nil {
		t.Fatal(err)
	}
	return kilobytes << 10
}
