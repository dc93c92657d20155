#!/usr/bin/env bash
# A temporary pair of servers (MariaDB or MySQL, Redis or Valkey) on free loopback ports, with all their data in one
# folder. It never uses or signals servers that it did not start.
# shellcheck disable=SC2031 # packages.sh sets its variables here, and other values only in subshells
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one
umask 077

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"

readonly MARKER=.quiesce-services
readonly DATABASE=quiesce_demo USER_NAME=quiesce
readonly BIND_TRIES=8
readonly MYSQL_START_SECONDS=120 MYSQL_STOP_SECONDS=60
readonly REDIS_START_SECONDS=30 REDIS_STOP_SECONDS=15
readonly SOCKET_PATH_BYTES_MAX=100 # the kernel's limit is 108 with the final zero byte, 104 on BSD

usage() {
	cat <<'USAGE'
usage: scripts/services.sh COMMAND DIR

  up DIR            start a pair with its data in DIR; what already runs there is left running
  down DIR          end the pair and remove DIR
  env DIR           print shell exports that point at the pair (DIR/services.json says the same to programs)
  stop-redis DIR    SIGTERM        stop-mysql DIR    SIGTERM
  kill-redis DIR    SIGKILL        kill-mysql DIR    SIGKILL
  start-redis DIR   same port, empty: it keeps nothing on disk
  start-mysql DIR   same port, same data
  servers           print the paths of the two servers, and fetch those that are missing
  client            print the path of a command line client for the database
  redis-cli         print the path of the command line client for Redis
  mysqldump         print the path of MySQL's mysqldump; mariadb-dump does the same for MariaDB's
  schema-change     print the path of pt-online-schema-change
  unpack PACKAGE    print a folder with the files of a Debian package
  shared-dir        print the folder of the pair that test binaries share when nobody gives them one

environment
  QUIESCE_DATABASE=mariadb|mysql   start this one (default: what is there, else MariaDB)
  MYSQLD=PATH, REDIS_SERVER=PATH   use these programs; MYSQLD only if it is what QUIESCE_DATABASE wants
  QUIESCE_INIT_SQL=FILE            statements that a new database server also runs at each start, one a line
  QUIESCE_MYSQL_PORT=PORT          try this port first for a new pair; QUIESCE_REDIS_PORT does the same for Redis
  QUIESCE_SERVICES=WAY             installed, install or unpack: allow only this way to get the programs
  QUIESCE_CACHE=FOLDER             where packages are unpacked (default: .data/packages in the repository)
USAGE
}

main() {
	local command=${1:-}
	case $command in
	-h | --help | help)
		usage
		return
		;;
	servers)
		find_servers
		printf '%s\n' "$MYSQLD_PROGRAM" "$REDIS_PROGRAM"
		return
		;;
	client)
		find_client
		return
		;;
	redis-cli)
		find_redis_cli
		return
		;;
	mysqldump | mariadb-dump)
		find_dump "$command"
		return
		;;
	schema-change)
		find_schema_change
		return
		;;
	unpack)
		[[ $# -eq 2 && $2 =~ ^[a-z0-9][a-z0-9.+-]+$ ]] || die $EXIT_USAGE "unpack takes the name of one package."
		debian_root "$2"
		return
		;;
	shared-dir)
		[[ $# -eq 1 ]] || die $EXIT_USAGE "shared-dir takes no argument."
		printf '%s/quiesce-services-%s\n' "$(cd "${TMPDIR:-/tmp}" && pwd -P)" "$EUID${QUIESCE_DATABASE:+-$QUIESCE_DATABASE}"
		return
		;;
	up | down | env | stop-redis | kill-redis | start-redis | stop-mysql | kill-mysql | start-mysql) ;;
	'') die $EXIT_USAGE "name a command and a folder; 'scripts/services.sh help' lists them." ;;
	*) die $EXIT_USAGE "unknown command '$command'; 'scripts/services.sh help' lists them." ;;
	esac
	[[ $# -eq 2 ]] || die $EXIT_USAGE "$command takes exactly one folder."
	DIR=$(checked_folder "$2")
	MYSQL_DIR=$DIR/mysql REDIS_DIR=$DIR/redis
	case $command in
	up) up ;;
	down) down ;;
	env) need_pair && print_environment ;;
	*)
		need_pair
		claim_folder "$DIR" $MARKER
		"${command/-/_}"
		write_description
		;;
	esac
}

