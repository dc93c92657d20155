package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"reflect"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/pacing"
)

const answerBytesMax = 4 << 20

// lateAnswerMax is how long after the timeout of an attempt its connection still waits for the answer.
const lateAnswerMax = 10 * time.Second

// noRetry is the retryFor of a call that makes one attempt.
const noRetry = time.Nanosecond

// call is one request to the cluster, with all its attempts.
type call struct {
	method, path string
	body         any                // nil: none
	answer       any                // where a 2xx body is decoded to; nil: it is ignored
	decode       func([]byte) error // instead of answer; if it fails, the request is sent again
	keyed        bool               // carries an idempotency key; calls without one must be safe to repeat
	fixedKey     string             // instead of a counted one: several calls share it
	parks        time.Duration      // how long the node may delay the answer
	timeout      time.Duration      // of each attempt; 0: the client's, and twice as long after an attempt without an answer
	retryFor     time.Duration      // 0 for the client's
	header       http.Header        // more headers, or nil
	wanted       context.Context    // its end prevents further attempts, without ending the present one; may be nil
	unparked     any                // the body of a parked request that asks for a response at once; nil if there is none
	isRetry      bool               // an attempt has failed
	renewal      *renewal           // only for the keepalive of sessions behind a load balancer
}

// reply is the answer to a call.
type reply struct {
	status int
	sent   time.Time // by Client.now; leases count from here. It is when the answered attempt was sent, or with an idempotency key the first attempt, whose result the answer may be
}

// do sends a call until it is answered, ctx ends, or it has failed for too long. A refusal is an *Error. Any other
// error wraps ErrUnavailable or ErrOutcomeUnknown.
func (c *Client) do(ctx context.Context, r call) (reply, error) {
	var seq uint64
	if r.keyed {
		var err error
		if seq, err = c.keys.take(ctx, 1); err != nil {
			return reply{}, giveUp(r.what(), 0, false, nil, err)
		}
		defer c.keys.answered(seq)
	}
	payload, err := encodeBody(r.body)
	if err != nil {
		return reply{}, err
	}
	return c.persist(ctx, r, payload, seq)
}

// persist sends attempts under one idempotency key.
func (c *Client) persist(ctx context.Context, r call, payload []byte, seq uint64) (reply, error) {
	var until, began time.Time
	unknown := false
	timeout := c.firstTimeout(r)
	for attempt := 1; ; attempt++ {
		rep, err := c.attempt(ctx, r, timeout, payload, seq)
		if ctx.Err() == nil {
			c.noteAttempt(r, rep, err, timeout)
		}
		if attempt == 1 {
			began = rep.sent
		}
		if r.answersOnce() {
			rep.sent = began
		}
		var failed *failure
		if !errors.As(err, &failed) {
			return rep, err
		}
		unknown = unknown || failed.unknown && r.method != http.MethodGet // a read changes nothing
		now := time.Now()
		if attempt == 1 {
			until = now.Add(orDefault(r.retryFor, c.retryFor))
		}
		wait := max(c.retryPause(attempt), failed.comeBack)
		hasTimedOut := errors.Is(failed.err, context.DeadlineExceeded)
		resendsEarly := errors.Is(failed.err, errPresumedLost)
		if resendsEarly {
			wait = backoff(1)
		}
		if ctx.Err() != nil || now.Add(wait).After(until) || failed.lasting && attempt >= c.nodes.count() {
			return rep, giveUp(r.what(), attempt, unknown, failed.err, context.Cause(ctx))
		}
		if err := r.pause(ctx, wait); err != nil {
			return rep, giveUp(r.what(), attempt, unknown, failed.err, err)
		}

		r.isRetry = true
		switch {
		case resendsEarly && r.unparked != nil:
			// The result may have been ready for a while, and another frozen attempt should be noticed soon.
			r.parks = time.Millisecond
			payload, _ = encodeBody(r.unparked) // it differs from the encoded body only in a number
		case hasTimedOut && !resendsEarly && r.timeout == 0:
			// The node may have been waiting for a slow database, and would begin again each time.
			timeout = min(2*timeout, time.Until(until)+c.requestTimeout)
		}
	}
}

