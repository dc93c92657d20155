package clusterkey

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// pipes is a listener whose connections are in memory.
type pipes struct {
	net.Listener
	arriving chan net.Conn
}

func (p pipes) Accept() (net.Conn, error) { return <-p.arriving, nil }

func (p pipes) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	p.arriving <- far
	return near, nil
}

// echoing returns a connection whose other end repeats what it reads.
func echoing(t *testing.T, d Dialer, accept *tls.Config) net.Conn {
	t.Helper()
	p := pipes{arriving: make(chan net.Conn)}
	go func() {
		c, _ := (&Listener{Listener: p, TLS: accept}).Accept()
		_, _ = io.Copy(c, c)
	}()
	d.Dial = p.dial
	c, err := d.Connect(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func echoes(c net.Conn) bool {
	_, err := c.Write([]byte("x"))
	if err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	return err == nil
}

func TestFile_RemovedKeyEndsItsConnectionsAndNoOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old, next := New(), New()
		parsed := func(lines ...string) Ring {
			ring, err := ParseRing([]byte(strings.Join(lines, "\n")), nil)
			if err != nil {
				t.Fatal(err)
			}
			return ring
		}
		f := &File{log: slog.New(slog.DiscardHandler)}
		f.replace(parsed(old, next))
		connect := func(line string) map[string]net.Conn {
			other := ringOf(parsed(line))
			return map[string]net.Conn{
				"from a node":   echoing(t, Dialer{Ring: other}, AcceptNodes(f.Ring)),
				"to a node":     echoing(t, Dialer{Ring: f.Ring}, AcceptNodes(other)),
				"from a client": echoing(t, Dialer{Ring: other, HTTP: true}, AcceptHTTP(f.Ring, nil)),
				"to the leader": echoing(t, Dialer{Ring: f.Ring, HTTP: true}, AcceptHTTP(other, nil)),
			}
		}
		withOld, withNext := connect(old), connect(next)
		for _, lines := range [][]string{{next, old}, {next}} {
			f.replace(parsed(lines...))
			synctest.Wait()
			for way := range withOld {
				if a, b := echoes(withOld[way]), echoes(withNext[way]); a != (len(lines) == 2) || !b {
					t.Errorf("%s, with %d keys in the file: the old key's connection works: %v, the new one's: %v", way, len(lines), a, b)
				}
			}
		}
	})
}

// Python verifies strictly since 3.13. Files of earlier versions have the key id that crypto/x509 chooses.
func TestCertificate_PassesStrictVerification(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	k, err := Parse(New(), Hosts("node.example:7400")...)
	must(err)
	served, err := k.certificate()
	must(err)
	leaf, err := x509.ParseCertificate(served.Certificate[0])
	must(err)
	template := &x509.Certificate{Subject: k.name(), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &k.pair.PublicKey, k.pair)
	must(err)
	earlier, err := x509.ParseCertificate(der)
	must(err)
	if !bytes.Equal(leaf.AuthorityKeyId, earlier.SubjectKeyId) {
		t.Errorf("the certificate names the authority %x, and files have %x", leaf.AuthorityKeyId, earlier.SubjectKeyId)
	}

	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is missing")
	}
	authority, err := k.CA()
	must(err)
	file := filepath.Join(t.TempDir(), "quiesce.pem")
	must(os.WriteFile(file, authority, 0o600))
	verify := exec.CommandContext(t.Context(), "openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", file)
	verify.Stdin = bytes.NewReader(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}))
	if out, err := verify.CombinedOutput(); err != nil {
		t.Errorf("openssl verify failed: %v: %s", err, out)
	}
}
