package services_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestScripts_ProgramThatIsFoundManyTimesIsPrintedOnce(t *testing.T) {
	tier.Servers(t)
	t.Parallel()
	// The paths are far more than a pipe holds, so a reader that stops after the first would always break the pipe.
	const script = `set -euo pipefail
		. scripts/process.sh
		. scripts/packages.sh
		PATH=$PATH$(printf ":$1%.0s" {1..200})
		program wanted{,,,,,,,,,}{,,,,,,,,,}
		! program missing-on-every-machine`
	folder := t.TempDir()
	wanted := filepath.Join(folder, "wanted")
	if err := os.WriteFile(wanted, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	run := exec.CommandContext(t.Context(), "bash", "-c", script, "bash", folder)
	run.Dir = harness.Root(t)
	if out, err := run.CombinedOutput(); err != nil || string(out) != wanted+"\n" {
		t.Errorf("the script prints %q and ends with %v, want one path and success", out, err)
	}
}

func TestScripts_OutputOfAFailedRunIsKept(t *testing.T) {
	tier.Full(t)
	tier.Servers(t)
	t.Parallel()
	folder := t.TempDir()
	var stdout, stderr bytes.Buffer
	run := exec.CommandContext(t.Context(), filepath.Join(harness.Root(t), "scripts", "test.sh"), "./fsm")
	run.Env = append(os.Environ(), "TMPDIR="+folder, "QUIESCE_SERVICES=mistyped") // the run fails before it has a server
	run.Stdout, run.Stderr = &stdout, &stderr
	if err := run.Run(); err == nil {
		t.Fatalf("the run succeeds: %s", &stdout)
	}
	files, err := filepath.Glob(filepath.Join(folder, "*"))
	if err != nil || len(files) != 1 || !strings.HasSuffix(stderr.String(), files[0]+"\n") {
		t.Fatalf("the run leaves %v (%v), want one file that its last line names: %s", files, err, &stderr)
	}
	kept, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(stdout.String() + stderr.String()) {
		if !bytes.Contains(kept, []byte(line)) {
			t.Errorf("the file lacks the line %q", line)
		}
	}
}
