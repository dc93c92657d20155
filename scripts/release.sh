#!/usr/bin/env bash
# Tags a release: the SDK as client/VERSION, then the server as VERSION. go install refuses a module with a replace
# directive, so the second tag is on a separate commit whose go.mod requires the SDK of the first. The deprecated
# module client/quiescetest requires both, and is tagged last.
# usage: scripts/release.sh VERSION         in a clean checkout, such as scripts/release.sh v1.2.0
#        scripts/release.sh VERSION GO.MOD  only changes that file
set -euo pipefail

readonly SDK=github.com/quiescehq/quiesce/client

release_module() { go mod edit -dropreplace="$SDK" -require="$SDK@$1" "$2"; }

if [[ ! ${1:-} =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]]; then
	sed -n 's/^# \(usage: .*\)/\1/p' "$0" >&2
	exit 64
fi
if (($# == 2)); then
	release_module "$1" "$2"
	exit
fi
cd "$(dirname "$0")/.."
[[ -z $(git status --porcelain) ]] || { echo "there are changes that are not committed" >&2; exit 1; }
git tag "client/$1"
git push origin "client/$1"
git switch --detach
release_module "$1" go.mod
GOWORK=off GOPROXY=direct GONOSUMDB=$SDK go mod tidy
git commit -am "Release $1"
git tag "$1"
git push origin "$1"
go -C client/quiescetest mod edit -require="${SDK%/client}@$1" -require="$SDK@$1"
git commit -am "Release client/quiescetest $1"
git tag "client/quiescetest/$1"
git push origin "client/quiescetest/$1"
git switch -