// isFromMemory reports whether a node usually needs no database for the response, as for locks and keepalives.
func (r call) isFromMemory() bool {
	if r.path == barrierPath || r.fixedKey != "" { // a registration may have to wait for its name
		return false
	}
	return r.path == batchPath || r.unparked != nil || r.timeout > 0
}

// mayResendEarly reports whether an attempt may end before its timeout. A call with its own timeout, such as a keepalive, gets all of it
// once, because a short delay at a load balancer would otherwise make a whole fleet reconnect.
func (r call) mayResendEarly() bool {
	return r.isFromMemory() && (r.isRetry || r.timeout == 0)
}

// noteAttempt records what an attempt has shown about the cluster.
func (c *Client) noteAttempt(r call, rep reply, err error, timeout time.Duration) {
	overdue := c.now().Sub(rep.sent) - r.parks
	overdue = min(max(overdue, 0), timeout) // more than the timeout means that this process was stopped

	c.outage.note(err, overdue)
	if r.isFromMemory() {
		c.nodes.noteLatency(overdue, rep.status != 0)
	}
}

// retryPause returns the time between a failed attempt and the next. While the cluster is away, a new call goes on at the pace that
// the earlier calls have reached, once it has tried each address.
func (c *Client) retryPause(attempt int) time.Duration {
	if attempt >= c.nodes.count() && c.outage.present().Err() != nil {
		return rand.N(backoffMax)
	}
	return backoff(attempt)
}

// pause waits between two attempts. An error means that no attempt may follow.
func (r call) pause(ctx context.Context, d time.Duration) error {
	if r.wanted == nil {
		return pause(ctx, d)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.wanted, cancel)()
	return pause(ctx, d)
}

// pacing returns how an attempt treats its connection. The end of the caller's context never closes that. Neither does the timeout
// of the frequent calls, which a node answers from memory. Any other call may be waiting for a slow database, and must not run
// beside its next attempt.
func (r call) pacing(timeout time.Duration) pacing.Options {
	urgent := r.timeout > 0 || r.path == barrierPath // keepalives and barriers are few, and must not dial after all waits for locks
	o := pacing.Options{KeepFor: timeout + r.parks, Parked: r.parks > 0 && !urgent}
	if r.timeout > 0 || r.parks > 0 || r.path == batchPath {
		o.KeepFor += lateAnswerMax
	}
	return o
}

// firstTimeout returns the timeout of the first attempt, without the time that the request may wait at the node.
func (c *Client) firstTimeout(r call) time.Duration {
	if r.parks > 0 {
		return orDefault(r.timeout, c.signLateMax())
	}
	return orDefault(r.timeout, c.requestTimeout)
}

