package cluster_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

// The commands run as they are printed, except for the port, and for the session's id, which a reader copies too.
func TestDocs_CurlTakesALockAsPrinted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	page, err := os.ReadFile("../docs/api.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```console\n\\$ (post\\(\\).*?)\n```").FindSubmatch(page)
	if example == nil {
		t.Fatal("docs/api.md has no example with curl")
	}
	dev := harness.Launch(t, filepath.Join(t.TempDir(), "log"), "dev", "--port", "0")
	dev.AwaitOutput(t, "quiesce status")
	port := regexp.MustCompile(`QUIESCE_ADDRS=[\d.]+(:\d+)`).FindStringSubmatch(dev.Output())[1]

	sessionID := regexp.MustCompile(`[0-9a-f]{32}`)
	varying := regexp.MustCompile(sessionID.String() + `|remaining_ms":\d+`)
	shell := harness.Shell{Dir: t.TempDir()}
	var definitions, session string
	for step := range strings.SplitSeq(string(example[1]), "\n$ ") {
		command, want, prints := strings.Cut(step, "\n")
		command = sessionID.ReplaceAllString(strings.ReplaceAll(command, ":7400", port), session)
		if !prints {
			definitions += command + "\n"
			continue
		}
		got := shell.Must(t, definitions+command)
		if varying.ReplaceAllString(got, "") != varying.ReplaceAllString(want, "") {
			t.Errorf("$ %s\nprints %s\nwant   %s", command, got, want)
		}
		if session == "" {
			session = sessionID.FindString(got)
		}
	}
}
