package sdk_test

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// stopSignals are the signals that end a process, with their exit codes.
var stopSignals = map[syscall.Signal]int{syscall.SIGTERM: 143, syscall.SIGINT: 130, syscall.SIGHUP: 129}

func TestAttend_SignalWithoutRunTakesTheRegistrationBack(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	for sig, code := range stopSignals {
		t.Run(sig.String(), func(t *testing.T) {
			pool.Parallel(t)
			cluster, addr := listen(t)
			c := startChild(t, roleIdle, "idle", addr)
			if err := syscall.Kill(-c.cmd.Process.Pid, sig); err != nil { // to the process group, as a terminal does
				t.Fatal(err)
			}
			if got := c.exitsWithin(2 * time.Second); got != code {
				t.Errorf("exit code %d, not %d", got, code)
			}
			harness.Until(t, "the cluster to know", func() bool { return cluster.Instances()[0].State == api.StateLeft })
		})
	}
}

func TestAttend_SignalEndsAProcessWhoseClusterDoesNotAnswer(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	for sig, code := range stopSignals {
		t.Run(sig.String(), func(t *testing.T) {
			pool.Parallel(t)
			silent, err := net.Listen("tcp", "127.0.0.1:0")
			must(t, err)
			defer silent.Close()
			c := startChild(t, roleJoins, "joins", silent.Addr().String())
			asked, err := silent.Accept() // Join has begun, and waits 2 s for an answer
			must(t, err)
			defer asked.Close()
			c.signal(sig)
			_ = c.cmd.Process.Signal(sig) // the process may have ended
			if got := c.exitsWithin(1500 * time.Millisecond); got != code {
				t.Errorf("exit code %d, not %d", got, code)
			}
		})
	}
}

func TestAttend_OperatorsDrainWithoutRunFinishesRequestsAndEndsTheProcess(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := listen(t)
	c := startChild(t, roleServe, "serve", addr)
	harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
	response, err := http.Get("http://" + c.addr + "/slow") // returns when the handler has begun
	must(t, err)
	defer func() { _ = response.Body.Close() }()
	must(t, cluster.Drain(cluster.Instances()[0].ID))
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != "done" {
		t.Errorf("the request was cut: %q, %v", body, err)
	}
	if got := c.exitsWithin(childGrace); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	if v := cluster.Instances()[0]; v.State != api.StateLeft {
		t.Errorf("the cluster has %+v", v)
	}
}

func TestRun_SIGHUPDrainsUnlessItWasIgnored(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	_, addr := listen(t)
	c := startChild(t, roleApp, "hup", addr)
	c.signal(syscall.SIGHUP)
	if got := c.exitsWithin(childGrace); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	executable, err := os.Executable()
	must(t, err)
	cmd := exec.Command("/bin/sh", "-c", `trap "" HUP; exec "$0"`, executable) // as nohup does
	cmd.Env = append(os.Environ(), envRole+"="+roleApp, client.EnvAddrs+"="+addr, client.EnvInstance+"=nohup", client.EnvGrace+"="+childGrace.String())
	lines, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	defer func() { _ = cmd.Process.Kill() }()
	log := make([]byte, 0, 64<<10)
	for !bytes.Contains(log, []byte("listening")) {
		n, err := lines.Read(log[len(log):cap(log)])
		must(t, err)
		log = log[:len(log)+n]
	}
	must(t, cmd.Process.Signal(syscall.SIGHUP))
	<-time.After(300 * time.Millisecond)
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	rest, _ := io.ReadAll(lines)
	if err := cmd.Wait(); err != nil || strings.Contains(string(rest), "signal hangup") {
		t.Errorf("%v: %s", err, rest)
	}
}

// The log collector ends while the instance serves. The next log line must not end the instance.
func TestRun_ClosedLogPipeDoesNotKillTheProcess(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := listen(t)
	executable, err := os.Executable()
	must(t, err)
	cmd := exec.Command(executable)
	cmd.Env = append(os.Environ(), envRole+"="+roleApp, client.EnvAddrs+"="+addr, client.EnvInstance+"=piped", client.EnvGrace+"="+childGrace.String())
	reader, writer, err := os.Pipe()
	must(t, err)
	cmd.Stdout, cmd.Stderr = writer, writer
	must(t, cmd.Start())
	defer func() { _ = cmd.Process.Kill() }()
	_ = writer.Close()
	harness.Until(t, "ready", func() bool {
		all := cluster.Instances()
		return len(all) == 1 && all[0].State == api.StateReady
	})
	must(t, reader.Close())
	must(t, cmd.Process.Signal(syscall.SIGTERM)) // the drain logs each phase
	if err := cmd.Wait(); err != nil {
		t.Errorf("ended with %v", err)
	}
	if v := cluster.Instances()[0]; v.State != api.StateLeft {
		t.Errorf("the cluster has %+v", v)
	}
}
