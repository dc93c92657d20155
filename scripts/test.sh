#!/usr/bin/env bash
# The tests of this repository, on servers of their own. See usage, and package cluster_test/kit/tier.
set -euo pipefail
unset CDPATH # with it, cd prints its target, and may choose another one

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"

readonly TIMEOUT=20m LONG_TIMEOUT=2h # for the tests of one package
readonly MEMORY_GIGABYTES_MIN=10 # the files of a run take up to 6
# Tests create sockets below the work folder, and the path of a socket may have only 103 bytes. The TMPDIR of macOS is too long.
readonly WORK_FOLDER_BYTES_MAX=45
# The pool limits the load. This many test binaries only have to keep it supplied with tests.
readonly PACKAGES_AT_ONCE=5
readonly PROGRESS_SECONDS=12 # a silence lasts at most twice as long
readonly COPY_SECONDS=10 # a process that outlives the run may hold its output open
readonly MATRIX='mariadb-10.11 redis-7
mariadb-11.8 redis-8
mysql valkey
mysql-8.0 redis-7
mysql-8.4 redis-8.8 --io-threads 4' # see unpack in packages.sh; further words are options of Redis
readonly MEASURES=' --?(bench|[a-z]+profile)[ =]'
readonly NAMES_TESTS=' --?run[ =]' # matches the arguments of go test
# With these arguments, go test has to run the test binaries itself.
readonly NEEDS_GO_TEST=' --?(c|cover[a-z]*|[a-z]+profile|trace|fuzz|bench|list)[ =]'

usage() {
	cat <<'USAGE'
usage: scripts/test.sh [--full | --extras | --stores] [GO-TEST-ARGUMENT...]
       scripts/test.sh --long SUITE [OPTION...]

  (neither)  format, a test of each promise with real nodes, and all other quick tests, on one kind of database
  --full     the slow tests too, in stages, with the race detector, on MariaDB and MySQL
  --extras   the benchmarks' code, the framework examples, and an upgrade that follows an unfinished one
  --stores   only tests in which the server matters, on more servers; the last line is JSON
  --long     the long suite in cluster_test/SUITE; use its make target, which also fetches the programs that it needs

Other arguments are passed to go test. If they name packages or tests (-run), none of these is left out for being slow.
The last line counts the tests. QUIESCE_TEST_SLOTS=N lets at most N tests use servers at once, instead of 16.
After a failure, --full, --extras and --stores repeat only what has not passed, as long as the sources are the same.
The output of a failed run is kept in a file, which the last line on standard error names.
Without any server: go test -short ./... ./client/...
USAGE
}

