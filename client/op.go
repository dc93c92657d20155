package client

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// roundsMax is how often a request with an unknown outcome is sent again because it may have acquired something. That
// takes about two minutes, which is longer than most sessions live without a keepalive.
const roundsMax = 8

// bodyBytes is enough for most bodies.
const bodyBytes = 160

// op is one mutating operation, as part of a batch. Its caller waits for it, or has stopped waiting and left the rest
// to tidy.
type op struct {
	name   string      // api.Op…
	id     string      // path parameter of the operation's own endpoint
	body   []byte      // encoded; nil: none
	sticky bool        // sent even if its caller stops waiting before
	keep   bool        // sent again if the outcome stays unknown, because it may have acquired something that nobody would release
	tidy   func(o *op) // called once with the outcome after the operation; may be nil, must not block

	queuesAt string // the lock for which an acquisition is willing to wait, or ""

	repeats   bool // it is a copy, sent because the outcome of the original is unknown
	patient   bool // it will wait behind others of this process; see batches.linger
	asked     time.Time
	done      chan struct{}
	sent      time.Time       // time of the first attempt: leases count from here
	answer    json.RawMessage // of the endpoint
	err       error
	taken     bool // by the sender; this and the next two fields are guarded by batches.mu
	finished  bool
	abandoned bool // its caller has stopped waiting
}

func newOp(name string, body any) (o *op, err error) {
	o = &op{name: name, done: make(chan struct{})}
	switch body := body.(type) {
	case *api.AcquireLocks:
		o.body = appendAcquire(make([]byte, 0, bodyBytes), body)
	case *api.ReleaseLocks:
		o.body = appendRelease(make([]byte, 0, bodyBytes), body)
	default:
		o.body, err = encodeBody(body)
	}
	return o, err
}

// again returns a copy of the operation without a caller. Only the copy releases what was acquired.
func (o *op) again() *op {
	next := &op{name: o.name, keep: o.keep, repeats: true, done: make(chan struct{}), abandoned: true}
	if o.keep {
		next.tidy, o.tidy = o.tidy, nil
	}
	return next
}

// givenUp reports whether the operation may have been applied, although its last repetition got no answer either.
func (o *op) givenUp() bool { return o.repeats && unanswered(o.err) }

// result decodes the answer of an applied operation.
func (o *op) result(into any) error {
	if o.err != nil {
		return o.err
	}
	if err := json.Unmarshal(o.answer, into); err != nil {
		return fmt.Errorf("client: read the answer to %s: %w", o.name, err)
	}
	return nil
}

func (o *op) take(r api.BatchResult) {
	if r.Problem == nil {
		o.answer = r.Body
		return
	}
	refused := errorOf(r.Problem, nil)
	o.err = refused
	if failed := answerFailure(refused); failed != nil {
		o.err = giveUp(o.name, 1, failed.unknown, refused, nil)
	}
}

// opBytes is an upper bound for the size of an operation in a batch without its body.
const opBytes = 256

func (o *op) size() int { return opBytes + len(o.body) }

// append adds the operation to the JSON of a batch. It does so without encoding/json, because everything except the
// body is plain ASCII, and the caller has already encoded the body. Encoding it again would double the cost of a batch.
func (o *op) append(to []byte) []byte {
	to = append(append(append(to, `{"op":"`...), o.name...), '"')
	if o.id != "" {
		to = strconv.AppendQuote(append(to, `,"id":`...), o.id)
	}
	if o.body != nil {
		to = append(append(to, `,"body":`...), o.body...)
	}
	return append(to, '}')
}
