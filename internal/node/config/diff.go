package config

import (
	"crypto/sha256"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// Diff returns the top-level settings in which two configurations differ. If a file for TLS has changed, sources
// and targets count as different.
func Diff(a, b Config) (settings []string) {
	for field := range reflect.TypeFor[Config]().Fields() {
		name := field.Tag.Get("yaml")
		if name == "" || name == "-" {
			continue
		}

		// JSON leaves out the functions that follow secrets.
		former, _ := json.Marshal(reflect.ValueOf(a).FieldByIndex(field.Index).Interface())
		next, _ := json.Marshal(reflect.ValueOf(b).FieldByIndex(field.Index).Interface())
		hasNewCertificates := (name == "sources" || name == "targets") && a.certificates != b.certificates
		if !slices.Equal(former, next) || hasNewCertificates {
			settings = append(settings, name)
		}
	}
	return settings
}

func (c *Config) digestCertificates() string {
	sum := sha256.New()
	add := func(t *TLSConfig) {
		if t == nil {
			return
		}
		for _, path := range []string{t.CA, t.Cert, t.Key} {
			content, _ := textfile.Read(path, address.PEMBytesMax) // Validate reports a file that cannot be read
			sum.Write(content)
		}
	}

	for _, name := range sortedKeys(c.Sources) {
		add(c.Sources[name].TLS)
		for _, account := range c.Sources[name].accounts() {
			parsed, _ := mysql.ParseAddress(account.dsn) // Validate reports an error
			add(&TLSConfig{CA: parsed.CA, Cert: parsed.Cert, Key: parsed.Key})
		}
	}

	for _, name := range sortedKeys(c.Targets) {
		add(c.Targets[name].TLS)
	}
	return string(sum.Sum(nil))
}
