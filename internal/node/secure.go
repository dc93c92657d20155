package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/internal/node/config"
)

// security has the cluster key, if there is one, and everything that depends on it.
type security struct {
	insecure bool
	file     *clusterkey.File // nil without a key
	own      *certificate     // nil: all clients get the cluster's certificate
	path     string           // of the file with the keys
	strange  sync.Map         // addresses of nodes with other keys, which were already logged
	log      *slog.Logger
}

func openSecurity(cfg config.Config, log *slog.Logger) (*security, error) {
	s := &security{insecure: cfg.Insecure, path: cfg.ClusterKey, log: log}
	if cfg.ClusterKey == "" {
		return s, nil
	}
	hosts := clusterkey.Hosts(cfg.HTTPAddr, cfg.PeerAddr)
	for _, host := range cfg.Hosts() {
		hosts = append(hosts, host)
	}
	var err error
	if s.file, err = clusterkey.Open(cfg.ClusterKey, hosts, log); err != nil {
		return nil, config.UsageError{Err: err}
	}
	if cfg.HTTPTLS != nil {
		s.own = &certificate{CertificateConfig: *cfg.HTTPTLS, log: log}
		if _, err := s.own.get(); err != nil {
			return nil, config.UsageError{Err: fmt.Errorf("http_tls: %w", err)}
		}
	}
	return s, nil
}

// ring returns a function for the present keys, or nil without a key.
func (s *security) ring() func() clusterkey.Ring {
	if s.file == nil {
		return nil
	}
	return s.file.Ring
}

// open reports whether requests need no token.
func (s *security) open() bool { return s.file == nil || s.insecure }

// refusePlain is the answer to plain HTTP on a TLS port. It is the text of net/http, which other clients recognize.
const refusePlain = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" +
	"Client sent an HTTP request to an HTTPS server: use https://\n"

func (s *security) listenHTTP(l net.Listener, turns clusterkey.Turns) net.Listener {
	if s.file == nil {
		return l
	}
	var own func() (*tls.Certificate, error)
	if s.own != nil {
		own = s.own.get
	}
	return &clusterkey.Listener{Listener: l, TLS: clusterkey.AcceptHTTP(s.ring(), own), Plain: s.insecure, Answer: []byte(refusePlain), Turns: turns}
}

// acceptPeers returns the TLS wrapper for the listener of the nodes, or nil without a key.
func (s *security) acceptPeers() func(net.Listener) net.Listener {
	if s.file == nil {
		return nil
	}
	return func(l net.Listener) net.Listener {
		return &clusterkey.Listener{Listener: l, TLS: clusterkey.AcceptNodes(s.ring()), Plain: s.insecure}
	}
}

func (s *security) dialer(http bool) func(context.Context, string) (net.Conn, error) {
	dialer := clusterkey.Dialer{Ring: s.ring(), Plain: s.insecure, HTTP: http}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dialer.Connect(ctx, addr)
		if errors.Is(err, clusterkey.ErrNoSharedKey) {
			if _, told := s.strange.LoadOrStore(addr, true); !told {
				s.log.Warn("another node has none of this node's cluster keys: copy the file to every node", "addr", addr, "file", s.path)
			}
		} else if err == nil {
			s.strange.Delete(addr)
		}
		return conn, err
	}
}

// access returns how the API authenticates its callers.
func (s *security) access(cfg config.Config) httpapi.Access {
	out := httpapi.Access{Open: s.open(), Hosts: cfg.Hosts()}
	if s.file != nil {
		out.Administrator = func(t token.Token) bool { return s.file.Ring().Administrator(t) }
	}
	return out
}

// warn logs at each start what is not secure.
func (s *security) warn() {
	switch {
	case s.file == nil && s.insecure:
		s.log.Warn("no cluster key: everyone who can connect to this node can read and change everything, and join the cluster; quiesce-node key new creates a key")
	case s.insecure:
		s.log.Warn("insecure: connections without the cluster key and requests without a token are accepted; remove \"insecure\" when all nodes have the key and all clients a token")
	}
}

// certificate is a certificate that is read again when its file changes.
type certificate struct {
	config.CertificateConfig
	log *slog.Logger

	mu      sync.Mutex
	written time.Time
	pair    *tls.Certificate
}

func (c *certificate) get() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(c.Cert)
	if err == nil && c.pair != nil && info.ModTime().Equal(c.written) {
		return c.pair, nil
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = c.Load()
	}
	switch {
	case err == nil:
		c.pair, c.written = &pair, info.ModTime()
	case c.pair == nil:
		return nil, err
	default: // the file may be incomplete now; the next connection reads it again
		c.log.Warn("the certificate of the HTTP port cannot be reloaded; the previous one stays in use", "error", err)
	}
	return c.pair, nil
}

// check says which clients get the certificate. It warns if that is nobody, or includes those that call httpAddr, because
// the manual has curl and Prometheus expect the cluster's certificate there.
func (c *certificate) check(httpAddr string) (string, error) {
	pair, err := c.get()
	if err != nil {
		return "", err
	}
	names := slices.Clone(pair.Leaf.DNSNames)
	for _, ip := range pair.Leaf.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		return "", doubt{fmt.Errorf("%s has no subject alternative name, so no client gets this certificate", c.Cert)}
	}
	if host, _, _ := net.SplitHostPort(httpAddr); pair.Leaf.VerifyHostname(host) == nil {
		return "", doubt{fmt.Errorf("%s also has %s, the host of http_addr. There curl and Prometheus get this certificate and not the cluster's: "+
			"let them trust its authority, and leave out --pinnedpubkey. The SDK and quiesce are not affected", c.Cert, host)}
	}
	return "clients that call " + strings.Join(names, " or ") + " get this certificate, and all others the cluster's", nil
}
