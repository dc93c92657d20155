package clusterkey

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/token"
)

func newKey(t *testing.T) *Key {
	t.Helper()
	k, err := Parse(New(), "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// serve accepts connections, and writes one byte to each client that passes.
func serve(t *testing.T, l *Listener) (addr string) {
	t.Helper()
	var err error
	if l.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = c.Close() }()
				_ = c.SetDeadline(time.Now().Add(10 * time.Second))
				if _, err := io.ReadFull(c, make([]byte, 1)); err == nil {
					_, _ = c.Write([]byte("x"))
				}
			}()
		}
	}()
	return l.Addr().String()
}

func talk(t *testing.T, d Dialer, addr string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	c, err := d.Connect(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Write([]byte("x")); err != nil {
		return err
	}
	_, err = io.ReadFull(c, make([]byte, 1))
	return err
}

func ringOf(r Ring) func() Ring { return func() Ring { return r } }

func TestNodes_AnySharedKeyConnects(t *testing.T) {
	t.Parallel()
	old, next, strange := newKey(t), newKey(t), newKey(t)
	files := []Ring{{old}, {old, next}, {next, old}, {next}, {strange}}
	for i, a := range files {
		addr := serve(t, &Listener{TLS: AcceptNodes(ringOf(a))})
		for j, b := range files {
			shared := false
			for _, k := range a {
				for _, l := range b {
					shared = shared || k == l
				}
			}
			if err := talk(t, Dialer{Ring: ringOf(b)}, addr); (err == nil) != shared {
				t.Errorf("file %d to file %d: shared %v, got %v", j, i, shared, err)
			}
		}
	}
}

// The pin is public, and not sufficient without the key.
func TestNodes_PinWithoutItsKeyIsRefused(t *testing.T) {
	t.Parallel()
	key, thief := newKey(t), newKey(t)
	thief.pin = key.pin
	if talk(t, Dialer{Ring: ringOf(Ring{thief})}, serve(t, &Listener{TLS: AcceptNodes(ringOf(Ring{key}))})) == nil {
		t.Error("a node lets in who has the pin alone")
	}
	if talk(t, Dialer{Ring: ringOf(Ring{key})}, serve(t, &Listener{TLS: AcceptNodes(ringOf(Ring{thief}))})) == nil {
		t.Error("a node talks to who has the pin alone")
	}
}

func TestNodes_PlainConnections(t *testing.T) {
	t.Parallel()
	ring := ringOf(Ring{newKey(t)})
	for _, c := range []struct {
		name           string
		accept         bool
		dial           Dialer
		withoutTLS, ok bool // withoutTLS: the other node has no key yet
	}{
		{"no key to a node with one", false, Dialer{}, false, false},
		{"no key to an insecure one", true, Dialer{}, false, true},
		{"a key to an insecure one", true, Dialer{Ring: ring}, false, true},
		{"a key to a node without one", true, Dialer{Ring: ring}, true, false},
		{"an insecure one to a node without one", true, Dialer{Ring: ring, Plain: true}, true, true},
		{"an insecure one to a stranger", false, Dialer{Ring: ringOf(Ring{newKey(t)}), Plain: true}, false, false},
	} {
		config := AcceptNodes(ring)
		if c.withoutTLS {
			config = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, errors.New("no TLS here") }}
		}
		l := &Listener{TLS: config, Plain: c.accept}
		addr := serve(t, l)
		if c.withoutTLS {
			addr = plainOnly(t)
		}
		if err := talk(t, c.dial, addr); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// plainOnly is a node without TLS: it closes connections that do not begin as it expects.
func plainOnly(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			var b [1]byte
			if _, err := io.ReadFull(c, b[:]); err == nil && b[0] == 'x' {
				_, _ = c.Write(b[:])
			}
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

func TestParse_RefusesWhatIsNoKeyAndNeverShowsIt(t *testing.T) {
	t.Parallel()
	whole := New()
	for _, s := range []string{"", "\n", "secret", whole[:len(whole)-4], whole + "AA", whole + " " + whole} {
		if _, err := Parse(s); !errors.Is(err, ErrNoKey) || s != "" && strings.TrimSpace(s) != "" && strings.Contains(err.Error(), s) {
			t.Errorf("%q: %v", s, err)
		}
	}
	a, _ := Parse(whole)
	b, err := Parse(whole + "\r\n")
	if err != nil || a.Pin() != b.Pin() || a.Admin() != b.Admin() {
		t.Errorf("the end of the line makes another key: %v", err)
	}
}

func TestAdministrator_HasAKeyOfTheRing(t *testing.T) {
	t.Parallel()
	old, next := newKey(t), newKey(t)
	if r := (Ring{old, next}); !r.Administrator(old.Admin()) || !r.Administrator(next.Admin()) || r.Administrator(newKey(t).Admin()) || r.Administrator(token.Token{ID: 1}) {
		t.Error("administrators are not those who have a key")
	}
}

// Clients of every kind distinguish the right server from others.
func TestHTTP_ClientsKnowTheCluster(t *testing.T) {
	t.Parallel()
	k, other := newKey(t), newKey(t)
	l := &Listener{TLS: AcceptHTTP(ringOf(Ring{other, k}), nil), Answer: []byte("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")}
	var err error
	if l.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	s := &http.Server{ReadHeaderTimeout: time.Minute, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Authorization"))
	})}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	url := "https://" + l.Addr().String()

	for _, c := range []struct {
		pin token.Pin
		ok  bool
	}{{k.Pin(), true}, {other.Pin(), true}, {newKey(t).Pin(), false}} {
		admin := k.Admin()
		admin.Pin = c.pin
		client := http.Client{Transport: token.Fixed(admin).Transport(&http.Transport{}), Timeout: 10 * time.Second}
		r, err := client.Get(url)
		if (err == nil) != c.ok {
			t.Errorf("a token with pin %s: %v", c.pin, err)
		}
		if err == nil {
			b, _ := io.ReadAll(r.Body)
			_ = r.Body.Close()
			if got, err := token.FromHeader(string(b)); err != nil || got.Secret != admin.Secret || got.Pin != (token.Pin{}) {
				t.Errorf("the server got %q", b)
			}
		}
	}

	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("curl is missing")
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	for name, c := range map[string]struct {
		hosts []string
		pin   token.Pin
		ok    bool
	}{
		"pin": {nil, other.Pin(), true}, "wrong pin": {nil, newKey(t).Pin(), false},
		"file": {[]string{"127.0.0.1"}, token.Pin{}, true}, "file for another host": {[]string{"10.0.0.1"}, token.Pin{}, false},
	} {
		args := []string{"-sSfk", "--max-time", "10", "--pinnedpubkey", "sha256//" + base64.StdEncoding.EncodeToString(c.pin[:]), url}
		if c.hosts != nil {
			vouching := &Key{pair: other.pair, pin: other.pin, hosts: c.hosts}
			pem, err := vouching.CA()
			if err == nil {
				err = os.WriteFile(file, pem, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			args = []string{"-sSf", "--max-time", "10", "--cacert", file, url}
		}
		if out, err := exec.Command("curl", args...).CombinedOutput(); (err == nil) != c.ok {
			t.Errorf("%s: %s %v", name, out, err)
		}
	}
	if r, err := http.Get("http://" + l.Addr().String()); err != nil || r.StatusCode != http.StatusBadRequest {
		t.Errorf("a plain request: %v %v", r, err)
	}
}

func TestFile_WhatIsNoKeyLeavesTheFormerInForce(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "key")
	write := func(content string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	old, next := New(), New()
	write(old + "\n")
	var log bytes.Buffer
	f, err := Open(path, nil, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"", old[:20], next + "\nrubbish\n", strings.Repeat(next+"\n", 100)} {
		write(content)
		if news, err := f.read(); !news || err == nil || len(f.Ring()) != 1 {
			t.Errorf("%q is taken: %v", content, err)
		}
		if news, _ := f.read(); news {
			t.Error("the same fault is news again")
		}
	}
	write(next + "\r\n" + old)
	if _, err := f.read(); err != nil || len(f.Ring()) != 2 {
		t.Errorf("two keys: %v", err)
	}
	if _, err := Open(path+"x", nil, slog.Default()); err == nil {
		t.Error("a missing file is taken")
	}
}

// Nodes accept each other even if their clocks differ by years, because the dates of certificates are ignored.
func TestNodes_DatesMeanNothing(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{-10 * 365 * 24 * time.Hour, 10 * 365 * 24 * time.Hour} {
		line := New()
		a, _ := Parse(line)
		b, err := Parse(line) // on a node whose clock is wrong
		if err != nil {
			t.Fatal(err)
		}
		begins := time.Now().Add(off)
		of := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: begins, NotAfter: begins.Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, of, of, &b.pair.PublicKey, b.pair)
		if err != nil {
			t.Fatal(err)
		}
		b.cert, b.made = &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: b.pair}, time.Now()
		for _, pair := range [][2]*Key{{a, b}, {b, a}} {
			if err := talk(t, Dialer{Ring: ringOf(Ring{pair[0]})}, serve(t, &Listener{TLS: AcceptNodes(ringOf(Ring{pair[1]}))})); err != nil {
				t.Errorf("%s apart: %v", off, err)
			}
		}
	}
}
