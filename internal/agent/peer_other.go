//go:build !linux

package agent

import (
	"errors"
	"net"
	"syscall"
)

// peer is the process that opened a connection. This system has no safe handle for it, so it stays unknown.
type peer struct{}

func peerOf(*net.UnixConn) peer { return peer{} }

func (peer) exited() bool                { return false }
func (peer) signal(syscall.Signal) error { return errors.ErrUnsupported }
func (peer) close()                      {}
func (peer) String() string              { return "" }
