#!/usr/bin/env bash
# Prints the licences and notices of all modules that are linked into the programs. Most require that a copy goes with them.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one
cd "$(dirname "$0")/.."

GO=${GO:-go}
modules=$(for system in linux darwin; do
	GOWORK=off GOOS=$system "$GO" list -tags=nomsgpack -deps -f '{{with .Module}}{{.Path}} {{.Version}} {{.Dir}}{{end}}' ./cmd/quiesce ./cmd/quiesce-node
done | grep -v '^github.com/quiescehq/quiesce[/ ]' | sort -u)

echo "Quiesce contains these Go modules, unchanged. \"go mod download MODULE@VERSION\" gets the source of each."
while read -r path version folder; do
	printf '\n======== %s@%s\n\n' "$path" "$version"
	find "$folder" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) | sort | while read -r file; do cat "$file"; done
done <<<"$modules
std $("$GO" env GOVERSION) $("$GO" env GOROOT)"
