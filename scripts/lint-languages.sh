#!/usr/bin/env bash
# Lints and type-checks files that are not Go. scripts/lint.sh calls it with the tools of the language on PATH.
# usage: scripts/lint-languages.sh python|node|java|php|ruby FILE...
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"

# These test programs are only linted, because their types are in frameworks that only make frameworks downloads.
readonly UNTYPED=cluster_test/cache/frameworks/apps

# check_python gives mypy one folder at a time, because two programs may have modules of the same name.
check_python() {
	local folder file files code=0
	ruff check --quiet --output-format concise --no-cache --config tools/lint/ruff.toml "$@" || code=$EXIT_FAILED
	while read -r folder; do
		[[ $folder != "$UNTYPED"/* ]] || continue
		files=()
		for file in "$@"; do
			if [[ $(dirname "$file") == "$folder" ]]; then files+=("$file"); fi
		done
		mypy --no-error-summary --config-file tools/lint/mypy.ini --cache-dir "$(packages_folder)/mypy-cache" "${files[@]}" ||
			code=$EXIT_FAILED
	done < <(dirname "$@" | sort -u)
	return "$code"
}

# check_node keeps its tools outside the source tree, because some npm packages contain Go files.
check_node() {
	local tools file files=() code=0
	tools=$(checked_folder "$(packages_folder)/eslint")
	lock_folder "$tools" || die $EXIT_UNAVAILABLE "$tools cannot be written; name another folder with QUIESCE_CACHE=."
	cp tools/lint/{package.json,package-lock.json,eslint.config.mjs} "$tools"
	install_packages "$tools"
	for file in "$@"; do
		if [[ $file == tools/lint/* ]]; then
			files+=("$tools/${file##*/}") # only the copy can resolve its imports
		elif [[ $file != "$UNTYPED"/* ]]; then
			files+=("$file")
			install_packages "$(project_of "$file")"
		fi
	done
	"$tools/node_modules/.bin/eslint" --max-warnings 0 --config "$tools/eslint.config.mjs" "$@" || code=$EXIT_FAILED
	"$tools/node_modules/.bin/tsc" --noEmit --strict --allowJs --checkJs --skipLibCheck --target es2025 --module nodenext \
		--moduleDetection force --typeRoots "$tools/node_modules/@types" --types node "${files[@]}" || code=$EXIT_FAILED
	return "$code"
}

# project_of FILE prints the nearest folder above a file that has a package-lock.json, or "." if there is none.
project_of() {
	local folder
	folder=$(dirname "$1")
	until [[ -e $folder/package-lock.json || $folder == . ]]; do folder=$(dirname "$folder"); done
	printf '%s\n' "$folder"
}

# install_packages FOLDER installs what the folder's package-lock.json names, unless that has been done.
install_packages() {
	local lock=$1/package-lock.json installed=$1/node_modules/.installed-lock.json
	if [[ ! -e $lock ]] || cmp -s "$lock" "$installed"; then return 0; fi
	say "installing the npm packages of $1 (once)..."
	(cd "$1" && npm ci --ignore-scripts --no-audit --no-fund --loglevel error >&2) ||
		die $EXIT_UNAVAILABLE "npm could not install the packages of $1."
	mkdir -p "$1/node_modules"
	cp "$lock" "$installed"
}

check_java() {
	local classes code=0
	classes=$(mktemp -d)
	javac -Xlint:all -Werror -encoding UTF-8 -d "$classes" "$@" || code=$EXIT_FAILED
	rm -rf "$classes"
	return "$code"
}

check_php() { phpcs -q --standard=PSR12 --report=emacs "$@"; }

check_ruby() { rubocop --cache false --format emacs --config tools/lint/rubocop.yml "$@"; }

[[ $# -gt 1 && $1 =~ ^(python|node|java|php|ruby)$ ]] || die $EXIT_USAGE "$(sed -n 's/^# \(usage: .*\)/\1/p' "$0")"
cd "$REPOSITORY"
"check_$1" "${@:2}"
