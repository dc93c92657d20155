package config

import (
	"cmp"
	"crypto/tls"
	"errors"

	"github.com/quiescehq/quiesce/internal/backend/address"
)

// TLSConfig determines how a connection to a source or target is encrypted. In the file it is true, or an object.
type TLSConfig struct {
	CA         string `yaml:"ca"`   // PEM file of trusted authorities; default: those of the system
	Cert       string `yaml:"cert"` // PEM files with this node's certificate, if the server requires one
	Key        string `yaml:"key"`
	ServerName string `yaml:"server_name"` // name in the server's certificate; default: the host of the address
	Verify     string `yaml:"verify"`      // full; ca: any name is accepted; none: any certificate. The certificates that MySQL creates for itself have no host, so they need ca
}

// verifyWords has the values of verify.
var verifyWords = map[address.Mode]string{address.VerifyIdentity: "full", address.VerifyCA: "ca", address.Required: "none"}

// Load reads the certificate and its key.
func (c CertificateConfig) Load() (tls.Certificate, error) {
	return address.LoadCertificate(c.Cert, c.Key)
}

// client returns the configuration of a connection, or nil if it is not encrypted.
func (t *TLSConfig) client() (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	for mode, word := range verifyWords {
		if word == cmp.Or(t.Verify, "full") {
			return address.Encryption{Mode: mode, CA: t.CA, Cert: t.Cert, Key: t.Key, ServerName: t.ServerName}.Client()
		}
	}
	return nil, errors.New("tls: verify: full or ca, or none to accept any certificate")
}
