#!/usr/bin/env bash
# Vets every Go module, and checks the source files that tools/unlinted.txt does not list: Go with staticcheck, Python with
# ruff and mypy, JavaScript and TypeScript with eslint and tsc, Java with javac, PHP with phpcs, and Ruby with rubocop.
# Missing tools are fetched once.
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
	NEW=$(new_sources go)
	for module in $(sources go.mod | grep -vE '/testdata/'); do
		check_module "$(dirname "$module")" || code=$EXIT_FAILED
	done
	check_language python py pyi || code=$EXIT_FAILED
	check_language node js mjs cjs jsx ts mts cts tsx || code=$EXIT_FAILED
	check_language java java || code=$EXIT_FAILED
	check_language php php || code=$EXIT_FAILED
	check_language ruby rb || code=$EXIT_FAILED
	return "$code"
}

# sources NAME prints the files with that name, relative to the repository. It needs no git.
sources() { find . \( -name '.?*' -o -name bin -o -name node_modules \) -prune -o -name "$1" -print | cut -c 3- | sort; }

# new_sources EXTENSION... prints the files with these extensions that are not listed as old.
new_sources() {
	local extension
	for extension in "$@"; do sources "*.$extension"; done | grep -vxFf tools/unlinted.txt || true
}

# check_language LANGUAGE EXTENSION... fetches no tools for a language without files.
check_language() {
	local files
	mapfile -t files < <(new_sources "${@:2}")
	((${#files[@]})) || return 0
	printf '== lint %s\n' "$1"
	bash scripts/with.sh "$1" bash scripts/lint-languages.sh "$1" "${files[@]}"
}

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
