package startup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// givesUp matches advice that would cost the data folder.
var givesUp = regexp.MustCompile(`(?i)move .*away|empty|remove|delete|wipe|admit|permanently lost`)

// lastWords waits for a node to end with an exit code, and returns its last line.
func lastWords(t *testing.T, n *harness.Node, code int) string {
	t.Helper()
	got := n.Wait()
	lines := strings.Split(strings.TrimSpace(n.Output()), "\n")
	last := lines[len(lines)-1]
	if got != code || !strings.HasPrefix(last, "quiesce-node: ") {
		t.Errorf("exit code %d, want %d, after: %s", got, code, last)
	}
	return last
}

// refusedBySystem checks the last line of a node that ended because the system refused something. Its data folder is
// intact, so the line must not advise to give it up.
func refusedBySystem(t *testing.T, n *harness.Node, code int, words ...string) {
	t.Helper()
	last := lastWords(t, n, code)
	t.Log(last)
	for _, word := range append(words, n.Dir) {
		if !strings.Contains(last, word) {
			t.Errorf("it does not say %q", word)
		}
	}
	if givesUp.MatchString(last) {
		t.Errorf("the folder is sound, and the advice would cost it")
	}
}

// sole returns a cluster of one node. The data folder of the node is a volume of its own.
func sole(t *testing.T, bytes int) (*harness.Cluster, *harness.Node, *harness.Volume) {
	t.Helper()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: map[string]string{"min_voters": "1", "on_sigterm": "stop"}})
	volume, err := harness.Mount(t, c.Nodes[0].Dir, bytes)
	if err != nil {
		t.Skipf("NOT TESTED: %v", err)
	}
	return c, c.Nodes[0], volume
}

func putService(t *testing.T, c *harness.Cluster, name string) {
	t.Helper()
	c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + name, Body: map[string]any{"max_unavailable": 1}}, nil)
}

// comesBack starts the node after the cause was removed, and checks that acknowledged services still exist.
func comesBack(t *testing.T, c *harness.Cluster, n *harness.Node, services ...string) {
	t.Helper()
	n.Start()
	c.AwaitReady()
	for _, name := range services {
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/" + name}, nil)
	}
}

func TestEnd_FullDiskIsNoDamage(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c, n, volume := sole(t, 30<<20)
	delete(n.Settings, "wal_segment_mib")
	free := volume.Fill()
	n.Start()
	refusedBySystem(t, n, 74, "no space left on device", "free some space")
	free()
	n.Start()
	refusedBySystem(t, n, 74, "no space left on device", "free some space") // the volume is smaller than one segment of the log
	volume.Resize(400 << 20)
	comesBack(t, c, n)
	putService(t, c, "before")

	free = volume.Fill()
	c.FillLog(n)
	refusedBySystem(t, n, 74, "no space left on device", "free some space", "Nothing acknowledged is lost")
	n.Start()
	if endsSoon(c, n) {
		refusedBySystem(t, n, 74, "no space left on device", "free some space")
	} else {
		n.Kill() // a free page was enough to start
	}
	free()
	comesBack(t, c, n, "before")
}

func TestStart_SmallSegmentsFitASmallVolumeAndMayChange(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c, n, _ := sole(t, 30<<20)
	var services []string
	for _, mib := range []string{"2", "1", "4"} {
		n.Settings["wal_segment_mib"] = mib
		comesBack(t, c, n, services...)
		putService(t, c, "with-"+mib)
		services = append(services, "with-"+mib)
		n.Kill()
	}
}

