package sdk_test

import (
	"bufio"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// runPlain runs the application without any options, and sends it SIGTERM when it listens. It returns the exit code and
// the standard error.
func runPlain(t *testing.T, addr, cluster string) (code int, text string) {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	executable, err := os.Executable()
	must(t, err)
	cmd := exec.Command(executable)
	cmd.Env = append(os.Environ(), envRole+"="+rolePlain, "ADDR="+addr, client.EnvAddrs+"="+cluster, client.EnvGrace+"=3s", client.EnvLameDuck+"=0")
	stderr, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	defer func() { _ = cmd.Process.Kill() }()
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		text += lines.Text() + "\n"
		if strings.Contains(lines.Text(), "listening") {
			must(t, cmd.Process.Signal(syscall.SIGTERM))
		}
	}
	_ = cmd.Wait() // ProcessState has the exit code
	return cmd.ProcessState.ExitCode(), text
}

func TestRun_SaysWhatHappensWithoutAnyConfiguration(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = taken.Close() })
	_, cluster := listen(t)
	for name, tc := range map[string]struct {
		addr, cluster string
		code          int
		says          []string
	}{
		"a normal life": {"127.0.0.1:0", cluster, client.ExitLeftovers, []string{"registered", "listening", "grace=3s", "signal terminated",
			"flush task \"cache\" panicked: on purpose\n", "sdk_test.playPlain.func1", "exit_code=75"}},
		"port in use":   {taken.Addr().String(), cluster, client.ExitFailed, []string{"address already in use"}},
		"wrong cluster": {"127.0.0.1:0", "127.0.0.1:1", client.ExitLeftovers, []string{"not registered", "127.0.0.1:1", client.EnvAddrs, "without coordination"}},
	} {
		t.Run(name, func(t *testing.T) {
			pool.Parallel(t)
			code, text := runPlain(t, tc.addr, tc.cluster)
			if code != tc.code {
				t.Errorf("exit code %d, not %d", code, tc.code)
			}
			for _, part := range tc.says {
				if !strings.Contains(text, part) {
					t.Errorf("does not say %q", part)
				}
			}
			t.Log(text)
		})
	}
}
