package address

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// MySQL is the address of a database, with an account.
type MySQL struct {
	User, Password string
	Addr           string // host:port
	Socket         string // path of a Unix socket, which is used instead
	Database       string
	Cleartext      bool   // the password may be sent as it is, which IAM, PAM and LDAP need
	Zone           string // in which the application stores its times; it may be one that nobody else can know, such as Local
	Encryption
	Ignored []string // names of options
}

const mysqlPort = "3306"

var (
	// mysqlScheme matches those of URLs, JDBC, R2DBC, SQLAlchemy, Django, Rails and others.
	mysqlScheme = regexp.MustCompile(`(?i)^((jdbc|r2dbc):([\w-]+:)*)?((pdo[-_])?mysql\w*|mariadb|trilogy)([+.-]\w+)?(:aurora)?://`)
	tlsScheme   = regexp.MustCompile(`(mysqls|ssl|tls)://$`)
	anyScheme   = regexp.MustCompile(`^[A-Za-z][\w+.:-]*://`)
	mysqlPairs  = regexp.MustCompile(`(?i)^(mysql:)?\s*(host|server|data source|dbname|database|unix_socket)\s*=`)
	goHost      = regexp.MustCompile(`^(tcp|unix)\((.*)\)$`)
)

// IsURL reports whether a text begins with a scheme.
func IsURL(text string) bool { return anyScheme.MatchString(unquoted(text)) }

// IsMySQLURL reports whether a text begins with a scheme that stands for MySQL.
func IsMySQLURL(text string) bool { return mysqlScheme.MatchString(unquoted(text)) }

// ParseMySQL reads a URL, user:password@host:port/database, or the pairs of PDO and ADO.NET. Without an option about TLS
// the mode is Preferred, as in MySQL's own clients.
func ParseMySQL(text string) (MySQL, error) {
	var p parts
	switch text = unquoted(text); {
	case mysqlScheme.MatchString(text):
		scheme := mysqlScheme.FindString(text)
		p = split(text[len(scheme):], unescaped)
		if schemeTurnsTLSOn(strings.ToLower(scheme), p.options) {
			p.options = append(p.options, Option{"ssl", "true"})
		}
	case anyScheme.MatchString(text):
		return MySQL{}, errors.New("it is the URL of another kind of server; one of MySQL begins with mysql://")
	case mysqlPairs.MatchString(text):
		p.options = pairs(strings.TrimPrefix(text, "mysql:"), ";")
	case strings.ContainsAny(text, "@/"):
		p = split(text, literal)
	default:
		return MySQL{}, errors.New("it must read mysql://user:password@host:port/database")
	}

	m := MySQL{User: p.user, Password: p.password, Addr: p.hosts, Database: strings.TrimSuffix(p.path, "/")}
	if inner := goHost.FindStringSubmatch(m.Addr); inner != nil && inner[1] == "unix" {
		m.Addr, m.Socket = "", inner[2]
	} else if inner != nil {
		m.Addr = inner[2]
	}
	if err := m.Take(p.options); err != nil {
		return MySQL{}, err
	}

	if strings.Contains(m.Addr, ",") {
		return MySQL{}, errors.New("it names several hosts; give only the address of the primary")
	}
	if m.Socket == "" {
		m.Mode = cmp.Or(m.Mode, Preferred)
	}

	var err error
	m.Addr, err = withPort(m.Addr, mysqlPort)
	return m, err
}

// schemeTurnsTLSOn reports whether a scheme in lower case means TLS with all checks. MariaDB's driver for JDBC means that
// by useSSL, while MySQL's checks nothing. PHP's mysqli means it by any file or cipher.
func schemeTurnsTLSOn(scheme string, options []Option) bool {
	if scheme == "mysqli://" || slices.Contains(options, Option{"driver", "mysqli"}) {
		return slices.ContainsFunc(options, func(o Option) bool {
			return o.Value != "" && slices.Contains([]string{"sslca", "sslcert", "sslkey", "sslcipher"}, o.key())
		})
	}
	if strings.HasPrefix(scheme, "jdbc:") && strings.Contains(scheme, "mariadb") {
		return slices.ContainsFunc(options, func(o Option) bool { return o.key() == "usessl" && isOn(o.Value) })
	}
	return tlsScheme.MatchString(scheme)
}

// Take takes over the options of an address.
func (m *MySQL) Take(options []Option) error {
	encryption, port := encryptionOptions{Encryption: m.Encryption}, ""
	for _, o := range options {
		switch o.key() {
		case "user", "username", "uid", "userid":
			m.User = o.Value
		case "password", "passwd", "pwd":
			m.Password = o.Value
		case "host", "server", "datasource":
			m.Addr = o.Value
		case "port":
			port = ":" + o.Value
		case "dbname", "database", "initialcatalog":
			m.Database = o.Value
		case "socket", "unixsocket", "socketpath", "localsocket":
			m.Socket = strings.Trim(o.Value, "()")
		case "allowcleartextpasswords", "enablecleartextplugin":
			m.Cleartext = isOn(o.Value)
		case "servertimezone", "connectiontimezone", "timezone", "loc":
			m.takeZone(o)
		default:
			if taken, err := encryption.take(o); err != nil {
				return err
			} else if !taken {
				m.Ignored = append(m.Ignored, shown(o))
			}
		}
	}

	m.Addr, m.Encryption = m.Addr+port, encryption.result()
	return nil
}

// takeZone records the time zone that a driver's option names. If two options disagree, it joins their zones with a comma. That is no
// valid zone, so a cache that needs a zone is refused, and the address still works for all other caches.
func (m *MySQL) takeZone(o Option) {
	switch name := zoneName(o.Value); {
	case strings.EqualFold(o.Name, "time_zone"): // a variable of MySQL's session, which does not apply to DATETIME values
		m.Ignored = append(m.Ignored, shown(o))
	case m.Zone == "":
		m.Zone = name
	case name != "" && name != m.Zone:
		m.Zone += "," + name
	}
}

// zoneOffset matches GMT+8, UTC-03:30 and +0800. A plus that was not escaped may have become a space.
var zoneOffset = regexp.MustCompile(`^(?:GMT|UTC)?([-+ ])(\d\d?):?(\d\d)?$`)

// zoneName returns a driver's name of a time zone as a mapping spells it.
func zoneName(written string) string {
	if part := zoneOffset.FindStringSubmatch(written); part != nil {
		return fmt.Sprintf("%s%02s:%02s", strings.Replace(part[1], " ", "+", 1), part[2], part[3])
	}
	if slices.Contains([]string{"utc", "gmt", "z"}, strings.ToLower(written)) {
		return "UTC"
	}
	return written
}

// URL returns a URL that [ParseMySQL] reads as m, without the ignored options.
func (m MySQL) URL() string {
	options := append(m.Encryption.options(), Option{"socket", m.Socket}, Option{"timezone", m.Zone})
	if m.Mode == Preferred && m.Socket == "" {
		options = options[1:]
	}
	if m.Cleartext {
		options = append(options, Option{"allowCleartextPasswords", "true"})
	}
	return "mysql://" + Escape(m.User) + ":" + Escape(m.Password) + "@" + m.Addr + "/" + Escape(m.Database) + query(options)
}

func query(options []Option) string {
	var set []string
	for _, o := range options {
		if o.Value != "" {
			set = append(set, o.Name+"="+strings.ReplaceAll(Escape(o.Value), "%2F", "/"))
		}
	}
	if len(set) == 0 {
		return ""
	}
	return "?" + strings.Join(set, "&")
}
