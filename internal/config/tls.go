package config

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/quiescehq/quiesce/internal/textfile"
)

// TLSConfig determines how a connection to a source or target is encrypted. In the file it is true, or an object.
type TLSConfig struct {
	CA         string `yaml:"ca"`   // PEM file of trusted authorities; default: those of the system
	Cert       string `yaml:"cert"` // PEM files with this node's certificate, if the server requires one
	Key        string `yaml:"key"`
	ServerName string `yaml:"server_name"` // name in the server's certificate; default: the host of the address
	Verify     string `yaml:"verify"`      // full, or ca: any name is accepted. The certificates that MySQL creates for itself have no host, so they need ca
}

// What is verified in a server's certificate.
const (
	verifyFull = "full"
	verifyCA   = "ca"
)

// pemBytesMax leaves room for a bundle of all public authorities.
const pemBytesMax = 16 << 20

// Load reads the certificate and its key.
func (c CertificateConfig) Load() (tls.Certificate, error) {
	cert, err := textfile.Read(c.Cert, pemBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(c.Key, pemBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// client returns the configuration of a connection, or nil if it is not encrypted.
func (t *TLSConfig) client() (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	out := &tls.Config{ServerName: t.ServerName, MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		pem, err := textfile.Read(t.CA, pemBytesMax)
		if err != nil {
			return nil, fmt.Errorf("tls: ca: %w", err)
		}
		out.RootCAs = x509.NewCertPool()
		if !out.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("tls: ca: %s holds no certificate", t.CA)
		}
	}
	switch t.Verify {
	case "", verifyFull:
	case verifyCA:
		out.InsecureSkipVerify = true // the standard check would require a matching name
		out.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state, out.RootCAs) }
	default:
		return nil, fmt.Errorf("tls: verify: %s or %s", verifyFull, verifyCA)
	}
	if t.Cert == "" && t.Key == "" {
		return out, nil
	}
	own, err := CertificateConfig{Cert: t.Cert, Key: t.Key}.Load()
	if err != nil {
		return nil, fmt.Errorf("tls: cert and key: %w", err)
	}
	out.Certificates = []tls.Certificate{own}
	return out, nil
}

// verifyChain checks that a trusted authority has signed the certificate. It ignores the name.
func verifyChain(state tls.ConnectionState, roots *x509.CertPool) error {
	between := x509.NewCertPool()
	for _, cert := range state.PeerCertificates[1:] {
		between.AddCert(cert)
	}
	_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	return err
}