# find_dump NAME prints that program, and unpacks it unless it is installed. MariaDB installs its own under both names.
find_dump() {
	local installed folder flavour=mysqldump
	if installed=$(program "$1"); then
		if [[ $("$installed" --version) == *MariaDB* ]]; then flavour=mariadb-dump; fi
		if [[ $flavour == "$1" ]]; then printf '%s\n' "$installed" && return; fi
	fi
	folder=$(packages_folder)/$1
	lock_folder "$folder" || die $EXIT_UNAVAILABLE "$folder cannot be written; name another folder with QUIESCE_CACHE=."
	if [[ ! -x $folder/run ]]; then
		say "downloading and unpacking $1 into $folder (once, no rights needed)..."
		"unpack_${1//-/_}" "$folder" >"$folder/unpack.log" 2>&1 </dev/null ||
			die $EXIT_UNAVAILABLE "$1 could not be fetched, see $folder/unpack.log; install it."
	fi
	printf '%s\n' "$folder/run"
}

unpack_mysqldump() { download_conda "$1" mysql-client=8.4 && ln -sfn root/bin/mysqldump "$1/run"; }

unpack_mariadb_dump() {
	local root=$1/root
	download_debian "$1" mariadb-client libc6 || return 1
	printf '#!/usr/bin/env bash\nMARIADB_PLUGIN_DIR=%q exec %q --library-path %q %q "$@"\n' \
		"$(compgen -G "$root/usr/lib/*-linux-*/libmariadb3/plugin")" "$(find "$root" -name 'ld-linux*.so.*' -type f -print -quit)" \
		"$(printf '%s\n' "$root"/{,usr/}lib/*-linux-* | paste -sd : -)" "$root/usr/bin/mariadb-dump" >"$1/run"
	chmod +x "$1/run"
}

# find_schema_change prints an installed pt-online-schema-change, or Debian's, which it unpacks with a Perl of its own.
find_schema_change() {
	program pt-online-schema-change && return
	local folder root loader libraries modules
	folder=$(packages_folder)/percona-toolkit root=$(packages_folder)/percona-toolkit/root
	lock_folder "$folder" || die $EXIT_UNAVAILABLE "$folder cannot be written; name another folder with QUIESCE_CACHE=."
	if [[ ! -x $folder/run ]]; then
		say "downloading and unpacking percona-toolkit into $folder (once, no rights needed)..."
		download_debian "$folder" percona-toolkit perl-base libc6 >"$folder/unpack.log" 2>&1 </dev/null ||
			die $EXIT_UNAVAILABLE "percona-toolkit could not be fetched, see $folder/unpack.log; install it."
		loader=$(find "$root" -name 'ld-linux*.so.*' -type f -print -quit)
		libraries=$(printf '%s\n' "$root"/{,usr/}lib/*-linux-* | paste -sd : -)
		modules=$(printf '%s\n' "$root"/usr/lib/*-linux-*/{perl-base,perl/5.*,perl5/5.*} "$root"/usr/share/{perl/5.*,perl5} | paste -sd : -)
		printf '#!/usr/bin/env bash\nPERL5LIB=%q MARIADB_PLUGIN_DIR=%q exec %q --library-path %q %q %q "$@"\n' "$modules" \
			"$(compgen -G "$root/usr/lib/*-linux-*/libmariadb3/plugin")" "$loader" "$libraries" "$root/usr/bin/perl" "$root/usr/bin/pt-online-schema-change" >"$folder/run"
		chmod +x "$folder/run"
	fi
	printf '%s\n' "$folder/run"
}

# ---- the pair

up() {
	claim_folder "$DIR" $MARKER
	forget_earlier_boot
	if [[ ! -e $DIR/complete ]]; then create_pair; else start_pair; fi
	write_description
	say "servers are up in $DIR: $(<"$DIR/mysql.version") on $(port_of mysql), $(<"$DIR/redis.version") on $(port_of redis)"
}

