#!/usr/bin/env bash
# Builds all that a release ships into dist/, from the working tree. It tags and publishes nothing.
# usage: [VERSION=v1.2.0] scripts/with.sh release scripts/dist.sh
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
cd "$REPOSITORY"
find_go

version=${VERSION:-v0.1.0-dev.g$(git rev-parse --short=12 HEAD)}
[[ $version =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]] || die $EXIT_USAGE "VERSION=$version is not like v1.2.0 or v1.2.0-rc.1."
version=${version#v}

mkdir -p bin
GO=$GO scripts/licences.sh >bin/THIRD-PARTY-LICENSES
# Each build uses all processors by itself.
PATH=$("$GO" env GOROOT)/bin:$PATH QUIESCE_VERSION=$version goreleaser release --snapshot --clean --parallelism 1 --timeout 1h

GOWORK=off "$GO" -C tools build -o ../bin/image ./image
for arch in amd64 arm64; do
	image=quiesce_${version}_linux_$arch.oci.tar
	bin/image -arch "$arch" -version "$version" -o "dist/$image" \
		dist/quiesce_linux_"$arch"_*/quiesce dist/quiesce-node_linux_"$arch"_*/quiesce-node LICENSE bin/THIRD-PARTY-LICENSES
	(cd dist && if command -v sha256sum >/dev/null; then sha256sum "$image"; else shasum -a 256 "$image"; fi >>checksums.txt)
done
rm -r dist/*/ dist/{artifacts.json,config.yaml,metadata.json} # goreleaser's own files
ls -l dist >&2
