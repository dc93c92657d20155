package wire

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// ErrRefused means that a request was refused, and that repeating it would not help.
var ErrRefused = errors.New("wire: refused")

// ErrGone is an ErrRefused that means that the subject of the request has ended.
var ErrGone = fmt.Errorf("%w for good", ErrRefused)

// Patient is a client with one connection and one request at a time, which it repeats until it is answered. So its
// idempotency key always has its present request as the lowest unanswered one. It belongs to one goroutine and must be
// closed.
type Patient struct {
	Addr  string
	Name  string        // of its idempotency keys: no two clients of a cluster may share it
	Pause time.Duration // between two attempts
	Limit time.Duration // of one attempt

	conn   *Conn
	ending bool // the server closes it after its last answer
	seq    uint64
}

// Post is Send with POST.
func (p *Patient) Post(ctx context.Context, path string, body []byte) ([]byte, error) {
	return p.Send(ctx, http.MethodPost, path, body)
}

// Send sends a mutating request under a new idempotency key until it is answered or ctx ends. The answer is valid until
// the next call.
func (p *Patient) Send(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	p.seq++
	return p.repeat(ctx, Request{Method: method, Path: path, Key: p.Name + "/" + strconv.FormatUint(p.seq, 10), Acked: p.seq, Body: body})
}

// PostUnkeyed sends a request without an idempotency key, because it is safe to repeat.
func (p *Patient) PostUnkeyed(ctx context.Context, path string, body []byte) ([]byte, error) {
	return p.repeat(ctx, Request{Method: http.MethodPost, Path: path, Body: body})
}

// Get sends a GET request.
func (p *Patient) Get(ctx context.Context, path string) ([]byte, error) {
	return p.repeat(ctx, Request{Method: http.MethodGet, Path: path})
}

// Field returns a header of the last answer, by its name in lower case.
func (p *Patient) Field(name string) (string, bool) {
	if p.conn == nil {
		return "", false
	}
	return p.conn.Field(name)
}

// Close closes the connection.
func (p *Patient) Close() {
	if p.conn != nil {
		_ = p.conn.Close() // nothing is on its way
		p.conn, p.ending = nil, false
	}
}

func (p *Patient) repeat(ctx context.Context, r Request) ([]byte, error) {
	var timer *time.Timer
	for {
		answer, again, err := p.attempt(ctx, r)
		if !again {
			return answer, err
		}
		if timer == nil {
			timer = time.NewTimer(p.Pause)
			defer timer.Stop()
		} else {
			timer.Reset(p.Pause)
		}
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("%s: %w, last: %w", r.Path, context.Cause(ctx), err)
		}
	}
}

// attempt sends a request once. again reports whether another attempt may succeed.
func (p *Patient) attempt(ctx context.Context, r Request) (answer []byte, again bool, err error) {
	if p.ending {
		p.Close()
	}
	if p.conn == nil {
		conn, err := Dial(ctx, p.Addr)
		if err != nil {
			return nil, true, err
		}
		p.conn, conn.Limit = conn, p.Limit
	}
	status, answer, err := p.conn.Do(r)
	if err != nil {
		p.Close() // of no further use
		return nil, true, err
	}
	said, _ := p.conn.Field("connection")
	p.ending = said == "close"
	if status < http.StatusMultipleChoices {
		return answer, false, nil
	}
	if status == http.StatusGone {
		return nil, false, fmt.Errorf("%w: %s: %d: %s", ErrGone, r.Path, status, answer)
	}
	again = status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
	return nil, again, fmt.Errorf("%w: %s: %d: %s", ErrRefused, r.Path, status, answer)
}
