package partitions

import (
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Each host has its own subnet at the router. This program is the host of the clients, and has a second address for MySQL
// and Redis, so that either can be cut off alone.
const (
	clientsIP = "10.77.0.2"
	serversIP = "10.77.0.3"
	anyIP     = "all"

	httpPort  = 7400
	peerPort  = 7401
	mysqlPort = 3306
	redisPort = 6379
)

// host is a network namespace, which lasts as long as the process that holds it.
type host struct {
	pid int
	ip  string
}

// enter returns the command that runs another one on the host.
func (h host) enter() []string { return []string{"nsenter", "--net", "--target", strconv.Itoa(h.pid)} }

// network is a router with hosts.
type network struct {
	t      harness.T
	router host
	hosts  int
	rules  []string
}

func newNetwork(t harness.T) *network {
	n := &network{t: t}
	n.router = n.namespace()
	n.shell(n.router, "echo 1 >/proc/sys/net/ipv4/ip_forward")
	n.connect(host{ip: clientsIP})
	t.Cleanup(func() { n.shell(host{}, "ip link del eth0") })
	n.shell(host{}, "ip addr add "+serversIP+"/24 dev eth0")
	return n
}

func (n *network) namespace() host {
	holder := harness.Exec(n.t, "unshare", filepath.Join(n.t.TempDir(), "log"), nil, "--net", "sh", "-c", "echo made; exec sleep 1h")
	holder.AwaitOutput(n.t, "made")
	return host{pid: holder.PID()}
}

// add returns a new host.
func (n *network) add() host {
	h := n.namespace()
	h.ip = fmt.Sprintf("10.77.%d.2", n.hosts)
	n.connect(h)
	return h
}

func (n *network) connect(h host) {
	gateway, port := fmt.Sprintf("10.77.%d.1", n.hosts), fmt.Sprint("port", n.hosts)
	n.hosts++
	n.shell(h, fmt.Sprintf("ip link set lo up; ip link add name eth0 type veth peer name %s netns %d", port, n.router.pid))
	n.shell(n.router, fmt.Sprintf("ip addr add %s/24 dev %s; ip link set %[2]s up", gateway, port))
	n.shell(h, fmt.Sprintf("ip addr add %s/24 dev eth0; ip link set eth0 up; ip route add default via %s", h.ip, gateway))
}

// shell runs a script on a host, or on that of this program if h has no process.
func (n *network) shell(h host, script string) {
	command := []string{"sh", "-ec", script}
	if h.pid != 0 {
		command = append(h.enter(), command...)
	}
	harness.Finish(n.t, exec.Command(command[0], command[1:]...)).Want(n.t, 0)
}

// drop makes the router discard packets without a word, until heal. Each selector is in the words of "ip rule".
func (n *network) drop(selectors ...string) {
	n.rules = append(n.rules, selectors...)
	n.shell(n.router, rules("add", selectors))
}

func (n *network) heal() {
	n.shell(n.router, rules("del", n.rules))
	n.rules = nil
}

func rules(verb string, selectors []string) (script string) {
	for _, selector := range selectors {
		script += fmt.Sprintf("ip rule %s %s blackhole\n", verb, selector)
	}
	return script
}

// cut drops all packets between two addresses.
func (n *network) cut(a, b string) { n.drop("from "+a+" to "+b, "from "+b+" to "+a) }

// cutPort drops the packets between an address and one port of another.
func (n *network) cutPort(from, to string, port int) {
	n.drop(fmt.Sprintf("from %s to %s ipproto tcp dport %d", from, to, port),
		fmt.Sprintf("from %s to %s ipproto tcp sport %d", to, from, port))
}

// expose makes a server on this program's loopback available to the hosts, and returns its address for them.
func (n *network) expose(server string, port int) string {
	listener, err := net.Listen("tcp", net.JoinHostPort(serversIP, strconv.Itoa(port)))
	must(n.t, err)
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go carry(conn, server) // ends with the server, which the cleanup stops
		}
	})
	n.t.Cleanup(func() {
		_ = listener.Close()
		accepting.Wait()
	})
	return listener.Addr().String()
}

func carry(conn net.Conn, server string) {
	defer conn.Close()
	target, err := net.Dial("tcp", server)
	if err != nil {
		return
	}
	defer target.Close()
	go func() {
		_, _ = io.Copy(target, conn)
		_ = target.Close()
	}()
	_, _ = io.Copy(conn, target)
}
