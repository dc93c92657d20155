package config

import (
	"bytes"
	"flag"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func loadText(t *testing.T, text string, args ...string) (Config, error) {
	t.Helper()
	return Load(append([]string{"-config", configtest.File(t, text)}, args...), configtest.Env(), io.Discard)
}

func TestLoad_SwitchesNeedNoValueAndMayHaveOne(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]bool{"--existing": true, "-existing true": true, "-existing=yes": true, "-existing false": false, "-existing -insecure 0": true} {
		c, err := loadText(t, configtest.Good, strings.Fields(args+" --log-level debug")...)
		if err != nil || c.Existing != want || c.Insecure || c.LogLevel != "debug" {
			t.Errorf("%s: existing %t, insecure %t, level %s, %v", args, c.Existing, c.Insecure, c.LogLevel, err)
		}
	}
}

func TestLoad_ReadsVariablesAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	c, err := Load([]string{"-config", configtest.File(t, configtest.Good)}, configtest.Env("QUIESCE_OUTAGE_MAX", "1d", "QUIESCE_BACKUP_KEEP", "3",
		"QUIESCE_BACKUP_DIR", "/backups",
		"QUIESCE_HTTP_HOSTS", "A.example, b.example:7400 https://c.example/ [::1]:1,", "QUIESCE_EXPECT", "n1 = 127.0.0.1:9101 n2=127.0.0.1:9102,"), io.Discard)
	if err != nil || !slices.Equal(c.Hosts(), []string{"a.example", "b.example", "c.example", "::1"}) || len(c.Expect) != 2 || c.OutageMax != 24*time.Hour || c.Backup.Keep != 3 {
		t.Errorf("got %q, %+v, %v; want the hosts a, b and c.example and ::1, 2 expected nodes, outage_max 24h and 3 kept backups",
			c.Hosts(), c, err)
	}
}

func TestLoad_RefusesWhatItWouldIgnoreOrChange(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		configtest.Good + "---\nlog_level: debug\n":                                        "line 12: a second document",
		configtest.WithStores(`dsn: "u@tcp(a:1)/b", tls: {enabled: false}`, `addr: "a:1"`): "line 10: sources.main.tls.enabled: unknown setting",
		configtest.WithStores(`dsn: "u:${DB_PASSWORD}@tcp(a:1)/b"`, `addr: "a:1"`):         "line 10: sources.main.dsn: a variable in the form of a shell is not replaced: write ${env:NAME}",
		configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "a:1", db: 010`):               "line 11: targets.cache.db: would count as 8",
		configtest.WithStores(`dsn: "u@tcp(a:1)/b", tls: `, `addr: "a:1"`):                 "line 10: sources.main.tls: is empty",
		configtest.Good + "backup: {dir: /b, keep: 1.000}":                                 "line 12: backup.keep: would count as 1",
		configtest.Good + "webhooks:\n- url: http://a\n  secret: #k3Y":                     "line 14: webhooks[0].secret: a value that begins with # needs quotes",
		configtest.Good + "webhooks:\n- url: http://a\n  secret: !k3Y":                     "line 14: webhooks[0].secret: a value that begins with ! needs quotes",
		configtest.Good + "webhooks:\n- url: http://a\n  secret: &k3Y":                     "line 14: webhooks[0].secret: a value that begins with & needs quotes",
	} {
		if _, err := loadText(t, text); err == nil || !strings.Contains(err.Error(), "node.yaml: "+want) {
			t.Errorf("got %v\nwant %s", err, want)
		}
	}
	if c, err := loadText(t, configtest.Good); err != nil || c.Warnings != nil {
		t.Errorf("a sound file: %q, %v", c.Warnings, err)
	}
}

func TestLoad_EmptyFileIsNamedUnlessFlagsSuffice(t *testing.T) {
	t.Parallel()
	if _, err := loadText(t, "# later\n"); err == nil || !strings.Contains(err.Error(), "node.yaml sets nothing") {
		t.Errorf("got %v, want the empty file as the cause", err)
	}
	if _, err := loadText(t, "", "-dev"); err != nil {
		t.Errorf("got %v, want a node that has its settings from flags", err)
	}
}

func TestLoad_ValueThatCannotWorkIsNamedWithItsLine(t *testing.T) {
	t.Parallel()
	text := configtest.WithWatch("kill: always") + "log_level: loud\nbackup:\n  dir: here\n"
	_, err := loadText(t, text)
	for _, want := range []string{`node.yaml: line 10: source "main": watch`, `node.yaml: line 12: log_level "loud"`, `node.yaml: line 14: backup.dir "here"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nwant %s", err, want)
		}
	}
	if _, err := loadText(t, text, "-log-level", "louder"); err == nil || strings.Contains(err.Error(), "line 12") {
		t.Errorf("a flag's value is blamed on the file: %v", err)
	}
}

func TestLoad_PasswordFileMayHaveAByteOrderMark(t *testing.T) {
	t.Parallel()
	c, err := loadText(t, configtest.WithStores(`dsn: "u@tcp(a:1)/b"`, `addr: "a:1", password: "${file:`+configtest.File(t, "\ufeff0123\r\n")+`}"`))
	if got := c.Targets["cache"].Password; err != nil || got != "0123" {
		t.Errorf(`got the password %q, %v; want "0123"`, got, err)
	}
}

func TestLoad_HugeFileIsRefusedUnread(t *testing.T) {
	t.Parallel()
	path := configtest.File(t, "")
	if err := os.Truncate(path, 1<<40); err != nil { // it is sparse
		t.Fatal(err)
	}
	if _, err := Load([]string{"-config", path}, configtest.Env(), io.Discard); err == nil || !strings.Contains(err.Error(), "at most 1048576 bytes") {
		t.Errorf("got %v, want an error with the limit of 1048576 bytes", err)
	}
}

func TestLoad_HelpHasCommandsAndDefaults(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	_, err := Load([]string{"-h"}, configtest.Env(), &out)
	for _, want := range []string{"quiesce-node recover", "quiesce-node check", `-quorum-wait time\n.*\(default 15s\)`} {
		if err != flag.ErrHelp || !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("%v; no %s in\n%s", err, want, &out)
		}
	}
}
