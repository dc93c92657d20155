#!/usr/bin/env bash
# Tags a release and pushes the tags to origin: the SDK as client/VERSION, then the server as VERSION. go install refuses
# a module with a replace directive, so the second tag is on a separate commit whose go.mod requires the SDK of the first.
# The gRPC adapter, which requires the SDK, is tagged last. scripts/dist.sh builds the files.
# usage: scripts/release.sh VERSION         in a clean checkout, such as scripts/release.sh v1.2.0
#        scripts/release.sh VERSION GO.MOD  only changes that file
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

readonly SERVER=github.com/quiescehq/quiesce
readonly SDK=$SERVER/client

release_module() { go mod edit -dropreplace="$SDK" -require="$SDK@$1" "$2"; }

publish() {
	local tag
	for tag in "$@"; do git tag "$tag"; done
	git push --atomic origin "$@"
}

if [[ ! ${1:-} =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]]; then
	sed -n 's/^# \(usage: .*\)/\1/p' "$0" >&2
	exit 64
fi
if (($# == 2)); then
	release_module "$1" "$2"
	exit
fi
[[ $1 == v[01].* ]] || { echo "Go accepts $1 only from modules whose paths end in /${1%%.*}" >&2; exit 64; }
cd "$(dirname "$0")/.."
[[ -z $(git status --porcelain) ]] || { echo "there are changes that are not committed" >&2; exit 1; }
publish "client/$1"
git switch --detach
trap 'git checkout --quiet --force -' EXIT
release_module "$1" go.mod
GOWORK=off GOPRIVATE=$SERVER,$(go env GOPRIVATE) go mod tidy # no proxy knows the new tag yet
git commit -am "Release $1"
publish "$1"
go -C client/grpcquiesce mod edit -require="$SDK@$1"
git commit -am "Release the gRPC adapter for $1"
publish "client/grpcquiesce/$1"
