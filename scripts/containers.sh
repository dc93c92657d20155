#!/usr/bin/env bash
# Makes the image for this machine by the Dockerfile's commands, and runs cluster_test/deploy/containers with it in a network
# namespace that has only loopback. It needs Linux and root, but no container engine.
# usage: scripts/with.sh containers scripts/containers.sh [compose|kubernetes|helm]
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"
cd "$REPOSITORY"
find_go
if ((EUID != 0)) || ! unshare --net --mount ip link set lo up; then
	die $EXIT_UNAVAILABLE "it needs root on Linux, with unshare and ip."
fi

# All that needs the network comes first.
export QUIESCE_DATABASE=mysql
find_servers
find_client >/dev/null
out=bin/containers
PATH=$("$GO" env GOROOT)/bin:$PATH sh -c "$(sed -n '/^RUN /,/[^\]$/{s/^RUN //;p;}' Dockerfile)"
CGO_ENABLED=0 GOWORK=off "$GO" build -buildvcs=false -ldflags='-s -w' -o $out/ ./cluster_test/deploy/containers/orders
cp bin/quiesce bin/quiesce-node $out/
"$GO" list -export -test -deps ./cluster_test/deploy/containers >/dev/null
bin/image -o $out/image.tar $out/quiesce $out/quiesce-node

QUIESCE_OUTER_MOUNTS=$(readlink /proc/self/ns/mnt) # by which the suite makes sure that it has others
export QUIESCE_OUTER_MOUNTS
# shellcheck disable=SC2016 # the inner shell expands it
exec unshare --net --mount sh -ec 'ip link set lo up; exec "$@"' sh scripts/test.sh --long deploy/containers "$@"
