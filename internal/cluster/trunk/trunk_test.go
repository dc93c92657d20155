package trunk

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// connected returns a running client and the other end of its connection.
func connected(t *testing.T) (*Client, net.Conn) {
	near, far := net.Pipe()
	c := NewClient(near)
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return c, far
}

// serving returns a client of a server, which runs until ctx ends.
func serving(ctx context.Context, t *testing.T, handle Handler) *Client {
	c, far := connected(t)
	var running sync.WaitGroup
	running.Go(func() { _ = Serve(ctx, far, handle) })
	t.Cleanup(running.Wait)
	return c
}

func TestCall_EachGetsItsOwnAnswerHoweverLongThatTakes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := serving(t.Context(), t, func(_ context.Context, request []byte) []byte {
			n, _ := strconv.Atoi(string(request))
			time.Sleep(time.Duration(n%60) * time.Second)
			return request
		})
		var calls sync.WaitGroup
		for i := range 1_000 {
			calls.Go(func() {
				if got, err := c.Call(t.Context(), []byte(strconv.Itoa(i))); err != nil || string(got) != strconv.Itoa(i) {
					t.Errorf("call %d: %q, %v", i, got, err)
				}
			})
		}
		calls.Wait()
	})
}

func TestCall_HandlerEndsWithItsCallerOrItsServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		life, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		var ended atomic.Int64
		c := serving(life, t, func(ctx context.Context, _ []byte) []byte {
			<-ctx.Done()
			ended.Add(1)
			return []byte("last words")
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Call(ctx, []byte("x"))
		if time.Sleep(time.Second); !errors.Is(err, context.DeadlineExceeded) || ended.Load() != 1 {
			t.Errorf("the caller has left with %v, and %d handlers have ended", err, ended.Load())
		}
		if got, err := c.Call(t.Context(), []byte("x")); string(got) != "last words" {
			t.Errorf("a server that stops answers %q, %v", got, err)
		}
		synctest.Wait()
		if _, err := c.Call(t.Context(), []byte("x")); !errors.Is(err, ErrBroken) {
			t.Errorf("after that: %v", err)
		}
	})
}

func TestCall_SilentServerIsGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, far := connected(t)
		go func() { _, _ = io.Copy(io.Discard, far) }()
		begun := time.Now()
		if _, err := c.Call(t.Context(), []byte("x")); !errors.Is(err, ErrBroken) || time.Since(begun) != silenceMax {
			t.Errorf("%v after %s", err, time.Since(begun))
		}
	})
}

func TestServe_RefusesAFrameBeyondTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := serving(t.Context(), t, func(context.Context, []byte) []byte { return nil })
		for over, want := range []error{nil, ErrBroken} {
			if _, err := c.Call(t.Context(), make([]byte, frameBytesMax+over)); !errors.Is(err, want) {
				t.Errorf("%d bytes over the limit: %v", over, err)
			}
		}
	})
}
