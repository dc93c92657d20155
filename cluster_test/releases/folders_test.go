package releases

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// onFolder returns a cluster of one node that does not run yet, with a copy of a recorded data folder.
func onFolder(t *testing.T, commit, store string) (*harness.Cluster, fs.FS) {
	c := harness.New(t, harness.Options{Nodes: 1, Open: true})
	c.Nodes[0].Settings = map[string]string{"log_store": store, "min_voters": "1", "on_sigterm": "stop", "disk_timeout": "1m"}
	folder, err := zip.OpenReader(filepath.Join("testdata", commit, store+".zip"))
	must(t, err)
	t.Cleanup(func() { must(t, folder.Close()) })
	must(t, os.CopyFS(c.Nodes[0].Dir, folder))
	return c, folder
}

// servesRecordedState checks rows that all recorded states have, and that the cluster takes writes.
func servesRecordedState(t *testing.T, c *harness.Cluster, services ...string) {
	t.Helper()
	var locks api.Locks
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=report"}, &locks)
	if len(locks.Locks) != 1 || len(locks.Locks[0].Holders) != 1 || locks.Locks[0].Holders[0].Session != "holder" {
		t.Errorf("the recorded lock is %+v", locks.Locks)
	}
	for _, name := range services {
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/" + name}, nil)
	}
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/afterwards", Body: api.PutService{}}, nil)
}

func TestFolder_NodeServesFromThatOfARelease(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "48ad541", store)
			c.Nodes[0].Start()
			c.AwaitReady()
			servesRecordedState(t, c, "only-in-the-log")
		})
	}
}

var advisedCommand = regexp.MustCompile("`quiesce ([^`]+)`")

// refusal starts the present node on a folder of 51764f6, and returns the two commands that it advises.
func refusal(t *testing.T, n *harness.Node) (save, restore string) {
	t.Helper()
	n.Binary = ""
	n.Start()
	code, commands := n.Wait(), advisedCommand.FindAllStringSubmatch(n.Output(), 2)
	if code != 78 || len(commands) != 2 {
		t.Fatalf("exit code %d: %s", code, n.Output())
	}
	return commands[0][1], commands[1][1]
}

// follow runs an advised command in a folder.
func follow(t *testing.T, c *harness.Cluster, dir, command string) {
	t.Helper()
	run := exec.CommandContext(t.Context(), harness.Build(t, "", "cmd/quiesce"), strings.Fields(command)...)
	run.Dir, run.Env = dir, c.Env()
	if out, err := run.CombinedOutput(); err != nil {
		t.Fatalf("quiesce %s: %v: %s", command, err, out)
	}
}

func TestFolder_OfTheFirstReleaseIsLeftAloneAndItsBackupIsRestored(t *testing.T) {
	t.Parallel()
	c, recorded := onFolder(t, "51764f6", "boltdb")
	n, dir := c.Nodes[0], t.TempDir()
	save, restore := refusal(t, n)
	must(t, fs.WalkDir(recorded, "raft", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		was, err := fs.ReadFile(recorded, path)
		if !bytes.Equal(was, read(t, n.Dir, path)) {
			t.Errorf("the node has changed %s", path)
		}
		return err
	}))
	unpacked, err := gzip.NewReader(bytes.NewReader(read(t, "testdata/51764f6/backup.gz")))
	must(t, err)
	backup, err := io.ReadAll(unpacked)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, strings.TrimPrefix(save, "backup save ")), backup, 0o600))
	n.Wipe()
	n.Start()
	c.AwaitReady()
	follow(t, c, dir, restore)
	servesRecordedState(t, c, "web")
}

func TestFolder_AdviceMovesAClusterOfTheFirstRelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	old, dir := harness.Build(t, harness.Checkout(t, "51764f6"), "cmd/node"), t.TempDir()
	c := harness.New(t, harness.Options{Open: true})
	start := func(binary string) {
		for _, n := range c.Nodes {
			n.Binary, n.Settings = binary, map[string]string{"on_sigterm": "stop", "election_timeout": "1s"}
			n.Start()
		}
		c.AwaitReady()
	}
	stop := func() {
		for _, n := range c.Nodes {
			n.Kill()
		}
	}
	start(old)
	var session api.Session
	var lock api.Acquired
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/web", Body: map[string]int{"settle_ms": 1234}}, nil)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]int{"ttl_ms": 300_000}}, &session)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: "report"}}}}, &lock)
	stop()

	save, restore := refusal(t, c.Nodes[0])
	start(old)
	follow(t, c, dir, save)
	stop()
	for _, n := range c.Nodes {
		n.Dir += ".new"
	}
	start("")
	follow(t, c, dir, restore)

	var web api.Service
	if c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/web"}, &web); web.MinReadyMs != 1234 {
		t.Errorf("the service is %+v", web)
	}
	held := []api.Grant{{Name: "report", Token: lock.Grants[0].Token}}
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/release", Body: api.ReleaseLocks{Session: session.ID, Locks: held}}, nil)
	c.AwaitSameState()
}
