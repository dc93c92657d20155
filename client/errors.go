package client

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
)

// Errors of requests without an answer. Both wrap the last failure.
var (
	// ErrUnavailable means that the request was certainly not applied: no node could accept it in time.
	ErrUnavailable = errors.New("client: no node could take the request")
	// ErrOutcomeUnknown means that the request may or may not have been applied.
	ErrOutcomeUnknown = errors.New("client: the outcome is unknown")
)

// Frequent refusals, for errors.Is. Every other code can be read from *Error.
var (
	ErrWaitCancelled    = refusal(api.CodeWaitCancelled)
	ErrNotHolder        = refusal(api.CodeNotHolder)
	ErrNoSuccessor      = refusal(api.CodeNoSuccessor)
	ErrSessionGone      = refusal(api.CodeSessionNotFound)
	ErrFenced           = refusal(api.CodeFenced)
	ErrOutboxFull       = refusal(api.CodeOutboxFull)
	ErrStateFull        = refusal(api.CodeStateFull)
	ErrMappingNotFound  = refusal(api.CodeMappingNotFound)
	ErrStaleIncarnation = refusal(api.CodeStaleIncarnation)
	ErrVersionMismatch  = refusal(api.CodeVersionMismatch)
)

func refusal(code api.Code) *Error {
	m := api.Meanings[code]
	return &Error{Code: code, Status: m.Status, Detail: m.Title}
}

// Error is a refusal by the cluster.
type Error struct {
	Code       api.Code
	Status     int
	Detail     string // for people
	Next       string // what to do about it, if the server says so
	Index      uint64 // revision of the state at the refusal
	Holder     string // session that holds the lock, if any
	Token      uint64 // of that holder
	Blockers   []string
	Faults     []api.Fault
	RetryAfter time.Duration // 0 if the server sent none

	lasting bool // see api.Problem
}

func (e *Error) Error() string {
	text := "client: " + e.Detail
	if e.Code != "" {
		text = "client: " + string(e.Code) + ": " + e.Detail
	}
	for _, f := range e.Faults {
		text += "; " + f.Field + ": " + f.Reason
	}
	return text
}

// Is compares codes only, so that errors.Is(err, ErrNotHolder) works for every detail.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

func errorOf(p *api.Problem, header http.Header) *Error {
	e := &Error{Code: p.Code, Status: p.Status, Detail: p.Detail, Index: p.Index, Holder: p.Holder, Token: p.Token,
		lasting: p.Lasting, Next: p.Next, Blockers: p.Blockers, Faults: p.Faults, RetryAfter: time.Duration(p.RetryAfterMs) * time.Millisecond}
	if e.Detail == "" {
		e.Detail = p.Title
	}
	if e.RetryAfter == 0 {
		if seconds, err := strconv.Atoi(header.Get(api.HeaderRetryAfter)); err == nil && seconds > 0 {
			e.RetryAfter = time.Duration(seconds) * time.Second
		}
	}
	return e
}

// readProblem returns the error for a refusing answer. The answer may come from a proxy or another server, in another
// format.
func readProblem(status int, header http.Header, text []byte) *Error {
	var p api.Problem
	if err := json.Unmarshal(text, &p); err != nil || p.Code == "" {
		p = api.Problem{Title: fmt.Sprintf("answered %d %s, and not as a Quiesce node does: check the address", status, http.StatusText(status))}
	}
	p.Status = status
	return errorOf(&p, header)
}

// failure is the result of an attempt without a final answer.
type failure struct {
	unknown bool // the node may have received the request
	lasting bool // another attempt at the same address would fail, too
	err     error

	comeBack time.Duration // the leader is overloaded, so neither an earlier attempt nor another node would help
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// transportFailure classifies an error of the HTTP client. Only if no connection was made, the request was certainly
// not applied.
func (c *Client) transportFailure(asked *url.URL, err error) *failure {
	var plain tls.RecordHeaderError
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, &plain), strings.Contains(err.Error(), tlsAlert):
		return c.wrongScheme(asked)
	case errors.Is(err, token.ErrOtherCluster):
		return misconfigured("%s: %w", asked.Host, token.ErrOtherCluster)
	case errors.As(err, &untrusted) && c.tokenless:
		return misconfigured("%s is not trusted, and %w: set %s (%w)", asked.Host, token.ErrNone, token.Env, untrusted)
	case errors.As(err, &untrusted):
		return misconfigured("%s is not trusted, and the access token has no pin of its cluster: %w", asked.Host, untrusted)
	}
	var op *net.OpError
	return &failure{unknown: !errors.As(err, &op) || op.Op != "dial", err: err}
}

// misconfigured returns a failure that lasts until the configuration is changed. Nothing was applied.
func misconfigured(format string, args ...any) *failure {
	return &failure{lasting: true, err: fmt.Errorf("%w: %w", ErrConfig, fmt.Errorf(format, args...))}
}

// tlsAlert is how net/http quotes the first bytes of a TLS alert where it expected an answer.
const tlsAlert = `malformed HTTP response "\x15\x03`

// wantsTLS reports whether a TLS port has answered a request without TLS. Each server words that differently.
func wantsTLS(response *http.Response, text []byte) bool {
	return response.StatusCode == http.StatusBadRequest && response.TLS == nil && !json.Valid(text) &&
		(bytes.Contains(text, []byte("HTTPS")) || bytes.Contains(text, []byte("SSL-enabled")))
}

// wrongScheme returns the failure of an HTTPS request to an HTTP port, or the other way round.
func (c *Client) wrongScheme(asked *url.URL) *failure {
	switch {
	case asked.Scheme == "http" && c.tokenless:
		return misconfigured("%s speaks TLS, and %w: set %s, or use https://%s if it needs none", asked.Host, token.ErrNone, token.Env, asked.Host)
	case asked.Scheme == "http":
		return misconfigured("%s speaks TLS, so the request was not read: use https://%s", asked.Host, asked.Host)
	case c.nodes.secure:
		return misconfigured("%s speaks no TLS, so the access token was not sent: use it with its own cluster, or unset %s for a node without a key",
			asked.Host, token.Env)
	}
	return misconfigured("%s speaks HTTP without TLS, so nothing was sent: use http://%s", asked.Host, asked.Host)
}

// answerFailure returns the failure for an error answer, or nil if the answer is final. 503 means that the request was
// not applied; after 502 and 504 that is unknown.
func answerFailure(e *Error) *failure {
	switch e.Status {
	case http.StatusServiceUnavailable:
		if e.Code == api.CodeOverloaded {
			return &failure{err: e, comeBack: e.RetryAfter}
		}
		return &failure{err: e, lasting: e.lasting}
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		return &failure{unknown: true, err: e}
	}
	return nil
}

// giveUp returns the error for the caller after a series of failed attempts.
func giveUp(what string, attempts int, unknown bool, last, cause error) error {
	outcome := ErrUnavailable
	if unknown {
		outcome = ErrOutcomeUnknown
	}
	err := fmt.Errorf("%w: %s after %d attempts", outcome, what, attempts)
	if attempts == 0 {
		err = fmt.Errorf("%w: %s was not sent", outcome, what)
	}
	if last != nil {
		err = fmt.Errorf("%w: %w", err, last)
	}
	if cause != nil && !errors.Is(last, cause) {
		err = fmt.Errorf("%w (%w)", err, cause)
	}
	return err
}
