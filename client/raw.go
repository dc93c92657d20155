package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Call sends a request to an endpoint without a method in this package. path follows the base URL and may have a query.
// body and answer are encoded as JSON, or nil. Retries and errors are as in all other calls; a mutating call is
// repeated with its first idempotency key. Do not use Call for requests that wait at the node.
func (c *Client) Call(ctx context.Context, method, path string, body, answer any) error {
	_, err := c.do(ctx, call{method: method, path: path, body: body, answer: answer, keyed: method != http.MethodGet})
	return err
}

// Stream is Call for bodies of any size and type. For each attempt, open returns the request's body from its beginning,
// or nil. The caller must close the body of the answer. A request with a body is repeated only if it was certainly not
// applied. Reading a stream of server-sent events fails within a few seconds when its node dies.
func (c *Client) Stream(ctx context.Context, method, path, contentType string, open func() (io.ReadCloser, error)) (*http.Response, error) {
	var until time.Time
	for attempt := 1; ; attempt++ {
		response, err := c.stream(ctx, method, path, contentType, open)
		var failed *failure
		if !errors.As(err, &failed) {
			return response, err
		}
		if attempt == 1 {
			until = time.Now().Add(c.retryFor)
		}
		unknown := failed.unknown && open != nil
		if unknown || failed.lasting && attempt >= c.nodes.count() || time.Now().After(until) || pause(ctx, c.retryPause(attempt)) != nil {
			return nil, giveUp(method+" "+path, attempt, unknown, failed.err, context.Cause(ctx))
		}
	}
}

// stream sends a request to one node, once. If the request has no body, the answer must begin within the timeout of an
// attempt. Otherwise only ctx limits it.
func (c *Client) stream(parent context.Context, method, path, contentType string, open func() (io.ReadCloser, error)) (*http.Response, error) {
	ctx, end := context.WithCancelCause(parent)
	var body io.ReadCloser
	if open == nil {
		silence := time.AfterFunc(c.requestTimeout, func() { end(errSilent) })
		defer silence.Stop()
	} else {
		var err error
		if body, err = open(); err != nil {
			end(nil)
			return nil, err
		}
	}
	base := c.nodes.pick()
	response, err := c.begin(ctx, method, base, path, contentType, body)
	if err != nil {
		end(nil)
		return nil, err
	}
	if isEvents(response) {
		response.Body = c.watchEvents(ctx, end, base, response)
	}
	response.Body = endingBody{response.Body, end}
	return response, nil
}

// begin sends the request, and returns the answer if it is a success.
func (c *Client) begin(ctx context.Context, method, base, path, contentType string, body io.ReadCloser) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, base+path, body)
	if err != nil {
		return nil, fmt.Errorf("client: %s %s: %w", method, path, err)
	}
	if body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	response, err := c.http.Do(req)
	if err != nil {
		if cause := context.Cause(ctx); cause == nil || errors.Is(cause, errSilent) {
			c.unanswered(base, errors.Join(cause, err))
		}
		return nil, c.transportFailure(req.URL, err)
	}
	c.nodes.heard(base)
	if response.StatusCode < http.StatusMultipleChoices {
		return response, nil
	}
	defer closeBody(response.Body)
	err = c.read(req.URL, response, call{})
	if failed := (*failure)(nil); errors.As(err, &failed) {
		c.nodes.failed(base)
	}
	return nil, err
}

// endingBody ends its request's context when it is closed.
type endingBody struct {
	io.ReadCloser
	end context.CancelCauseFunc
}

func (b endingBody) Close() error {
	defer b.end(nil)
	return b.ReadCloser.Close()
}

// Remaining returns how long the session's locks can still be relied on without another answered keepalive. When it is
// 0 or less, Lock.Done is closed.
func (s *Session) Remaining() time.Duration {
	s.lease.mu.Lock()
	defer s.lease.mu.Unlock()
	return s.lease.until.Sub(s.lease.now())
}
