package startup

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	refuseWithin = harness.ReadyWithin
	devWithin    = harness.ReadyWithin // it takes far less: see the log
)

// refused runs the binary. It must end by itself with this exit code, and print one sentence that contains all words.
func refused(t *testing.T, code int, words []string, arguments ...string) {
	t.Helper()
	p := harness.Launch(t, filepath.Join(t.TempDir(), "log"), arguments...)
	if got := p.Wait(t, refuseWithin); got != code {
		t.Errorf("exit code %d instead of %d:\n%s", got, code, p.Output())
	}
	var said []string
	for line := range strings.Lines(p.Output()) {
		if strings.HasPrefix(line, "quiesce-node: ") {
			said = append(said, line)
		}
	}
	if len(said) != 1 {
		t.Fatalf("said %d sentences instead of one:\n%s", len(said), p.Output())
	}
	for _, word := range words {
		if !strings.Contains(said[0], word) {
			t.Errorf("the sentence does not name %q: %s", word, said[0])
		}
	}
	if strings.Contains(p.Output(), "goroutine ") {
		t.Errorf("a stack trace is no sentence:\n%s", p.Output())
	}
}

func TestStart_WrongUseIsRefusedWithOneSentence(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	dir := t.TempDir()
	file := func(text string) string {
		path := filepath.Join(dir, fmt.Sprintf("%d.yaml", len(text)))
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	t.Cleanup(func() {
		if _, err := os.Stat(filepath.Join(dir, "n1")); err == nil {
			t.Error("a refused start has made a data folder")
		}
	})
	peer, api := harness.FreeAddr(t), harness.FreeAddr(t)
	good := fmt.Sprintf("node_id: n1\ndata_dir: %q\nhttp_addr: %s\npeer_addr: %s\nexpect: [{id: n1, peer_addr: %q}]\n", filepath.Join(dir, "n1"), api, peer, peer)
	for name, tc := range map[string]struct {
		words     []string
		arguments []string
	}{
		"unknown flag":         {[]string{"-colour"}, []string{"-colour", "red"}},
		"stray argument":       {[]string{"serve"}, []string{"-dev", "serve"}},
		"no such file":         {[]string{"absent.yaml"}, []string{"-config", filepath.Join(dir, "absent.yaml")}},
		"unknown key":          {[]string{"colour"}, []string{"-config", file(good + "colour: red\n")}},
		"not YAML":             {[]string{".yaml"}, []string{"-config", file(good + "{{{")}},
		"no data folder":       {[]string{"data_dir"}, []string{"-config", file(strings.ReplaceAll(good, "data_dir", "#"))}},
		"wrong duration":       {[]string{"-drain-delay", "soon"}, []string{"-config", file(good), "-drain-delay", "soon"}},
		"wrong log store":      {[]string{"log_store", "tape"}, []string{"-config", file(good), "-log-store", "tape"}},
		"address without port": {[]string{"http_addr"}, []string{"-config", file(good), "-http-addr", "localhost"}},
		"any address":          {[]string{"http_addr", "0.0.0.0"}, []string{"-config", file(good), "-http-addr", "0.0.0.0:7400"}},
		"expects only others":  {[]string{"expect", "n2"}, []string{"-config", file(good), "-node-id", "n2"}},
		"dev off loopback":     {[]string{"-dev", "loopback"}, []string{"-dev", "-http-addr", "192.0.2.1:7400"}},
		"dev with a folder":    {[]string{"-dev", "data_dir"}, []string{"-dev", "-data-dir", dir}},
		"source without DSN":   {[]string{"main", "dsn"}, []string{"-config", file(good + "sources: {main: {}}\n")}},
		"DSN that is none":     {[]string{"main"}, []string{"-config", file(good + "sources: {main: {dsn: 'mysql://root@db'}}\n")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			refused(t, 64, tc.words, tc.arguments...)
		})
	}
}

func TestStart_TakenAddressIsNamed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, key := range []string{"http-addr", "peer-addr"} {
		t.Run(key, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = listener.Close() }()
			taken := listener.Addr().String()
			refused(t, 69, []string{taken}, "-dev", "-http-addr", harness.FreeAddr(t), "-"+key, taken)
		})
	}
}

// single starts a cluster of one node, which has written something.
func single(t *testing.T) (*harness.Cluster, *harness.Node) {
	t.Helper()
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]int{"ttl_ms": 600_000}}, nil)
	return c, c.Nodes[0]
}

func TestStart_SecondNodeOnOneFolderIsRefused(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c, n := single(t)
	refused(t, 69, []string{n.Dir, fmt.Sprint(n.PID())}, "-config", n.Config(), "-http-addr", harness.FreeAddr(t))
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]int{"ttl_ms": 600_000}}, nil) // the first node still works
}

func TestStart_FolderThatIsNotThisNodesIsRefused(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	_, n := single(t)
	n.Kill()
	refused(t, 78, []string{"n1", "n2"}, "-config", n.Config(), "-node-id", "n2", "-expect", "n2="+n.PeerAddr)
	refused(t, 78, []string{"boltdb", "wal"}, "-config", n.Config(), "-log-store", "boltdb")
	n.Start() // neither attempt has changed the folder
	n.AwaitOutput("serving", refuseWithin)
}

func TestStart_DamagedSnapshotIsRefusedWithTheRemedy(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	_, n := single(t)
	n.Kill()
	snapshot := filepath.Join(n.Dir, "raft", "snapshots", "9-1000000-1700000000000")
	if err := os.Mkdir(snapshot, 0o700); err != nil { // the node created the parent folder
		t.Fatal(err)
	}
	for _, name := range []string{"meta.json", "state.bin"} {
		if err := os.WriteFile(filepath.Join(snapshot, name), []byte("{torn"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	refused(t, 78, []string{"snapshot", "quiesce node admit n1"}, "-config", n.Config())
}

func TestStart_FolderThatCannotBeIsRefused(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	dir := t.TempDir()
	blocked := filepath.Join(dir, "file")
	if err := os.WriteFile(blocked, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	addr := harness.FreeAddr(t)
	p := harness.Launch(t, filepath.Join(dir, "log"), "-node-id", "n1", "-data-dir", blocked, "-http-addr", harness.FreeAddr(t), "-peer-addr", addr, "-expect", "n1="+addr)
	if code := p.Wait(t, refuseWithin); code == 0 || code == -1 || !strings.Contains(p.Output(), blocked) {
		t.Errorf("exit code %d:\n%s", code, p.Output())
	}
}

func TestStart_DevNodeIsReadyAtOnceAndStopsCleanly(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	addr := harness.FreeAddr(t)
	began := time.Now()
	p := harness.Launch(t, filepath.Join(t.TempDir(), "log"), "-dev", "-http-addr", addr)
	harness.Eventually(t, devWithin, "the node to be ready", func() error {
		response, err := http.Get("http://" + addr + "/readyz")
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("readyz answers %d", response.StatusCode)
		}
		return nil
	})
	t.Logf("ready after %s", time.Since(began).Round(time.Millisecond))
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.Wait(t, refuseWithin); code != 0 {
		t.Errorf("exit code %d:\n%s", code, p.Output())
	}
}
