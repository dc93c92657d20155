package page

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// callMax limits one call of the API, so that a leader that hangs does not freeze the page.
const callMax = 5 * time.Second

// Call sends a request to the API, with body and answer as JSON. A refusal is an *api.Problem.
type Call func(ctx context.Context, method, path string, body, answer any) error

// inProcess returns a Call for a node's own handler. It passes on the host that the browser has named, because the API
// refuses callers without a token that use a foreign one.
func inProcess(node http.Handler, host, authorization string) Call {
	return func(ctx context.Context, method, path string, body, answer any) (err error) {
		var sent []byte
		if body != nil {
			if sent, err = json.Marshal(body); err != nil {
				return err
			}
		}

		r, err := http.NewRequestWithContext(ctx, method, path, bytes.NewReader(sent))
		if err != nil {
			return err
		}
		r.Host, r.RequestURI = host, path
		r.Header.Set("Content-Type", api.ContentJSON)
		if authorization != "" {
			r.Header.Set("Authorization", authorization)
		}

		defer func() {
			if cause := recover(); cause == http.ErrAbortHandler {
				err = errors.New("the leader's answer broke off")
			} else if cause != nil {
				panic(cause)
			}
		}()
		w := &recorder{header: http.Header{}, status: http.StatusOK}
		node.ServeHTTP(w, r)

		if w.status >= http.StatusMultipleChoices {
			p := &api.Problem{Status: w.status, Title: http.StatusText(w.status)}
			_ = json.Unmarshal(w.Bytes(), p) // otherwise the status says it
			return p
		}
		if answer == nil {
			return nil
		}
		return json.Unmarshal(w.Bytes(), answer)
	}
}

// recorder keeps an answer in memory.
type recorder struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *recorder) Header() http.Header    { return w.header }
func (w *recorder) WriteHeader(status int) { w.status = status }
func (w *recorder) Flush()                 {}

// reader makes the calls for one rendering, and collects what has failed.
type reader struct {
	ctx      context.Context
	call     Call
	query    url.Values // of the screen
	stale    bool       // no leader answers
	still    bool       // the screen does not follow changes
	problems []string

	permissions permissions

	patience time.Duration // for one call; 0 means callMax
	memory   memory        // nil unless the rendering is one of a stream
}

// memory has answers that a stream keeps between its renderings, by their paths.
type memory map[string]remembered

type remembered struct {
	version string
	answer  any
}

func (r *reader) send(method, path string, body, answer any) error {
	ctx, cancel := context.WithTimeout(r.ctx, cmp.Or(r.patience, callMax))
	defer cancel()
	return r.call(ctx, method, path, body, answer)
}

func (r *reader) note(problem string) {
	if !slices.Contains(r.problems, problem) {
		r.problems = append(r.problems, problem)
	}
}

// read returns a part of the state from the leader, or else from the node's own copy. After a failure it returns nil.
// query has names and values.
func read[T any](r *reader, path string, query ...string) *T {
	answer := new(T)
	var err error
	if !r.stale {
		err = r.send(http.MethodGet, link(path, query...), nil, answer)
		r.stale = err != nil && statusOf(err) >= http.StatusInternalServerError
	}
	if r.stale {
		err = r.send(http.MethodGet, link(path, append(query, "consistency", api.Stale)...), nil, answer)
	}
	if err != nil {
		r.note(words(err))
		return nil
	}
	return answer
}

// ask is read for what only a leader knows. With a body it posts.
func ask[T any](r *reader, path string, body any) *T {
	if r.stale {
		r.note("Only a leader knows the state of caches and rows.")
		return nil
	}
	answer, method := new(T), http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	if err := r.send(method, path, body, answer); err != nil {
		r.note(words(err))
		return nil
	}
	return answer
}

// recall reads something that is audited or expensive. A stream reads it again only when the version has changed.
func recall[T any](r *reader, path, version string) (*T, error) {
	if known, ok := r.memory[path]; ok && known.version == version {
		return known.answer.(*T), nil
	}
	answer := new(T)
	if err := r.send(http.MethodGet, path, nil, answer); err != nil {
		return nil, err
	}
	if r.memory != nil {
		r.memory[path] = remembered{version, answer}
	}
	return answer, nil
}

func (r *reader) why(kind string, subject any) *api.Why {
	about := fmt.Sprint(kind, "/", subject)
	if kind == "cache" {
		return ask[api.Why](r, link("/v1/why", "about", about), nil)
	}
	return read[api.Why](r, "/v1/why", "about", about)
}

// link adds names and values to a path, without empty values.
func link(path string, query ...string) string {
	values := url.Values{}
	for pair := range slices.Chunk(query, 2) {
		if pair[1] != "" {
			values.Add(pair[0], pair[1])
		}
	}
	if len(values) == 0 {
		return path
	}
	return path + "?" + values.Encode()
}

// segment returns a name as one part of a path. Routers decode %2F, so a name with a slash, which no service, mapping
// or id has, is escaped twice.
func segment(name string) string {
	if name == "" || name == "." || name == ".." {
		return "-"
	}
	return url.PathEscape(url.PathEscape(name))
}

func statusOf(err error) int {
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return p.Status
	}
	return http.StatusBadGateway
}

// words returns an error for people.
func words(err error) string {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok {
		return "The cluster does not answer: " + err.Error()
	}
	details := []string{withoutPlace(p.Detail)}
	for _, f := range p.Faults {
		if !strings.Contains(p.Detail, f.Reason) { // the detail usually repeats the first fault, or all of them
			details = append(details, withoutPlace(f.Field)+": "+f.Reason)
		}
	}
	return joinPresent(": ", p.Title, joinPresent("; ", details...))
}

// withoutPlace removes from the name of a field where it stood in the request, because the viewer has not seen the request.
func withoutPlace(field string) string {
	return strings.TrimPrefix(strings.TrimPrefix(field, "body."), "query.")
}

func joinPresent(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}
