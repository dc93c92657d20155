#!/usr/bin/env bash
# Vets every module, and runs staticcheck on the Go files that tools/unlinted.txt does not list.
set -euo pipefail

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"

main() {
	local module code=0
	(($# == 0)) || die $EXIT_USAGE "it takes no argument."
	cd "$REPOSITORY"
	find_go
	STATICCHECK=$(GOWORK=off "$GO" -C tools tool -n staticcheck)
	NEW=$(sources '*.go' | grep -vxFf tools/unlinted.txt || true)
	for module in $(sources go.mod | grep -vE '/testdata/'); do
		check_module "$(dirname "$module")" || code=$EXIT_FAILED
	done
	return "$code"
}

# sources NAME prints the files with that name, relative to the repository. It needs no git.
sources() { find . \( -name '.?*' -o -name bin -o -name node_modules \) -prune -o -name "$1" -print | cut -c 3- | sort; }

module_of() {
	local folder=$1
	until [[ -e $folder/go.mod ]]; do folder=$(dirname "$folder"); done
	printf '%s\n' "$folder"
}

check_module() (
	module=$1 packages=()
	printf '== lint %s\n' "$module"
	[[ $module == . || $module == client ]] || export GOWORK=off
	"$GO" -C "$module" vet ./... || return 1
	while read -r folder; do
		if [[ $(module_of "$folder") == "$module" ]]; then packages+=("$REPOSITORY/$folder"); fi
	done < <(sed -n 's|/[^/]*$||p' <<<"$NEW" | sort -u)
	((${#packages[@]})) || return 0
	# With -fail none it fails only if it cannot run, or the code does not compile.
	found=$(cd "$module" && "$STATICCHECK" -fail none "${packages[@]}") || die $EXIT_FAILED "staticcheck cannot check $module: $found"
	prefix=${module#.}
	awk -F: -v prefix="${prefix:+$prefix/}" 'NR == FNR { new[$0]; next } (prefix $1) in new { print prefix $0; bad = 1 } END { exit bad }' \
		<(printf '%s\n' "$NEW") - <<<"$found"
)

main "$@"
