# shellcheck shell=bash disable=SC2030,SC2031,SC2034,SC2178 # arrays are filled in for the caller by name
# Finds the programs of MariaDB or MySQL, and of Redis or Valkey. Source this file; do not run it.
#
# It uses, in this order: the programs that MYSQLD= and REDIS_SERVER= name; installed ones; packages that are unpacked
# into the project's cache, which needs no rights; and only where that is impossible, packages that the system's package
# manager installs, if it may. QUIESCE_SERVICES=installed|install|unpack allows only one of these ways.
# QUIESCE_DATABASE=mariadb|mysql requires that server. Without it, either is used, and MariaDB is downloaded. A database
# is never installed beside another one, because its package would replace that. If an installed server does not start,
# an unpacked one takes its place.

readonly SERVER_FOLDERS=(/usr/sbin /usr/bin /usr/local/sbin /usr/local/bin /usr/libexec /usr/local/mysql/bin
	/opt/homebrew/bin /opt/homebrew/opt/mariadb/bin /usr/local/opt/mariadb/bin /opt/homebrew/opt/mysql/bin)
readonly MYSQL_MAJOR_MIN=8

# Set by find_servers.
MYSQLD_PROGRAM='' REDIS_PROGRAM=''

# program NAME... prints the path of the first that is on PATH or in a usual folder.
program() { programs "$@" | first_line | grep .; }

programs() {
	local name folder
	for name in "$@"; do
		type -aP "$name" || true
		for folder in "${SERVER_FOLDERS[@]}"; do
			if [[ -x $folder/$name ]]; then printf '%s\n' "$folder/$name"; fi
		done
	done
}

check_named() { [[ -f $2 && -x $2 ]] || die $EXIT_USAGE "$1=$2 is not a program that can be run."; }

# read_version PROGRAM sets VERSIONS[PROGRAM] to name and version, such as "mysql 9.7.4". Each program is asked once.
declare -A VERSIONS=()
read_version() {
	local text flavour=mysql
	[[ -z ${VERSIONS[$1]:-} ]] || return 0
	text=$("$1" --no-defaults --version 2>&1) || return 1
	[[ $text =~ Ver\ ([0-9.]+) ]] || return 1
	if [[ $text == *MariaDB* ]]; then flavour=mariadb; fi
	VERSIONS[$1]="$flavour ${BASH_REMATCH[1]}"
}

# cache_version PROGRAM prints name and version, such as "redis 7.0.15".
cache_version() {
	local text
	text=$("$1" --version 2>&1) || return 1
	[[ $text =~ ^([A-Za-z]+)\ .*v=([0-9.]+) ]] || return 1
	printf '%s %s\n' "${BASH_REMATCH[1],,}" "${BASH_REMATCH[2]}"
}

# wanted_database PROGRAM returns true if it is the server that QUIESCE_DATABASE requires, in a supported version.
wanted_database() {
	local flavour version
	[[ -n ${QUIESCE_DATABASE:-} ]] || return 0
	read_version "$1" || return 1
	read -r flavour version <<<"${VERSIONS[$1]}"
	[[ $flavour == "$QUIESCE_DATABASE" ]] && [[ $flavour == mariadb || ${version%%.*} -ge $MYSQL_MAJOR_MIN ]]
}

# find_installed sets the variables that are still empty.
find_installed() {
	local candidate
	[[ -n $REDIS_PROGRAM ]] || REDIS_PROGRAM=$(program redis-server valkey-server || true)
	while read -r candidate; do
		if [[ -z $MYSQLD_PROGRAM ]] && wanted_database "$candidate"; then MYSQLD_PROGRAM=$candidate; fi
	done < <(programs mariadbd mysqld)
}

apply_named() {
	if [[ -n ${MYSQLD:-} ]]; then
		check_named MYSQLD "$MYSQLD"
		if wanted_database "$MYSQLD"; then MYSQLD_PROGRAM=$MYSQLD; fi
	fi
	if [[ -n ${REDIS_SERVER:-} ]]; then
		check_named REDIS_SERVER "$REDIS_SERVER"
		REDIS_PROGRAM=$REDIS_SERVER
	fi
}

servers_found() { [[ -n $MYSQLD_PROGRAM && -n $REDIS_PROGRAM ]]; }

