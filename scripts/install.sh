#!/usr/bin/env bash
# Installs quiesce and quiesce-node with go install. It has the build flags of the other scripts, so that these compile nothing again.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"

readonly PROGRAMS=(./cmd/quiesce ./cmd/quiesce-node)

(($# == 0)) || die $EXIT_USAGE "it takes no argument; set GOBIN to choose the directory."
cd "$REPOSITORY"
find_go

say "compiling, which takes a few minutes the first time..."
compile_with_progress "${PROGRAMS[@]}"
stamp=''
if commit=$(git rev-parse --short=12 HEAD 2>/dev/null); then
	version=$(git describe --tags --exact-match --match 'v*' 2>/dev/null) || version=v0.1.0-dev.g$commit
	stamp="-X main.release=${version#v}"
fi
with_progress linking "$GO" install -ldflags="$stamp" "${PROGRAMS[@]}"
"$GO" list -f 'installed {{.Target}}' "${PROGRAMS[@]}"
