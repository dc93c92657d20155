package pacing

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// network has servers that answer a request after the time in its path.
type network struct {
	*Transport
	dials, dialing, open atomic.Int64
	overlapped           atomic.Bool
}

// newNetwork lets handshake say how long the nth dial takes, and how it ends.
func newNetwork(t *testing.T, handshake func(n int64) (time.Duration, error)) *network {
	n := &network{}
	base := &http.Transport{MaxIdleConnsPerHost: 64, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		if n.dialing.Add(1) > 1 {
			n.overlapped.Store(true)
		}
		defer n.dialing.Add(-1)
		takes, err := handshake(n.dials.Add(1))
		select {
		case <-time.After(takes):
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		near, far := net.Pipe()
		go n.serve(far)
		return near, nil
	}}
	n.Transport = New(base, base)
	t.Cleanup(n.Close)
	return n
}

func (n *network) serve(conn net.Conn) {
	n.open.Add(1)
	defer n.open.Add(-1)
	for in := bufio.NewReader(conn); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		delay, _ := time.ParseDuration(r.URL.Path[1:])
		time.AfterFunc(delay, func() { _, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok") })
	}
}

func (n *network) get(target string, timeout time.Duration, o Options) error {
	ctx, cancel := context.WithTimeout(With(context.Background(), o), timeout)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target, nil)
	response, err := n.RoundTrip(req)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.ReadAll(response.Body)
	return err
}

// flood sends 100 requests a second for ten seconds, each with half a second, and returns how many were answered.
func (n *network) flood(target string) int64 {
	var answered atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		callers.Go(func() {
			if n.get(target, 500*time.Millisecond, kept) == nil {
				answered.Add(1)
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	callers.Wait()
	return answered.Load()
}

var kept = Options{KeepFor: 10 * time.Second}

func always(takes time.Duration, err error) func(int64) (time.Duration, error) {
	return func(int64) (time.Duration, error) { return takes, err }
}

func TestTransport_FloodCausesFewDialsAndOneAtATime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		handshake             func(int64) (time.Duration, error)
		target                string
		dialsMax, answeredMin int64
	}{
		"a healthy server":  {always(time.Millisecond, nil), "a/1ms", 1, 1000},
		"slow handshakes":   {always(2500*time.Millisecond, nil), "a/1ms", 3, 600},
		"endless handshake": {always(time.Hour, nil), "a/1ms", 3, 0},
		"broken handshakes": {always(time.Millisecond, io.EOF), "a/1ms", 27, 0},
		"late answers":      {always(time.Millisecond, nil), "a/1h", 51 + 27, 0}, // until the first timeout, nothing looks wrong
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, c.handshake)
			answered := n.flood(c.target)
			if n.dials.Load() > c.dialsMax || answered < c.answeredMin || n.overlapped.Load() {
				t.Errorf("%s: %d dials, %d answers, overlapping: %v", name, n.dials.Load(), answered, n.overlapped.Load())
			}
		})
	}
}

func TestTransport_TimeoutKeepsTheConnectionForALimitedTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		target string
		o      Options
		open   int64
	}{{"a/2s", kept, 1}, {"a/1h", kept, 0}, {"a/2s", Options{}, 0}} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, always(0, nil))
			began := time.Now()
			err := n.get(c.target, time.Second, c.o)
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrNoConnection) || time.Since(began) != time.Second {
				t.Errorf("%+v: %v after %v", c, err, time.Since(began))
			}
			time.Sleep(kept.KeepFor)
			if n.open.Load() != c.open {
				t.Errorf("%+v: %d connections are open", c, n.open.Load())
			}
			if err := n.get("a/0s", time.Second, c.o); err != nil || n.dials.Load() != 2-c.open {
				t.Errorf("%+v: the next request returns %v after %d dials", c, err, n.dials.Load())
			}
		})
	}
}

func TestTransport_DeadNodeDoesNotDelayAFailover(t *testing.T) {
	t.Parallel()
	for next, waited := range map[string]time.Duration{"other/0s": time.Millisecond, "balancer/0s": 1500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, func(n int64) (time.Duration, error) { return map[int64]time.Duration{1: time.Hour}[n], nil })
			if err := n.get("balancer/0s", waited, kept); !errors.Is(err, ErrNoConnection) {
				t.Errorf("the request to the dead node returns %v", err)
			}
			if err := n.get(next, 25*time.Millisecond, kept); err != nil {
				t.Errorf("the next request, to %s: got %v, want no error", next, err)
			}
		})
	}
}

func TestTransport_ReachesARestartedNodeAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var listens atomic.Bool
		n := newNetwork(t, func(int64) (time.Duration, error) {
			return 0, map[bool]error{false: syscall.ECONNREFUSED}[listens.Load()]
		})
		n.flood("a/0s")
		listens.Store(true)
		if err := n.get("a/0s", time.Millisecond, kept); err != nil {
			t.Error(err)
		}
	})
}

func TestTransport_KeepaliveDialsBeforeParkedRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, always(50*time.Millisecond, nil))
		var waits sync.WaitGroup
		defer waits.Wait()
		for range 200 {
			waits.Go(func() { _ = n.get("a/20s", time.Minute, Options{Parked: true}) })
		}
		synctest.Wait()
		if err := n.get("a/0s", 101*time.Millisecond, kept); err != nil {
			t.Error(err)
		}
	})
}

func TestTransport_BalancerWithAFrozenNodeHoldsUpDialsOnlyBriefly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, func(n int64) (time.Duration, error) { return map[int64]time.Duration{3: time.Hour}[n], nil })
		for range 2 {
			_ = n.get("balancer/1h", time.Second, kept)
		}
		go func() { _ = n.get("balancer/20s", time.Minute, Options{Parked: true}) }()
		synctest.Wait()
		if err := n.get("balancer/0s", 3100*time.Millisecond, kept); err != nil {
			t.Error(err)
		}
	})
}

// A handshake takes two round trips of 60 ms.
func TestTransport_ManyWaitsAtADistantServerDoNotHoldUpOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, always(120*time.Millisecond, nil))
		var waits sync.WaitGroup
		defer waits.Wait()
		for range 80 {
			waits.Go(func() { _ = n.get("a/20s", time.Minute, Options{Parked: true}) })
		}
		time.Sleep(2 * time.Second)

		for range 20 {
			waits.Go(func() {
				if err := n.get("a/500ms", time.Second, Options{Parked: true}); err != nil {
					t.Errorf("a later wait returns %v, want a response", err)
				}
			})
		}
	})
}

func TestTransport_DialsStopOverlappingWhenTheyBecomeSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, func(n int64) (time.Duration, error) {
			return map[bool]time.Duration{true: 10 * time.Millisecond, false: 900 * time.Millisecond}[n <= 20], nil
		})
		var waits sync.WaitGroup
		defer waits.Wait()
		for range 200 {
			waits.Go(func() { _ = n.get("a/20s", 10*time.Second, Options{Parked: true}) })
		}

		time.Sleep(time.Second)
		atFirst := n.overlapped.Swap(false)
		time.Sleep(8 * time.Second)
		if later := n.overlapped.Load(); !atFirst || later {
			t.Errorf("prompt dials overlap: %t, slow ones: %t; want only the prompt ones", atFirst, later)
		}
	})
}
