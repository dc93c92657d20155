package address

import (
	"cmp"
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

// check says whether the options turn one part of the verification on or off.
type check int

const (
	checkUnsaid check = iota
	checkOff
	checkOn
)

// set notes what one option says. If two options disagree, the check stays on.
func (c *check) set(on bool) {
	if on {
		*c = checkOn
	} else {
		*c = max(*c, checkOff)
	}
}

// encryptionOptions collects options, which may come in any order and from any driver.
//
// Some options demand a mode, and no other option lowers that. Others only turn TLS on, as rediss:// or the file of an
// authority does. They imply a mode, which an option that turns a check off may lower. The stricter of the demanded and
// the implied mode counts.
type encryptionOptions struct {
	Encryption      // its Mode is the strictest that an option demands
	verifies   bool // the drivers of this server check a certificate unless an option says otherwise

	switched   bool // an option turns TLS on, with all checks
	needed     bool // an option has a meaning only with TLS
	named      Mode // the strictest mode that an option names, which says what the files are used for
	serverCert bool // Cert has the spelling in which Prisma names the server's certificate

	authorityCheck, nameCheck check
}

var (
	modeWords = map[string]Mode{
		"disabled": Disabled, "disable": Disabled, "none": Disabled, "false": Disabled, "off": Disabled, "0": Disabled, "no": Disabled,
		"preferred": Preferred, "prefer": Preferred, "allow": Preferred,
		"required": Required, "require": Required, "trust": Required, "skipverify": Required, "noverify": Required,
		"verifyca": VerifyCA, "verifyidentity": VerifyIdentity, "verifyfull": VerifyIdentity,
	}

	// needTLS has the options that need TLS whatever their value is.
	needTLS = []string{"sslverify", "sslverifycert", "sslverifyidentity", "sslcheckhostname", "sslaccept", "skipverify", "insecureskipverify",
		"sslcipher", "sslciphers", "tlscipher"}

	// objectFields has the fields that can be honoured in the JSON object of a driver for Node.js.
	objectFields = []string{"rejectUnauthorized", "verifyIdentity", "require", "minVersion", "maxVersion", "ciphers"}

	// aboutTLS matches the key of an option about TLS. The flags are those of mysqli, one of which turns it on.
	aboutTLS = regexp.MustCompile(`ssl|tls|cert|keystore|truststore|trustmanager|x509|ocsp|fingerprint|rejectunauthorized|securetransport|` +
		`verify($|peer|host|name|ident|ca|mode|server)|(^|\[|root)ca($|\]|file|path)|^(require|use|force)?encrypt(ed|ion)?$|` +
		`^stream\[|options\]?\[(` + pdoAttributes + `|flags)\]`)
	// pdoObject matches the attributes of PDO in JSON, which Laravel takes as the value of an option.
	pdoObject  = regexp.MustCompile(`"(` + pdoAttributes + `)"\s*:`)
	narrowsTLS = regexp.MustCompile(`cipher|protocols|version`)
)

// pdoAttributes matches the numbers of PDO's attributes for TLS, which are one lower from PHP 8.5 on.
const pdoAttributes = `10(0[6-9]|1[014])`

// isTrue reports whether a value says yes in so many words.
func isTrue(value string) bool {
	return slices.Contains([]string{"true", "1", "yes", "on"}, strings.ToLower(value))
}

// isOn reports whether a value turns something on, which the name of an option alone does too.
func isOn(value string) bool {
	return isTrue(value) || value == "" || strings.EqualFold(value, "required")
}

// isOff reports whether a value turns something off.
func isOff(value string) bool { return modeWords[folded(value)] == Disabled }

// take reports whether an option is about TLS, and takes it over if so. An option that narrows versions or ciphers does
// not count, because its value is not used.
func (e *encryptionOptions) take(o Option) (taken bool, err error) {
	key, word := o.key(), folded(o.Value)
	if slices.Contains(needTLS, key) {
		e.needed = true
	}

	switch key {
	case "sslmode", "tlsmode":
		err = e.takeMode(o)
	case "ssl", "tls":
		if isOff(o.Value) { // it names no mode, so a file beside it still turns TLS on
			e.Mode = max(e.Mode, Disabled)
		} else {
			err = e.takeMode(o)
		}
	case "sslaccept":
		if word == "acceptinvalidcerts" {
			e.authorityCheck.set(false)
		} else {
			e.demand(VerifyIdentity)
		}
	case "sslcertreqs":
		e.switched = true
		e.authorityCheck.set(word != "none" && word != "certnone")
	case "verifypeer":
		err = e.takePeerCheck(o)
	case "sslca", "tlsca", "sslcacerts", "sslrootcert", "serversslcert", "cafile", "cacertificatefile":
		err = e.takeText(&e.CA, o)
	case "sslcert", "tlscert", "sslcertfile":
		e.serverCert = strings.EqualFold(o.Name, "sslcert")
		err = e.takeText(&e.Cert, o)
	case "sslkey", "tlskey", "sslkeyfile":
		err = e.takeText(&e.Key, o)
	case "sslhost", "servername":
		err = e.takeText(&e.ServerName, o)
	default:
		return e.takeOther(o)
	}
	return true, err
}

// takeOther takes a switch, and refuses an unknown option that is about TLS.
func (e *encryptionOptions) takeOther(o Option) (taken bool, err error) {
	if e.takeSwitch(o) {
		if !isOn(o.Value) && !isOff(o.Value) { // a typing error must not turn TLS off
			return true, fmt.Errorf("its option %s must be true or false", shown(o))
		}
		return true, nil
	}
	key := folded(unescaped(o.Name)) // Laravel and Doctrine decode a query twice
	namesTLS := aboutTLS.MatchString(key) && !narrowsTLS.MatchString(key)
	if namesTLS || pdoObject.MatchString(o.Value) {
		return true, fmt.Errorf("its option %s is about TLS, and cannot be honoured; name PEM files with ssl-ca, ssl-cert and ssl-key, "+
			"and say what is checked with ssl-mode", shown(o))
	}
	return false, nil
}

// takeSwitch reports whether an option is one that is on or off, and takes it over if so. A switch that weakens TLS is
// on only if its value says so.
func (e *encryptionOptions) takeSwitch(o Option) bool {
	on := isOn(o.Value)
	switch o.key() {
	case "usessl": // JDBC verifies only if a further option says so
		if on {
			e.demand(Required)
		} else {
			e.choose(Disabled)
		}
	case "requiressl":
		if on {
			e.demand(Required)
		}
	case "encrypt", "secure":
		e.switched = e.switched || on
	case "ssldisabled":
		if isTrue(o.Value) {
			e.choose(Disabled)
		}
	case "verifyservercertificate", "sslverifycert": // their drivers check the name only if a further option says so
		e.authorityCheck.set(on)
		if on {
			e.choose(VerifyCA)
		}
	case "sslverify":
		e.verifyPeer(on)
	case "sslverifyidentity", "sslcheckhostname", "sslverifyservercert":
		e.nameCheck.set(on)
		if on {
			e.demand(VerifyIdentity)
		}
	case "skipverify", "insecureskipverify", "trustservercertificate":
		e.authorityCheck.set(!isTrue(o.Value))
	case "disablesslhostnameverification":
		e.nameCheck.set(!isTrue(o.Value))
	default:
		return false
	}
	return true
}

func (e *encryptionOptions) takeMode(o Option) error {
	var object map[string]any
	switch mode, known := modeWords[folded(o.Value)]; {
	case known:
		e.choose(mode)
	case isOn(o.Value):
		e.switched = true
	case json.Unmarshal([]byte(o.Value), &object) == nil:
		return e.takeObject(o, object)
	default:
		return fmt.Errorf("its option %s must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", shown(o))
	}
	return nil
}

// takeObject takes the JSON object of a driver for Node.js.
func (e *encryptionOptions) takeObject(o Option, object map[string]any) error {
	for field := range object {
		if !slices.Contains(objectFields, field) {
			return fmt.Errorf("its option %s has a field that cannot be honoured; name PEM files with ssl-ca, ssl-cert and ssl-key", shown(o))
		}
	}
	e.switched = true
	if reject, said := object["rejectUnauthorized"].(bool); said {
		e.authorityCheck.set(reject)
	}
	return nil
}

// takePeerCheck takes verifyPeer, which has three values in Lettuce and is a switch elsewhere.
func (e *encryptionOptions) takePeerCheck(o Option) error {
	switch word := folded(o.Value); {
	case word == "full":
		e.demand(VerifyIdentity)
	case word == "ca":
		e.verifyPeer(true)
		e.nameCheck.set(false)
	case isOn(o.Value), isOff(o.Value):
		e.verifyPeer(isOn(o.Value))
	default:
		return fmt.Errorf("its option %s must be true or false, or FULL, CA or NONE", shown(o))
	}
	return nil
}

// takeText takes the name of a file or of the server. An empty one says nothing.
func (e *encryptionOptions) takeText(into *string, o Option) error {
	if o.Value == "" {
		return nil
	}
	if *into != "" && *into != o.Value {
		return fmt.Errorf("its option %s contradicts an earlier one; give only one of them", shown(o))
	}
	*into = o.Value
	e.needed = true
	return nil
}

// verifyPeer notes a switch for the whole verification.
func (e *encryptionOptions) verifyPeer(on bool) {
	e.authorityCheck.set(on)
	e.switched = e.switched || on
}

// demand notes an option that needs TLS of at least this mode.
func (e *encryptionOptions) demand(mode Mode) {
	e.Mode = max(e.Mode, mode)
	e.needed = true
}

// choose notes an option that names a mode.
func (e *encryptionOptions) choose(mode Mode) {
	e.Mode = max(e.Mode, mode)
	e.named = max(e.named, mode)
}

// result returns the strictest mode that the options ask for, with the files that it uses.
func (e *encryptionOptions) result() Encryption {
	out := e.Encryption
	if e.serverCert && out.Key == "" && out.CA == "" {
		out.CA = out.Cert
		out.Cert = ""
	}
	out.Key = cmp.Or(out.Key, out.Cert) // one file may hold both
	out.Mode = max(out.Mode, min(e.implied(out), e.ceiling()))
	if out.Mode < VerifyCA {
		out.CA = "" // in a URL that is written from the result, it would turn the check on
	}
	return out
}

// implied returns the mode that follows from the options that only turn TLS on.
func (e *encryptionOptions) implied(files Encryption) Mode {
	turnedOff := e.named == Disabled && e.Mode == Disabled
	switch {
	case e.switched:
		return VerifyIdentity
	case turnedOff, !e.needed:
		return Unsaid
	case e.named > Disabled && files.CA != "":
		return VerifyCA
	case e.named > Disabled:
		return Required
	case e.verifies, files.CA != "", files.ServerName != "":
		return VerifyIdentity
	}
	return Required
}

// ceiling returns the strictest mode without the checks that are turned off.
func (e *encryptionOptions) ceiling() Mode {
	switch {
	case e.authorityCheck == checkOff:
		return Required
	case e.nameCheck == checkOff:
		return VerifyCA
	}
	return VerifyIdentity
}

var optionName = regexp.MustCompile(`^[A-Za-z][\w .\[\]-]{0,48}$`)

// shown returns the name of an option for a message, unless it may be a piece of a password.
func shown(o Option) string {
	if optionName.MatchString(o.Name) && o.Value != "" {
		return o.Name
	}
	return "(unreadable)"
}
