package harness

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
)

const (
	askTimeout     = 10 * time.Second
	attemptTimeout = 3 * time.Second // as in package client
	retryEvery     = 25 * time.Millisecond
	answerBytesMax = 8 << 20
)

func newHTTPClient(access *token.Source) *http.Client {
	return &http.Client{Transport: access.Transport(&http.Transport{MaxIdleConnsPerHost: 128})}
}

// Request is one request to the API.
type Request struct {
	Method string
	Path   string
	Key    string            // idempotency key, if any
	Body   any               // JSON, if any
	Header map[string]string // more headers
	Parks  time.Duration     // how long the node may delay the answer
	Limit  time.Duration     // for the first attempt, without Parks; 0: as in package client
}

// Answer is the answer of a node.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// errRefused means that the status of an answer is not 2xx.
var errRefused = errors.New("refused")

// Problem decodes an error answer.
func (a Answer) Problem() api.Problem {
	p := api.Problem{Status: a.Status}
	if err := json.Unmarshal(a.Body, &p); err != nil {
		p.Detail = string(a.Body)
	}
	return p
}

// Into decodes a 2xx answer into v. It returns an error for any other answer.
func (a Answer) Into(v any) error {
	if a.Status >= 300 {
		p := a.Problem()
		return fmt.Errorf("%w with %d %s: %s", errRefused, a.Status, p.Code, p.Detail)
	}
	if v == nil || len(a.Body) == 0 {
		return nil
	}
	return json.Unmarshal(a.Body, v)
}

// Send sends a request to one node, without retries. An answer with an error status is not an error.
func (c *Cluster) Send(ctx context.Context, to *Node, r Request) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.Limit, attemptTimeout)+r.Parks)
	defer cancel()
	var body io.Reader
	if r.Body != nil {
		text, err := json.Marshal(r.Body)
		if err != nil {
			return Answer{}, err
		}
		body = bytes.NewReader(text)
	}
	request, err := http.NewRequestWithContext(ctx, r.Method, c.URL(to)+r.Path, body)
	if err != nil {
		return Answer{}, err
	}
	if r.Body != nil {
		request.Header.Set("Content-Type", api.ContentJSON)
	}
	if r.Key != "" {
		request.Header.Set(api.HeaderIdempotencyKey, r.Key)
		request.GetBody = nil // otherwise net/http would repeat requests with an idempotency key, and hide failures from the test
	}
	for name, value := range r.Header {
		request.Header.Set(name, value)
	}
	response, err := c.client.Do(request)
	if err != nil {
		return Answer{}, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax))
	return Answer{Status: response.StatusCode, Header: response.Header, Body: text}, err
}

// Caller is a client with its own order of the nodes. It uses the first node until that fails, and then the next one.
// Unlike package client it does not follow the leader, so that its requests continue to go through followers. It
// belongs to one goroutine.
type Caller struct {
	c     *Cluster
	nodes []*Node
}

// Caller returns a caller that begins with the given node, or with the first one of the cluster.
func (c *Cluster) Caller(first ...*Node) *Caller {
	return &Caller{c: c, nodes: append(slices.Clone(first), c.Others(first...)...)}
}

// Do sends a request until it gets a final answer, or ctx ends. Answers that mean "not applied" or "unknown" are not
// final. A mutating request gets an idempotency key.
func (k *Caller) Do(ctx context.Context, r Request) (Answer, error) {
	if r.Method != http.MethodGet && r.Key == "" {
		r.Key = "h-" + rand.Text()
	}
	ticker := time.NewTicker(retryEvery)
	defer ticker.Stop()
	for {
		answer, err := k.c.Send(ctx, k.nodes[0], r)
		if err == nil && !openQuestion(answer.Status) {
			return answer, nil
		}
		if err == nil {
			err = fmt.Errorf("%d %s", answer.Status, answer.Problem().Detail)
		} else if errors.Is(err, context.DeadlineExceeded) {
			r.Limit = min(2*cmp.Or(r.Limit, attemptTimeout), askTimeout) // as in package client
		}
		k.nodes = append(k.nodes[1:], k.nodes[0])
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return answer, fmt.Errorf("%s %s: %w (last: %w)", r.Method, r.Path, context.Cause(ctx), err)
		}
	}
}

func openQuestion(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout || status == http.StatusBadGateway
}

// Must sends a request through any node, and decodes the answer into v. It ends the test if the answer is not 2xx.
func (c *Cluster) Must(r Request, v any) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), ReadyWithin+r.Parks)
	defer cancel()
	answer, err := c.Caller().Do(ctx, r)
	if err == nil {
		err = answer.Into(v)
	}
	if err != nil {
		c.t.Fatalf("%s %s: %v", r.Method, r.Path, err)
	}
}
