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

// hasLostCaller reports whether the request has passed its deadline, or its caller has left.
func (v *visit) hasLostCaller() bool {
	// net/http watches a connection only after the handler has read the whole body.
	if v.caller.Err() == nil {
		return v.hasBody && time.Since(v.since) >= abandonedAfter && hasHungUp(socketOf(v.conn))
	}

	// A context that the application ends when it stops says nothing about the caller.
	if _, isStopping := errors.AsType[*StopError](context.Cause(v.caller)); isStopping {
		return false
	}
	if server := v.server(); server != nil && server.BaseContext != nil && v.conn != nil {
		return errors.Is(v.caller.Err(), context.DeadlineExceeded) || hasHungUp(socketOf(v.conn))
	}
	return true
}

// isUnwanted reports whether no answer can reach the caller any more. A passed deadline does not show that: behind http.TimeoutHandler the
// server has answered already, but a middleware that only sets a deadline leaves the caller waiting.
func (v *visit) isUnwanted(s *servers) bool {
	if !v.hasLostCaller() {
		return false
	}

	server := v.server()
	conn, isOwnServer := v.caller.Value(connKey{}).(net.Conn) // also for HTTP/2
	if server == nil || hasHungUp(socketOf(conn)) || (isOwnServer && s.isIdle(conn)) {
		return true
	}
	return server.BaseContext == nil && errors.Is(v.caller.Err(), context.Canceled)
}

// hasPassedWriteTimeout reports whether the server will fail to send the answer. Its WriteTimeout does not end the request's context.
func (v *visit) hasPassedWriteTimeout(now time.Time) bool {
	const settled = 20 * time.Millisecond // the server's time began before the gate's
	server := v.server()
	if server == nil || server.WriteTimeout <= 0 || now.Sub(v.since)+settled < server.WriteTimeout || v.endless.Load() {
		return false
	}
	if v.conn == nil { // HTTP/2 resets the stream, which does end the context
		return v.caller.Err() != nil && !v.isStream()
	}

	// The handler may have moved the deadline. An empty write shows that, and sends nothing.
	_, err := socketOf(v.conn).Write(nil)
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// server returns the HTTP server of the request, or nil for any other call.
func (v *visit) server() *http.Server {
	server, _ := v.caller.Value(http.ServerContextKey).(*http.Server)
	return server
}

// socketOf returns the connection below TLS. The connection may be nil.
func socketOf(conn net.Conn) net.Conn {
	if secure, isSecure := conn.(*tls.Conn); isSecure {
		return secure.NetConn()
	}
	return conn
}
