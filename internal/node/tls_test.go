package node

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

// withTLS connects to the servers of a configuration whose source and target have these settings.
func withTLS(t *testing.T, source, target string) *servers {
	t.Helper()
	text := strings.Replace(configtest.Good, `{main: {dsn: "u:p@tcp(127.0.0.1:3306)/shop"}}`, "{main: {"+source+"}}", 1)
	text = strings.Replace(text, `{cache: {addr: "127.0.0.1:6379"}}`, "{cache: {"+target+"}}", 1)
	cfg, err := config.Load([]string{"-config", configtest.File(t, text)}, configtest.Env(), new(bytes.Buffer))
	if err != nil {
		t.Fatal(err)
	}
	p, err := openServers(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.close() })
	return p
}

// The server has a second port for TLS, and requires a client certificate.
func TestTLS_RedisIsReachedWithTheRightCertificatesAlone(t *testing.T) {
	t.Parallel()
	certs, others := services.NewCertificates(t), services.NewCertificates(t)
	addr := harness.FreeAddr(t)
	_, port, _ := strings.Cut(addr, ":")
	services.OwnRedis(t, "--tls-port", port, "--tls-cert-file", certs.Cert, "--tls-key-file", certs.Key, "--tls-ca-cert-file", certs.Cert)
	for name, c := range map[string]struct {
		tls string
		ok  bool
	}{
		"both sides are known": {fmt.Sprintf(", tls: {ca: %q, cert: %q, key: %q}", certs.Cert, certs.Cert, certs.Key), true},
		"no certificate":       {fmt.Sprintf(", tls: {ca: %q}", certs.Cert), false},
		"another authority":    {fmt.Sprintf(", tls: {ca: %q, cert: %q, key: %q}", others.Cert, certs.Cert, certs.Key), false},
		"the system's trust":   {", tls: true", false},
		"another name":         {fmt.Sprintf(", tls: {ca: %q, cert: %q, key: %q, server_name: example.org}", certs.Cert, certs.Cert, certs.Key), false},
		"no TLS":               {"", false},
	} {
		p := withTLS(t, `dsn: "u:p@tcp(127.0.0.1:1)/shop"`, fmt.Sprintf("addr: %q", addr)+c.tls)
		if _, err := p.targets["cache"].Latency(t.Context()); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// MySQL creates certificates at its first start. A MariaDB without certificates is refused, and nothing is sent to it
// in plain text.
func TestTLS_MySQLIsReachedWithItsAuthorityAlone(t *testing.T) {
	t.Parallel()
	server := services.Require(t)
	authority, others, known := authorityOf(t, server.MySQLDSN), services.NewCertificates(t).Cert, true
	if authority == "" {
		authority, known = others, false
	}
	dsn := fmt.Sprintf("dsn: %q", server.MySQLDSN)
	for name, c := range map[string]struct {
		tls string
		ok  bool
	}{
		"its authority":              {fmt.Sprintf(", tls: {ca: %q, verify: ca}", authority), known},
		"its authority and its name": {fmt.Sprintf(", tls: {ca: %q}", authority), false}, // the server has none
		"another authority":          {fmt.Sprintf(", tls: {ca: %q, verify: ca}", others), false},
		"the system's trust":         {", tls: true", false},
		"no TLS":                     {"", true},
	} {
		_, err := withTLS(t, dsn+c.tls, `addr: "127.0.0.1:1"`).sources["main"].Identity(context.Background())
		if (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// authorityOf returns the CA file of a server that has created its own certificates, or an empty string for one without
// TLS.
func authorityOf(t *testing.T, dsn string) string {
	db, err := sql.Open("mysql", dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var folder, file sql.NullString
	if err := db.QueryRowContext(t.Context(), "SELECT @@datadir, @@ssl_ca").Scan(&folder, &file); err != nil {
		t.Fatal(err)
	}
	if file.String == "" {
		return ""
	}
	return filepath.Join(folder.String, file.String)
}
