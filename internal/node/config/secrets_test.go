package config

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func TestSecrets_ComeFromFilesAndTheEnvironment(t *testing.T) {
	t.Parallel()
	secret := configtest.File(t, "p@:/#\"'\r\n")
	text := configtest.WithStores(fmt.Sprintf(`dsn: "u:${file:%s}@tcp(${env:HOST}:3306)/shop"`, secret), `addr: "127.0.0.1:6379", password: "${env:NULL}", username: "${env:ZERO}", db: "${env:DB}"`)
	c, err := Load([]string{"-config", configtest.File(t, text)}, configtest.Env("HOST", "db1", "NULL", "null", "ZERO", "007", "DB", "3"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Sources["main"].DSN; got != `u:p@:/#"'@tcp(db1:3306)/shop` {
		t.Errorf("dsn %s", got)
	}
	if got := c.Targets["cache"]; got.Password != "null" || got.Username != "007" || got.DB != 3 {
		t.Errorf(`got %+v, want the password "null", the user "007" and database 3`, got)
	}
	empty := configtest.File(t, "\n")
	_, err = Load([]string{"-config", configtest.File(t, configtest.WithStores(`dsn: "${file:/not/there}"`, fmt.Sprintf(`addr: "${env:NOWHERE}", addrs: ["${file:%s}"]`, empty)))}, configtest.Env(), io.Discard)
	for _, want := range []string{"sources.main.dsn: open /not/there", "targets.cache.addr: the environment variable NOWHERE is not set", "targets.cache.addrs[0]: " + empty + " is empty"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("not said: %s\n%v", want, err)
		}
	}
}

func TestSecrets_AmbiguousLineOfThePasswordsFileIsRefused(t *testing.T) {
	t.Parallel()
	for passwords, want := range map[string]string{
		"db=old\nother=x\ndb=new\n": "has db in lines 1 and 3;",
		"\r\ndb=old\r\ndb=new":      "has db in lines 2 and 3;",
		"db=\"new\"\n":              "quotes around the password in line 1",
		"\ndb=new # since May\n":    "in line 2, or a comment after it",
		"db=old \n":                 "db has several lines, or spaces at an end",

		// In these files, no line that the configuration needs is without effect.
		"other=x\rdb=old\r":                "",
		"db=old\ndb=old\n":                 "",
		"db=\n#db=new\ndb=old\ndb2=new\n":  "",
		"db=old\nunused=one\nunused=two\n": "",
	} {
		path := configtest.File(t, configtest.WithStores(`dsn: "u:${password:db}@tcp(db1:3306)/shop"`, `addr: "127.0.0.1:6379", password: "${password:db}"`))
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), PasswordsFile), []byte(passwords), 0o600); err != nil {
			t.Fatal(err)
		}

		c, err := Load([]string{"-config", path}, configtest.Env(), io.Discard)
		if got := c.Targets["cache"].Password; want == "" && (err != nil || got != "old") {
			t.Errorf("%q: got the password %q and the error %v, want old", passwords, got, err)
		}
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "new") {
			t.Errorf("%q: got %v, want %q without a password", passwords, err, want)
		}
	}
}

func TestSecrets_PasswordMayHaveQuotesAndAHashWithinIt(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), PasswordsFile)
	for _, want := range []string{`a#b`, `#a`, `"a`, `a"b"`, `'a"`, `a b=c`} {
		if err := os.WriteFile(path, []byte("db="+want+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := new(parsing).readPassword(path, "db"); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestSecrets_FileWithPasswordsThatEverybodyReadsIsNoticed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mode           os.FileMode
		source, target string
		exposed        bool
	}{
		{0o644, `dsn: "u:p@tcp(a:1)/b"`, `addr: "a:1"`, true},
		{0o640, `dsn: "u:p@tcp(a:1)/b"`, `addr: "a:1"`, false},
		{0o644, `dsn: "u:${env:P}@tcp(a:1)/b"`, `addr: "a:1"`, false},
		{0o644, `dsn: "u@tcp(a:1)/b"`, `addr: "a:1", password: "${env:P}"`, false},
		{0o644, `dsn: "u@tcp(a:1)/b"`, `addr: "a:1", password: p`, true},
	} {
		path := configtest.File(t, configtest.WithStores(c.source, c.target))
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		if got, err := Load([]string{"-config", path}, configtest.Env("P", "p"), io.Discard); err != nil || (got.Exposed != "") != c.exposed {
			t.Errorf("%+v: got %q, %v; want it to be exposed: %t", c, got.Exposed, err, c.exposed)
		}
	}
}
