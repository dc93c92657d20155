package config

import (
	"cmp"
	"errors"
	"net"
	"strings"
	"unicode"
)

// Hosts returns the host names by which clients reach the node, besides those in its addresses.
func (c *Config) Hosts() []string {
	out := splitList(strings.Join(c.HTTPHosts, ","))
	for i, host := range out {
		out[i] = strings.ToLower(bareHost(host))
	}
	return out
}

// bareHost returns the host of a name, an address or a URL.
func bareHost(text string) string {
	text = strings.TrimSpace(text)
	if _, rest, found := strings.Cut(text, "://"); found {
		text, _, _ = strings.Cut(rest, "/")
	}
	if host, _, err := net.SplitHostPort(text); err == nil {
		return host
	}
	return strings.Trim(text, "[]")
}

// splitList returns the items of a text, which commas or spaces separate.
func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// CertificateConfig names a certificate of another authority, for clients that do not check pins.
type CertificateConfig struct {
	Cert string `yaml:"cert"` // PEM files
	Key  string `yaml:"key"`
}

// loopback reports whether an address is reachable only from this machine.
func loopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

var errNeedsKey = errors.New("other machines can reach this address, so the cluster needs a key: write one with quiesce-node key new > FILE, " +
	"copy the file to every node, and set cluster_key to its path")

func (c *Config) validateSecurity(fault func(string, ...any)) {
	if c.ClusterKey == "" && c.HTTPTLS != nil {
		fault("http_tls goes with cluster_key")
	}

	if c.ClusterKey != "" || c.Insecure {
		return
	}
	for _, a := range []struct{ key, addr string }{{"http_addr", cmp.Or(c.HTTPListen, c.HTTPAddr)}, {"peer_addr", cmp.Or(c.PeerListen, c.PeerAddr)}} {
		if _, _, err := net.SplitHostPort(a.addr); err == nil && !loopback(a.addr) {
			fault("%s %q: %w", a.key, a.addr, errNeedsKey)
			return
		}
	}
}
