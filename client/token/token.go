package token

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
)

// Environment variables with a program's access token.
const (
	Env     = "QUIESCE_TOKEN"
	EnvFile = "QUIESCE_TOKEN_FILE" // path of a file with the token; read again when it changes
)

const (
	prefix      = "qt1"
	secretBytes = 32
	bytesMax    = 256
)

// ErrMalformed means that a text is no access token.
var ErrMalformed = errors.New("not an access token: a token is one word that begins with " + prefix + "., as quiesce token new prints it")

// Token is an access token.
type Token struct {
	ID     uint64
	Secret [secretBytes]byte
	Pin    Pin // zero: none
}

// Parse parses a token. Its errors are ErrMalformed, without the text, which may be a secret.
func Parse(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), ".")
	if len(text) > bytesMax || len(parts) < 3 || len(parts) > 4 || parts[0] != prefix {
		return Token{}, ErrMalformed
	}
	var t Token
	var err error
	if t.ID, err = strconv.ParseUint(parts[1], 36, 64); err != nil {
		return Token{}, ErrMalformed
	}
	if !decode(t.Secret[:], parts[2]) || len(parts) == 4 && !decode(t.Pin[:], parts[3]) {
		return Token{}, ErrMalformed
	}
	return t, nil
}

func decode(into []byte, text string) bool {
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	return err == nil && copy(into, b) == len(b) && len(b) == len(into)
}

// String returns the whole token, which is a secret.
func (t Token) String() string {
	text := t.presented()
	if t.Pin != (Pin{}) {
		text += "." + t.Pin.String()
	}
	return text
}

// presented returns the token without its pin, which is never sent.
func (t Token) presented() string {
	return prefix + "." + strconv.FormatUint(t.ID, 36) + "." + base64.RawURLEncoding.EncodeToString(t.Secret[:])
}

const bearer = "Bearer "

// Header returns the value of the Authorization header.
func (t Token) Header() string { return bearer + t.presented() }

// FromHeader parses the value of an Authorization header. Its errors are ErrMalformed.
func FromHeader(value string) (Token, error) {
	if len(value) < len(bearer) || !strings.EqualFold(value[:len(bearer)], bearer) {
		return Token{}, ErrMalformed
	}
	return Parse(value[len(bearer):])
}

// Hash returns the SHA-256 of the secret. The cluster stores only this hash.
func (t Token) Hash() [sha256.Size]byte { return sha256.Sum256(t.Secret[:]) }

// Pin is the SHA-256 of a cluster's public key. Names, dates and authorities in its certificate are ignored.
type Pin [sha256.Size]byte

func (p Pin) String() string { return base64.RawURLEncoding.EncodeToString(p[:]) }

// ErrNone means that the server requires TLS with a cluster key, and the program has no access token.
var ErrNone = errors.New("no access token is set")

// ErrOtherCluster means that the server does not have the key that belongs to the pin.
var ErrOtherCluster = errors.New("this server does not have the key of the token's cluster")

// Protocol returns a name for the TLS handshake (ALPN), by which a server with several certificates selects the
// cluster's.
func (p Pin) Protocol() string { return "quiesce/" + base64.RawURLEncoding.EncodeToString(p[:12]) }

// Matches reports whether the server has proved that it has the key.
func (p Pin) Matches(s tls.ConnectionState) bool {
	return len(s.PeerCertificates) > 0 && sha256.Sum256(s.PeerCertificates[0].RawSubjectPublicKeyInfo) == p
}

// TLS returns the configuration for connections to the pin's cluster. Connections to others fail with ErrOtherCluster.
func (p Pin) TLS() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{p.Protocol(), "http/1.1"},
		InsecureSkipVerify: true, // the pin is compared instead
		VerifyConnection: func(s tls.ConnectionState) error {
			if !p.Matches(s) {
				return ErrOtherCluster
			}
			return nil
		},
	}
}
