package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

// withCertificate returns the settings of a node at n1.internal whose http_tls is a self-signed certificate for these names.
func withCertificate(t *testing.T, names ...string) config.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "company"}, DNSNames: names, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	cert, errCert := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	private, errKey := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(errCert, errKey); err != nil {
		t.Fatal(err)
	}
	file := func(kind string, der []byte) string {
		return configtest.File(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	return config.Config{HTTPAddr: "n1.internal:7400", HTTPListen: "127.0.0.1:0", PeerAddr: "127.0.0.1:0",
		ClusterKey: configtest.File(t, clusterkey.New()),
		HTTPTLS:    &config.CertificateConfig{Cert: file("CERTIFICATE", cert), Key: file("PRIVATE KEY", private)}}
}

func TestHTTPTLS_CurlKeepsItsPinAndTheClustersAuthority(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("curl is missing")
	}
	cfg := withCertificate(t, "ui.example")
	s, err := openSecurity(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	key := s.file.Ring()[0]
	authority, errCA := key.CA()
	l, errListen := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(errCA, errListen); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.NotFoundHandler()}
	go func() { _ = server.Serve(s.listenHTTP(l, nil)) }()
	t.Cleanup(func() { _ = server.Close() })

	pinned, trusting := []string{"-k", "--pinnedpubkey", "sha256//" + key.CurlPin()}, []string{"--cacert", configtest.File(t, string(authority))}
	for _, c := range []struct {
		host  string
		flags []string
	}{
		{"127.0.0.1", pinned}, {"127.0.0.1", trusting}, {"n1.internal", pinned}, {"n1.internal", trusting},
		{"ui.example", []string{"--cacert", cfg.HTTPTLS.Cert}},
	} {
		args := slices.Concat(c.flags, []string{"-sS", "--noproxy", "*", "--connect-to", "::" + l.Addr().String(), "https://" + c.host})
		if out, err := exec.CommandContext(t.Context(), "curl", args...).CombinedOutput(); err != nil {
			t.Errorf("curl %q: %v: %s", args, err, out)
		}
	}
}

func TestHTTPTLS_CheckSaysWhoGetsTheCertificate(t *testing.T) {
	t.Parallel()
	for names, want := range map[string]Finding{
		"ui.example www.example": {Verdict: Passed, Detail: "ui.example or www.example"},
		"ui.example *.internal":  {Verdict: Warned, Detail: "n1.internal, the host of http_addr"},
		"":                       {Verdict: Warned, Detail: "no client gets"},
	} {
		found := Check(t.Context(), withCertificate(t, strings.Fields(names)...))
		if !slices.ContainsFunc(found, func(f Finding) bool {
			return f.Setting == "http_tls" && f.Verdict == want.Verdict && strings.Contains(f.Detail, want.Detail)
		}) {
			t.Errorf("with the names %q: %v", names, found)
		}
	}
}
