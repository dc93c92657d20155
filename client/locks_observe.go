package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/pacing"
)

// eventBytes bounds a line of the stream: an escaped value with its metadata.
const eventBytes = 64 << 10

// Observe iterates over the leaders of an election: first the present one, or a Leader without a session if there is
// none, then each change. If changes follow each other quickly, only the last one is certain to be seen. Observe
// reconnects when nodes fail, and waits while none can be reached. It logs and retries a refusal that an operator can
// fix. It ends when the loop does, or with an error: the end of ctx, an invalid name, or a missing permission before
// the first leader. A Client without a Logger ends with every refusal, because nobody would learn why it waits.
//
//	for leader, err := range c.Observe(ctx, "scheduler") {
//		if err != nil {
//			return err
//		}
//		log.Print(leader.Value)
//	}
func (c *Client) Observe(ctx context.Context, election string) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		if c.local != nil {
			c.local.observe(ctx, election, yield)
			return
		}
		o := &observer{client: c, election: election, yield: yield}
		var warnings sparse
		for attempt := 1; ; attempt++ {
			err := o.stream(ctx)
			wasNeverAllowed := o.last == nil && errors.Is(err, refusal(api.CodeForbidden)) && !wouldFailUnnoticed(ctx)
			var refused *Error
			switch {
			case o.left:
				return
			case ctx.Err() != nil:
				yield(Leader{}, fmt.Errorf("observe %q: %w", election, context.Cause(ctx)))
				return
			case errors.As(err, new(*failure)):
			case c.silent, wasNeverAllowed, invalidRequest(err), !errors.As(err, &refused), isTooLong(refused):
				yield(Leader{}, fmt.Errorf("observe %q: %w", election, err))
				return
			case warnings.next(unheardEvery) > 0:
				c.log.Warn("cannot observe; retrying", "election", election, "error", err)
			}
			if o.heard {
				attempt, o.heard = 1, false
			}
			c.log.Debug("observing again", "election", election, "error", err)
			_ = pause(ctx, backoff(attempt)) // if ctx ends, the next iteration notices
		}
	}
}

// isTooLong reports whether a request was refused for the length of its URL. The HTTP server does that itself, so there is no code.
func isTooLong(refused *Error) bool {
	return refused.Status == http.StatusRequestHeaderFieldsTooLarge || refused.Status == http.StatusRequestURITooLong
}

// observer is one loop over the leaders of an election, which may use several connections.
type observer struct {
	client   *Client
	election string
	yield    func(Leader, error) bool
	last     *Leader // passed to the loop last
	lastID   string
	heard    bool // something was received on this connection
	left     bool // the loop was left
}

// stream reads one connection to its end. It returns a *failure unless the request is refused, or cannot be made.
func (o *observer) stream(parent context.Context) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	silence := time.AfterFunc(o.client.requestTimeout, func() { cancel(errSilent) })
	defer silence.Stop()
	base := o.client.nodes.pick()
	req, err := http.NewRequestWithContext(pacing.With(ctx, pacing.Options{Parked: true}), http.MethodGet, base+"/v1/elections/observe?name="+url.QueryEscape(o.election), nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", contentEvents)
	if o.lastID != "" {
		req.Header.Set("Last-Event-ID", o.lastID)
	}
	response, err := o.client.http.Do(req)
	if err != nil {
		if parent.Err() == nil {
			o.client.unanswered(base, errors.Join(context.Cause(ctx), err))
		}
		return o.client.transportFailure(req.URL, err)
	}
	defer response.Body.Close() //nolint:errcheck // nothing of it is wanted any more
	o.client.nodes.heard(base)
	o.client.nodes.learn(response.Header.Get(api.HeaderLeader))
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, answerBytesMax))
		refused := readProblem(response.StatusCode, response.Header, text)
		if refused.Status < 500 && refused.Status != http.StatusTooManyRequests {
			return refused
		}
		o.client.nodes.failed(base)
		return &failure{err: refused}
	}
	silence.Stop()
	events := o.client.watchEvents(ctx, cancel, base, response)
	defer events.Close() //nolint:errcheck // nothing of it is wanted any more
	err = o.read(bufio.NewScanner(events))
	if !o.heard && parent.Err() == nil {
		o.client.nodes.failed(base)
	}
	return &failure{err: err}
}

// read parses the events of a stream.
func (o *observer) read(lines *bufio.Scanner) error {
	lines.Buffer(nil, eventBytes)
	var event, data, id string
	for lines.Scan() {
		field, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case lines.Text() == "":
			if event == "leader" && !o.tell(data, id) {
				return io.EOF
			}
			event, data, id = "", "", ""
		case field == "event":
			event = value
		case field == "data":
			data += value
		case field == "id":
			id = value
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}

// tell passes an event to the loop, unless it repeats the last one: each connection begins with the present leader. It
// returns false if the loop has ended.
func (o *observer) tell(data, id string) bool {
	var now api.Election
	if err := json.Unmarshal([]byte(data), &now); err != nil {
		return false
	}
	l := leaderOf(now)
	o.heard, o.lastID = true, id
	if o.last != nil && o.last.same(l) {
		return true
	}
	o.last = &l
	o.left = !o.yield(l, nil)
	return !o.left
}
