package reach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

var (
	db    = Server{Source, "main"}
	cache = Server{Target, "cache"}
)

// world is three nodes with one cache, of which n1 leads. Faults are named as "n1 main" or "n2 port".
type world struct {
	state  *fsm.State
	prober *Prober

	mu        sync.Mutex
	faults    []string
	resting   []string
	accepted  uint64
	crowd     uint64 // connections that arrive between two looks
	asked     int    // surveys of servers
	transfers []string
}

func newWorld(faults ...string) *world {
	w := &world{state: fsm.New(), faults: faults}
	w.state.Apply(1, fsm.Entry{Ops: []fsm.Op{{Command: fsm.PutMapping{Name: "m", Spec: []byte("{}"), Source: db.Name, Target: cache.Name}}}})
	w.prober = NewProber("n1", nil, func(_ context.Context, s Server) error {
		if w.has("n1 " + s.Name) {
			return errors.New("no answer")
		}
		return nil
	})
	return w
}

func (w *world) has(fault string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.faults, fault)
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) View(f func(*fsm.State)) { f(w.state) }

func (w *world) Ports() map[string]string { return map[string]string{"n1": "a", "n2": "b", "n3": "c"} }

func (w *world) Pace() (time.Duration, bool) { return w.appendOf("n1"), w.has("n1 disk") }

func (w *world) appendOf(node string) time.Duration {
	switch {
	case w.has(node + " disk"):
		return 2 * time.Second
	case w.has(node + " mediocre disk"):
		return time.Second
	case w.has(node + " older"):
		return 0
	}
	return time.Millisecond
}

func (w *world) Survey(_ context.Context, q Question) Survey {
	w.change(func() { w.asked += min(1, len(q.Servers)) })
	survey := Survey{}
	for node := range w.Ports() {
		report := Report{Ports: map[string]bool{}, Resting: slices.Contains(w.resting, node), Append: w.appendOf(node)}
		for other := range q.Ports {
			if other != node {
				report.Ports[other] = !w.has(other+" port") && !w.has(node+" to "+other)
			}
		}
		for _, s := range q.Servers {
			if !w.has(node + " " + s.Name) {
				report.Servers = append(report.Servers, s)
			}
		}
		report.Identities = map[string]string{}
		for _, s := range q.Identify {
			if !w.has(node + " " + s.Name) {
				report.Identities[s.String()] = fmt.Sprint(s, w.has(node+" means another "+s.Name))
			}
		}
		if !w.has(node + " dead") {
			survey[node] = report
		}
	}
	return survey
}

// lead runs the task until it hands over, or for a minute, and returns the new leader or "".
func (w *world) lead() string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	accepted := func() (n uint64) {
		w.change(func() { w.accepted += w.crowd; n = w.accepted })
		return n
	}
	task := &Task{Cluster: term{w, cancel}, Prober: w.prober, PortWithin: time.Second, Accepted: accepted, Logger: slog.New(slog.DiscardHandler)}
	_ = task.Run(ctx)
	if len(w.transfers) == 0 {
		return ""
	}
	return w.transfers[len(w.transfers)-1]
}

// term ends when the leadership moves.
type term struct {
	*world
	end context.CancelFunc
}

func (t term) TransferTo(_ context.Context, node string) error {
	t.change(func() { t.transfers = append(t.transfers, node) })
	t.end()
	return nil
}

func TestTask_HandsOverOnlyToANodeThatDoesBetter(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		faults []string
		want   string
	}{
		{nil, ""},
		{[]string{"n1 port"}, "n2"},
		{[]string{"n1 port", "n2 port"}, "n3"},
		{[]string{"n1 port", "n2 dead"}, "n3"},
		{[]string{"n1 port", "n2 cache"}, "n3"},
		{[]string{"n1 port", "n2 main", "n3 main"}, "n2"},
		{[]string{"n1 port", "n2 port", "n3 port"}, ""},
		{[]string{"n2 to n1"}, ""},
		{[]string{"n1 disk"}, "n2"},
		{[]string{"n1 disk", "n2 disk"}, "n3"},
		{[]string{"n1 disk", "n2 cache"}, "n3"},
		{[]string{"n1 disk", "n2 port", "n3 older"}, ""},
		{[]string{"n1 disk", "n2 disk", "n3 mediocre disk"}, ""},
		{[]string{"n2 disk"}, ""},
		{[]string{"n1 main"}, "n2"},
		{[]string{"n1 cache", "n2 cache"}, "n3"},
		{[]string{"n1 cache", "n2 port"}, "n3"},
		{[]string{"n1 main", "n1 cache", "n2 cache"}, "n3"},
		{[]string{"n1 cache", "n2 cache", "n3 cache"}, ""},
		{[]string{"n1 cache", "n2 main", "n3 main"}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := newWorld(c.faults...).lead(); got != c.want {
				t.Errorf("%q: handed over to %q, want %q", c.faults, got, c.want)
			}
		})
	}
}

