package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
)

// Limits for the memory that all requests and answers use together. Small bodies and answers are not counted: the limit
// of connections is sufficient for them.
const (
	bodiesBytesMax  = 64 << 20
	answersBytesMax = 64 << 20
	freeBytes       = 16 << 10 // of a body or an answer

	bodyDepthMax   = 32
	bodyValuesMax  = 1 << 16
	bodyValueBytes = 1 << 10 // memory that a value may need while a request is checked and its faults are collected

	pieceBytes    = 64 << 10
	pieceWriteMax = 10 * time.Second // for one part of a large answer: if a client reads more slowly, the connection is closed
	// The same for a backup, which only an administrator can ask for. The kernel wakes a blocked writer only after the client has
	// read a large part of the socket's buffer, which can take a minute on a slow line.
	backupWriteMax = 5 * time.Minute
)

// room is a number of bytes that requests share.
type room struct{ left atomic.Int64 }

func newRoom(bytes int64) *room {
	r := &room{}
	r.left.Store(bytes)
	return r
}

// take reserves n bytes, which must be returned later. It returns false if there is not enough room.
func (r *room) take(n int) bool {
	if r.left.Add(-int64(n)) >= 0 {
		return true
	}
	r.give(n)
	return false
}

func (r *room) give(n int) { r.left.Add(int64(n)) }

var errNoRoom = errors.New("no room for the body")

func noRoom() *refusal {
	return problem(api.CodeNotApplied, "nothing was applied: this node is busy with other large requests; send the request again")
}

// readAll reads a body of at most api.BodyBytesMax+1 bytes. It returns how much room it has reserved, without
// freeBytes.
func readAll(r *http.Request, room *room) (raw []byte, taken int, err error) {
	size := freeBytes
	if r.ContentLength > 0 {
		size = int(min(r.ContentLength, freeBytes)) // a larger one gets its memory as its bytes arrive
	}
	raw = make([]byte, 0, size)
	for {
		n, err := r.Body.Read(raw[len(raw):cap(raw)])
		raw = raw[:len(raw)+n]
		switch {
		case err == io.EOF, err == nil && int64(len(raw)) == r.ContentLength:
			return raw, taken, nil
		case err != nil:
			return nil, taken, err
		case len(raw) > api.BodyBytesMax:
			return raw, taken, nil
		case len(raw) < cap(raw):
			continue
		}
		more := min(cap(raw), api.BodyBytesMax+1-cap(raw))
		if !room.take(more) {
			return nil, taken, errNoRoom
		}
		taken += more
		raw = append(make([]byte, 0, len(raw)+more), raw...)
	}
}

// enter reserves room for decoding a body, until leave is called. It refuses bodies that would need much more memory
// than their size, or that two parsers could understand differently. decode reports all other faults.
func (s *Server) enter(raw []byte) (leave func(), p *refusal) {
	values, p := inspect(raw)
	if p != nil {
		return nil, p
	}
	cost := values * bodyValueBytes
	if cost <= freeBytes {
		return func() {}, nil
	}
	if !s.bodies.take(cost) {
		return nil, noRoom()
	}
	return func() { s.bodies.give(cost) }, nil
}

// inspect returns the number of values in a JSON document.
func inspect(raw []byte) (values int, p *refusal) {
	if !utf8.Valid(raw) {
		return 0, problem(api.CodeMalformed, "the body is not valid UTF-8")
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	type object struct {
		names map[string]struct{} // nil for an array
		key   bool                // a name must follow
	}
	var open []object
	for {
		token, err := decoder.Token()
		if err != nil { // the end, or a fault that decode reports
			return values, nil
		}
		if delim, ok := token.(json.Delim); ok && (delim == '}' || delim == ']') {
			open = open[:len(open)-1]
			continue
		}
		if n := len(open); n > 0 && open[n-1].names != nil {
			inner := &open[n-1]
			if inner.key = !inner.key; !inner.key {
				name := token.(string)
				if _, twice := inner.names[name]; twice {
					return 0, problem(api.CodeMalformed, fmt.Sprintf("the body has the name %q twice in one object", name))
				}
				inner.names[name] = struct{}{}
				continue
			}
		}
		if values++; values > bodyValuesMax {
			return 0, overLimit(api.CodeBodyTooLarge, "the body has too many values", bodyValuesMax)
		}
		switch token {
		case json.Delim('{'):
			open = append(open, object{names: map[string]struct{}{}, key: true})
		case json.Delim('['):
			open = append(open, object{})
		}
		if len(open) > bodyDepthMax {
			return 0, problem(api.CodeMalformed, fmt.Sprintf("the body is nested more than %d levels deep", bodyDepthMax))
		}
	}
}

// answerWriter limits the memory of large answers, and closes the connection if a client does not read its answer.
type answerWriter struct {
	gin.ResponseWriter
	room    *room
	refused bool
	caller  caller // see admit
	told    bool   // the state has written the audit entry
	about   string // the object in the audit entry; see exchange.concerns
	reason  string

	admitted bool // see admitRegistration
	isBackup bool // it may take any time, as long as the client keeps reading
}

func (w *answerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *answerWriter) Write(b []byte) (int, error) {
	if w.refused {
		return len(b), nil
	}
	pieceMax := pieceWriteMax
	if w.isBackup {
		pieceMax = backupWriteMax
	} else if len(b) <= freeBytes {
		return w.ResponseWriter.Write(b)
	}
	if !w.Written() { // this is the whole answer
		if !w.room.take(len(b)) {
			w.refused = true
			w.Header().Del("Content-Length") // of the answer that is not written, which another node may have sent
			problem(api.CodeNotApplied, "this node is busy with other large answers: send the request again, or ask for fewer rows with limit").writeTo(w.ResponseWriter)
			return len(b), nil
		}
		defer w.room.give(len(b))
	}
	rc := http.NewResponseController(w.ResponseWriter)
	for written := 0; ; {
		_ = rc.SetWriteDeadline(time.Now().Add(pieceMax)) // recorders in tests have none
		n, err := w.ResponseWriter.Write(b[written:min(len(b), written+pieceBytes)])
		if written += n; err != nil || written == len(b) {
			_ = rc.SetWriteDeadline(time.Now().Add(max(writeMax, pieceMax)))
			return written, err
		}
	}
}
