#!/usr/bin/env bash
# Checks the dependencies of the programs and the SDK: every licence must allow distribution under Apache-2.0, and no
# known vulnerability may be reachable. The exit code is 0 only if both were checked.
#
#   VULNDB=URL   the vulnerability database; file:///FOLDER for a copy. Default: https://vuln.go.dev
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one
cd "$(dirname "$0")/.."

readonly GOVULNCHECK=golang.org/x/vuln/cmd/govulncheck@v1.11.0
readonly PERMITTED='Apache License|Permission is hereby granted, free of charge|Redistribution and use in source and binary forms|Mozilla Public License,? [Vv]ersion 2\.0'
# Only the title of the licence has these words in capitals. The text of the MPL mentions them, too.
readonly REFUSED='GNU (AFFERO |LESSER |LIBRARY )?GENERAL PUBLIC LICENSE|Business Source License|Server Side Public License|Commons Clause|All advertising materials'
readonly DATABASE=${VULNDB:-https://vuln.go.dev}

PATH=$(go env GOROOT)/bin:$PATH # with GOTOOLCHAIN, govulncheck would otherwise mix two versions of Go
failed=0 missing=''
complain() { echo "audit: $*" >&2; failed=1; }

modules() {
	local format='{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}'
	go list -deps -f "$format" ./cmd/... ./client/...
	GOWORK=off go -C client list -deps -f "$format" ./...
	GOWORK=off go -C client/grpcquiesce list -deps -f "$format" ./...
}

licences() {
	local all path version folder file files count=0
	all=$(modules | grep -v '^github.com/quiescehq/quiesce/' | sort -u)
	while read -r path version folder; do
		count=$((count + 1))
		files=$(find "$folder" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' \))
		[[ -n $files ]] || complain "$path $version has no licence file"
		while read -r file; do
			[[ -z $file ]] || { grep -qE "$PERMITTED" "$file" && ! grep -qE "$REFUSED" "$file"; } ||
				complain "$path $version: read ${file##*/}, which does not look like a licence that allows distribution under Apache-2.0"
		done <<<"$files"
	done <<<"$all"
	echo "licences: looked at $count modules"
}

# An empty or missing database looks like one without findings. So it must first return a vulnerability that has been
# known for years.
knows_old_ones() {
	local code=0
	printf 'module control\n\ngo 1.21\n\nrequire golang.org/x/text v0.3.0\n' >"$work/go.mod"
	printf 'package control\n\nimport _ "golang.org/x/text/language"\n' >"$work/control.go"
	(cd "$work" && GOWORK=off GOFLAGS=-mod=mod bin/govulncheck -db "$DATABASE" -scan module) >"$work/out" 2>&1 || code=$?
	((code == 3)) || { tail -n 3 "$work/out" >&2; return 1; }
}

vulnerabilities() {
	local module
	GOWORK=off GOBIN=$work/bin go install "$GOVULNCHECK" || { missing="cannot install $GOVULNCHECK"; return; }
	knows_old_ones || { missing="cannot use the database $DATABASE. Set VULNDB=file:///FOLDER to a copy"; return; }
	"$work/bin/govulncheck" -db "$DATABASE" ./cmd/... ./client/... ||
		complain "vulnerabilities: see above. Those of the standard library need a newer Go than $(go env GOVERSION)"

	# The workspace raises the SDK's dependencies to the server's versions, but an application may get those of its go.mod.
	for module in client client/grpcquiesce; do
		GOWORK=off "$work/bin/govulncheck" -C "$module" -db "$DATABASE" ./... ||
			complain "vulnerabilities in $module at its minimum versions: see above, and raise them in $module/go.mod"
	done
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
licences
vulnerabilities
if ((failed)); then
	echo "audit: NOT green"
	exit 1
fi
if [[ -n $missing ]]; then
	echo "audit: vulnerabilities were NOT looked for: $missing"
	exit 69 # as other scripts do if a tool is missing
fi
echo "audit: green"
