package mysql

import (
	"crypto/tls"
	"testing"
)

func TestParseDSN_KeepsAPasswordThatLooksLikeAURL(t *testing.T) {
	t.Parallel()
	session, err := parseDSN(Config{DSN: "quiesce://Ab3x@tcp(db:3306)/shop"})
	if err != nil || session.User != "quiesce" || session.Passwd != "//Ab3x" {
		t.Errorf("%+v, %v", session, err)
	}
}

func TestParseDSN_LeavesTheTLSSettingOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for dsn, want := range map[string]bool{
		"u:p@tcp(db)/shop":                               false,
		"mysql://u:p@db/shop":                            false,
		"u:p@tcp(db)/shop?tls=Preferred":                 true,
		"u:p@tcp(db)/shop?allowFallbackToPlaintext=true": true,
	} {
		session, err := parseDSN(Config{DSN: dsn, TLS: &tls.Config{MinVersion: tls.VersionTLS12}})
		if err != nil || session.AllowFallbackToPlaintext != want {
			t.Errorf("%s: %+v, %v", dsn, session, err)
		}
	}
}
