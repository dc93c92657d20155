#!/usr/bin/env bash
# Installs quiesce and quiesce-node with go install. It has the build flags of the other scripts, so that these compile nothing again.
set -euo pipefail

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"

readonly PROGRAMS=(./cmd/quiesce ./cmd/quiesce-node)

(($# == 0)) || die $EXIT_USAGE "it takes no argument; set GOBIN to choose the directory."
cd "$REPOSITORY"
find_go

say "compiling, which takes a few minutes the first time..."
compile_with_progress "${PROGRAMS[@]}"
with_progress linking "$GO" install "${PROGRAMS[@]}"
"$GO" list -f 'installed {{.Target}}' "${PROGRAMS[@]}"