find_servers() {
	local way=${QUIESCE_SERVICES:-auto}
	case $way in
	auto | installed | install | unpack) ;;
	*) die $EXIT_USAGE "QUIESCE_SERVICES=$way is unknown; use auto, installed, install or unpack." ;;
	esac
	case ${QUIESCE_DATABASE:-mariadb} in
	mariadb | mysql) ;;
	*) die $EXIT_USAGE "QUIESCE_DATABASE=$QUIESCE_DATABASE is unknown; use mariadb or mysql." ;;
	esac
	apply_named
	if [[ $way != unpack ]]; then find_installed; fi
	if [[ $way == auto || $way == unpack ]]; then
		[[ -n $MYSQLD_PROGRAM ]] || MYSQLD_PROGRAM=$(unpacked_database || true)
		[[ -n $REDIS_PROGRAM ]] || REDIS_PROGRAM=$(unpacked redis || true)
	fi
	if [[ -z $MYSQLD_PROGRAM ]] && { [[ ${QUIESCE_DATABASE:-} == mysql ]] || program mariadbd mysqld >/dev/null; }; then
		{ [[ $way == install ]] && MYSQLD_PROGRAM=$(unpacked_database); } ||
			die $EXIT_UNAVAILABLE "${QUIESCE_DATABASE:-mariadb} could be neither found nor fetched: name the program of a MySQL 8.0 or later, or of a MariaDB, with MYSQLD=."
	fi
	if [[ $way == auto || $way == install ]] && ! servers_found; then
		install_servers && find_installed
		exec 8>&- # releases the lock of the installation
	fi
	servers_found || die $EXIT_UNAVAILABLE "$(missing_names) could be neither found nor fetched. MYSQLD= and REDIS_SERVER= can name installed programs. $(install_advice)"
}

# unpack_instead SERVER replaces the installed program of mysql or redis with an unpacked one. AppArmor, for example, confines
# Ubuntu's mysqld to the folders of the system. A program that the user has named or asked for is not replaced.
unpack_instead() {
	local variable=MYSQLD_PROGRAM named=${MYSQLD:-} unpacker=(unpacked_database) other
	if [[ $1 == redis ]]; then variable=REDIS_PROGRAM named=${REDIS_SERVER:-} unpacker=(unpacked redis); fi
	[[ ${QUIESCE_SERVICES:-auto} == auto && ${!variable} != "$named" ]] || return 1

	other=$("${unpacker[@]}") && [[ $other != "${!variable}" ]] || return 1
	say "${!variable} does not start, so $other is used instead."
	printf -v "$variable" '%s' "$other"
}

# lock_folder FOLDER waits for other runs that fill it, and holds the lock on descriptor 8. macOS has no flock, but Perl.
lock_folder() {
	mkdir -p "$1" && exec 8>>"$1/.lock" || return 1
	if command -v flock >/dev/null; then
		flock -w 600 8
	else
		perl -MFcntl=:flock -e 'alarm 600; flock(STDOUT, LOCK_EX) or exit 1' >&8
	fi
}

# ---- the system's package manager

install_servers() {
	local log manager
	manager=$(package_manager) && may_install "$manager" || return 1
	lock_folder "$(packages_folder)" || return 1
	find_installed # another run may have installed them during the wait
	if servers_found; then return 0; fi
	say "installing $(missing_names) with $manager (once)..."
	log=$(mktemp)
	if install_with "$manager" >"$log" 2>&1 </dev/null; then
		rm -f "$log"
		return 0
	fi
	tail -n 5 "$log" >&2
	rm -f "$log"
	say "$manager could not install them."
	return 1
}

missing_names() {
	local names=()
	[[ -n $MYSQLD_PROGRAM ]] || names+=("${QUIESCE_DATABASE:-MariaDB}")
	[[ -n $REDIS_PROGRAM ]] || names+=(Redis)
	(IFS=/ && printf '%s\n' "${names[*]}")
}

# package_manager prints the machine's package manager. For a user who is not root it prefers Homebrew, which needs no rights.
package_manager() {
	local candidate candidates=(apt-get dnf apk pacman zypper brew)
	if ((EUID != 0)); then candidates=(brew "${candidates[@]}"); fi
	for candidate in "${candidates[@]}"; do
		if command -v "$candidate" >/dev/null; then
			printf '%s\n' "$candidate"
			return
		fi
	done
	return 1
}

# may_install MANAGER returns true if this user may run it. Homebrew refuses root, and all others need it.
may_install() { if [[ $1 == brew ]]; then ((EUID != 0)); else ((EUID == 0)); fi; }

