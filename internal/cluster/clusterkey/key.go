package clusterkey

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/fsm"
)

const (
	prefix      = "qk1."
	secretBytes = 32
	certDays    = 90
	renewAfter  = 24 * time.Hour
	caYears     = 10
)

// ErrNoKey means that a line is not a cluster key.
var ErrNoKey = errors.New("not a cluster key: a key is one line that begins with " + prefix + ", as quiesce-node key new prints it")

// Key is one line of the file.
type Key struct {
	secret []byte
	pair   *ecdsa.PrivateKey
	pin    token.Pin
	hosts  []string // in the certificate, for clients that do not check pins

	// inForce ends when the key leaves its file. That closes every connection that was proved with it.
	inForce context.Context
	remove  context.CancelFunc

	mu   sync.Mutex
	made time.Time
	cert *tls.Certificate
}

// New returns a new key as a line of text.
func New() string {
	b := make([]byte, secretBytes)
	rand.Read(b) // never fails
	return prefix + base64.RawURLEncoding.EncodeToString(b)
}

// Parse parses a line. The key's certificate is for the given hosts. Its errors are ErrNoKey, without the text, which
// may be a secret.
func Parse(line string, hosts ...string) (*Key, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(line), prefix)
	secret, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(secret) != secretBytes {
		return nil, ErrNoKey
	}
	// 48 bytes are reduced into [1, n-1], without a loop and without bias (FIPS 186-5, A.2.1).
	raw := derive(secret, "quiesce tls p256 v1", 48)
	n := new(big.Int).Sub(elliptic.P256().Params().N, big.NewInt(1))
	d := new(big.Int).SetBytes(raw)
	d.Mod(d, n).Add(d, big.NewInt(1))
	pair, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), d.FillBytes(make([]byte, 32)))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoKey, err)
	}
	public, err := x509.MarshalPKIXPublicKey(&pair.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoKey, err)
	}
	k := &Key{secret: secret, pair: pair, pin: sha256.Sum256(public), hosts: hosts}
	k.inForce, k.remove = context.WithCancel(context.Background())
	return k, nil
}

func derive(secret []byte, purpose string, bytes int) []byte {
	out, err := hkdf.Expand(sha256.New, secret, purpose, bytes)
	if err != nil {
		panic(err) // cannot fail: the lengths are fixed
	}
	return out
}

// Pin returns the hash of the public key, which clients compare.
func (k *Key) Pin() token.Pin { return k.pin }

// CurlPin returns the pin in the form that curl expects after sha256//.
func (k *Key) CurlPin() string { return base64.StdEncoding.EncodeToString(k.pin[:]) }

// Short returns a short name of the key for people. It is not secret.
func (k *Key) Short() string { return Short(k.pin) }

// Short returns the short name of the key that a pin belongs to.
func Short(pin token.Pin) string { return pin.String()[:8] }

// Admin returns the administrator's token that is derived from the key.
func (k *Key) Admin() token.Token {
	return token.Token{ID: fsm.CallerKey, Secret: [32]byte(derive(k.secret, "quiesce administrator v1", 32)), Pin: k.pin}
}

// name returns the subject of the certificates of all hosts and of CA, because all have the same key.
func (k *Key) name() pkix.Name { return pkix.Name{CommonName: k.pin.Protocol()} }

// id returns the identifier by which a certificate names its authority (RFC 7093, method 1). It must never change:
// clients have it in their files.
func (k *Key) id() []byte {
	point, err := k.pair.PublicKey.Bytes()
	if err != nil {
		panic(err) // cannot fail: Parse has checked the pair
	}
	sum := sha256.Sum256(point)
	return sum[:20]
}

// CA returns an authority's certificate (PEM) for clients that do not check pins. It is valid only for the key's hosts.
func (k *Key) CA() ([]byte, error) {
	t := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: k.name(), IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		NotBefore: time.Now().Add(-renewAfter), NotAfter: time.Now().AddDate(caYears, 0, 0), KeyUsage: x509.KeyUsageCertSign,
		PermittedDNSDomainsCritical: true, SubjectKeyId: k.id()}
	for _, host := range k.hosts {
		if ip := net.ParseIP(host); ip == nil {
			t.PermittedDNSDomains = append(t.PermittedDNSDomains, host)
		} else {
			if four := ip.To4(); four != nil {
				ip = four
			}
			t.PermittedIPRanges = append(t.PermittedIPRanges, &net.IPNet{IP: ip, Mask: net.CIDRMask(len(ip)*8, len(ip)*8)})
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, &k.pair.PublicKey, k.pair)
	if err != nil {
		return nil, fmt.Errorf("certificate of the cluster: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// certificate returns the server's certificate. It also satisfies clients that use CA, which check its dates.
func (k *Key) certificate() (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	if age := now.Sub(k.made); k.cert != nil && age >= 0 && age < renewAfter {
		return k.cert, nil
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, err
	}
	t := &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: "quiesce"}, NotBefore: now.Add(-renewAfter), NotAfter: now.AddDate(0, 0, certDays),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for _, host := range k.hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, &x509.Certificate{Subject: k.name(), SubjectKeyId: k.id()}, &k.pair.PublicKey, k.pair)
	if err != nil {
		return nil, fmt.Errorf("certificate of the cluster: %w", err)
	}
	k.cert, k.made = &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k.pair}, now
	return k.cert, nil
}

// Ring has the keys of a file, in the same order.
type Ring []*Key

// Administrator reports whether a token is derived from one of the keys.
func (r Ring) Administrator(t token.Token) bool {
	for _, k := range r {
		if admin := k.Admin(); subtle.ConstantTimeCompare(admin.Secret[:], t.Secret[:]) == 1 {
			return true
		}
	}
	return false
}

func (r Ring) offered(protocols []string) *Key {
	for _, k := range r {
		for _, p := range protocols {
			if p == k.pin.Protocol() {
				return k
			}
		}
	}
	return nil
}
