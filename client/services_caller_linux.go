package client

import (
	"net"
	"syscall"
)

const tcpEstablished = 1 // a state of tcp(7)

// hasHungUp reports whether the other side has closed a connection, even if some of its data is unread. The connection may be nil.
func hasHungUp(conn net.Conn) (hungUp bool) {
	socket, isSocket := conn.(syscall.Conn)
	if !isSocket {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}

	err = raw.Control(func(fd uintptr) {
		// This function returns the first four bytes of any option, and struct tcp_info begins with the state.
		info, err := syscall.GetsockoptInet4Addr(int(fd), syscall.IPPROTO_TCP, syscall.TCP_INFO)
		hungUp = err == nil && info[0] != tcpEstablished
	})
	return hungUp || err != nil // the server itself has closed it
}
