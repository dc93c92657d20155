package instances

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/deploy/modproxy"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The page on the SDK shows a tested example. As on that page, it is copied into an empty folder and built with modules from a
// proxy. Then it is started and stopped.
func TestReadme_ExampleWorksInAnEmptyFolder(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	readme, err := os.ReadFile("../../../docs/sdk.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(readme), "```go\n")
	example, _, _ = strings.Cut(example, "```\n")
	if tested, err := os.ReadFile("../../../" + shopExample + "/main.go"); err != nil || string(tested) != example {
		t.Errorf("docs/sdk.md does not show %s/main.go: %v", shopExample, err)
	}
	dir, proxy := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(example), 0o600); err != nil {
		t.Fatal(err)
	}
	const sdk, published = "github.com/quiescehq/quiesce/client", "v0.0.1"
	modproxy.Publish(t, proxy, sdk, published, modproxy.Sources(t, "../../../client"))
	local := fmt.Sprintf("GOPROXY=file://%s,file://%s/cache/download", proxy, harness.GoEnv(t, "GOMODCACHE"))
	environment := append(os.Environ(), "GOFLAGS=-modcacherw -trimpath", "GOSUMDB=off", "GOWORK=off", "GOMODCACHE="+t.TempDir(), local) // -trimpath: the build cache works for every folder
	types := func(line string) error {
		words := strings.Fields(line)
		command := exec.CommandContext(t.Context(), words[0], words[1:]...)
		command.Dir, command.Env = dir, environment
		out, err := command.CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", line, err, out)
		}
		return nil
	}
	err = types("go mod init shop")
	if err == nil && types("go mod tidy") != nil { // this machine does not have all modules yet. The public proxy must not be asked for the SDK
		environment = append(environment, local+","+harness.GoEnv(t, "GOPROXY"))
		err = errors.Join(types("go mod edit -require="+sdk+"@"+published), types("go mod tidy"))
	}
	if err = errors.Join(err, types("go build -o shop .")); err != nil {
		t.Fatal(err)
	}
	addr := harness.FreeAddr(t)
	p := harness.Exec(t, filepath.Join(dir, "shop"), filepath.Join(dir, "log"), []string{"ADDR=" + addr, "QUIESCE_DEV=1", "QUIESCE_ADDRS=127.0.0.1:1"})
	if err := harness.Poll(seenWithin, "readiness", func() bool { return readyz(addr) == http.StatusOK }); err != nil {
		t.Fatalf("%v:\n%s", err, p.Output())
	}
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.Wait(t, seenWithin); code != client.ExitClean {
		t.Errorf("exit code %d:\n%s", code, p.Output())
	}
}