func TestTask_LeavesTheServersToTheLeaderWhileItReachesThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		if w.lead(); w.asked != 0 {
			t.Errorf("the other nodes were asked %d times", w.asked)
		}
	})
}

func TestTask_StaysThroughAShortFaultAndACrowd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("n1 main")
		time.AfterFunc(5*time.Second, func() { w.change(func() { w.faults = nil }) })
		if got := w.lead(); got != "" {
			t.Errorf("after a short fault it handed over to %s", got)
		}
		w = newWorld("n1 port")
		w.crowd = crowdConnections
		if got := w.lead(); got != "" {
			t.Errorf("among new connections it handed over to %s", got)
		}
	})
}

func TestTask_NodeThatHasHandedOverRestsLongerEachTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("n1 port")
		for _, rest := range []time.Duration{30 * time.Second, time.Minute, 2 * time.Minute} {
			w.lead()
			time.Sleep(rest - time.Second)
			before := w.prober.Probe(t.Context(), Question{}).Resting
			time.Sleep(time.Second)
			if after := w.prober.Probe(t.Context(), Question{}).Resting; !before || after {
				t.Errorf("a second before %v it rests: %t, and then: %t", rest, before, after)
			}
		}
		w = newWorld("n1 port")
		w.resting = []string{"n2", "n3"}
		if got := w.lead(); got != "" {
			t.Errorf("it handed over to %s, which rests", got)
		}
	})
}

func TestProber_NeedsAnAnswerAndNotOnlyAConnection(t *testing.T) {
	t.Parallel()
	answering := func(status int) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	p := NewProber("self", func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}, nil)
	defer p.Close()
	ports := p.Probe(t.Context(), Question{Ports: map[string]string{"well": answering(200), "proxy": answering(502)}, Within: time.Minute}).Ports
	if !ports["well"] || ports["proxy"] {
		t.Errorf("got %v, want true for well and false for proxy", ports)
	}
	ports = p.Probe(t.Context(), Question{Ports: map[string]string{"silent": silent.Addr().String()}, Within: 100 * time.Millisecond}).Ports
	if answered, tried := ports["silent"]; answered || !tried {
		t.Errorf("got %v, want an entry for silent that is false", ports)
	}
}

func TestTask_LeadershipStaysWithTheNodesThatMeanTheSameServer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		first, later []string
		others       []string
		want         string
	}{
		{first: []string{"n3 means another cache"}, others: []string{"n3"}},
		{first: []string{"n3 means another cache"}, later: []string{"n1 cache", "n2 cache"}, others: []string{"n3"}},
		{first: []string{"n2 means another main"}, later: []string{"n1 port"}, want: "n3"},
		{first: []string{"n2 means another cache"}, later: []string{"n1 cache"}, others: []string{"n2"}, want: "n3"},
		{first: []string{"n1 means another cache"}, want: "n2"},
		{first: []string{"n1 means another cache", "n3 dead"}, others: []string{"n2"}},
		{later: []string{"n1 cache"}, want: "n2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(c.first...)
			w.prober.Identify = func(context.Context, Server) (string, error) { return "", nil } // the world makes the surveys
			noticed := make(chan []string, 1)
			time.AfterFunc(10*time.Second, func() {
				others := w.prober.OtherServer(cache)
				w.change(func() { w.faults = append(w.faults, c.later...) })
				noticed <- others
			})
			got := w.lead()
			if others := <-noticed; got != c.want || !slices.Equal(others, c.others) {
				t.Errorf("%+v: handed over to %q, and has named %q", c, got, others)
			}
		})
	}
}
