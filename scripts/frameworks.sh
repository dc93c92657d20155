#!/usr/bin/env bash
# Runs a command with Django, Laravel, Rails, the cache libraries of Node.js, TypeORM, WordPress and MediaWiki. Their packages are
# unpacked into the project's cache, which needs no rights. The command finds the programs django, laravel, rails, node, typeorm
# and sites in the folder QUIESCE_FRAMEWORKS: each is an interpreter that has the libraries of its framework. The last is a PHP
# whose variable SITES names the folder with WordPress and MediaWiki.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"
# shellcheck source=scripts/interpreters.sh
. "$REPOSITORY/scripts/interpreters.sh"

fetch_django() {
	download_conda "$1" python=3.13 django=6 redis-py pymysql cryptography || return 1
	launcher "$2" "$1/root/bin/python" -I -B
}

fetch_laravel() {
	download_debian "$1" php-cli php-redis php-mysql php-illuminate-{cache,redis,database,events,config} || return 1
	php_launcher "$1/root" "$2" "ctype iconv mbstring mysqlnd pdo pdo_mysql igbinary redis"
}

fetch_rails() {
	download_debian "$1" ruby ruby-activerecord ruby-mysql2 ruby-redis || return 1
	ruby_launcher "$1/root" "$2"
}

fetch_node() { fetch_npm node "$@"; }

fetch_typeorm() { fetch_npm typeorm "$@"; }

# fetch_npm APPLICATION FOLDER LAUNCHER
fetch_npm() {
	cp "$REPOSITORY/cluster_test/cache/frameworks/apps/$1/package.json" "$2/" || return 1
	npm install --prefix "$2" --omit=dev --ignore-scripts --no-audit --no-fund --no-package-lock || return 1
	launcher "$3" env "NODE_PATH=$2/node_modules" "$(type -P node)"
}

fetch_sites() {
	local link
	download_debian "$1" php-cli php-{redis,mysql,intl,mbstring,xml} wordpress wordpress-theme-twentytwentyone mediawiki || return 1
	while read -r link; do # these links would lead to the files of this machine
		ln -sfn "$1/root$(readlink "$link")" "$link"
	done < <(find "$1"/root/{usr/share,var/lib}/{wordpress,mediawiki} -type l -lname '/*')
	php_launcher "$1/root" "$1/php" "ctype iconv mbstring mysqlnd mysqli igbinary redis intl xml dom xmlreader fileinfo tokenizer"
	launcher "$2" env "SITES=$1/root/usr/share" "$1/php"
}

(($# > 0)) || die $EXIT_USAGE "usage: scripts/frameworks.sh COMMAND [ARGUMENT...]"
if ! type -P apt-get dpkg-deb node npm >/dev/null || ! conda_client >/dev/null; then
	die $EXIT_UNAVAILABLE "this needs Debian or Ubuntu, Node.js with npm, and micromamba, mamba or conda."
fi
home=$(checked_folder "$(packages_folder)/frameworks")
lock_folder "$home" || die $EXIT_UNAVAILABLE "$home cannot be written; name another folder with QUIESCE_CACHE=."
mkdir -p "$home/bin"
for framework in django laravel rails node typeorm sites; do
	[[ ! -x $home/bin/$framework ]] || continue
	say "downloading and unpacking $framework into $home (once, no rights needed)..."
	mkdir -p "$home/$framework"
	"fetch_$framework" "$home/$framework" "$home/bin/$framework" >"$home/$framework.log" 2>&1 </dev/null ||
		die $EXIT_UNAVAILABLE "the download failed; see $home/$framework.log."
done
exec 8>&-
QUIESCE_FRAMEWORKS=$home/bin exec "$@"
