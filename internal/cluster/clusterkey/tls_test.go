package clusterkey

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
)

// arrival is a connection that has arrived at an address.
type arrival struct {
	net.Conn
	at string
}

func (a arrival) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(a.at), Port: 7400} }

func TestHTTP_CompanysCertificateIsShownOnlyForItsNames(t *testing.T) {
	t.Parallel()
	k, err := Parse(New(), Hosts("10.0.0.1:7400", "[fd00::1]:7400", "n1.internal:7401")...)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		why                  string
		has, called, arrived string // called is empty if the client calls an IP address
		pinned, company      bool
	}{
		{"its name", "ui.example", "ui.example", "10.0.0.1", false, true},
		{"its name in capitals", "ui.example", "UI.Example", "10.0.0.1", false, true},
		{"a wildcard", "*.example", "ui.example", "10.0.0.1", false, true},
		{"its name, with a pin", "ui.example", "ui.example", "10.0.0.1", true, false},
		{"another name", "ui.example", "n1.internal", "10.0.0.1", false, false},
		{"another name at its address", "10.0.0.1", "n1.internal", "10.0.0.1", false, false},
		{"the node's address", "ui.example", "", "10.0.0.1", false, false},
		{"its address", "10.0.0.1", "", "10.0.0.1", false, true},
		{"its address of IPv6", "fd00::1", "", "fd00::1", false, true},
		{"another address of the node", "10.0.0.1", "", "fd00::1", false, false},
		{"loopback", "10.0.0.1", "", "127.0.0.1", false, false},
		{"its address, translated", "10.0.0.1", "", "172.17.0.2", false, true},
		{"the node's address, translated", "n1.internal", "", "172.17.0.2", false, false},
		{"a translated address is not loopback", "127.0.0.1", "", "172.17.0.2", false, false},
	} {
		company := &tls.Certificate{Leaf: &x509.Certificate{DNSNames: []string{c.has}}}
		if ip := net.ParseIP(c.has); ip != nil {
			company.Leaf = &x509.Certificate{IPAddresses: []net.IP{ip}}
		}
		hello := &tls.ClientHelloInfo{ServerName: c.called, Conn: arrival{at: c.arrived}, SupportedProtos: []string{"h2", protocolHTTP}}
		if c.pinned {
			hello.SupportedProtos = []string{k.pin.Protocol()}
		}
		shown, err := AcceptHTTP(ringOf(Ring{k}), func() (*tls.Certificate, error) { return company, nil }).GetCertificate(hello)
		if err != nil || (shown == company) != c.company {
			t.Errorf("%s: the company's certificate is shown: %t, %v", c.why, shown == company, err)
		}
	}
}

// The release f84cec7 showed it to every client without a pin, and nginx and HAProxy check it without asking for a name.
func TestHTTP_BalancerWithoutANameGetsTheCompanysCertificate(t *testing.T) {
	t.Parallel()
	k, err := Parse(New(), Hosts("10.0.0.1:7400")...)
	if err != nil {
		t.Fatal(err)
	}
	company := &tls.Certificate{Leaf: &x509.Certificate{DNSNames: []string{"ui.example"}}}
	config := AcceptHTTP(ringOf(Ring{k}), func() (*tls.Certificate, error) { return company, nil })
	if shown, err := config.GetCertificate(&tls.ClientHelloInfo{Conn: arrival{at: "10.0.0.1"}}); err != nil || shown != company {
		t.Errorf("the company's certificate is shown: %t, %v", shown == company, err)
	}
}