create_pair() {
	end_servers
	find_servers
	LINKS=''
	trap abandon EXIT
	trap 'exit 143' INT TERM HUP # after the running program has ended, because it writes into the folder

	local server
	for server in redis mysql; do
		"create_$server" || { unpack_instead $server && "create_$server"; } || die $EXIT_UNAVAILABLE "$PROBLEM"
	done

	printf '%s\n' "$MYSQLD_PROGRAM" "$REDIS_PROGRAM" >"$DIR/programs"
	boot_id >"$DIR/boot"
	: >"$DIR/complete"
	trap - EXIT INT TERM HUP
}

# create_redis and create_mysql start a new server. If they return false, PROBLEM says which step has failed.
create_redis() {
	PROBLEM="$REDIS_PROGRAM does not tell its version; is it a Redis or Valkey server?"
	cache_version "$REDIS_PROGRAM" >"$DIR/redis.version" || return 1

	PROBLEM="redis does not start; see $DIR/redis.log."
	rm -rf "$REDIS_DIR" && mkdir "$REDIS_DIR" && start_on_free_port redis "${QUIESCE_REDIS_PORT:-}"
}

create_mysql() {
	PROBLEM="$MYSQLD_PROGRAM does not tell its version; is it a MariaDB or MySQL server?"
	read_version "$MYSQLD_PROGRAM" || return 1
	printf '%s\n' "${VERSIONS[$MYSQLD_PROGRAM]}" >"$DIR/mysql.version"

	PROBLEM="$MYSQLD_PROGRAM cannot make a database in $DIR; see $DIR/initialise.log."
	rm -rf "$MYSQL_DIR"
	if ! initialise_mysql >"$DIR/initialise.log" 2>&1; then
		{ grep -E 'ERROR|annot|denied|No space' "$DIR/initialise.log" || tail -n 20 "$DIR/initialise.log"; } >&2
		return 1
	fi

	PROBLEM="mysql does not start; see $DIR/mysql.log."
	start_on_free_port mysql "${QUIESCE_MYSQL_PORT:-}"
}

# abandon ends the processes of a pair that could not start. Its folder keeps the logs until down.
abandon() {
	end_servers
	[[ -z $LINKS ]] || rm -rf "$LINKS"
}

start_pair() {
	start_redis
	start_mysql
}

down() {
	rmdir "$DIR" 2>/dev/null || true # an interrupted up may have left it empty
	[[ -e $DIR ]] || return 0
	[[ -e $DIR/$MARKER ]] || die $EXIT_USAGE "$DIR was not made by this script; it is left alone."
	claim_folder "$DIR" $MARKER
	end_servers
	release_folder "$DIR" $MARKER
}

# end_servers kills both: their data is removed next.
end_servers() {
	kill_process "$(pid_of mysql)" "$MYSQL_DIR"
	kill_process "$(pid_of redis)" "$REDIS_DIR"
}

# forget_earlier_boot makes the next start create new data after a reboot. The servers do not wait for the disk, so their
# data survives a killed server, but not a power failure.
forget_earlier_boot() {
	[[ -e $DIR/complete && -r $DIR/boot ]] || return 0
	[[ $(<"$DIR/boot") == "$(boot_id)" ]] || rm -f "$DIR/complete"
}

boot_id() { cat /proc/sys/kernel/random/boot_id 2>/dev/null || printf 'unknown\n'; }

need_pair() {
	[[ -e $DIR/$MARKER && -e $DIR/complete ]] || die $EXIT_UNAVAILABLE "there is no pair in $DIR; start one with: scripts/services.sh up $DIR"
}

recall_programs() {
	{
		read -r MYSQLD_PROGRAM
		read -r REDIS_PROGRAM
	} <"$DIR/programs"
}

pid_of() { pid_in "$DIR/$1.pid" "$DIR/$1"; }
port_of() { printf '%s\n' "$(<"$DIR/$1.port")"; }

# start_on_free_port SERVER PORT tries that port first, unless it is empty.
start_on_free_port() {
	local server=$1 port=$2 try
	for ((try = 0; try < BIND_TRIES; try++)); do
		if ((try)) || [[ -z $port ]]; then choose_port port; fi
		printf '%s\n' "$port" >"$DIR/$server.port"
		"launch_$server" && return
		"${server}_port_taken" || break
	done
	tail -n 5 "$DIR/$server.log" >&2
	return 1
}

