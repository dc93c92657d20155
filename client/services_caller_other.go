//go:build !linux

package client

import "net"

// hasHungUp returns false, because only Linux tells of a closed connection whose data is unread.
func hasHungUp(net.Conn) bool { return false }