func TestEnd_NoFileDescriptorsIsNoDamage(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: map[string]string{"min_voters": "1", "on_sigterm": "stop"}})
	n := c.Nodes[0]
	n.Start()
	c.AwaitReady()
	putService(t, c, "before")
	n.LimitFiles(3)
	c.FillLog(n)
	refusedBySystem(t, n, 75, "too many open files", "LimitNOFILE")
	comesBack(t, c, n, "before")
	n.Term()
	n.Wait()

	told := 0
	for files := 10 + rand.IntN(2); files < 40; files += 2 { // Go itself needs up to 8. With more files, the start fails later
		n.Under = fmt.Sprintf(`ulimit -n %d; exec "$@"`, files)
		n.Start()
		if !endsSoon(c, n) {
			break
		}
		if last := lastWords(t, n, 75); givesUp.MatchString(last) || !strings.Contains(last, "too many open files") {
			t.Errorf("%d files: %s", files, last)
		}
		told++
	}
	if told == 0 {
		t.Error("no limit was too low")
	}
	if n.Running() {
		n.Kill()
	}
	n.Under = ""
	comesBack(t, c, n, "before")
}

// endsSoon waits until the node has ended or is ready, and reports whether it has ended.
func endsSoon(c *harness.Cluster, n *harness.Node) bool {
	c.Await("the node to end or to be ready", func() error {
		if !n.Running() {
			return nil
		}
		return c.Ready(n)
	})
	return !n.Running()
}

func TestEnd_ReadOnlyVolumeIsNoDamage(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c, n, volume := sole(t, 200<<20)
	n.Start()
	c.AwaitReady()
	putService(t, c, "before")
	n.Kill()
	undo := volume.Protect()
	n.Start()
	refusedBySystem(t, n, 74, "read-only file system", "mount it for writing")
	undo()
	comesBack(t, c, n, "before")
}

// The node runs without the rights of root. Each file and folder of its data belongs to another user for one start.
func TestEnd_WrongOwnerIsNoDamage(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: only root can give files away")
	}
	c := harness.New(t, harness.Options{Nodes: 1, Settings: map[string]string{"min_voters": "1", "on_sigterm": "stop"}})
	n := c.Nodes[0]
	n.Under = harness.WithoutRights
	const nobody = 65534
	n.Dir = filepath.Join(t.TempDir(), "closed", n.ID) // the node may not read the parent folder
	if err := errors.Join(os.MkdirAll(n.Dir, 0o700), os.Chmod(filepath.Dir(n.Dir), 0o711), os.Chown(filepath.Dir(n.Dir), nobody, nobody)); err != nil {
		t.Fatal(err)
	}
	n.Start()
	c.AwaitReady()
	putService(t, c, "before")
	n.Kill()
	err := filepath.Walk(n.Dir, func(path string, info os.FileInfo, err error) error {
		if err != nil || strings.HasSuffix(path, "/lock") {
			return err
		}
		if err := os.Chmod(path, info.Mode()&^0o077); err != nil { // no rights for others
			return err
		}
		if err := os.Chown(path, nobody, nobody); err != nil {
			return err
		}
		n.Start()
		refusedBySystem(t, n, 77, "permission denied", "chown -R 0 "+n.Dir)
		return os.Chown(path, 0, 0)
	})
	if err != nil {
		t.Fatal(err)
	}
	comesBack(t, c, n, "before")
}

// The kernel refuses to reserve space for the first segment of the log, with each errno that it may return.
func TestEnd_EveryRefusalOfTheSystemIsTold(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	executable, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for errno, code := range map[syscall.Errno]int{
		syscall.ENOSPC: 74, syscall.EDQUOT: 74, syscall.EROFS: 74, syscall.EIO: 74,
		syscall.EFBIG: 74, syscall.ENODEV: 74, syscall.ESTALE: 74, syscall.EINVAL: 74,
		syscall.EACCES: 77, syscall.EPERM: 77, syscall.ENOMEM: 75, syscall.EMFILE: 75, syscall.ENFILE: 75,
	} {
		t.Run(errno.Error(), func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Nodes: 1, Settings: map[string]string{"min_voters": "1", "on_sigterm": "stop"}})
			n := c.Nodes[0]
			n.Under = fmt.Sprintf(`%s=%d exec %q "$@"`, envDenied, errno, executable)
			n.Start()
			refusedBySystem(t, n, code, errno.Error())
			n.Under = ""
			comesBack(t, c, n)
		})
	}
}