# install_command MANAGER [PREFIX] prints a shell command that installs the missing servers, and no other. The package of a
# second database would conflict with the installed one.
install_command() {
	local install database=mariadb caches=(redis) cache command=''
	case $1 in
	apt-get) install='apt-get install' database=mariadb-server caches=(redis-server) ;;
	dnf) install='dnf -y install' database=mariadb-server caches=(valkey redis) ;;
	apk) install='apk add' database='mariadb mariadb-client' caches=(valkey redis) ;;
	pacman) install='pacman -S --noconfirm --needed' caches=(valkey) ;;
	zypper) install='zypper --non-interactive install' ;;
	brew) install='brew install' ;;
	esac
	[[ -n $MYSQLD_PROGRAM ]] || install+=" $database"
	[[ -z $REDIS_PROGRAM ]] || caches=('')

	# Older releases of a system have only the second of its caches.
	for cache in "${caches[@]}"; do command+="${command:+ || }${2:-}$install${cache:+ $cache}"; done
	printf '%s\n' "$command"
}

install_advice() {
	local manager prefix=''
	if ! manager=$(package_manager); then
		printf 'Otherwise install Homebrew (https://brew.sh), and run: %s\n' "$(install_command brew)"
		return
	fi
	if [[ $manager != brew ]] && ((EUID != 0)); then prefix='sudo '; fi
	printf 'Otherwise run: %s\n' "$(install_command "$manager" "$prefix")"
}

install_with() { if [[ $1 == apt-get ]]; then install_with_apt; else eval "$(install_command "$1")"; fi; }

install_with_apt() {
	local packages
	apt_names packages || { apt-get -q update && apt_names packages; } || return 1
	with_services_denied apt_install "${packages[@]}" || {
		apt-get -q update && with_services_denied apt_install "${packages[@]}"
	} || return 1
	# The installed servers must not start at the next boot either. Only Redis has a unit: MariaDB's core package has
	# none.
	if [[ -z $REDIS_PROGRAM ]]; then
		if command -v deb-systemd-helper >/dev/null; then deb-systemd-helper disable redis-server.service || true; fi
		if command -v update-rc.d >/dev/null; then update-rc.d redis-server disable || true; fi
	fi
}

apt_install() {
	DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 install --no-install-recommends "$@"
}

# with_services_denied COMMAND... runs it while package scripts may not start services. The policy has the id of this
# process, and allows everything again when that process has ended. So even after a SIGKILL, the machine can start
# services.
with_services_denied() (
	policy=/usr/sbin/policy-rc.d saved=/usr/sbin/policy-rc.d.before-quiesce
	if [[ -e $policy || -L $policy ]]; then mv "$policy" "$saved"; fi
	trap 'rm -f "$policy"; if [[ -e $saved || -L $saved ]]; then mv "$saved" "$policy"; fi' EXIT
	printf '#!/bin/sh\n[ -d /proc/%s ] && exit 101\n[ -x %s ] && exec %s "$@"\nexit 0\n' "$BASHPID" "$saved" "$saved" >"$policy"
	chmod 755 "$policy"
	"$@"
)

# apt_names ARRAY [APT-OPTION...] fills the array with the packages of the missing programs. The "core" packages have
# the server without a system service. On some releases their names have a version, so the name comes from MariaDB's own
# dependency.
apt_names() {
	local -n names=$1
	shift
	local core client answer
	names=()
	if [[ -z $MYSQLD_PROGRAM ]]; then
		answer=$(LC_ALL=C apt-cache "$@" depends mariadb-server 2>/dev/null) || return 1
		[[ $answer =~ Depends:\ (mariadb-server-core[^[:space:]]*) ]] || return 1
		core=${BASH_REMATCH[1]}
		client=${core/server/client}
		names+=("$core" "$client")
	fi
	if [[ -z $REDIS_PROGRAM ]]; then
		answer=$(LC_ALL=C apt-cache "$@" policy redis-server 2>/dev/null) || return 1
		[[ $answer =~ Candidate:\ [0-9] ]] || return 1
		names+=(redis-server)
	fi
}

# ---- packages unpacked into a folder

packages_folder() { printf '%s\n' "${QUIESCE_CACHE:-$REPOSITORY/.data/packages}"; }

# unpacked_database prints the program that QUIESCE_DATABASE asks for. Of MySQL it prefers 8.4, which most users run.
unpacked_database() {
	if [[ ${QUIESCE_DATABASE:-} == mysql ]]; then unpacked mysql-8.4 || unpacked mysql; else unpacked mariadb; fi
}

# find_client prints the command line client of MariaDB or MySQL. Either works with both servers.
find_client() {
	program mariadb mysql && return
	unpacked mariadb >/dev/null || die $EXIT_UNAVAILABLE "no client could be found or fetched: install the program mariadb or mysql."
	printf '%s\n' "$(packages_folder)/mariadb/root/usr/bin/mariadb"
}