# restart SERVER SECONDS starts it on its former port. Another process may use that port for a moment, so the start is
# repeated if the port is taken: clients must find the server at the same address.
restart() {
	local server=$1 try
	[[ $(pid_of "$server") == 0 ]] || return 0
	recall_programs
	for ((try = 0; try < BIND_TRIES; try++)); do
		"launch_$server" && return
		"${server}_port_taken" || break
		sleep 1
	done
	tail -n 5 "$DIR/$server.log" >&2
	die $EXIT_UNAVAILABLE "$server does not start again on port $(port_of "$server"); see $DIR/$server.log."
}

# launch SERVER FOLDER SECONDS READY COMMAND... returns false if the process ends, or is not ready in time.
launch() {
	local server=$1 folder=$2 seconds=$3 ready=$4 deadline pid
	shift 4
	[[ ! -e $DIR/$server.log ]] || mv "$DIR/$server.log" "$DIR/$server.previous.log"
	: >"$DIR/$server.log"
	spawn "$DIR/$server.pid" "$folder" "$DIR/$server.log" "$@"
	deadline=$((SECONDS + seconds)) pid=$(<"$DIR/$server.pid")
	while ((SECONDS < deadline)); do
		owned "$pid" "$folder" || return 1
		"$ready" "$pid" && return 0
		nap
	done
	kill_process "$pid" "$folder"
	return 1
}

# ---- MariaDB or MySQL

# initialise_mysql creates the data folder. It copies the first one of the same version, which takes a tenth of the
# time.
initialise_mysql() {
	local as=() first new
	mkdir -p "$MYSQL_DIR/tmp"
	if ((EUID == 0)); then as=(--user=root); fi
	first=$(packages_folder)/data/$(tr ' ' - <"$DIR/mysql.version")
	new=$first.$$
	od -An -N16 -tx1 /dev/urandom | tr -d ' \n' >"$DIR/password"
	"$(cut -d ' ' -f 1 "$DIR/mysql.version")_accounts" >"$MYSQL_DIR/init.sql"
	if [[ -n ${QUIESCE_INIT_SQL:-} ]]; then cat "$QUIESCE_INIT_SQL" >>"$MYSQL_DIR/init.sql"; fi
	if [[ -d $first ]] && cp -a "$first" "$MYSQL_DIR/data"; then return; fi
	rm -rf "$MYSQL_DIR/data"
	if [[ $(<"$DIR/mysql.version") == mariadb* ]]; then
		initialise_mariadb "${as[@]}" || return 1
	else
		"$MYSQLD_PROGRAM" --no-defaults --initialize-insecure --datadir="$MYSQL_DIR/data" --tmpdir="$MYSQL_DIR/tmp" --secure-file-priv=NULL \
			--innodb-redo-log-capacity=32M "${as[@]}" || return 1
	fi
	# Without the server's own id, so that each copy creates a new one.
	mkdir -p "${first%/*}" && cp -a "$MYSQL_DIR/data" "$new" && rm -f "$new/auto.cnf" && mv -T "$new" "$first" || rm -rf "$new"
}

