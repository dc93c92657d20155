package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
)

// The ports for tests are below those that scripts/process.sh chooses, and below those that the kernel uses for
// outgoing connections.
const (
	portMin    = 10_000
	portMax    = 20_000
	blockPorts = 50
	blockTries = 1_000
)

// ports holds the ports of this test binary. A program gets its port before it listens there, and uses it again after a
// restart. No other test binary may use the port meanwhile, so ports are reserved in blocks: a process that listens on
// the first port of a block owns the others until it ends.
var ports struct {
	sync.Mutex
	claims []net.Listener
	left   []int
}

// FreeAddr returns a free loopback address. No other running test gets the same one.
func FreeAddr(t T) string {
	t.Helper()
	ports.Lock()
	defer ports.Unlock()
	for range blockTries {
		if len(ports.left) == 0 {
			claimBlock()
			continue
		}
		addr := loopback(ports.left[0])
		ports.left = ports.left[1:]
		if isReserved(addr) {
			continue
		}
		if listener, err := net.Listen("tcp", addr); err == nil { // no other program uses it
			_ = listener.Close()
			return addr
		}
	}
	t.Fatalf("no free port from %d to %d", portMin, portMax-1)
	return ""
}

// Reserve keeps [FreeAddr] from returning an address in any test binary until t ends. It is for a server that has outlived the
// binary that started it. The reservation is the UDP port with the same number, which the server does not need.
func Reserve(t T, addr string) {
	t.Helper()
	Eventually(t, Patience, "the reservation of "+addr, func() error {
		reservation, err := net.ListenPacket("udp", addr)
		if err == nil {
			t.Cleanup(func() { _ = reservation.Close() })
		}
		return err
	})
}

func isReserved(addr string) bool {
	probe, err := net.ListenPacket("udp", addr)
	if err == nil {
		_ = probe.Close()
	}
	return err != nil
}

// claimBlock tries to reserve a block.
func claimBlock() {
	first := portMin + blockPorts*rand.IntN((portMax-portMin)/blockPorts)
	claim, err := net.Listen("tcp", loopback(first))
	if err != nil {
		return
	}
	ports.claims = append(ports.claims, claim)
	for port := first + 1; port < first+blockPorts; port++ {
		ports.left = append(ports.left, port)
	}
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// FreeAddrs returns the first of n free loopback addresses with consecutive ports.
func FreeAddrs(t T, n int) string {
	t.Helper()
	var first netip.AddrPort
	for found := 0; found < n; found++ {
		if next := netip.MustParseAddrPort(FreeAddr(t)); int(next.Port()) != int(first.Port())+found {
			first, found = next, 0
		}
	}
	return first.String()
}
