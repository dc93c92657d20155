package instances

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

const (
	shownWithin   = 700 * time.Millisecond // from what a process does until its clients see it
	clientPatient = seenWithin
)

// stopMessage is the message with which an application says that it stops. Streams learn of it before the first phase is
// logged.
const stopMessage = "stopping"

// guest is a client whose connection does not end by itself, with what it receives.
type guest struct {
	name      string
	sends     string
	greeting  string // end of what it receives at once
	farewell  string // part of what it receives at the end
	from, to  string // phases, or stopMessage: the connection ends after from has begun, and before to begins
	conn      net.Conn
	heard     []byte
	endedAt   time.Time
	endedWith error
}

func (g *guest) String() string { return g.name }

// When an instance stops, each open connection ends with a sign that its client understands, in the phase for it. No
// client waits for an answer that will not come, and no idle client delays the drain.
func TestShutdown_EveryKindOfConnectionEndsWithASign(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	b := watchInstances(t, c)
	a, id := startApp(t, c, t.TempDir(), "guests", "host", exampleGrace)
	if _, err := b.awaitOne(id, "to be ready", seenWithin, inState(api.StateReady)); err != nil {
		t.Fatal(err)
	}
	guests := []*guest{
		{name: "server-sent events", sends: once("/events"), greeting: "event: hello\n\n", farewell: "event: goodbye", from: stopMessage, to: "reject"},
		{name: "hijacked connection", sends: get("/socket"), greeting: "\r\n\r\n", farewell: "\x88\x02\x03\xe9", from: stopMessage, to: "reject"},
		{name: "long poll", sends: once("/poll"), farewell: "HTTP/1.1 503", from: stopMessage, to: "reject"},
		{name: "slow body", sends: "POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nslow", farewell: "HTTP/1.1 408", from: "reject", to: "consumers"},
		{name: "idle kept-alive connection", sends: "POST /orders HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n", greeting: `{"id":1}`, from: "close", to: "leave"},
		{name: "connection opened in advance", from: "close", to: "leave"},
	}
	for _, g := range guests {
		if err := g.arrive(a); err != nil {
			t.Fatalf("%s: %v", g.name, err)
		}
		t.Cleanup(func() { _ = g.conn.Close() })
	}
	late := harness.Lateness(t)
	if err := a.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	together(t, guests, (*guest).stay)
	if code := a.Wait(t, seenWithin); code != client.ExitLeftovers { // the slow body
		t.Errorf("exit code %d", code)
	}
	begun := phasesBegun(a)
	for _, g := range guests {
		g.judge(t, begun, shownWithin+late())
	}
}

func get(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: x\r\n\r\n" }

// once returns a request whose answer ends with the connection.
func once(path string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
}

// arrive connects, sends the request, and waits for the greeting.
func (g *guest) arrive(a *rolling.App) (err error) {
	if g.conn, err = net.Dial("tcp", strings.TrimPrefix(a.Base, "http://")); err != nil {
		return err
	}
	if err := g.conn.SetDeadline(time.Now().Add(clientPatient)); err != nil {
		return err
	}
	if _, err := io.WriteString(g.conn, g.sends); err != nil {
		return err
	}
	if g.greeting == "" {
		return nil
	}
	in := bufio.NewReaderSize(g.conn, 1)
	for heard := []byte{}; !bytes.Contains(heard, []byte(g.greeting)); {
		one, err := in.ReadByte()
		if err != nil {
			return fmt.Errorf("after %q: %w", heard, err)
		}
		heard = append(heard, one)
	}
	g.heard, err = in.Peek(in.Buffered())
	g.heard = bytes.Clone(g.heard)
	return err
}

// stay reads until the connection ends.
func (g *guest) stay() error {
	more, err := io.ReadAll(g.conn)
	g.endedAt, g.endedWith = time.Now(), err
	g.heard = append(g.heard, more...)
	return nil
}

func (g *guest) judge(t *testing.T, begun map[string]time.Time, shown time.Duration) {
	t.Helper()
	if g.endedWith != nil || !strings.Contains(string(g.heard), g.farewell) {
		t.Errorf("%s ends with %q, %v", g.name, g.heard, g.endedWith)
	}
	from, to := begun[g.from], begun[g.to]
	if from.IsZero() || to.IsZero() || g.endedAt.Before(from) || g.endedAt.After(to.Add(shown)) {
		t.Errorf("%s ends at %s; phase %s began at %s, phase %s at %s", g.name, g.endedAt, g.from, from, g.to, to)
	}
}

// phasesBegun returns when the application began to stop, and when each phase of the drain began, according to its log.
func phasesBegun(a *rolling.App) map[string]time.Time {
	begun := map[string]time.Time{}
	for line := range strings.Lines(a.Output()) {
		var entry struct {
			Time       time.Time
			Msg, Phase string
		}
		if json.Unmarshal([]byte(line), &entry) != nil {
			continue
		}
		switch entry.Msg {
		case stopMessage:
			begun[stopMessage] = entry.Time
		case "drain":
			begun[entry.Phase] = entry.Time
		}
	}
	return begun
}
