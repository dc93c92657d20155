package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	contentEvents = "text/event-stream"
	// heartbeatUnstated is the heartbeat of nodes that state none. It also bounds the one that a node states.
	heartbeatUnstated = 15 * time.Second
)

// eventsBody is the body of a stream of server-sent events. Reading it fails when its node gives no sign of life.
type eventsBody struct {
	io.ReadCloser
	client     *Client
	addr       string
	ctx        context.Context // of the request
	end        context.CancelCauseFunc
	silenceMax time.Duration
	leave      func()
}

func isEvents(response *http.Response) bool {
	return strings.HasPrefix(response.Header.Get("Content-Type"), contentEvents)
}

// watchEvents returns the body of a stream. ctx is the context of its request, and end ends that.
func (c *Client) watchEvents(ctx context.Context, end context.CancelCauseFunc, addr string, response *http.Response) io.ReadCloser {
	heartbeat := heartbeatUnstated
	if ms, err := strconv.ParseUint(response.Header.Get(api.HeaderHeartbeat), 10, 32); err == nil {
		heartbeat = min(heartbeat, time.Duration(ms)*time.Millisecond)
	}
	return &eventsBody{
		ReadCloser: response.Body,
		client:     c,
		addr:       addr,
		ctx:        ctx,
		end:        end,
		silenceMax: heartbeat + c.signLateMax(),
		leave:      sync.OnceFunc(c.nodes.watch(addr, true, end)),
	}
}

// Read measures the silence only while it waits, so that a slow reader does not look like a dead node.
func (b *eventsBody) Read(p []byte) (int, error) {
	silence := time.AfterFunc(b.silenceMax, func() { b.end(errSilent) })
	n, err := b.ReadCloser.Read(p)
	silence.Stop()
	if n > 0 {
		b.client.nodes.heard(b.addr)
	}
	switch cause := context.Cause(b.ctx); {
	case err != nil && errors.Is(cause, errSilent):
		b.client.unanswered(b.addr, errSilent)
		return n, errSilent
	case err != nil && cause == nil:
		b.client.nodes.broken(b.addr)
	}
	return n, err
}

func (b *eventsBody) Close() error {
	b.leave()
	return b.ReadCloser.Close()
}
