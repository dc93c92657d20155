#!/usr/bin/env bash
# Vets the Go modules, and checks the source files that tools/unlinted.txt does not list: Go with staticcheck, Python with
# ruff and mypy, JavaScript and TypeScript with eslint and tsc, Java with javac, PHP with phpcs, and Ruby with rubocop.
# Missing tools are fetched once. In the product's Go files, it also refuses conditions that mix && and || without parentheses.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"

# These are tests and benchmarks, and the rules for the logs and backups of earlier releases, which are frozen.
readonly MAY_MIX_OPERATORS='_test\.go$|/testdata/|^(bench|cluster_test)/|^fsm/old_'

main() {
	local module code=0
	(($# == 0)) || die $EXIT_USAGE "it takes no argument."
	cd "$REPOSITORY"
	find_go
	compile_quickly # so that the tests need not compile the same packages again
	export GOGC=${GOGC:-400} # the compiler and the analyzers trade memory for time
	STATICCHECK=$(GOWORK=off "$GO" -C tools tool -n staticcheck)
	NEW=$(new_sources go)

	check_conditions || code=$EXIT_FAILED
	open_workspace
	for module in $(modules); do
		check_module "$module" || code=$EXIT_FAILED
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

check_conditions() {
	local files program
	mapfile -t files < <(grep -vE "$MAY_MIX_OPERATORS" <<<"$NEW")
	printf '== lint conditions\n'
	program=$(GOWORK=off "$GO" -C tools tool -n conditions) && "$program" "${files[@]}"
}

# check_language LANGUAGE EXTENSION... fetches no tools for a language without files.
check_language() {
	local files
	mapfile -t files < <(new_sources "${@:2}")
	((${#files[@]})) || return 0
	printf '== lint %s\n' "$1"
	bash scripts/with.sh "$1" bash scripts/lint-languages.sh "$1" "${files[@]}"
}

# open_workspace creates a workspace that each module joins when its turn has come. Outside a workspace, a module sees the server
# and the SDK as other packages, and it has its own versions of large libraries. All of them would be compiled and analyzed again.
open_workspace() {
	WORKSPACE=$(mktemp -d)
	trap 'rm -rf "$WORKSPACE"' EXIT
	export GOWORK=$WORKSPACE/go.work
	"$GO" work init "$REPOSITORY" "$REPOSITORY/client"
	cp go.work.sum "$WORKSPACE"
}

# modules prints the folders of the modules. The server, the SDK and their users come first, because the others raise their
# dependencies.
modules() {
	local files server='github.com/quiescehq/quiesce( |$)'
	mapfile -t files < <(sources go.mod | grep -vE '/testdata/|^(client/)?go.mod$')
	{ echo go.mod client/go.mod && grep -lE "$server" "${files[@]}" && grep -LE "$server" "${files[@]}"; } | xargs -n 1 dirname
}

module_of() {
	local folder=$1
	until [[ -e $folder/go.mod ]]; do folder=$(dirname "$folder"); done
	printf '%s\n' "$folder"
}

check_module() (
	module=$1 packages=()
	while read -r folder; do
		if [[ $(module_of "$folder") == "$module" ]]; then packages+=("$REPOSITORY/$folder"); fi
	done < <(sed -n 's|/[^/]*$||p' <<<"$NEW" | sort -u)

	# The other framework examples take minutes to compile, so make extras vets them.
	vetted=(./...)
	if [[ $module == examples/frameworks ]]; then vetted=("${packages[@]}"); fi

	printf '== lint %s\n' "$module"
	GOWORK=off "$GO" -C "$module" list -deps -test "${vetted[@]}" >/dev/null || return 1 # the workspace would hide a gap in its go.mod
	"$GO" work use "$REPOSITORY/$module" && "$GO" -C "$module" vet "${vetted[@]}" || return 1

	# With -fail none it fails only if it cannot run, or the code does not compile.
	found=$(cd "$module" && "$STATICCHECK" -fail none "${packages[@]}") || die $EXIT_FAILED "staticcheck cannot check $module: $found"
	prefix=${module#.}
	awk -F: -v prefix="${prefix:+$prefix/}" 'NR == FNR { new[$0]; next } (prefix $1) in new { print prefix $0; bad = 1 } END { exit bad }' \
		<(printf '%s\n' "$NEW") - <<<"$found"
)

main "$@"
