package nodecmd

import (
	"net"
	"strings"
	"testing"
)

func TestDev_WrongInputIsExplainedWithoutThePassword(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	for args, says := range map[string]string{
		"--port " + port:            "choose another with --port",
		"--port 70000":              "--port must be",
		"--redis 127.0.0.1:1":       "go together",
		"--exmaple":                 "dev -h lists the flags",
		"--port 0 --log-level loud": "log_level",
		"--port 0 --redis 127.0.0.1:1 --mysql postgres://u:hush@127.0.0.1:1/d": "begins with mysql://",
	} {
		var out strings.Builder
		code := run(strings.Fields("dev "+args), func(string) string { return "" }, &out, &out)
		if code != exitUsage || !strings.Contains(out.String(), says) || strings.Contains(out.String(), "hush") {
			t.Errorf("dev %s: %d, %s", args, code, out.String())
		}
	}
}
