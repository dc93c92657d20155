package mysql

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/address"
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
	session.AllowFallbackToPlaintext = session.AllowFallbackToPlaintext || parsed.Mode == address.Preferred
	if parsed.Mode == address.Unsaid {
		return session, parsed, nil
	}
	session.TLSConfig = ""
	if session.TLS, err = parsed.Client(); err != nil {
		return nil, parsed, fmt.Errorf("%w: %w", ErrDSN, err)
	}
	if session.TLS != nil && session.TLS.ServerName == "" {
		session.TLS.ServerName, _, _ = net.SplitHostPort(session.Addr)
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
	var options []address.Option
	if slices.Contains([]string{"true", "false", "skip-verify", "preferred"}, session.TLSConfig) { // not one that a program has registered
		options = append(options, address.Option{Name: "tls", Value: session.TLSConfig})
	}
	for _, name := range slices.Sorted(maps.Keys(session.Params)) {
		options = append(options, address.Option{Name: name, Value: session.Params[name]})
	}
	return session, parsed, parsed.Take(options)
}