// playDenied makes the system refuse fallocate to this process, and then executes the program in its arguments.
func playDenied(errno string) int {
	var number uint32
	if _, err := fmt.Sscan(errno, &number); err != nil {
		return 2
	}
	const (
		load        = syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS
		jumpIfEqual = syscall.BPF_JMP | syscall.BPF_JEQ | syscall.BPF_K
		answer      = syscall.BPF_RET | syscall.BPF_K

		noNewPrivileges, seccomp = 38, 22
		allow, refuse            = 0x7fff0000, 0x00050000
	)
	filter := []syscall.SockFilter{
		{Code: load}, {Code: jumpIfEqual, K: syscall.SYS_FALLOCATE, Jf: 1}, {Code: answer, K: refuse | number}, {Code: answer, K: allow},
	}
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread() // the filter belongs to this thread, and stays in force after exec
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, noNewPrivileges, 1, 0, 0, 0, 0); errno != 0 {
		return 3
	}
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, seccomp, 2, uintptr(unsafe.Pointer(&program)), 0, 0, 0); errno != 0 {
		return 4
	}
	fmt.Fprintln(os.Stderr, syscall.Exec(os.Args[1], os.Args[1:], os.Environ()))
	return 5
}

// Whichever page or file is damaged, the node reports the damage in a sentence, and never panics.
func TestEnd_DamageIsASentence(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: map[string]string{"min_voters": "1", "on_sigterm": "stop"}})
	n := c.Nodes[0]
	n.Start()
	c.AwaitReady()
	n.Kill()
	for _, name := range []string{"raft/stable.db", "raft/wal/wal-meta.db"} {
		path := filepath.Join(n.Dir, name)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		spoil := func(content []byte) {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		const page = 4096
		refusals := 0
		for at := 2 * page; at < len(whole); at += page {
			spoiled := bytes.Clone(whole)
			for i := range page / 8 {
				binary.NativeEndian.PutUint64(spoiled[at+8*i:], 0xdeadbeefdeadbeef)
			}
			spoil(spoiled)
			n.Start()
			if endsSoon(c, n) {
				refusals++
				if last := lastWords(t, n, 78); !strings.Contains(last, "damaged") || !strings.Contains(last, "quiesce node admit n1") {
					t.Errorf("%s, byte %d: %s", name, at, last)
				}
			} else {
				n.Kill() // an unused page
			}
		}
		if refusals == 0 {
			t.Errorf("%s: the node started whichever page was damaged", name)
		}
		spoil(whole)
	}
	comesBack(t, c, n)
}

// Signals that are repeated at once count as one. A signal more than a second later forces the end.
func TestEnd_RepeatedSignalIsOneWish(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, gap := range []time.Duration{0, 2 * time.Millisecond, 20 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(gap.String(), func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{})
			n := c.Follower()
			first := time.Now()
			n.Term()
			<-time.After(gap)
			n.Term()
			if between := time.Since(first); between > 900*time.Millisecond {
				t.Skipf("the signals were %s apart, and so may count as two", between)
			}
			if code := n.Wait(); code != 0 {
				t.Errorf("exit code %d: %s", code, n.Output())
			}
			c.AwaitStatus("the node to have left", func(s api.Cluster) bool { return harness.StatusOf(s, n.ID).Status == "left" })
		})
	}
	t.Run("forced", func(t *testing.T) {
		t.Parallel()
		c := harness.Start(t, harness.Options{Nodes: 1, Settings: map[string]string{"drain_delay": "20s"}})
		c.Nodes[0].Term()
		c.Nodes[0].AwaitOutput("msg=stopping", harness.ReadyWithin)
		<-time.After(1500 * time.Millisecond)
		began := time.Now()
		c.Nodes[0].Term()
		if last := lastWords(t, c.Nodes[0], 128+int(syscall.SIGTERM)); !strings.Contains(last, "another signal") || time.Since(began) > 15*time.Second {
			t.Errorf("after %s: %s", time.Since(began), last)
		}
	})
}
