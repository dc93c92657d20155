package address

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Mode says whether a connection is encrypted, and what is verified. A higher mode is stricter.
type Mode int

// The modes, which have the meanings of MySQL's ssl-mode.
const (
	Unsaid Mode = iota
	Disabled
	Preferred // encrypted if the server can
	Required  // encrypted, with any certificate
	VerifyCA
	VerifyIdentity
)

func (m Mode) String() string {
	return [...]string{"", "DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY"}[m]
}

// Encryption is what the options of an address say about TLS.
type Encryption struct {
	Mode          Mode
	CA, Cert, Key string // paths of PEM files
	ServerName    string
}

// encryptionOptions collects options, which may come in any order and limit each other.
type encryptionOptions struct {
	Encryption
	most     Mode // an option has turned off a part of the verification; Unsaid if none has
	switched bool // on, by an option that says nothing about verification
}

var (
	modeWords = map[string]Mode{
		"disabled": Disabled, "disable": Disabled, "none": Disabled, "false": Disabled, "off": Disabled, "0": Disabled, "no": Disabled,
		"preferred": Preferred, "prefer": Preferred, "allow": Preferred,
		"required": Required, "require": Required, "trust": Required, "skipverify": Required, "noverify": Required,
		"verifyca": VerifyCA, "verifyidentity": VerifyIdentity, "verifyfull": VerifyIdentity,
	}
	aboutTLS   = regexp.MustCompile(`ssl|tls|certificate|keystore|truststore`)
	narrowsTLS = regexp.MustCompile(`cipher|protocols|version`)
)

func isOn(value string) bool {
	switch strings.ToLower(value) {
	case "", "true", "1", "yes", "on", "required":
		return true
	}
	return false
}

// switches are the options about TLS that are on or off.
var switches = []string{"usessl", "requiressl", "ssldisabled", "verifyservercertificate", "sslverifycert", "sslverify", "verifypeer",
	"sslverifyidentity", "sslcheckhostname", "sslverifyservercert", "skipverify", "insecureskipverify", "trustservercertificate"}

// take reports whether an option is about TLS, and takes it over if so.
func (e *encryptionOptions) take(o Option) (taken bool, err error) {
	word := Option{Name: o.Value}.key()
	if slices.Contains(switches, o.key()) && !isOn(o.Value) && modeWords[word] != Disabled { // a typing error must not turn TLS off
		return true, fmt.Errorf("its option %s must be true or false", shown(o))
	}
	switch key := o.key(); key {
	case "sslmode", "tlsmode", "ssl", "tls":
		return true, e.takeMode(o, word)
	case "usessl", "requiressl": // JDBC verifies only if a further option says so
		e.raiseOr(isOn(o.Value), Required, key == "usessl")
	case "ssldisabled":
		e.raiseOr(isOn(o.Value), Disabled, false)
	case "verifyservercertificate", "sslverifycert", "sslverify", "verifypeer":
		e.verify(isOn(o.Value), VerifyCA, Required)
	case "sslverifyidentity", "sslcheckhostname", "sslverifyservercert":
		e.verify(isOn(o.Value), VerifyIdentity, VerifyCA)
	case "sslaccept":
		e.verify(word != "acceptinvalidcerts", VerifyIdentity, Required)
	case "sslcertreqs":
		e.verify(word != "none" && word != "certnone", Required, Required)
		e.switched = true
	case "skipverify", "insecureskipverify", "trustservercertificate":
		e.verify(!isOn(o.Value), Unsaid, Required)
	case "sslca", "sslcacerts", "sslrootcert", "serversslcert", "cafile", "cacertificatefile":
		e.CA = o.Value
	case "sslcert", "sslcertfile":
		e.Cert = o.Value
	case "sslkey", "sslkeyfile":
		e.Key = o.Value
	case "sslhost", "servername":
		e.ServerName = o.Value
	default:
		if aboutTLS.MatchString(key) && !narrowsTLS.MatchString(key) {
			return true, fmt.Errorf("its option %s is about TLS, and cannot be honoured; name PEM files with ssl-ca, ssl-cert and ssl-key", shown(o))
		}
		return false, nil
	}
	return true, nil
}

func (e *encryptionOptions) takeMode(o Option, word string) error {
	var node struct{ RejectUnauthorized *bool } // as drivers for Node.js take it
	switch mode, known := modeWords[word]; {
	case known:
		e.Mode = max(e.Mode, mode)
	case isOn(o.Value):
		e.switched = true
	case json.Unmarshal([]byte(o.Value), &node) == nil && !strings.Contains(o.Value, `"ca"`):
		e.switched = true
		e.verify(node.RejectUnauthorized == nil || *node.RejectUnauthorized, Unsaid, Required)
	default:
		return fmt.Errorf("its option %s must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", shown(o))
	}
	return nil
}

func (e *encryptionOptions) raiseOr(on bool, mode Mode, offDisables bool) {
	if on {
		e.Mode = max(e.Mode, mode)
	} else if offDisables {
		e.Mode = max(e.Mode, Disabled)
	}
}

// verify notes an option that turns a verification on or off.
func (e *encryptionOptions) verify(on bool, least, most Mode) {
	switch {
	case on:
		e.Mode = max(e.Mode, least)
	case e.most == Unsaid || most < e.most:
		e.most = most
	}
}

// result returns the strictest mode that the options ask for.
func (e *encryptionOptions) result() Encryption {
	out := e.Encryption
	if out.Cert != "" && out.Key == "" && out.CA == "" { // Prisma's sslcert is the server's
		out.CA, out.Cert = out.Cert, ""
	}
	implied := Unsaid
	switch {
	case e.switched:
		implied = VerifyIdentity
	case out.Mode == Disabled:
	case out.CA != "":
		implied = VerifyCA
	case out.Cert != "":
		implied = Required
	}
	if e.most != Unsaid {
		implied = min(implied, e.most)
	}
	out.Mode = max(out.Mode, implied)
	return out
}

var optionName = regexp.MustCompile(`^[A-Za-z][\w .\[\]-]{0,48}$`)

// shown returns the name of an option for a message, unless it may be a piece of a password.
func shown(o Option) string {
	if optionName.MatchString(o.Name) && o.Value != "" {
		return o.Name
	}
	return "(unreadable)"
}
