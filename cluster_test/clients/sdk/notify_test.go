package sdk_test

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Systemd kills a unit TimeoutStopSec after STOPPING=1. So the instance sends that only when its drain cannot be undone
// any more.
func TestNotify_SystemdHearsOfReadinessAndOfTheDrainThatIsNotUndone(t *testing.T) {
	dir, err := os.MkdirTemp("", "systemd") // the path of a socket must be short
	must(t, err)
	defer os.RemoveAll(dir)
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	must(t, err)
	defer socket.Close()
	t.Setenv(client.EnvNotify, socket.LocalAddr().String())
	hears := func(want string) {
		t.Helper()
		text := make([]byte, 100)
		must(t, socket.SetReadDeadline(time.Now().Add(time.Minute)))
		n, err := socket.Read(text)
		if err != nil || string(text[:n]) != want {
			t.Fatalf("systemd hears %q, %v; want %q", text[:n], err, want)
		}
	}
	cluster, app, id, code := readyApp(t, client.LameDuck(3*time.Second))
	hears("READY=1")
	app.Ready() // a second call has no effect
	must(t, cluster.Drain(id))
	<-app.Draining()
	must(t, cluster.Undo(id))
	harness.Until(t, "ready again", func() bool {
		return probe(app.Readiness()) == http.StatusOK && cluster.Status(id).State == api.StateReady
	})

	closing, release, err := holds(app, client.PhaseClose)
	must(t, err)
	must(t, cluster.Drain(id))
	hears("STOPPING=1") // the drain that was undone sent nothing
	<-closing
	close(release)
	if got := exitCode(t, code); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
}
