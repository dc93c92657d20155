package nodecmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func TestConfig_RefusesWhatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"key":      {"-config", configtest.File(t, configtest.Good+"colour: red\n")},
		"flag":     {"-colour", "red"},
		"argument": {"-dev", "red"},
		"file":     {"-config", "/does/not/exist.yaml"},
		"duration": {"-config", configtest.File(t, configtest.Good), "-drain-delay", "soon"},
		"peers":    {"-config", configtest.File(t, configtest.Good), "-expect", "n1"},
		"dev":      {"-dev", "-data-dir", "/tmp/x"},
		"loopback": {"-dev", "-http-addr", "10.1.2.3:7400"},
		"mismatch": {"-config", configtest.File(t, configtest.Good), "-peer-addr", "127.0.0.1:9999"},
		"listen":   {"-config", configtest.File(t, configtest.Good), "-peer-listen", "nowhere"},
		"exposed":  {"-dev", "-http-listen", "0.0.0.0:7400"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			if code := run(args, configtest.Env(), &out, &out); code != exitUsage {
				t.Errorf("exit code %d: %s", code, &out)
			}
			if !strings.Contains(out.String(), "quiesce-node: ") {
				t.Errorf("no sentence: %s", &out)
			}
		})
	}
}

func TestConfig_RefusesAWatchThatCannotWorkWithoutQuotingItsDSN(t *testing.T) {
	t.Parallel()
	for text, part := range map[string]string{
		"threshold: 1ms":                  `source "main": watch: threshold 1ms`,
		"every: 100ms":                    `source "main": watch: read every 100ms`,
		"kill: always":                    `source "main": watch: kill policy "always"`,
		"kill: all":                       `source "main": watch: kill policy all needs the list of users`,
		"colour: red":                     "colour",
		"dsn: 'w:s3cret@pigeon:post'":     "DSN invalid",
		"dsn: 'w:s3cret@tcp(h:1)/?tls=q'": "DSN invalid",
	} {
		var out bytes.Buffer
		if code := run([]string{"-config", configtest.File(t, configtest.WithWatch(text)), "-http-listen", "127.0.0.1:0"}, configtest.Env(), &out, &out); code != exitUsage {
			t.Errorf("%s: exit code %d: %s", text, code, &out)
		}
		if !strings.Contains(out.String(), part) || strings.Contains(out.String(), "s3cret") {
			t.Errorf("%s: got %q, want %q and no password", text, &out, part)
		}
	}
	if _, err := config.Load([]string{"-dev", "-outage-max", "-1s"}, configtest.Env(), new(bytes.Buffer)); err == nil || !strings.Contains(err.Error(), "outage_max") {
		t.Errorf("got %v, want an error that names outage_max", err)
	}
}
