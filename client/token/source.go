package token

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	fileBytesMax = 4 << 10
	lookEvery    = 3 * time.Second
	handshakeMax = 10 * time.Second // net/http does not limit a dialer of ours, and the end of the request does not end it
)

// Source returns the access token of a program, which may change. The zero value and nil have no token.
type Source struct {
	path string // file that is read again when it changes; empty: the token is fixed

	mu     sync.Mutex
	token  Token
	looked time.Time
}

// Fixed returns a source with one token.
func Fixed(t Token) *Source { return &Source{token: t} }

// FromEnv returns the source for QUIESCE_TOKEN or QUIESCE_TOKEN_FILE, or nil if neither is set. An error names the
// invalid variable.
func FromEnv() (*Source, error) {
	if text := os.Getenv(Env); text != "" {
		t, err := Parse(text)
		if err != nil {
			return nil, errors.New(Env + ": " + err.Error())
		}
		return Fixed(t), nil
	}
	path := os.Getenv(EnvFile)
	if path == "" {
		return nil, nil
	}
	if _, err := Parse(path); err == nil {
		return nil, errors.New(EnvFile + " is the token itself: set " + Env + " to it, or " + EnvFile + " to the path of a file that has it")
	}
	s, err := File(path)
	if err != nil {
		return nil, errors.New(EnvFile + " " + path + ": " + err.Error())
	}
	return s, nil
}

// File returns a source that reads the token from a file, and reads the file again when it changes.
func File(path string) (*Source, error) {
	s := &Source{path: path}
	return s, s.read()
}

func (s *Source) read() error {
	s.looked = time.Now()
	text, err := readText(s.path)
	if err != nil {
		return err
	}
	t, err := Parse(text)
	if err != nil {
		return err
	}
	s.token = t
	return nil
}

// readText returns the content of a token's file, as ASCII, however an editor has saved it.
func readText(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if len(b) > fileBytesMax {
		return "", fmt.Errorf("the file has more than %d bytes: %w", fileBytesMax, ErrMalformed)
	}
	text := string(b)
	if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") { // UTF-16, which PowerShell writes
		text = strings.ReplaceAll(text[2:], "\x00", "")
	}
	return strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")), err
}

// Token returns the present token. If the file can no longer be read, that is the last one read.
func (s *Source) Token() Token {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.path != "" && time.Since(s.looked) >= lookEvery {
		_ = s.read()
	}
	return s.token
}

// Pinned reports whether the token has a pin. Then nothing is sent without TLS.
func (s *Source) Pinned() bool { return s != nil && s.Token().Pin != (Pin{}) }

// Transport returns a transport that adds the token to requests, and connects only to the token's cluster. The client
// must not follow redirects.
func (s *Source) Transport(base *http.Transport) http.RoundTripper {
	if s == nil {
		return base
	}
	dial := base.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	base.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		config := &tls.Config{MinVersion: tls.VersionTLS12}
		if pin := s.Token().Pin; pin != (Pin{}) {
			config = pin.TLS()
		} else {
			config.ServerName, _, _ = net.SplitHostPort(addr)
		}
		secure := tls.Client(raw, config)
		ctx, cancel := context.WithTimeout(ctx, handshakeMax)
		defer cancel()
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, err
		}
		return secure, nil
	}
	return roundTripper{base, s}
}

type roundTripper struct {
	*http.Transport
	source *Source
}

// ErrPlain means that a request would have been sent without TLS although the token has a pin.
var ErrPlain = errors.New("the token names its cluster by a pin, so requests need https")

func (r roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	t := r.source.Token()
	if t.Pin != (Pin{}) && req.URL.Scheme != "https" {
		return nil, ErrPlain
	}
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", t.Header())
	return r.Transport.RoundTrip(req)
}