// attempt sends the request to one node, once. A *failure asks for another attempt; every other result is final.
func (c *Client) attempt(parent context.Context, r call, timeout time.Duration, payload []byte, seq uint64) (reply, error) {
	ctx, cancel := context.WithTimeout(parent, timeout+r.parks)
	defer cancel()
	base := c.nodes.pick()
	if r.parks > 0 {
		var end context.CancelCauseFunc
		ctx, end = context.WithCancelCause(ctx)
		defer end(nil)
		// A call with its own timeout is a keepalive. A whole fleet must not probe a leader that is merely busy.
		defer c.nodes.watch(base, r.timeout == 0, end)()
	}
	if r.mayResendEarly() {
		var stop func()
		ctx, stop = c.nodes.withResendTimer(ctx, r.parks, timeout, r.renewal.isUrgent())
		defer stop()
	}
	if r.renewal != nil {
		ctx = r.renewal.acceptLate(ctx, c.now())
	}
	// net/http may repeat a request whose connection broke, and then returns only the error of its new dial.
	var written atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { written.Store(true) }})
	req, err := http.NewRequestWithContext(pacing.With(ctx, r.pacing(timeout)), r.method, base+r.path, bytes.NewReader(payload))
	if err != nil {
		return reply{}, fmt.Errorf("client: %s: %w", r.what(), err)
	}
	c.setHeaders(req, r, seq)
	rep := reply{sent: c.now()}
	response, err := c.http.Do(req)
	if err != nil {
		if errors.Is(context.Cause(ctx), errPresumedLost) { // the application's transport may not return the cause
			err = errPresumedLost
		}
		if parent.Err() == nil {
			c.unanswered(base, err)
		}
		failed := c.transportFailure(req.URL, err)
		failed.unknown = failed.unknown || written.Load() && !failed.lasting
		return rep, failed
	}
	defer closeBody(response.Body)
	c.nodes.heard(base)
	rep.status = response.StatusCode
	err = c.read(req.URL, response, r)
	if failed := (*failure)(nil); errors.As(err, &failed) && failed.comeBack == 0 {
		c.nodes.failed(base)
	}
	c.nodes.learn(response.Header.Get(api.HeaderLeader))
	return rep, err
}

func (c *Client) setHeaders(req *http.Request, r call, seq uint64) {
	for name, values := range r.header {
		req.Header[name] = values
	}
	if req.ContentLength > 0 {
		req.Header.Set("Content-Type", api.ContentJSON)
	}
	if r.fixedKey != "" {
		req.Header.Set(api.HeaderIdempotencyKey, r.fixedKey)
	}
	if r.keyed {
		req.Header.Set(api.HeaderIdempotencyKey, c.key(seq))
		req.Header.Set(api.HeaderIdempotencyAcked, strconv.FormatUint(c.keys.acknowledged(), 10))
	}
}

func (c *Client) key(seq uint64) string { return c.id + "/" + strconv.FormatUint(seq, 10) }

func (c *Client) read(asked *url.URL, response *http.Response, r call) error {
	body := io.LimitReader(response.Body, answerBytesMax)
	if response.StatusCode >= 300 {
		text, _ := io.ReadAll(body) // an incomplete answer does not count as a node's answer either
		if wantsTLS(response, text) {
			return c.wrongScheme(asked)
		}
		refused := readProblem(response.StatusCode, response.Header, text)
		if failed := answerFailure(refused); failed != nil {
			return failed
		}
		return refused
	}
	if err := r.readAnswer(body); err != nil {
		// The node applied the request and the connection broke during the answer. The same key returns the answer
		// again.
		return &failure{unknown: true, err: fmt.Errorf("read the answer: %w", err)}
	}
	return nil
}

func (r call) readAnswer(body io.Reader) error {
	switch {
	case r.decode != nil:
		text, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		return r.decode(text)
	case r.answer != nil:
		reflect.ValueOf(r.answer).Elem().SetZero() // a broken attempt may have written some fields
		return json.NewDecoder(body).Decode(r.answer)
	}
	return nil
}

// closeBody reads a small rest of the body, so that the connection can be reused. If more is left, closing the
// connection is cheaper.
func closeBody(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, 64<<10)
	_ = body.Close()
}

func encodeBody(body any) ([]byte, error) {
	if body == nil {
		return nil, nil
	}
	payload, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("client: encode the request: %w", err)
	}
	if len(payload) > api.BodyBytesMax {
		return nil, fmt.Errorf("client: the request has %d bytes, %d are allowed", len(payload), api.BodyBytesMax)
	}
	return payload, nil
}

func (r call) what() string { return r.method + " " + r.path }

// answersOnce reports whether another attempt returns the result of the first.
func (r call) answersOnce() bool { return r.keyed || r.fixedKey != "" }

func post(path string, body, answer any) call {
	return call{method: http.MethodPost, path: path, body: body, answer: answer, keyed: true}
}
