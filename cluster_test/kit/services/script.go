package services

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

const (
	scriptTimeout = 6 * time.Minute // the first call on a bare machine downloads the servers
	scriptGrace   = 5 * time.Second // for a child process of a killed script that still has its output open
)

// errScript means that scripts/services.sh failed. It is wrapped with the script's output.
var errScript = errors.New("scripts/services.sh failed")

// Client returns the path of the command line client of MariaDB or MySQL.
func Client(t harness.T) string {
	t.Helper()
	path, err := runScript(t, "client")
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// RedisClient returns the path of redis-cli.
func RedisClient(t harness.T) string {
	t.Helper()
	path, err := runScript(t, "redis-cli")
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// DumpProgram returns the path of mysqldump or of mariadb-dump.
func DumpProgram(t harness.T, name string) string {
	t.Helper()
	path, err := runScript(t, name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// SchemaChange returns the path of pt-online-schema-change. Give it --no-version-check, or it calls its makers.
func SchemaChange(t harness.T) string {
	t.Helper()
	path, err := runScript(t, "schema-change")
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// runScript runs scripts/services.sh and returns what it printed.
func runScript(t harness.T, arguments ...string) (string, error) {
	t.Helper()
	return runScriptWith(t, nil, arguments...)
}

// runScriptWith is runScript with more environment variables.
func runScriptWith(t harness.T, variables []string, arguments ...string) (string, error) {
	t.Helper()
	ctx, cancel := harness.Within(t, scriptTimeout)
	defer cancel()
	script := filepath.Join(harness.Root(t), "scripts", "services.sh")
	command := exec.CommandContext(ctx, "bash", append([]string{script}, arguments...)...)
	command.Env = append(command.Environ(), variables...)
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	command.WaitDelay = scriptGrace

	// The servers of a pool outlive this test binary. When it exits, the kernel sends SIGHUP and SIGCONT to its process group if a
	// member is stopped, which would thaw a server that another binary has frozen.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: pool.Exists()}

	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	if err := command.Run(); err != nil {
		return "", fmt.Errorf("%w (%w): %s", errScript, err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(stdout.String()), nil
}
