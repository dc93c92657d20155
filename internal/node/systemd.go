package node

import (
	"net"
	"os"
)

// systemd tells a unit with Type=notify how the node is.
type systemd struct{ lastSent string }

// report says that the node has started once it is ready, so that a script which restarts one node after another can wait for
// it. A new node that only waits for the others counts as started too, because those may be started only afterwards.
func (s *systemd) report(ready, awaitsFounding bool, reason string) {
	state := "STATUS=" + reason
	switch {
	case ready:
		state = "READY=1\nSTATUS=ready"
	case awaitsFounding:
		state = "READY=1\n" + state
	}

	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" || state == s.lastSent {
		return
	}

	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return // the next report tries again
	}
	defer conn.Close()

	if _, err := conn.Write([]byte(state)); err == nil {
		s.lastSent = state
	}
}
