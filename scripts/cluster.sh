#!/usr/bin/env bash
# A local Quiesce cluster of real processes with its own database and cache, for first steps, tests and the demo.
# shellcheck disable=SC2015 # "test && step || die" is meant: die when either fails
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one
umask 077

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"

readonly SERVICES=$REPOSITORY/scripts/services.sh
readonly MARKER=.quiesce-cluster
readonly NODES_DEFAULT=3 NODES_MAX=7
readonly READY_SECONDS=90 PATIENT_SECONDS=5 # after the second, a wait is explained
readonly TERM_SECONDS=90 # a node may first wait for another one
readonly DOWN_SECONDS=10
readonly DEMO_END_SECONDS=60 # the demo waits until its servers have ended
readonly UP_TRIES=4 # each time with other ports

usage() {
	cat <<'USAGE'
usage: scripts/cluster.sh COMMAND

  up [--nodes N] [--log-store wal|boltdb]   build the node, start the servers and N nodes (default 3), wait until all are ready
  down                     end all of it and remove its folder
  quiesce ARGUMENT...      the command line, for this cluster: quiesce cache add orders
  redis-cli ARGUMENT...    redis-cli, for this cluster's Redis
  mysql ARGUMENT...        the MySQL client, for this cluster's database
  leader                   print the name of the leader
  env                      what your shell and your applications need: eval "$(scripts/cluster.sh env)"
  status [--json]          who runs where
  logs [NODE] [-f]         what the nodes said; -f follows
  kill NODE...             SIGKILL
  term NODE...             SIGTERM to all of them; waits, prints the exit codes, fails unless each is 0
  start NODE...            start them again and wait until they are ready
  stop-redis, kill-redis, start-redis, stop-mysql, kill-mysql, start-mysql
                           the same for the servers, on the ports they had
  demo [--json]            the main job from end to end, in a folder of its own; needs nothing running

environment
  QUIESCE_DIR=FOLDER       where it all lives (default: .data/cluster in the repository)
  QUIESCE_DATABASE=mysql   run on MySQL; without it on what is installed, or MariaDB
USAGE
}

main() {
	local command=${1:-}
	[[ $# -eq 0 ]] || shift
	case $command in
	-h | --help | help)
		usage
		return
		;;
	up | down | quiesce | redis-cli | mysql | leader | env | status | logs | kill | term | start | demo) ;;
	stop-redis | kill-redis | start-redis | stop-mysql | kill-mysql | start-mysql)
		locate
		servers "$command" "$@"
		return
		;;
	'') die $EXIT_USAGE "name a command; 'scripts/cluster.sh help' lists them." ;;
	*) die $EXIT_USAGE "unknown command '$command'; 'scripts/cluster.sh help' lists them." ;;
	esac
	locate
	"command_${command/-/_}" "$@"
}

locate() { DIR=$(checked_folder "${QUIESCE_DIR:-$REPOSITORY/.data/cluster}"); }

need_cluster() {
	[[ -e $DIR/$MARKER && -e $DIR/nodes ]] || die $EXIT_UNAVAILABLE "there is no cluster in $DIR; start one with: scripts/cluster.sh up"
}

# need_servers fetches a missing MySQL or Redis. If it cannot, the user should hear so before the minutes of compiling.
need_servers() { with_progress "fetching MySQL and Redis" "$SERVICES" servers >/dev/null; }