# find_redis_cli prints an installed redis-cli, or a launcher for the one that comes with the unpacked server.
find_redis_cli() {
	program redis-cli valkey-cli && return
	local server launcher
	server=$(unpacked redis) || die $EXIT_UNAVAILABLE "redis-cli is missing: install the package redis-tools, or your system's like."
	launcher=$(packages_folder)/redis/redis-cli
	sed 's/redis-server\.real/redis-cli/' "$server" >"$launcher.$$" && chmod +x "$launcher.$$" && mv "$launcher.$$" "$launcher"
	printf '%s\n' "$launcher"
}

# unpacked KIND prints the program of a kind (see unpack), and unpacks it first if necessary.
unpacked() (
	folder=$(packages_folder)/$1
	program=$folder/run
	if [[ -x $program ]]; then readlink -f "$program" && return; fi
	if [[ $1 == mysql-8.* || $1 == redis-8.* ]]; then
		unpacker=unpack_conda
		conda_client >/dev/null || {
			say "$1 comes from conda-forge, and needs micromamba, mamba or conda on PATH."
			return 1
		}
	else
		unpacker=unpack
		command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null || return 1
	fi
	mkdir -p "$folder" 2>/dev/null || {
		say "$folder cannot be written; name another folder with QUIESCE_CACHE=."
		return 1
	}
	lock_folder "$folder" || return 1
	if [[ ! -x $program ]]; then
		say "downloading and unpacking $1 into $folder (once, no rights needed)..."
		"$unpacker" "$1" >"$folder/unpack.log" 2>&1 </dev/null || {
			tail -n 5 "$folder/unpack.log" >&2
			say "$1 could not be downloaded and unpacked; see $folder/unpack.log."
			return 1
		}
	fi
	readlink -f "$program"
)

conda_client() { type -P micromamba || type -P mamba || type -P conda; }

# unpack_conda KIND takes a version of MySQL or Redis that Debian lacks from conda-forge.
unpack_conda() {
	local server=redis-server
	[[ $1 != mysql-* ]] || server=mysqld
	download_conda "$folder" "${1%-*}-server=${1#*-}" || return 1
	ln -sfn "root/bin/$server" "$folder/run"
	[[ -x $folder/run ]]
}

# download_conda FOLDER PACKAGE... fills FOLDER/root with packages of conda-forge and all that they need.
download_conda() {
	rm -rf "${1:?}"/{root,cache}
	MAMBA_ROOT_PREFIX=$1/cache CONDA_PKGS_DIRS=$1/cache/pkgs XDG_CACHE_HOME=$1/cache MAMBA_REGISTER_ENVS=false CONDA_REGISTER_ENVS=false \
		"$(conda_client)" create --yes --quiet --prefix "$1/root" --override-channels --channel conda-forge "${@:2}" || return 1
	rm -rf "${1:?}/cache"
}

