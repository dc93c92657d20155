package replies

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Fault is what happens to the chosen reply.
type Fault string

const (
	Replaced Fault = "replaced by an error"
	Cut      Fault = "cut in the middle"
	Withheld Fault = "withheld"
	Refused  Fault = "replaced by an error on each connection" // the number counts from the start of each connection, so a new connection does not help
)

// Faults lists all faults.
var Faults = []Fault{Replaced, Cut, Withheld, Refused}

// Protocol is the protocol of the server.
type Protocol struct {
	read func(*bufio.Reader) ([]byte, error) // reads one reply
	fail func(reply []byte) []byte           // returns the error that replaces a reply
	rest bool                                // after a failed reply, drop the rest of the answer, until the client sends something
}

var (
	Redis = Protocol{read: readRedis, fail: func([]byte) []byte { return []byte("-NOPERM spoiled\r\n") }}
	MySQL = Protocol{read: readPacket, fail: failPacket, rest: true}
)

// Proxy forwards the replies of a server.
type Proxy struct {
	Addr string // for clients

	listener net.Listener
	protocol Protocol
	server   string
	chosen   int64
	fault    Fault
	seen     atomic.Int64
	late     atomic.Int64 // in nanoseconds
	group    sync.WaitGroup
	mu       sync.Mutex
	open     map[net.Conn]bool // nil after Close
}

// New starts a proxy for a server. The reply with the number chosen fails: 1 is the first one, and 0 means none.
func New(t testing.TB, protocol Protocol, server string, chosen int, fault Fault) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{Addr: listener.Addr().String(), listener: listener, protocol: protocol, server: server, chosen: int64(chosen), fault: fault, open: map[net.Conn]bool{}}
	p.group.Go(func() { p.accept() })
	t.Cleanup(p.Close)
	return p
}

// Close ends the proxy and its connections. The end of the test does that too.
func (p *Proxy) Close() {
	_ = p.listener.Close()
	p.mu.Lock()
	for conn := range p.open {
		_ = conn.Close()
	}
	p.open = nil
	p.mu.Unlock()
	p.group.Wait()
}

// Slow delays each answer by d from now on.
func (p *Proxy) Slow(d time.Duration) { p.late.Store(int64(d)) }

// Seen returns the number of replies so far.
func (p *Proxy) Seen() int { return int(p.seen.Load()) }

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.server)
		if err != nil {
			_ = client.Close()
			continue
		}
		if !p.keep(client, server) {
			return
		}
		var asked atomic.Int64 // how often the client has sent something
		p.group.Go(func() {
			defer p.drop(client, server)
			room := make([]byte, 32<<10)
			for {
				n, err := client.Read(room)
				asked.Add(1)
				time.Sleep(time.Duration(p.late.Load())) // before the question, so that an answer of many packets is delayed only once
				if n > 0 {
					if _, err := server.Write(room[:n]); err != nil {
						return
					}
				}
				if err != nil {
					return
				}
			}
		})
		p.group.Go(func() {
			defer p.drop(client, server)
			p.answer(client, bufio.NewReader(server), &asked)
		})
	}
}

func (p *Proxy) keep(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		if p.open == nil {
			_ = conn.Close()
			continue
		}
		p.open[conn] = true
	}
	return p.open != nil
}

func (p *Proxy) drop(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		_ = conn.Close()
		delete(p.open, conn)
	}
}

func (p *Proxy) answer(client io.Writer, server *bufio.Reader, asked *atomic.Int64) {
	failed := int64(-1) // value of asked when a reply failed
	for own := int64(1); ; own++ {
		reply, err := p.protocol.read(server)
		if err != nil {
			return
		}
		if failed == asked.Load() && p.protocol.rest {
			continue
		}
		if n := p.seen.Add(1); p.fault != Refused && n == p.chosen || p.fault == Refused && own == p.chosen {
			switch p.fault {
			case Replaced, Refused:
				reply, failed = p.protocol.fail(reply), asked.Load()
			case Cut:
				_, _ = client.Write(reply[:len(reply)/2]) // the connection ends anyway
				return
			case Withheld:
				_, _ = io.Copy(io.Discard, server) // until the client gives up
				return
			}
		}
		if _, err := client.Write(reply); err != nil {
			return
		}
	}
}

// readRedis reads one reply with all parts.
func readRedis(in *bufio.Reader) ([]byte, error) {
	line, err := in.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	size, _ := strconv.Atoi(string(line[1 : len(line)-2])) // for the types that have a size
	switch line[0] {
	case '$', '=', '!':
		if size < 0 {
			return line, nil
		}
		text := make([]byte, size+2)
		_, err := io.ReadFull(in, text)
		return append(line, text...), err
	case '%', '|':
		size *= 2
	case '*', '~', '>':
	case '+', '-', ':', '_', ',', '#', '(':
		return line, nil
	default:
		return nil, fmt.Errorf("no reply of Redis: %q", line)
	}
	for range size {
		part, err := readRedis(in)
		if err != nil {
			return nil, err
		}
		line = append(line, part...)
	}
	return line, nil
}

const packetHeader = 4 // three bytes for the length, one for the sequence number

func readPacket(in *bufio.Reader) ([]byte, error) {
	packet := make([]byte, packetHeader)
	if _, err := io.ReadFull(in, packet); err != nil {
		return nil, err
	}
	packet = append(packet, make([]byte, int(packet[0])|int(packet[1])<<8|int(packet[2])<<16)...)
	_, err := io.ReadFull(in, packet[packetHeader:])
	return packet, err
}

// failPacket returns a packet with error 1105, unknown error, that replaces the given one.
func failPacket(packet []byte) []byte {
	body := append([]byte{0xff, 0x51, 0x04}, "#HY000spoiled"...)
	return append([]byte{byte(len(body)), 0, 0, packet[3]}, body...)
}
