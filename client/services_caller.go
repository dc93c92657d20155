package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"time"
)

// This file finds out whether anybody still waits for the answer to a request.

// pastDeadlineMax is how long after its server's own deadline a handler may still reach its caller. Behind http.TimeoutHandler it cannot,
// but a middleware that only sets a deadline looks the same.
const pastDeadlineMax = 10 * time.Second

// hasLostCaller reports whether the request has passed its deadline, or its caller has left.
func (v *visit) hasLostCaller() bool {
	// net/http watches a connection only after the handler has read the whole body.
	if v.caller.Err() == nil {
		return v.hasBody && time.Since(v.since) >= abandonedAfter && hasHungUp(v.socket())
	}

	// A context that the application ends when it stops says nothing about the caller.
	if _, isStopping := errors.AsType[*StopError](context.Cause(v.caller)); isStopping {
		return false
	}
	if server := v.server(); server != nil && server.BaseContext != nil && v.conn != nil {
		return errors.Is(v.caller.Err(), context.DeadlineExceeded) || hasHungUp(v.socket())
	}
	return true
}

// isUnwanted reports whether no answer can reach the caller any more.
func (v *visit) isUnwanted() bool {
	if !v.hasLostCaller() {
		return false
	}

	server := v.server()
	switch {
	case server == nil, hasHungUp(v.socket()):
		return true
	case errors.Is(v.caller.Err(), context.DeadlineExceeded):
		deadline, _ := v.caller.Deadline()
		return time.Since(deadline) > pastDeadlineMax
	}
	return server.BaseContext == nil
}

// hasPassedWriteTimeout reports whether the server will fail to send the answer. Its WriteTimeout does not end the request's context.
func (v *visit) hasPassedWriteTimeout(now time.Time) bool {
	if v.conn == nil || v.isStream() {
		return false
	}
	server := v.server()
	if server == nil || server.WriteTimeout <= 0 || now.Sub(v.since) < server.WriteTimeout {
		return false
	}

	// The handler may have moved the deadline. An empty write shows that, and sends nothing.
	_, err := v.socket().Write(nil)
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// server returns the HTTP server of the request, or nil for any other call.
func (v *visit) server() *http.Server {
	server, _ := v.caller.Value(http.ServerContextKey).(*http.Server)
	return server
}

// socket returns the request's connection below TLS, or nil.
func (v *visit) socket() net.Conn {
	if secure, isSecure := v.conn.(*tls.Conn); isSecure {
		return secure.NetConn()
	}
	return v.conn
}