# download_debian FOLDER PACKAGE... does the same with the machine's own sources of apt.
download_debian() {
	local package options=(-q -o "Dir::State::Lists=$1/lists" -o "Dir::Cache=$1/cache" -o "Dir::State::status=$1/status"
		-o Debug::NoLocking=1 -o APT::Install-Recommends=0 -o APT::Sandbox::User=root)
	rm -rf "${1:?}"/{root,lists,cache}
	mkdir -p "$1"/{root,lists/partial,cache/archives/partial}
	: >"$1/status"
	apt-get "${options[@]}" update || true # the system's own hooks may fail without rights; the next line checks the result
	apt-get "${options[@]}" -y --download-only install "${@:2}" || return 1
	for package in "$1"/cache/archives/*.deb; do dpkg-deb -x "$package" "$1/root" || return 1; done
	rm -rf "${1:?}"/{lists,cache,status}
}

# debian_root PACKAGE prints a folder with the files of a package and of all that it needs, and unpacks them first if
# necessary.
debian_root() {
	local folder
	folder=$(packages_folder)/$1
	lock_folder "$folder" || die $EXIT_UNAVAILABLE "$folder cannot be written; name another folder with QUIESCE_CACHE=."
	if [[ ! -e $folder/complete ]]; then
		say "downloading and unpacking $1 into $folder (once, no rights needed)..."
		download_debian "$folder" "$1" libc6 >"$folder/unpack.log" 2>&1 </dev/null ||
			die $EXIT_UNAVAILABLE "$1 could not be fetched, see $folder/unpack.log."
		: >"$folder/complete"
	fi
	printf '%s\n' "$folder/root"
}

# unpack KIND downloads the packages from the machine's own sources, or from another suite of the Debian mirror that apt
# uses.
unpack() {
	local packages suite='' options=(-q -o "Dir::State::Lists=$folder/lists" -o "Dir::Cache=$folder/cache" -o "Dir::State::status=$folder/status"
		-o Debug::NoLocking=1 -o APT::Install-Recommends=0 -o APT::Sandbox::User=root)
	rm -rf "$folder"/{root,lists,cache}
	mkdir -p "$folder"/{root,lists/partial,cache/archives/partial}
	: >"$folder/status" # no package counts as installed, so apt also downloads all libraries
	case $1 in
	mariadb-10.11 | redis-7) suite=bookworm ;;
	mariadb-11.8 | redis-8) suite=trixie ;;
	mysql | valkey) suite=sid ;;
	esac
	case $1 in
	mariadb-*) packages=(mariadb-server-core mariadb-client-core) ;;
	mysql) packages=(mysql-server-core) ;;
	redis*) packages=(redis-server) ;;
	valkey) packages=(valkey-server) ;;
	esac
	if [[ $1 == mysql && $(release_id) != debian ]]; then suite='' packages=(default-mysql-server-core); fi # in Ubuntu, this is MySQL
	if [[ -n $suite ]]; then debian_suite "$suite" || return 1; fi
	apt-get "${options[@]}" update || [[ -z $suite ]] || return 1 # the system's own hooks may fail without rights; the next lines check the result
	if [[ $1 == mariadb ]]; then MYSQLD_PROGRAM='' REDIS_PROGRAM=none apt_names packages "${options[@]}" || return 1; fi
	apt-get "${options[@]}" -y --download-only install "${packages[@]}" libc6 || return 1
	for package in "$folder"/cache/archives/*.deb; do dpkg-deb -x "$package" "$folder/root" || return 1; done
	rm -rf "$folder"/{lists,cache,status}
	make_launchers
}

release_id() {
	# shellcheck disable=SC1091 # the system's own file
	(. /etc/os-release 2>/dev/null && printf '%s\n' "${ID:-linux}")
}

# debian_suite SUITE makes apt read only that suite.
debian_suite() {
	local mirror
	mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages' | grep -E '/debian/?$' | sort -u | first_line)
	[[ -n $mirror ]] || {
		printf 'apt has no mirror of Debian here, from which the suite "%s" could come.\n' "$1"
		return 1
	}
	printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s %s main\n' "$mirror" "$1" >"$folder/sources.list"
	options+=(-o "Dir::Etc::sourcelist=$folder/sources.list" -o Dir::Etc::sourceparts=/dev/null -o APT::Update::Error-Mode=any)
}

# make_launchers replaces each program by a script that runs it with its own loader and the unpacked libraries, which
# may be newer than those of the machine. "run" is the server.
make_launchers() {
	local root=$folder/root name program loader libraries arguments
	loader=$({ compgen -G "$root/lib/*-linux-*/ld-linux*.so.*" || compgen -G "$root/usr/lib/*-linux-*/ld-linux*.so.*"; } | first_line)
	[[ -n $loader ]] || return 1
	libraries=$(printf '%s\n' "$root"/{,usr/}lib/*-linux-* "$root"/usr/lib/mysql/private | paste -sd : -)
	for name in my_print_defaults resolveip mariadb mysqld mariadbd redis-server valkey-server; do
		program=$(compgen -G "$root/usr/*bin/$name") || continue
		[[ $name != mysqld || ! -L $program ]] || continue # another name for MariaDB
		cp -L "$program" "$program.real" && rm "$program" || return 1
		arguments=''
		if [[ $name == m*d ]]; then
			arguments=$(printf ' %q' --basedir="$root/usr" --lc-messages-dir="$root/usr/share/mysql" --character-sets-dir="$root/usr/share/mysql/charsets" --plugin-dir="$root/usr/lib/mysql/plugin")
		fi
		if [[ $name == mariadb ]]; then # MySQL's way of logging in is a plugin of the client
			arguments=$(printf ' %q' --plugin-dir="$(compgen -G "$root/usr/lib/*-linux-*/libmariadb3/plugin")")
		fi
		printf '#!/usr/bin/env bash\nexec %q --library-path %q %q "$@"%s\n' "$loader" "$libraries" "$program.real" "$arguments" >"$program"
		chmod +x "$program"
		if [[ $name == *d || $name == *-server ]]; then ln -sfn "${program#"$folder/"}" "$folder/run"; fi
	done
	[[ -x $folder/run ]]
}
