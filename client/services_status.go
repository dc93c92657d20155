package client

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// statusRecorder is a writer that knows its status, as those of Gin and chi do. The status may be 0 until something is written.
type statusRecorder interface{ Status() int }

// watchStatus returns a writer whose status seen knows. Handlers and frameworks find the abilities of a writer by type
// assertions, so it has those of the server's own writers. It tells the request when its answer begins, unless that is nil.
func watchStatus(w http.ResponseWriter, request *visit) (watched http.ResponseWriter, seen statusRecorder) {
	if recorder, records := w.(statusRecorder); records {
		return w, recorder
	}

	own := &statusWriter{ResponseWriter: w, request: request}
	if _, canHijack := w.(http.Hijacker); canHijack {
		return hijackingWriter{own}, own
	}
	return own, own
}

// statusWriter records the status. http.NewResponseController reaches all other abilities of the writer.
type statusWriter struct {
	http.ResponseWriter
	request     *visit
	status      int
	onLateError func() // called for a status from 500 up; may be nil
}

func (w *statusWriter) Status() int { return w.status }

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *statusWriter) answered() int {
	if w.status == 0 {
		return http.StatusOK
	}
	return w.status
}

// begin is called before a part of the answer is sent.
func (w *statusWriter) begin() {
	w.status = w.answered()
	w.request.noteStream()
}

func (w *statusWriter) WriteHeader(status int) {
	isFinal := status >= http.StatusOK || status == http.StatusSwitchingProtocols
	if w.status == 0 && isFinal {
		w.status = status
		if status >= http.StatusInternalServerError && w.onLateError != nil {
			w.onLateError()
		}
	}

	// Only the server's own writer learns from http.MaxBytesReader that it must not wait for the rest of the body.
	if status == http.StatusRequestEntityTooLarge {
		w.Header().Set("Connection", "close")
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Write(b []byte) (int, error) {
	w.begin()
	return w.ResponseWriter.Write(b)
}

func (w *statusWriter) WriteString(s string) (int, error) {
	w.begin()
	return io.WriteString(w.ResponseWriter, s)
}

// ReadFrom lets the server send a file without copying it.
func (w *statusWriter) ReadFrom(r io.Reader) (int64, error) {
	w.request.noteStream()
	n, err := io.Copy(w.ResponseWriter, r)
	if n > 0 {
		w.status = w.answered()
	}
	return n, err
}

func (w *statusWriter) Flush() { _ = w.FlushError() } // http.Flusher ignores errors

func (w *statusWriter) FlushError() error {
	w.begin()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *statusWriter) Push(target string, options *http.PushOptions) error {
	if pusher, canPush := w.ResponseWriter.(http.Pusher); canPush {
		return pusher.Push(target, options)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated, but Gin's streams panic without it.
func (w *statusWriter) CloseNotify() <-chan bool {
	if notifier, canNotify := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); canNotify {
		return notifier.CloseNotify()
	}
	return nil
}

// hijackingWriter is the statusWriter for HTTP/1.
type hijackingWriter struct{ *statusWriter }

func (w hijackingWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(w.ResponseWriter).Hijack()
}