# The installer does not quote its paths, so it gets them through links without spaces. Without --force it requires a
# host name that can be resolved, which a minimal container may not have.
initialise_mariadb() {
	local installer='' folder near base=() code=0
	folder=$(dirname "$(dirname "$MYSQLD_PROGRAM")")
	for near in "$folder"/{bin,scripts}/{mariadb-install-db,mysql_install_db}; do
		if [[ -z $installer && -x $near ]]; then installer=$near; fi
	done
	[[ -n $installer ]] || installer=$(program mariadb-install-db mysql_install_db) || {
		printf 'mariadb-install-db is missing beside %s\n' "$MYSQLD_PROGRAM"
		return 1
	}
	LINKS=$(mktemp -d /tmp/quiesce-links.XXXXXX)
	ln -s "$MYSQL_DIR" "$LINKS/mysql"
	if [[ $folder == "$(packages_folder)"/* ]]; then
		ln -s "$folder" "$LINKS/base"
		base=(--basedir="$LINKS/base")
	fi
	# A starting server removes all temporary tables in its TMPDIR, including those of other servers.
	TMPDIR=$LINKS/mysql/tmp "$installer" --no-defaults "${base[@]}" --datadir="$LINKS/mysql/data" --force --skip-test-db --skip-name-resolve \
		--auth-root-authentication-method=socket --auth-root-socket-user="$(id -un)" --innodb-log-file-size=32M "$@" || code=$?
	rm -rf "$LINKS"
	return "$code"
}

# The server creates the accounts itself at every start, so no client program is needed. 'localhost' is listed because
# for connections over the socket it is more specific than '%'.
accounts() {
	local host
	printf 'CREATE DATABASE IF NOT EXISTS %s CHARACTER SET utf8mb4;\n' $DATABASE
	for host in % localhost 127.0.0.1; do
		printf "CREATE USER IF NOT EXISTS '%s'@'%s' IDENTIFIED BY '%s';\n" $USER_NAME "$host" "$(<"$DIR/password")"
		printf "GRANT ALL PRIVILEGES ON *.* TO '%s'@'%s' WITH GRANT OPTION;\n" $USER_NAME "$host"
	done
}

mariadb_accounts() { accounts; }

mysql_accounts() {
	accounts
	printf "ALTER USER 'root'@'localhost' IDENTIFIED BY '%s';\n" "$(<"$DIR/password")"
}

# If the whole path of the socket is too long for the kernel, it is given relative to the data folder.
socket_path() {
	local path=$MYSQL_DIR/data/mysql.sock
	if ((${#path} > SOCKET_PATH_BYTES_MAX)); then path=mysql.sock; fi
	printf '%s\n' "$path"
}

# MySQL 8 is what most users run, so it keeps its default settings: it is only told where its files are and where to
# listen.
mysql_configuration() {
	cat <<CONFIGURATION
[mysqld]
datadir=$MYSQL_DIR/data
tmpdir=$MYSQL_DIR/tmp
socket=$(socket_path)
pid-file=$MYSQL_DIR/server.pid
init-file=$MYSQL_DIR/init.sql
bind-address=127.0.0.1
port=$(port_of mysql)
loose-mysqlx=0
CONFIGURATION
	if ((EUID == 0)); then printf 'user=root\n'; fi
	if [[ $(<"$DIR/mysql.version") == mysql* ]]; then printf 'secure-file-priv=NULL\n'; fi # its folder need not exist
	if [[ $(<"$DIR/mysql.version") != 'mysql 8.'* ]]; then mysql_tuning; fi
}

# The binary log stays on, in row form, because what reads it is part of the product. Native AIO is off because its
# kernel-wide budget is soon spent when several pairs run at once.
mysql_tuning() {
	cat <<CONFIGURATION
skip-name-resolve
server_id=1
log_bin=binlog
binlog_format=ROW
sync_binlog=0
max_connections=300
max_connect_errors=1000000
character-set-server=utf8mb4
innodb_buffer_pool_size=128M
innodb_log_buffer_size=2M
innodb_flush_log_at_trx_commit=2
innodb_flush_method=nosync
loose-debug_no_sync=1
innodb_use_native_aio=0
loose-innodb_log_file_size=32M
performance_schema=OFF
CONFIGURATION
}

launch_mysql() {
	rm -f "$MYSQL_DIR"/data/mysql.sock.lock # of a server that was killed: another process may have its pid by now, and MySQL would not start
	mysql_configuration >"$MYSQL_DIR/my.cnf"
	if [[ -e $MYSQL_DIR/more.cnf ]]; then cat "$MYSQL_DIR/more.cnf" >>"$MYSQL_DIR/my.cnf"; fi # settings of one test
	launch mysql "$MYSQL_DIR" $MYSQL_START_SECONDS mysql_ready "$MYSQLD_PROGRAM" --defaults-file="$MYSQL_DIR/my.cnf"
}

mysql_ready() {
	local said
	IFS= read -rd '' said <"$DIR/mysql.log" || true
	[[ $said == *'ready for connections'* ]] && listening "$(port_of mysql)"
}
mysql_port_taken() { grep -qi 'address already in use' "$DIR/mysql.log"; }
start_mysql() { restart mysql; }
stop_mysql() { end_process "$(pid_of mysql)" "$MYSQL_DIR" $MYSQL_STOP_SECONDS; }
kill_mysql() { kill_process "$(pid_of mysql)" "$MYSQL_DIR"; }

# ---- Redis or Valkey

redis_configuration() {
	cat <<CONFIGURATION
bind 127.0.0.1
port $(port_of redis)
dir "$REDIS_DIR"
pidfile "$REDIS_DIR/server.pid"
logfile "$DIR/redis.log"
daemonize no
save ""
appendonly no
CONFIGURATION
}

launch_redis() {
	redis_configuration >"$REDIS_DIR/redis.conf"
	launch redis "$REDIS_DIR" $REDIS_START_SECONDS redis_ready "$REDIS_PROGRAM" "$REDIS_DIR/redis.conf"
}

# redis_ready PID asks for the process id: another server on that port may answer before ours has failed to bind.
redis_ready() (
	exec 3<>"/dev/tcp/127.0.0.1/$(port_of redis)" || exit 1
	printf 'INFO server\r\nQUIT\r\n' >&3
	while read -rt 3 line <&3; do
		[[ $line != "process_id:$1"$'\r' ]] || exit 0
	done
	exit 1
) 2>/dev/null
redis_port_taken() { grep -qi 'address already in use' "$DIR/redis.log"; }
start_redis() { restart redis; }
stop_redis() { end_process "$(pid_of redis)" "$REDIS_DIR" $REDIS_STOP_SECONDS; }
kill_redis() { kill_process "$(pid_of redis)" "$REDIS_DIR"; }

# ---- where the pair is

dsn() { printf '%s:%s@tcp(127.0.0.1:%s)/%s\n' $USER_NAME "$(<"$DIR/password")" "$(port_of mysql)" $DATABASE; }

absolute_socket() {
	local path
	path=$(socket_path)
	[[ $path == /* ]] || path=$MYSQL_DIR/data/$path
	printf '%s\n' "$path"
}

# The pid of a server that does not run is 0.
# shellcheck disable=SC2046,SC2183 # a version is two words
write_description() {
	recall_programs
	{
		printf '{\n  "mysql": {"flavour": "%s", "version": "%s", "host": "127.0.0.1", "port": %s, "user": "%s", "password": "%s", "database": "%s", "dsn": "%s", "socket": "%s", "pid": %s},\n' \
			$(<"$DIR/mysql.version") "$(port_of mysql)" $USER_NAME "$(<"$DIR/password")" $DATABASE "$(dsn)" "$(absolute_socket)" "$(pid_of mysql)"
		printf '  "redis": {"flavour": "%s", "version": "%s", "addr": "127.0.0.1:%s", "pid": %s, "command": ["%s"]}\n}\n' \
			$(<"$DIR/redis.version") "$(port_of redis)" "$(pid_of redis)" "$REDIS_PROGRAM"
	} >"$DIR/services.json.new"
	mv "$DIR/services.json.new" "$DIR/services.json"
}

print_environment() {
	recall_programs
	printf 'export QUIESCE_TEST_SERVICES=%q\n' "$DIR/services.json"
	printf 'export QUIESCE_DATABASE=%s MYSQLD=%q REDIS_SERVER=%q\n' "$(cut -d ' ' -f 1 "$DIR/mysql.version")" "$MYSQLD_PROGRAM" "$REDIS_PROGRAM" # for servers that tests start themselves
	printf 'export QUIESCE_TEST_MYSQL_HOST=127.0.0.1 QUIESCE_TEST_MYSQL_PORT=%s\n' "$(port_of mysql)"
	printf 'export QUIESCE_TEST_MYSQL_USER=%q QUIESCE_TEST_MYSQL_PASSWORD=%q\n' $USER_NAME "$(<"$DIR/password")"
	printf 'export QUIESCE_TEST_MYSQL_DATABASE=%q QUIESCE_TEST_MYSQL_SOCKET=%q\n' $DATABASE "$(absolute_socket)"
	printf 'export QUIESCE_TEST_MYSQL_DSN=%q\n' "$(dsn)"
	printf 'export QUIESCE_TEST_REDIS_ADDR=127.0.0.1:%s\n' "$(port_of redis)"
}

main "$@"
