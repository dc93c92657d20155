package services_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// inRepository runs a script in the root of the repository, with an empty folder as $1.
func inRepository(t *testing.T, script string) harness.Result {
	t.Helper()
	tier.Servers(t)
	run := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script, "bash", t.TempDir())
	run.Dir = harness.Root(t)
	return harness.Finish(t, run)
}

func TestScripts_InstallOnlyTheMissingServer(t *testing.T) {
	t.Parallel()
	const load = ". scripts/process.sh; . scripts/packages.sh; "
	caches := map[string]string{"apt-get": "redis", "dnf": "valkey", "apk": "valkey", "pacman": "valkey", "zypper": "redis", "brew": "redis"}

	for manager, cache := range caches {
		inRepository(t, load+"MYSQLD_PROGRAM=found install_command "+manager).Want(t, 0, manager, cache, "!mariadb")
		inRepository(t, load+"REDIS_PROGRAM=found install_command "+manager).Want(t, 0, manager, "mariadb", "!redis", "!valkey")
		inRepository(t, load+"install_command "+manager).Want(t, 0, manager, "mariadb", cache)
	}
}

func TestScripts_NameTheInstallCommandBeforeTheyCompile(t *testing.T) {
	t.Parallel()
	// Nothing can be unpacked below a file. The go command only notes that it was called.
	const machine = `printf '#!/bin/sh\necho the go command ran >&2\n' >"$1/go"; printf '#!/bin/sh\n' >"$1/gofmt"; chmod +x "$1"/go*
		unset GO MYSQLD REDIS_SERVER QUIESCE_DATABASE
		export PATH=$1:$PATH TMPDIR=$1 QUIESCE_DIR=$1/cluster QUIESCE_SERVICES=unpack QUIESCE_CACHE=$1/go/cache MYSQLD=$1/gofmt; `

	for _, command := range []string{"scripts/cluster.sh up", "scripts/cluster.sh demo", "scripts/test.sh"} {
		inRepository(t, machine+command).Want(t, 69, "Redis could be neither found nor fetched", "run: ", "!mariadb", "!the go command ran")
	}
}

func TestScripts_UnpackAServerIfTheInstalledOneDoesNotStart(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	if _, err := exec.LookPath("apt-get"); err != nil {
		t.Skip("only Debian and Ubuntu can unpack a server")
	}

	// Like a server that AppArmor confines, these tell their version, and then cannot open their files.
	const confined = `#!/bin/sh
		case "$*" in *--version) echo "Server Ver 8.0.1 v=7.0.1" ;; *) echo "Permission denied" >&2; exit 1 ;; esac`
	installed := t.TempDir()
	for _, name := range []string{"mariadbd", "redis-server"} {
		if err := os.WriteFile(filepath.Join(installed, name), []byte(confined), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	machine := `unset MYSQLD REDIS_SERVER QUIESCE_DATABASE QUIESCE_SERVICES; trap 'scripts/services.sh down "$1"' EXIT; PATH="` + installed + `:$PATH"; `
	inRepository(t, machine+`scripts/services.sh up "$1"`).Want(t, 0, "mariadbd does not start", "redis-server does not start", "servers are up")
	inRepository(t, machine+`MYSQLD=$(type -P mariadbd) scripts/services.sh up "$1"`).Want(t, 69, "cannot make a database")
}

func TestScripts_IgnoreCDPATH(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"scripts/cluster.sh help", "scripts/services.sh help", "scripts/test.sh --help"} {
		inRepository(t, `mkdir "$1/scripts"; CDPATH=$1:. `+command).Want(t, 0, "usage: ")
	}
}

func TestCheckout_KeepsItsLineEndingsUnderAutocrlf(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is missing")
	}

	inRepository(t, `unset "${!GIT_@}"; mkdir "$1/ours"
		cp .gitattributes scripts/*.sh $(find internal/backend/rediscache -name '*.lua') "$1/ours"; cd "$1/ours"
		git init -q; git add .; git -c core.autocrlf=true checkout-index --all --prefix=../theirs/
		diff -rq -x .git . ../theirs`).Want(t, 0)
}