main() {
	MODE=quick RESULTS=''
	unset QUIESCE_TOKEN QUIESCE_TOKEN_FILE QUIESCE_ADDRS # these belong to a cluster that the developer uses
	unset QUIESCE_TEST_TIER QUIESCE_TEST_POOL QUIESCE_TEST_BUILT QUIESCE_TEST_WEIGHTS
	case ${1:-} in
	-h | --help)
		usage
		return
		;;
	--long)
		run_long_suite "${@:2}"
		return
		;;
	--full | --extras | --stores) MODE=${1#--} && shift ;;
	esac
	[[ ${QUIESCE_TEST_SLOTS:-1} =~ ^[1-9][0-9]*$ ]] || die $EXIT_USAGE "QUIESCE_TEST_SLOTS is '$QUIESCE_TEST_SLOTS'; set it to a number such as 4, or unset it."
	cd "$REPOSITORY"
	find_go
	[[ " $* " =~ $MEASURES ]] || compile_quickly
	if [[ $MODE != quick && $# == 0 ]]; then RESULTS=$REPOSITORY/.data/$MODE; fi # only a whole run is resumed
	open_run
	start_servers
	check_format
	await_servers # a missing server is reported before anything compiles
	open_pool
	open_report "$@"
	if [[ $MODE == quick && $# != 0 ]]; then run_chosen_tests "$@"; else run_stages "$@"; fi
}

# run_long_suite SUITE [OPTION...] runs the tests TestLong_… of one package. It calls their binary itself, because go test
# would hold back their progress, print after their last line, and hide their exit code. See package cluster_test/kit/long.
run_long_suite() {
	local folder=$REPOSITORY/cluster_test/${1:-}
	[[ -e $folder/long_test.go ]] || die $EXIT_USAGE "--long needs a folder of cluster_test that has a long_test.go, such as cache/lifecycle."
	cd "$folder"
	find_go
	compile_quickly
	open_run
	GOWORK=off "$GO" test -c -buildvcs=false -o "$RUN/suite" .
	PATH=$(dirname "$(command -v "$GO")"):$PATH QUIESCE_TEST_TIER=long TMPDIR=$RUN/tmp \
		"$RUN/suite" -test.v -test.run='^TestLong_' -test.timeout=$LONG_TIMEOUT "${@:2}" &
	TESTS_PID=$!
	wait "$TESTS_PID"
}

# start_servers starts the pairs in the background, because some may have to be downloaded first.
start_servers() {
	local database cache options
	step "servers"
	mkdir "$RUN/servers"
	if [[ $MODE == quick || $MODE == extras ]]; then
		"$REPOSITORY/scripts/services.sh" up "$RUN/servers/any" &
		STARTING+=($!)
		return
	fi
	if [[ $MODE == full ]]; then
		for database in mariadb mysql; do
			QUIESCE_DATABASE=$database "$REPOSITORY/scripts/services.sh" up "$RUN/servers/$database" &
			STARTING+=($!)
		done
		return
	fi
	while read -r database cache options; do
		[[ -z ${QUIESCE_STORES:-} || ,$QUIESCE_STORES, == *,$database,* ]] || continue
		start_unpacked "$database" "$cache" "$options" &
		STARTING+=($!)
	done <<<"$MATRIX"
	((${#STARTING[@]})) || die $EXIT_USAGE "choose the servers from $(cut -d ' ' -f 1 <<<"$MATRIX" | paste -sd , -), not $QUIESCE_STORES."
}

start_unpacked() {
	MYSQLD=$(unpacked "$1") && REDIS_SERVER=$(unpacked "$2") || return 1
	if [[ -n $3 ]]; then # a launcher gives the options to the servers that tests start themselves, too
		printf '#!/usr/bin/env bash\nexec %q "$@" %s\n' "$REDIS_SERVER" "$3" >"$RUN/redis-for-$1"
		REDIS_SERVER=$RUN/redis-for-$1
		chmod +x "$REDIS_SERVER"
	fi
	unset QUIESCE_DATABASE
	export MYSQLD REDIS_SERVER
	exec "$REPOSITORY/scripts/services.sh" up "$RUN/servers/$1"
}

await_servers() {
	local pid
	for pid in "${STARTING[@]}"; do wait "$pid" || die $EXIT_UNAVAILABLE "a server is missing; what to do is said above."; done
	STARTING=()
	SERVERS=$RUN/servers
	for pid in "$SERVERS"/*/; do
		eval "$("$REPOSITORY/scripts/services.sh" env "$pid")" # for tests that run on one pair only
		break
	done
}

# open_pool creates the folder of package cluster_test/kit/pool.
open_pool() {
	export QUIESCE_TEST_POOL=$RUN/pool
	mkdir "$QUIESCE_TEST_POOL"
}

# open_report ARGUMENT... sets PRINT to the command that prints the events of go test as its arguments ask for.
open_report() {
	"$GO" build -buildvcs=false -o "$RUN/report" ./cluster_test/run/report
	PRINT=("$RUN/report" print)
	if [[ " $* " =~ \ --?(v|bench|list|fuzz)[\ =] ]]; then PRINT+=(-v); fi
	if [[ " $* " =~ \ --?json[\ =] ]]; then PRINT=(cat); fi
}

# tell_results CODE names the servers, and counts the tests.
tell_results() {
	local pair versions servers=() passed=0 failed=0
	for pair in "$SERVERS"/*/; do
		versions="$(<"${pair}mysql.version"), $(<"${pair}redis.version")"
		servers+=("\"$versions\"")
		step "tested on $versions"
	done
	"$RUN/report" sum <"$RUN/events"
	[[ $MODE == stores ]] || return 0

	if [[ -e $RUN/counts ]]; then read -r passed failed <"$RUN/counts"; fi
	if (($1 && !failed)); then failed=1; fi # a package did not compile
	printf '{"servers": [%s], "passed": %s, "failed": %s}\n' "$(IFS=, && printf '%s' "${servers[*]}")" "$passed" "$failed"
}

step() { printf '== %s\n' "$*"; }

# work_folder prints where the run has its files: in memory if TMPDIR is not set and there is plenty. Compilers, databases
# and nodes write gigabytes side by side, and a busy disk has delayed single writes for more than 5 s.
work_folder() {
	local memory=/dev/shm probe folder
	if [[ -z ${TMPDIR:-} ]] && (($(free_gigabytes $memory) >= MEMORY_GIGABYTES_MIN)) && probe=$(mktemp "$memory/quiesce-probe.XXXXXX"); then
		printf '#!/bin/sh\n' >"$probe" && chmod +x "$probe"
		if "$probe" 2>/dev/null; then rm "$probe" && printf '%s\n' "$memory" && return; fi # programs may run there
		rm "$probe"
	fi

	folder=$(cd "${TMPDIR:-/tmp}" && pwd -P)
	if ((${#folder} > WORK_FOLDER_BYTES_MAX)); then folder=/tmp; fi
	printf '%s\n' "$folder"
}

# free_gigabytes FOLDER prints what can still be written to a folder in memory, or 0.
free_gigabytes() {
	{ df -Pk "$1" 2>/dev/null && sed -n 's/^MemAvailable: *\([0-9]*\) kB/- - - \1/p' /proc/meminfo 2>/dev/null; } |
		awk 'NR == 2 || NR == 3 { g = int($4 / 1048576); if (NR == 2 || g < least) least = g } END { print NR == 3 ? least : 0 }'
}

# open_run gives the run its own folder and token. Test binaries that are killed by their own timeout do not clean up,
# but everything they leave is in that folder or has that token.
open_run() {
	RUN=$(mktemp -d "$(work_folder)/quiesce-test.XXXXXX")
	RUN=$(cd "$RUN" && pwd -P)
	RESULTS=${RESULTS:-$RUN/results}
	mkdir "$RUN/tmp"
	export QUIESCE_TEST_PROGRAMS=$RUN/programs # each program under test is built once
	record_output # before the token, so that sweep does not end the copying
	open_token "$(basename "$RUN")"
	TESTS_PID='' STARTING=()
	show_progress &
	PROGRESS_PID=$!
	trap close_run EXIT
	trap 'exit 130' INT
	trap 'exit 143' TERM HUP
}

close_run() {
	local code=$? marker pid
	trap - EXIT
	trap '' INT TERM HUP # the cleanup must not be interrupted
	set +e
	for pid in $PROGRESS_PID $TESTS_PID "${STARTING[@]}"; do kill -TERM "$pid" 2>/dev/null && wait "$pid"; done
	for marker in "$RUN"/{servers,pool,tmp}/*/.quiesce-services; do
		if [[ -e $marker ]]; then "$REPOSITORY/scripts/services.sh" down "${marker%/*}"; fi
	done
	sweep
	chmod -R u+w "$RUN" 2>/dev/null
	rm -rf "$RUN"
	close_output "$code"
	exit "$code"
}

# show_progress prints a line whenever the run has been silent for PROGRESS_SECONDS. It waits in read, which leaves no child behind.
show_progress() {
	local size last='' passed
	mkfifo "$RUN/silent"
	while ! read -r -t $PROGRESS_SECONDS _ <>"$RUN/silent" && kill -0 $$ 2>/dev/null; do
		size=$(wc -c <"$OUTPUT")
		if [[ $size == "$last" ]]; then
			passed=$({ cat "$RESULTS"/*.jsonl || cat "$RUN/events"; } 2>/dev/null | grep -acE -- '--- PASS: [^/ ]+ ' || true)
			if ((passed)); then say "  $passed tests have passed after $SECONDS s"; else say "  still working after $SECONDS s"; fi
		fi
		last=$size
	done
}

# record_output copies all that the run prints to the file OUTPUT, which is outside the run's folder.
record_output() {
	OUTPUT=$(mktemp "${TMPDIR:-/tmp}/quiesce-test-output.XXXXXX")
	exec 2> >(copy_output >&2)
	STDERR_COPIER=$!
	exec > >(copy_output)
	STDOUT_COPIER=$!
}

# copy_output ignores the signals that stop the run, because the cleanup still prints.
copy_output() {
	trap '' INT TERM HUP
	exec tee -a "$OUTPUT"
}

# close_output CODE waits until everything is copied. It keeps the file only if the run has failed.
close_output() {
	exec >/dev/null
	wait_until $COPY_SECONDS has_ended "$STDOUT_COPIER"
	if (($1)); then say "The output of this run is kept in $OUTPUT"; else rm -f "$OUTPUT"; fi
	exec 2>/dev/null
	wait_until $COPY_SECONDS has_ended "$STDERR_COPIER"
}

has_ended() { ! kill -0 "$1" 2>/dev/null; }

check_format() {
	local gofmt unformatted
	step "format"
	gofmt=$(type -P gofmt || printf '%s/bin/gofmt' "$("$GO" env GOROOT)")
	unformatted=$(find . \( -name .data -o -name .git -o -name bin \) -prune -o -name '*.go' -print0 | xargs -0 "$gofmt" -l)
	[[ -z $unformatted ]] || die $EXIT_FAILED "run gofmt -w on: ${unformatted//$'\n'/ }"
}

# names_packages ARGUMENT... returns true if the arguments of go test have a package among them.
names_packages() {
	local argument
	for argument in "$@"; do
		if [[ $argument == ./* || $argument == */... || $argument == github.com/* ]]; then return 0; fi
	done
	return 1
}

# run_chosen_tests passes the arguments to go test.
run_chosen_tests() {
	local packages=() code=0
	step "build and test"
	if ! names_packages "$@"; then
		packages=(./... ./client/...)
		[[ " $* " =~ $NAMES_TESTS ]] || export QUIESCE_TEST_TIER=quick

		# With an empty build cache, compiling uses all processors for minutes, and running tests would time out.
		compile_with_progress -test "${packages[@]}" &
		TESTS_PID=$!
		wait "$TESTS_PID"
	fi

	go_test -timeout $TIMEOUT "${packages[@]}" "$@" || code=$?
	if ((${#packages[@]})); then step "the modules outside go.work are not counted, and --full and --extras test them"; fi
	tell_results "$code"
	return "$code"
}

# run_stages leaves the choice and the order of the tests to command cluster_test/run/stages.
run_stages() {
	local race=false code=0
	if [[ $MODE == quick ]]; then
		export QUIESCE_TEST_TIER=quick
		set -- -timeout $TIMEOUT
	elif [[ $MODE == extras ]]; then
		step "vet the framework examples"
		GOWORK=off "$GO" -C examples/frameworks vet ./... || code=$?
	elif [[ $MODE == full ]] && c_compiler; then
		export CGO_ENABLED=1
		race=true
	elif [[ $MODE == full ]]; then
		say "!! No C compiler: THE RACE DETECTOR IS OFF in this run. Install gcc and libc6-dev (or your system's like) for a full one."
	fi

	if [[ " $* " =~ $NEEDS_GO_TEST ]]; then
		names_packages "$@" || set -- ./... ./client/... "$@"
		go_test -timeout $LONG_TIMEOUT -race=$race "$@" || code=$?
	else
		"$GO" build -o "$RUN/stages" ./cluster_test/run/stages
		print_events "$RUN/stages" -mode "$MODE" -race=$race -scratch "$RUN" -results "$RESULTS" -- "$@" || code=$?
	fi
	if [[ $MODE == quick ]]; then step "the modules outside go.work are not counted, and --full and --extras test them"; fi
	tell_results "$code"
	return "$code"
}

# go test cannot see the servers and programs on which a result depends, so -count=1 keeps it from using a cached one.
# scripts/lint.sh vets the code.
go_test() { print_events "$GO" test -json -count=1 -p $PACKAGES_AT_ONCE -vet=off -shuffle=on "$@"; }

# print_events COMMAND... runs a command that writes the events of go test -json, and keeps them for tell_results.
print_events() {
	local printer code=0
	mkfifo "$RUN/pipe"
	tee "$RUN/events" <"$RUN/pipe" | "${PRINT[@]}" &
	printer=$!

	# Without this GORACE, each program with the race detector sleeps for a second before it exits.
	PATH=$("$GO" env GOROOT)/bin:$PATH GORACE="${GORACE:-} atexit_sleep_ms=10" TMPDIR=$RUN/tmp "$@" >"$RUN/pipe" &
	TESTS_PID=$!
	wait "$TESTS_PID" || code=$?
	wait "$printer" || code=$EXIT_FAILED
	return "$code"
}

# c_compiler returns true if programs with the race detector can be linked.
c_compiler() {
	local compiler
	compiler=$(CGO_ENABLED=1 "$GO" env CC)
	# shellcheck disable=SC2086 # CC may hold flags
	printf '#include <stdlib.h>\nint main(void) { return 0; }\n' | $compiler -x c -o "$RUN/tmp/compiles" - -lpthread 2>/dev/null
}

main "$@"
