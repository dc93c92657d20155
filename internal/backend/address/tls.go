package address

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// PEMBytesMax leaves room for a bundle of all public authorities.
const PEMBytesMax = 16 << 20

// LoadCertificate reads a certificate and its key from PEM files.
func LoadCertificate(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile, PEMBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile, PEMBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// Client returns the configuration of a connection, or nil if it is not encrypted.
func (e Encryption) Client() (*tls.Config, error) {
	if e.Mode <= Disabled {
		return nil, nil
	}

	out := &tls.Config{ServerName: e.ServerName, MinVersion: tls.VersionTLS12, InsecureSkipVerify: e.Mode < VerifyIdentity}
	if e.CA != "" {
		pem, err := textfile.Read(e.CA, PEMBytesMax)
		if err != nil {
			return nil, fmt.Errorf("tls: ca: %w", err)
		}
		out.RootCAs = x509.NewCertPool()
		if !out.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("tls: ca: %s holds no certificate", e.CA)
		}
	}
	if e.Mode == VerifyCA { // the standard check would require a matching name
		out.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state, out.RootCAs) }
	}

	if e.Cert == "" && e.Key == "" {
		return out, nil
	}
	own, err := LoadCertificate(e.Cert, e.Key)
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

// options returns the options of a URL that mean the same.
func (e Encryption) options() []Option {
	return []Option{{"ssl-mode", e.Mode.String()}, {"ssl-ca", e.CA}, {"ssl-cert", e.Cert}, {"ssl-key", e.Key}, {"ssl-host", e.ServerName}}
}
