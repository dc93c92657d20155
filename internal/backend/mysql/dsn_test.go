package mysql

import (
	"crypto/tls"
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
