package mysql

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/backend/address"
)

// ParseAddress reads the form of the Go driver, or any that [address.ParseMySQL] knows. Its errors wrap [ErrDSN].
func ParseAddress(dsn string) (address.MySQL, error) {
	_, parsed, err := readDSN(dsn)
	return parsed, err
}

// readDSN returns the driver's configuration for an address. It hides the driver's own error, which may contain a part of
// the address. Session variables are left out, because every node must read the same text from a row.
func readDSN(dsn string) (*mysql.Config, address.MySQL, error) {
	session, parsed, err := parseEither(dsn)
	if err != nil {
		return nil, parsed, fmt.Errorf("%w: %w", ErrDSN, err)
	}

	session.User, session.Passwd, session.DBName, session.Params = parsed.User, parsed.Password, parsed.Database, nil
	if session.Net, session.Addr = cmp.Or(session.Net, "tcp"), parsed.Addr; parsed.Socket != "" {
		session.Net, session.Addr = "unix", parsed.Socket
	}
	session.AllowCleartextPasswords = parsed.Cleartext
	if parsed.Mode == address.Unsaid {
		return session, parsed, nil
	}

	session.AllowFallbackToPlaintext = parsed.Mode == address.Preferred
	session.TLSConfig = ""
	if session.TLS, err = parsed.Client(); err != nil {
		return nil, parsed, fmt.Errorf("%w: %w", ErrDSN, err)
	}
	if session.TLS != nil && session.TLS.ServerName == "" {
		session.TLS.ServerName, _, _ = net.SplitHostPort(parsed.Addr)
	}
	return session, parsed, nil
}

// driverForm returns the configuration of an address in the form of the Go driver, and nil for any other.
func driverForm(dsn string) *mysql.Config {
	session, err := mysql.ParseDSN(dsn)
	if err != nil || !slices.Contains([]string{"tcp", "tcp4", "tcp6", "unix"}, session.Net) || address.IsMySQLURL(dsn) {
		return nil
	}
	return session
}

func parseEither(dsn string) (*mysql.Config, address.MySQL, error) {
	session := driverForm(dsn)
	if session == nil {
		parsed, err := address.ParseMySQL(dsn)
		return mysql.NewConfig(), parsed, err
	}
	parsed := address.MySQL{User: session.User, Password: session.Passwd, Addr: session.Addr, Database: session.DBName,
		Cleartext: session.AllowCleartextPasswords}
	if session.Net == "unix" {
		parsed.Addr, parsed.Socket = "localhost:3306", session.Addr
	}
	err := parsed.Take(driverOptions(dsn, session))
	if parsed.Socket == "" && session.TLS == nil { // otherwise a program may have registered its own configuration
		parsed.Mode = cmp.Or(parsed.Mode, address.Preferred)
	}
	return session, parsed, err
}

// driverOptions returns the options tls and loc of an address in the form of the Go driver, and the options that the driver does
// not know. It reads them from the text, because the driver keeps only the last value of each, and none without a value.
func driverOptions(dsn string, session *mysql.Config) (options []address.Option) {
	registered := !slices.Contains([]string{"", "true", "false", "skip-verify", "preferred"}, session.TLSConfig) // by a program
	fallsBack := session.TLSConfig == "skip-verify" && session.AllowFallbackToPlaintext
	_, query, _ := strings.Cut(dsn[strings.LastIndexByte(dsn, '/')+1:], "?")
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, escaped, hasValue := strings.Cut(pair, "=")
		value, _ := url.QueryUnescape(escaped) // the driver has done the same for the values that are used here
		_, unknown := session.Params[name]
		isMode := name == "tls" && value != "" && !registered
		if isMode && fallsBack && strings.EqualFold(value, "skip-verify") {
			value = "preferred" // which is the driver's word for these two together
		}
		if isMode || name == "loc" || unknown || !hasValue {
			options = append(options, address.Option{Name: name, Value: value})
		}
	}
	return options
}
