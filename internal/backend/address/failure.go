package address

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// Failure is why a connection could not be made. It is the cause of whatever was to be done over the connection.
type Failure struct {
	Text    string // a sentence with the setting and the next step; it names neither address nor account, so anybody may read it
	Where   string // the account and the address
	Lasting bool   // another attempt fails too, unless somebody changes something
	Err     error
}

func (f *Failure) Error() string { return fmt.Sprintf("%s (%s: %v)", f.Text, f.Where, f.Err) }
func (f *Failure) Unwrap() error { return f.Err }

// FailureOf returns the failure in the chain of an error, or nil.
func FailureOf(err error) *Failure {
	f, _ := errors.AsType[*Failure](err)
	return f
}

// ExplainNetwork returns the text for an error of the network or of TLS, or "" for another one. server is "MySQL" or
// "Redis", and setting says where its address was given.
func ExplainNetwork(err error, server, setting string) (text string, lasting bool) {
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	_, otherName := errors.AsType[x509.HostnameError](err)
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	lookup, unresolved := errors.AsType[*net.DNSError](err)
	op, failedOp := errors.AsType[*net.OpError](err)

	var format string
	switch {
	case otherName:
		format, lasting = "the certificate of %s is not for the host in %s; use a name that it has, or turn this check off: "+
			"add ssl_check_hostname=false, write ssl-mode=VERIFY_CA in place of VERIFY_IDENTITY, or write verify: ca in a tls setting", true
	case untrusted, unverified:
		format, lasting = "the certificate of %s is not trusted; name its authority's PEM file with ssl-ca=FILE in %s, or with tls: {ca: FILE}", true
	case plain:
		format, lasting = "%s does not speak TLS at the address in %s; check the port, or turn TLS off", true
	case unresolved && lookup.IsNotFound:
		format = "the host of %s in %s is unknown; check its spelling"
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOENT):
		format = "no %s listens at the address in %s; check the host and the port, and that the server runs"
	case failedOp && op.Op == "dial":
		format = "%s does not answer at the address in %s; check the host, and any firewall on the way"
	default:
		return "", false
	}
	return fmt.Sprintf(format, server, setting), lasting
}
