package mysql

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
)

func TestParseDSN_KeepsAPasswordThatLooksLikeAURL(t *testing.T) {
	t.Parallel()
	session, err := parseDSN(Config{DSN: "quiesce://Ab3x@tcp(db:3306)/shop"})
	if err != nil || session.User != "quiesce" || session.Passwd != "//Ab3x" {
		t.Errorf("got %+v, %v; want the user quiesce with the password //Ab3x", session, err)
	}
}

func TestParseDSN_NoAddressWeakensTheTLSSetting(t *testing.T) {
	t.Parallel()
	setting := &tls.Config{MinVersion: tls.VersionTLS12}
	for _, dsn := range []string{
		"u:p@tcp(db)/shop",
		"u:p@tcp(db)/shop?tls=false",
		"u:p@tcp(db)/shop?tls=Preferred",
		"u:p@tcp(db)/shop?tls=skip-verify",
		"u:p@tcp(db)/shop?allowFallbackToPlaintext=true",
		"mysql://u:p@db/shop",
		"mysql://u:p@db/shop?ssl-mode=DISABLED",
	} {
		for _, replica := range []string{"", "replica:3306"} {
			session, err := parseDSN(Config{DSN: dsn, TLS: setting, Host: replica})
			if err != nil || session.TLS != setting || session.AllowFallbackToPlaintext {
				t.Errorf("%s, replica %q: %+v, %v", dsn, replica, session, err)
			}
		}
	}
}

func TestParseDSN_ChecksTheNameOfTheHostThatItReaches(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]Config{
		"db":        {DSN: "mysql://u:p@db/shop?ssl=true"},
		"replica":   {DSN: "mysql://u:p@db/shop?ssl=true", Host: "replica:3306"},
		"localhost": {DSN: "u:p@unix(/run/my.sock)/shop?tls=true"},
	} {
		session, err := parseDSN(cfg)
		if err != nil || session.TLS.ServerName != want || session.TLS.InsecureSkipVerify {
			t.Errorf("got %+v, %v; want TLS that verifies the name %s", session, err, want)
		}
	}
}

func TestParseDSN_PrefersTLSInEitherForm(t *testing.T) {
	t.Parallel()
	for dsn, want := range map[string]bool{
		"mysql://u:p@db/shop":                true,
		"u:p@tcp(db)/shop":                   true,
		"u:p@tcp(db)/shop?tls=false":         false,
		"u:p@tcp(db)/shop?ssl-mode=DISABLED": false,
		"u:p@unix(/run/my.sock)/shop":        false,
	} {
		session, err := parseDSN(Config{DSN: dsn})
		if err != nil || (session.TLS != nil) != want || session.AllowFallbackToPlaintext != want {
			t.Errorf("%s: got %+v, %v; want TLS if the server offers it: %t", dsn, session, err, want)
		}
	}
}

func TestOpen_TakesAnAddressWithTheCharsetOfAnApplication(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"charset=gbk", "charset=utf8,big5&collation=gbk_bin", "charset=sjis&interpolateParams=true"} {
		source, err := Open(Config{DSN: "u:p@tcp(127.0.0.1:1)/shop?" + options}) // it does not connect
		if err != nil {
			t.Fatalf("%s: %v", options, err)
		}
		_ = source.Close()
	}
}

func TestParseAddress_KeepsTheZoneOfAnApplication(t *testing.T) {
	t.Parallel()
	for dsn, want := range map[string]string{
		"jdbc:mysql://db/shop?serverTimezone=Asia/Shanghai": "Asia/Shanghai",
		"jdbc:mysql://db/shop?serverTimezone=GMT%2B8":       "+08:00",
		"jdbc:mysql://db/shop?connectionTimeZone=UTC-03:30": "-03:30",
		"mysql://db/shop?timezone=Z":                        "UTC",
		"u:p@tcp(db)/shop?loc=Europe%2FBerlin":              "Europe/Berlin",
		"u:p@tcp(db)/shop?time_zone=%27%2B08:00%27":         "",
		"u:p@tcp(db)/shop?loc=UTC&time_zone=%27UTC%27":      "UTC",
		"mysql://db/shop?timezone=Z&loc=UTC":                "UTC",
		"mysql://db/shop?timezone=Asia/Shanghai&loc=UTC":    "Asia/Shanghai,UTC",
		"u:p@tcp(db)/shop?loc=Local":                        "Local",
		"u:p@tcp(db)/shop?serverTimezone=GMT+8":             "+08:00",
		"u:p@tcp(db)/shop":                                  "",
	} {
		parsed, err := ParseAddress(dsn)
		written, _ := ParseAddress(parsed.URL())
		if err != nil || parsed.Zone != want || written.Zone != want || len(parsed.Ignored) != strings.Count(dsn, "time_zone") {
			t.Errorf("%s: got %+v, %v, and %q from its URL; want the zone %q", dsn, parsed, err, written.Zone, want)
		}
	}
}

// The server announces TLS, and then refuses the client's version of it, as one with only TLS 1.0 does.
func TestOpen_ServerWithOutdatedTLSIsNamedWithTheWayOut(t *testing.T) {
	t.Parallel()
	const (
		greeting = "\x0a5.7.20\x00" + "\x01\x00\x00\x00" + "12345678\x00" + "\x00\x8a" // the last bytes: protocol 4.1 and TLS
		alert    = "\x15\x03\x01\x00\x02\x02\x46"                                      // protocol_version
	)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = conn.Write(append([]byte{byte(len(greeting)), 0, 0, 0}, greeting...))
			_, _ = io.ReadFull(conn, make([]byte, 4+32+1)) // the request for TLS, and the beginning of the handshake
			_, _ = io.WriteString(conn, alert)
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	}()

	source, err := Open(Config{DSN: "u:p@tcp(" + listener.Addr().String() + ")/shop", Setting: "sources.main.dsn"})
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	const want = "add ssl-mode=DISABLED to sources.main.dsn"
	if err := source.Ping(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q in it", err, want)
	}
}