# need_nodes COMMAND NODE... refuses a node that the cluster does not have.
need_nodes() {
	local command=$1 node
	shift
	(($#)) || die $EXIT_USAGE "$command takes a node, such as n1."
	need_cluster
	for node in "$@"; do
		[[ -n $node && $node != *[[:space:]]* && " $(node_ids | paste -sd ' ' -) " == *" $node "* ]] || die $EXIT_USAGE "there is no node '$node'; the nodes are: $(node_ids | paste -sd ' ' -)"
	done
}

servers() {
	[[ $# -eq 1 ]] || die $EXIT_USAGE "$1 takes no argument."
	need_cluster
	"$SERVICES" "$1" "$DIR/services"
}

# ---- up and down

command_up() {
	local count=$NODES_DEFAULT log_store=wal
	while (($#)); do
		case $1 in
		--nodes) [[ $# -ge 2 ]] && count=$2 && shift 2 || die $EXIT_USAGE "--nodes needs a number." ;;
		--nodes=*) count=${1#*=} && shift ;;
		--log-store) [[ $# -ge 2 ]] && log_store=$2 && shift 2 || die $EXIT_USAGE "--log-store needs wal or boltdb." ;;
		--log-store=*) log_store=${1#*=} && shift ;;
		*) die $EXIT_USAGE "up does not know '$1'; it takes --nodes N and --log-store wal|boltdb." ;;
		esac
	done
	[[ $count =~ ^[1-9]$ ]] && ((count <= NODES_MAX)) || die $EXIT_USAGE "--nodes takes a number from 1 to $NODES_MAX, not '$count'."
	[[ $log_store == wal || $log_store == boltdb ]] || die $EXIT_USAGE "--log-store takes wal or boltdb, not '$log_store'."
	claim_folder "$DIR" $MARKER
	if [[ -e $DIR/nodes ]]; then
		[[ $(node_ids | wc -l) -eq $count ]] || die $EXIT_USAGE "the cluster in $DIR has another number of nodes; run scripts/cluster.sh down first."
	else
		need_servers
	fi
	build_programs
	sample_table >"$DIR/sample.sql"
	QUIESCE_INIT_SQL=$DIR/sample.sql with_progress "starting MySQL and Redis" "$SERVICES" up "$DIR/services"
	if [[ -e $DIR/nodes ]]; then
		start_missing || die $EXIT_FAILED "the cluster did not become ready again; what runs was left running."
	else
		form "$count" "$log_store"
	fi
	make_token
	status_table
	printf '\nfor your shell and your applications:\n'
	exports
	printf '\ncall the HTTP API:\n'
	printf "curl -sSk --pinnedpubkey '%s' -H 'Authorization: Bearer %s' %s/v1/cluster\n" "$(pin)" "$(<"$DIR/token")" "$(url)"
	printf '\nnext   scripts/cluster.sh quiesce cache add orders\n'
	printf 'page   scripts/cluster.sh quiesce ui\n'
}

# make_token creates the administrator's token for this script and its user.
make_token() {
	[[ ! -e $DIR/token ]] || return 0
	local call=("$DIR/quiesce" --addrs "$(addresses)" --key "$DIR/cluster.key" --timeout 30s token)
	"${call[@]}" rm cluster.sh &>/dev/null || true # from an interrupted attempt
	"${call[@]}" new cluster.sh 'admin:*' >"$DIR/token.new" 2>"$DIR/token.log" ||
		die $EXIT_FAILED "no access token could be made: $(<"$DIR/token.log")"
	mv "$DIR/token.new" "$DIR/token"
	rm "$DIR/token.log"
}

addresses() { cut -d ' ' -f 2 "$(nodes_file)" | paste -sd , -; }

command_env() {
	[[ $# -eq 0 ]] || die $EXIT_USAGE "env takes no argument."
	need_cluster
	exports
}

exports() {
	printf 'export QUIESCE_ADDRS=%s\nexport QUIESCE_TOKEN=%s\n' "$(addresses)" "$(<"$DIR/token")"
	printf 'export QUIESCE_URL=%s\nexport QUIESCE_PIN=%s\n' "$(url)" "$(pin)"

	# Node and Python cannot check a pin, and need a certificate authority instead.
	[[ -s $DIR/ca.pem ]] || "$DIR/quiesce-node" key ca "$DIR/cluster.key" 127.0.0.1 >"$DIR/ca.pem"
	printf 'export QUIESCE_CA_FILE=%q\n' "$DIR/ca.pem"
}

pin() { printf 'sha256//%s\n' "$("$DIR/quiesce-node" key pin "$DIR/cluster.key")"; }

# url prints the URL of the first node that runs. Any node forwards requests to the leader.
url() {
	local node http peer
	for node in $(node_ids); do
		[[ $(node_pid "$node") == 0 ]] || break
	done
	node_addresses "$node"
	printf 'https://%s\n' "$http"
}

build_programs() {
	find_go
	compile_quickly
	(cd "$REPOSITORY" && compile_with_progress ./cmd/node ./cmd/quiesce)
	build_program quiesce-node ./cmd/node
	build_program quiesce ./cmd/quiesce
}

# build_program NAME PACKAGE builds a program. The cluster has its own copy, so that a later build does not change which
# program a running cluster starts again.
build_program() {
	say "building bin/$1..."
	(cd "$REPOSITORY" && "$GO" build -ldflags=-w -o "$DIR/$1.new" "$2") || die $EXIT_FAILED "$2 does not build."
	mkdir -p "$REPOSITORY/bin"
	cp "$DIR/$1.new" "$REPOSITORY/bin/$1.$$"
	mv -f "$REPOSITORY/bin/$1.$$" "$REPOSITORY/bin/$1"
	mv -f "$DIR/$1.new" "$DIR/$1"
}

# sample_table writes SQL for a table to cache and for the marker table of capture, unless they exist. The server runs it
# at each start, line by line.
sample_table() {
	printf 'CREATE TABLE IF NOT EXISTS quiesce_demo.orders (id BIGINT NOT NULL PRIMARY KEY, customer VARCHAR(64) NOT NULL, status VARCHAR(16) NOT NULL, total DECIMAL(10,2) NOT NULL)'
	printf " SELECT 1 AS id, 'Ann' AS customer, 'paid' AS status, 12.50 AS total UNION SELECT 2, 'Bob', 'open', 99.00 UNION SELECT 3, 'Zoë', 'sent', 7.25;\n"
	printf 'CREATE TABLE IF NOT EXISTS quiesce_demo.quiesce_marker (reader INT UNSIGNED NOT NULL PRIMARY KEY, commits BIGINT UNSIGNED NOT NULL);\n'
}

command_quiesce() {
	need_cluster
	QUIESCE_ADDRS=$(addresses) QUIESCE_TOKEN=$(<"$DIR/token") QUIESCE_MYSQL_DSN=$(service_value QUIESCE_TEST_MYSQL_DSN) exec "$DIR/quiesce" "$@"
}

command_redis_cli() {
	local client address
	need_cluster
	client=$("$SERVICES" redis-cli)
	address=$(service_value QUIESCE_TEST_REDIS_ADDR)
	exec "$client" -h "${address%:*}" -p "${address#*:}" "$@"
}

command_mysql() {
	local client
	need_cluster
	client=$("$SERVICES" client)
	eval "$("$SERVICES" env "$DIR/services")"
	MYSQL_PWD=$QUIESCE_TEST_MYSQL_PASSWORD exec "$client" --no-defaults -h "$QUIESCE_TEST_MYSQL_HOST" -P "$QUIESCE_TEST_MYSQL_PORT" \
		-u "$QUIESCE_TEST_MYSQL_USER" -D "$QUIESCE_TEST_MYSQL_DATABASE" "$@"
}

command_leader() {
	[[ $# -eq 0 ]] || die $EXIT_USAGE "leader takes no argument."
	need_cluster
	command_quiesce status -o json | sed -n 's/^  "leader": "\(.*\)".*/\1/p' | grep . ||
		die $EXIT_UNAVAILABLE "the cluster has no leader; 'scripts/cluster.sh status' shows which nodes run."
}

# form COUNT LOG-STORE writes the first configuration. All ports must be known before the first node starts. If another
# program takes one of them meanwhile, everything is repeated with other ports.
form() {
	local try
	forget_nodes # from an interrupted attempt
	"$DIR/quiesce-node" key new >"$DIR/cluster.key"
	for ((try = 1; try <= UP_TRIES; try++)); do
		choose_nodes "$1" "$2"
		start_missing && mv "$DIR/nodes.new" "$DIR/nodes" && return
		grep -qi 'address already in use' "$DIR"/n*/node.log || break
		say "a port was taken meanwhile; trying others..."
		forget_nodes
	done
	give_up "the cluster did not become ready"
}

forget_nodes() {
	end_nodes
	rm -rf "$DIR"/n[1-9]
}

give_up() {
	end_nodes
	"$SERVICES" down "$DIR/services"
	die $EXIT_FAILED "$1; the nodes' logs are kept below $DIR until scripts/cluster.sh down."
}

nodes_file() { if [[ -e $DIR/nodes ]]; then printf '%s\n' "$DIR/nodes"; else printf '%s\n' "$DIR/nodes.new"; fi; }
node_ids() { cut -d ' ' -f 1 "$(nodes_file)" 2>/dev/null || true; }

# node_addresses NODE sets the variables http and peer.
node_addresses() { read -r _ http peer < <(grep "^$1 " "$(nodes_file)"); }

choose_nodes() {
	local count=$1 log_store=$2 i port ports=()
	while ((${#ports[@]} < 2 * count)); do
		choose_port port
		[[ " ${ports[*]} " == *" $port "* ]] || ports+=("$port")
	done
	for ((i = 1; i <= count; i++)); do
		printf 'n%s 127.0.0.1:%s 127.0.0.1:%s\n' "$i" "${ports[2 * i - 2]}" "${ports[2 * i - 1]}"
	done >"$DIR/nodes.new"
	for ((i = 1; i <= count; i++)); do write_configuration "n$i" "$log_store"; done
}

# service_value KEY reads one value from the output of services.sh env.
service_value() { (eval "$("$SERVICES" env "$DIR/services")" && printf '%s\n' "${!1}"); }

write_configuration() {
	local node=$1 log_store=$2 http peer id dsn
	node_addresses "$node"
	dsn=$(service_value QUIESCE_TEST_MYSQL_DSN)
	mkdir -p "$DIR/$node"
	{
		printf 'node_id: %s\ndata_dir: "%s"\nhttp_addr: %s\npeer_addr: %s\n' "$node" "$DIR/$node/data" "$http" "$peer"
		printf 'cluster_key: "%s"\nlog_store: %s\nlog_format: text\nexpect:\n' "$DIR/cluster.key" "$log_store"
		while read -r id _ peer; do printf '  - {id: %s, peer_addr: "%s"}\n' "$id" "$peer"; done <"$DIR/nodes.new"
		printf 'sources:\n  main: {dsn: "%s", outbox: {dsn: "%s"}, binlog: {dsn: "%s"}}\n' "$dsn" "$dsn" "$dsn"
		printf 'targets:\n  cache: {addr: "%s"}\n' "$(service_value QUIESCE_TEST_REDIS_ADDR)"
	} >"$DIR/$node/config.yaml"
}

# start_missing starts the nodes that do not run, and returns true when all are ready.
start_missing() {
	local node
	for node in $(node_ids); do start_node "$node"; done
	for node in $(node_ids); do wait_ready "$node" || return 1; done
}

start_node() {
	[[ $(node_pid "$1") == 0 ]] || return 0
	spawn_watched "$DIR/$1/pid" "$DIR/$1/exit" "$DIR/$1" "$DIR/$1/node.log" "$DIR/quiesce-node" --config "$DIR/$1/config.yaml"
}

node_pid() { pid_in "$DIR/$1/pid" "$DIR/$1"; }
node_ready() { "$DIR/quiesce" --addrs "$http" --key "$DIR/cluster.key" node ready &>/dev/null; }
node_ready_or_gone() { node_ready || [[ $(node_pid "$1") == 0 ]]; }

wait_ready() {
	local http peer
	node_addresses "$1"
	if ! wait_until $PATIENT_SECONDS node_ready_or_gone "$1"; then explain_wait "$1"; fi
	if wait_until $((READY_SECONDS - PATIENT_SECONDS)) node_ready_or_gone "$1" && [[ $(node_pid "$1") != 0 ]]; then return 0; fi
	tail -n 10 "$DIR/$1/node.log" >&2
	if [[ $(node_pid "$1") == 0 ]]; then
		say "$1 ended with code $(exit_code "$1"); its last lines are above."
	else
		say "$1 was not ready within $READY_SECONDS s; its last lines are above."
	fi
	return 1
}

# explain_wait NODE says why a node is not ready. Usually it needs one that is stopped.
explain_wait() {
	local other stopped=()
	say "waiting up to $READY_SECONDS s for $1: $("$DIR/quiesce" --addrs "$http" --key "$DIR/cluster.key" node ready 2>&1)"
	for other in $(node_ids); do
		if [[ $(node_pid "$other") == 0 ]]; then stopped+=("$other"); fi
	done
	if ((${#stopped[@]})); then say "It may need the stopped nodes. Press Ctrl-C, and run: scripts/cluster.sh start ${stopped[*]}"; fi
}

# exit_code NODE prints the exit code that the node's parent process has recorded.
exit_code() {
	if wait_until 5 test -s "$DIR/$1/exit"; then cat "$DIR/$1/exit"; else printf 'unknown\n'; fi
}

# end_nodes signals all nodes at once. Nodes that stop together stay members, and the cluster is not needed any more.
end_nodes() {
	local node pid
	for node in $(node_ids); do
		pid=$(node_pid "$node")
		[[ $pid == 0 ]] || kill -TERM "$pid" 2>/dev/null || true
	done
	for node in $(node_ids); do
		pid=$(node_pid "$node")
		[[ $pid != 0 ]] || continue
		wait_until $DOWN_SECONDS gone "$pid" "$DIR/$node" || kill_process "$pid" "$DIR/$node"
		exit_code "$node" >/dev/null
	done
}

command_down() {
	[[ $# -eq 0 ]] || die $EXIT_USAGE "down takes no argument."
	[[ -e $DIR ]] || return 0
	[[ -e $DIR/$MARKER ]] || die $EXIT_USAGE "$DIR was not made by this script; it is left alone."
	claim_folder "$DIR" $MARKER
	end_nodes
	"$SERVICES" down "$DIR/services"
	release_folder "$DIR" $MARKER
}

# ---- one node

command_kill() {
	need_nodes kill "$@"
	local node
	need_running "$@"
	for node in "$@"; do
		kill_process "$(node_pid "$node")" "$DIR/$node"
		say "$node was killed."
	done
}

need_running() {
	local node
	for node in "$@"; do
		[[ $(node_pid "$node") != 0 ]] || die $EXIT_FAILED "$node does not run."
	done
}

command_term() {
	need_nodes term "$@"
	local node pid pids=() failed=0
	need_running "$@"
	for node in "$@"; do
		pid=$(node_pid "$node")
		pids+=("$pid")
		kill -TERM "$pid"
	done
	for node in "$@"; do
		wait_until $TERM_SECONDS gone "${pids[0]}" "$DIR/$node" || die $EXIT_FAILED "$node still runs $TERM_SECONDS s after SIGTERM; 'scripts/cluster.sh kill $node' ends it."
		pids=("${pids[@]:1}")
		printf '%s exited with code %s\n' "$node" "$(exit_code "$node")"
		[[ $(exit_code "$node") == 0 ]] || failed=1
	done
	((!failed)) || exit $EXIT_FAILED
}

command_start() {
	need_nodes start "$@"
	local node
	for node in "$@"; do start_node "$node"; done
	for node in "$@"; do
		wait_ready "$node" || die $EXIT_FAILED "$node did not become ready; see $DIR/$node/node.log."
		say "$node is ready."
	done
}

command_logs() {
	local node='' follow=() argument files=()
	for argument in "$@"; do
		case $argument in
		-f) follow=(-f) ;;
		-*) die $EXIT_USAGE "logs does not know '$argument'; it takes a node and -f." ;;
		*)
			[[ -z $node ]] || die $EXIT_USAGE "logs takes one node at most."
			node=$argument
			;;
		esac
	done
	if [[ -n $node ]]; then
		need_nodes logs "$node"
		files=("$DIR/$node/node.log")
	else
		[[ -e $DIR/$MARKER ]] || need_cluster
		files=("$DIR"/n[1-9]/node.log)
		[[ -e ${files[0]} ]] || die $EXIT_UNAVAILABLE "no node has run in $DIR yet."
	fi
	exec tail -n +1 "${follow[@]}" "${files[@]}"
}

# ---- status

command_status() {
	local json=0
	case ${1:-} in
	'') ;;
	--json) json=1 ;;
	*) die $EXIT_USAGE "status does not know '$1'; it takes --json." ;;
	esac
	[[ $# -le 1 ]] || die $EXIT_USAGE "status takes --json and nothing else."
	need_cluster
	if ((json)); then status_json; else status_table; fi
}

status_table() {
	local node http peer pid state
	printf '%-5s %-10s %-24s %-16s %-8s %s\n' NODE STATE HTTP PEER PID DATA
	for node in $(node_ids); do
		node_addresses "$node"
		pid=$(node_pid "$node")
		if [[ $pid == 0 ]]; then state=stopped; elif node_ready; then state=ready; else state='not ready'; fi
		printf '%-5s %-10s %-24s %-16s %-8s %s\n' "$node" "$state" "https://$http" "$peer" "${pid/#0/-}" "$DIR/$node/data"
	done
	printf '\nmysql  %s:%s, database %s (account and password: scripts/cluster.sh status --json)\n' \
		"$(service_value QUIESCE_TEST_MYSQL_HOST)" "$(service_value QUIESCE_TEST_MYSQL_PORT)" "$(service_value QUIESCE_TEST_MYSQL_DATABASE)"
	printf 'redis  %s\n' "$(service_value QUIESCE_TEST_REDIS_ADDR)"
}

status_json() {
	local node http peer pid ready comma=''
	printf '{\n  "dir": "%s",\n  "nodes": [' "$DIR"
	for node in $(node_ids); do
		node_addresses "$node"
		pid=$(node_pid "$node") ready=false
		if [[ $pid != 0 ]] && node_ready; then ready=true; fi
		printf '%s\n    {"id": "%s", "http_addr": "%s", "peer_addr": "%s", "pid": %s, "ready": %s, "data_dir": "%s", "log": "%s"}' \
			"$comma" "$node" "$http" "$peer" "$pid" "$ready" "$DIR/$node/data" "$DIR/$node/node.log"
		comma=,
	done
	printf '\n  ],\n'
	# services.sh describes the servers as a JSON object. Its members become members of this one.
	sed -e 1d "$DIR/services/services.json"
}

# ---- demo

command_demo() {
	[[ $# -eq 0 || $* == --json ]] || die $EXIT_USAGE "demo takes --json and nothing else."
	find_go
	compile_quickly
	need_servers
	mkdir -p "$REPOSITORY/.data"
	DEMO=$(mktemp -d "$REPOSITORY/.data/demo.XXXXXX")
	mkdir "$DEMO/tmp"
	open_token "$(basename "$DEMO")"
	DEMO_PID=''
	trap end_demo EXIT
	trap 'exit 130' INT
	trap 'exit 143' TERM HUP
	PATH=$(dirname "$(command -v "$GO")"):$PATH # the demo builds programs
	cd "$REPOSITORY" # the demo looks there for the sources
	say "compiling the programs, which takes a few minutes the first time..."
	compile_with_progress ./cluster_test/demo ./cmd/node ./cmd/quiesce ./examples/orders
	go build -ldflags=-w -o "$DEMO/demo" ./cluster_test/demo || die $EXIT_FAILED "the demo does not build."
	TMPDIR=$DEMO/tmp "$DEMO/demo" "$@" & # in the background, so that a signal is handled at once
	DEMO_PID=$!
	wait $DEMO_PID
}

# end_demo asks the demo to end its processes, and ends those that remain.
end_demo() {
	local code=$?
	trap - EXIT
	trap '' INT TERM HUP # the cleanup must not be interrupted
	set +e
	if [[ -n $DEMO_PID ]] && kill -TERM "$DEMO_PID" 2>/dev/null; then
		wait_until $DEMO_END_SECONDS process_gone "$DEMO_PID" || kill -KILL "$DEMO_PID" 2>/dev/null
	fi
	sweep
	rm -rf "$DEMO"
	exit "$code"
}

process_gone() { ! kill -0 "$1" 2>/dev/null; }

main "$@"
