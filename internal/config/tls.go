package config

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"go.yaml.in/yaml/v3"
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

// UnmarshalYAML reads true as an empty object.
func (t *TLSConfig) UnmarshalYAML(node *yaml.Node) error {
	if on := false; node.Decode(&on) == nil {
		if !on {
			return errors.New("tls: true, or leave the line out")
		}
		return nil
	}
	type plain TLSConfig
	return node.Decode((*plain)(t))
}

// client returns the configuration of a connection, or nil if it is not encrypted.
func (t *TLSConfig) client() (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	out := &tls.Config{ServerName: t.ServerName, MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		pem, err := os.ReadFile(t.CA)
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
	own, err := tls.LoadX509KeyPair(t.Cert, t.Key)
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
