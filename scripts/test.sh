#!/usr/bin/env bash
# The tests of this repository, on servers of their own. See usage, and package cluster_test/tier.
set -euo pipefail

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# shellcheck source=scripts/process.sh
. "$REPOSITORY/scripts/process.sh"
# shellcheck source=scripts/packages.sh
. "$REPOSITORY/scripts/packages.sh"

TIMEOUT=20m # for the tests of one package
readonly FULL_TIMEOUT=2h LONG_TIMEOUT=2h MEMORY_GIGABYTES_MIN=10 # the files of a run take about 4
# The pool limits the load. This many test binaries only have to keep it supplied with tests.
readonly PACKAGES_AT_ONCE=5
readonly PROGRESS_SECONDS=12 # a silence lasts at most twice as long
readonly COPY_SECONDS=10 # a process that outlives the run may hold its output open
readonly MODULES=(client client/grpcquiesce client/quiescetest) # they have dependencies that the main module must not have; cluster_test builds those of examples/frameworks
readonly MATRIX='mariadb-10.11 redis-7
mariadb-11.8 redis-8
mysql valkey
mysql-8.0 redis-7
mysql-8.4 redis-8' # see unpack in packages.sh
# Packages without goroutines of their own, and tests of other processes. The race detector would find nothing there,
# and make them several times slower. The lists have their paths.
readonly WITHOUT_RACE='/(fsm|internal/(cache/plan|mapping|text)|cluster_test)(/|$)' WITH_RACE='/cluster_test/(sdk|syncchaos)(/|$)'
# These come first, so that none of them runs alone at the end. Those of the replica often wait.
readonly SLOWEST=(./cluster_test ./cluster_test/{ordinary,lifecycle,firstuse,frameworks,releases} ./outbox ./outbox/capture ./reconcile ./internal/replica/...
	./httpapi ./internal/mysql ./internal/reaper)
# Its nodes have the race detector and the default election timeout. Beside other tests on two slow cores, they keep no leader.
readonly RUNS_ALONE=cluster_test/syncchaos
readonly NAMES_TESTS=' --?run[ =]' # matches the arguments of go test
# These tests run without the race detector, although their packages have it. For the first two, see SkipRaceInRaft in
# cluster_test/harness. The others measure memory with a million rows or huge values, which the detector multiplies.
readonly RACELESS_TESTS='^(TestMove_|TestFolder_AllMoved|TestMemory_DoesNotDependOnTheEventsOf|TestCapture_StatementWithMoreRows)'
readonly RACELESS_PACKAGES=(./outbox/capture ./internal/replica)

usage() {
	cat <<'USAGE'
usage: scripts/test.sh [--full | --stores] [GO-TEST-ARGUMENT...]
       scripts/test.sh --long SUITE [OPTION...]

  (neither)  format, vet, a test of each promise with real nodes, and all other quick tests, on one kind of database
  --full     every test, with the race detector, on MariaDB and MySQL
  --stores   only tests in which the server matters, on more servers; the last line is JSON
  --long     the long suite in cluster_test/SUITE; use its make target, which also fetches the programs that it needs

Other arguments are passed to go test. If they name packages or tests (-run), none of these is left out for being slow.
The last line counts the tests. QUIESCE_TEST_SLOTS=N lets N tests use servers at once, instead of 4 for each processor.
The output of a failed run is kept in a file, which the last line on standard error names.
Without any server: go test -short ./... ./client/...
USAGE
}

main() {
	export STORES=0
	QUICK=0
	unset QUIESCE_TOKEN QUIESCE_TOKEN_FILE QUIESCE_ADDRS # these belong to a cluster that the developer uses
	unset QUIESCE_TEST_TIER QUIESCE_TEST_POOL
	case ${1:-} in
	-h | --help)
		usage
		return
		;;
	--long)
		run_long_suite "${@:2}"
		return
		;;
	--full) TIMEOUT=$FULL_TIMEOUT && shift ;;
	--stores) STORES=1 TIMEOUT=$LONG_TIMEOUT && shift ;;
	*) QUICK=1 ;;
	esac
	[[ ${QUIESCE_TEST_SLOTS:-1} =~ ^[1-9][0-9]*$ ]] || die $EXIT_USAGE "QUIESCE_TEST_SLOTS is '$QUIESCE_TEST_SLOTS'; set it to a number such as 4, or unset it."
	cd "$REPOSITORY"
	find_go
	open_run
	start_servers
	check_format
	open_pool
	open_report "$@"
	if ((QUICK)); then run_quick_tests "$@"; else run_tests "$@"; fi
}

# run_long_suite SUITE [OPTION...] runs the tests TestLong_… of one package. It calls their binary itself, because go test
# would hold back their progress, print after their last line, and hide their exit code. See package cluster_test/long.
run_long_suite() {
	local folder=$REPOSITORY/cluster_test/${1:-}
	[[ -e $folder/long_test.go ]] || die $EXIT_USAGE "--long needs the name of a folder of cluster_test that has a long_test.go."
	cd "$folder"
	find_go
	open_run
	GOWORK=off "$GO" test -c -buildvcs=false -o "$RUN/suite" .
	PATH=$(dirname "$(command -v "$GO")"):$PATH QUIESCE_TEST_TIER=long TMPDIR=$RUN/tmp \
		"$RUN/suite" -test.v -test.run='^TestLong_' -test.timeout=$LONG_TIMEOUT "${@:2}" &
	TESTS_PID=$!
	wait "$TESTS_PID"
}

# start_servers starts the pairs in the background, because some may have to be downloaded first.
start_servers() {
	local database cache
	step "servers"
	mkdir "$RUN/servers"
	if ((QUICK)); then
		"$REPOSITORY/scripts/services.sh" up "$RUN/servers/any" &
		STARTING+=($!)
		return
	fi
	if ((!STORES)); then
		for database in mariadb mysql; do
			QUIESCE_DATABASE=$database "$REPOSITORY/scripts/services.sh" up "$RUN/servers/$database" &
			STARTING+=($!)
		done
		return
	fi
	while read -r database cache; do
		[[ -z ${QUIESCE_STORES:-} || ,$QUIESCE_STORES, == *,$database,* ]] || continue
		start_unpacked "$database" "$cache" &
		STARTING+=($!)
	done <<<"$MATRIX"
	((${#STARTING[@]})) || die $EXIT_USAGE "choose the servers from $(cut -d ' ' -f 1 <<<"$MATRIX" | paste -sd , -), not $QUIESCE_STORES."
}

start_unpacked() {
	MYSQLD=$(unpacked "$1") && REDIS_SERVER=$(unpacked "$2") || return 1
	unset QUIESCE_DATABASE
	export MYSQLD REDIS_SERVER
	exec "$REPOSITORY/scripts/services.sh" up "$RUN/servers/$1"
}

await_servers() {
	local pid
	for pid in "${STARTING[@]}"; do wait "$pid" || die $EXIT_UNAVAILABLE "a server is missing; what to do is said above."; done
	STARTING=()
	export SERVERS=$RUN/servers
	for pid in "$SERVERS"/*/; do
		eval "$("$REPOSITORY/scripts/services.sh" env "$pid")" # for tests that run on one pair only
		break
	done
}

# open_pool creates the folder of package cluster_test/pool.
open_pool() {
	export QUIESCE_TEST_POOL=$RUN/pool
	mkdir "$QUIESCE_TEST_POOL"
}

# open_report ARGUMENT... sets PRINT to the command that prints the events of go test as its arguments ask for.
open_report() {
	mkdir "$RUN/events"
	"$GO" build -buildvcs=false -o "$RUN/report" ./cluster_test/report
	PRINT=("$RUN/report" print)
	if [[ " $* " =~ \ --?(v|bench|list|fuzz)[\ =] ]]; then PRINT+=(-v); fi
	if [[ " $* " =~ \ --?json[\ =] ]]; then PRINT=(grep --line-buffered ''); fi # whole lines, because two commands may print at once
}

# tell_results CODE prints which packages ran on which servers, and counts the tests.
tell_results() {
	local pair result versions servers=() passed=0 failed=0
	for pair in "$SERVERS"/*/; do
		versions="$(<"${pair}mysql.version"), $(<"${pair}redis.version")"
		servers+=("\"$versions\"")
		for result in passed failed; do
			[[ -e $pair$result ]] || continue
			step "$versions: $result $(sort -u "$pair$result" | paste -sd ' ' -)"
			((${result} += $(wc -l <"$pair$result")))
		done
	done
	cat "$RUN"/events/* | "$RUN/report" sum
	if (($1 && !failed)); then failed=1; fi # a package did not compile
	if ((STORES)); then printf '{"servers": [%s], "passed": %s, "failed": %s}\n' "$(IFS=, && printf '%s' "${servers[*]}")" "$passed" "$failed"; fi
}

step() { printf '== %s\n' "$*"; }

# work_folder prints where the run has its files: in memory if TMPDIR is not set and there is plenty. Compilers, databases
# and nodes write gigabytes side by side, and a busy disk has delayed single writes for more than 5 s.
work_folder() {
	local memory=/dev/shm probe
	if [[ -z ${TMPDIR:-} ]] && (($(free_gigabytes $memory) >= MEMORY_GIGABYTES_MIN)) && probe=$(mktemp "$memory/quiesce-probe.XXXXXX"); then
		printf '#!/bin/sh\n' >"$probe" && chmod +x "$probe"
		if "$probe" 2>/dev/null; then rm "$probe" && printf '%s\n' "$memory" && return; fi # programs may run there
		rm "$probe"
	fi
	printf '%s\n' "${TMPDIR:-/tmp}"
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
			passed=$(cat "$RUN"/events/* "$RUN"/servers/*/[0-9]*.log 2>/dev/null | grep -acE -- '--- PASS: [^/ ]+ ' || true)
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

run_quick_tests() {
	local race=() packages=() code=0
	step "vet, build and test"
	if ! names_packages "$@"; then
		mapfile -t packages < <("$GO" list -e "${SLOWEST[@]}" ./... ./client/...)
		[[ " $* " =~ $NAMES_TESTS ]] || export QUIESCE_TEST_TIER=quick
		compile "${packages[@]}" &
		STARTING+=($!)
	fi
	await_servers
	test_on_servers "${packages[@]}" "$@" || code=$?
	if ((${#packages[@]})); then step "the modules outside go.work are not counted, and --full tests them"; fi
	tell_results "$code"
	return "$code"
}

run_tests() {
	local race=() packages=(./...) others=() code=0
	if names_packages "$@"; then packages=(); fi
	if ((STORES)); then
		: # races do not depend on the server, and --full looks for them
	elif c_compiler; then
		export CGO_ENABLED=1
		race=(-race)
	else
		say "!! No C compiler: THE RACE DETECTOR IS OFF in this run. Install gcc and libc6-dev (or your system's like) for a full one."
	fi
	step "vet, build and test" # in one command: it compiles each package once
	if ((${#packages[@]} && STORES)); then
		mapfile -t packages < <(sed -n 's|^\([^# ]*\) .*|./\1|p' scripts/on-each.txt)
	elif ((${#packages[@]})); then
		mapfile -t packages < <("$GO" list "${SLOWEST[@]}" "${packages[@]}")
		mapfile -t others < <(printf '%s\n' "${packages[@]}" | grep -E "$WITHOUT_RACE" | grep -vE "$WITH_RACE")
		mapfile -t packages < <(printf '%s\n' "${packages[@]}" | grep -vxFf <(printf '%s\n' "${others[@]}"))
	fi
	{ compile "${others[@]}" && compile "${race[@]}" "${packages[@]}"; } &
	STARTING+=($!)
	await_servers
	if ((${#others[@]})); then test_everything "$@" || code=$?; else test_on_servers "${packages[@]}" "$@" || code=$?; fi
	tell_results "$code"
	return "$code"
}

# test_everything runs three sequences of go test side by side, which share the pool, and then RUNS_ALONE. It uses the variables
# of run_tests.
test_everything() {
	local module pid skipped=() code=0
	[[ " $* " =~ $NAMES_TESTS ]] || skipped=(-skip "$RACELESS_TESTS")
	mapfile -t packages < <(printf '%s\n' "${packages[@]}" | grep -v "/$RUNS_ALONE\$")

	beside_without_race test_programs "$@"
	beside_without_race test_volumes "$@"
	test_on_servers "${packages[@]}" "${skipped[@]}" "$@" || code=$?
	GOWORK=off "$GO" -C examples/frameworks vet ./... || code=$?
	for module in "${MODULES[@]}"; do GOWORK=off go_test "$module" ./... "$@" || code=$?; done
	for pid in "${STARTING[@]}"; do wait "$pid" || code=$?; done
	STARTING=()

	test_on_servers "./$RUNS_ALONE" "$@" || code=$?
	return "$code"
}

beside_without_race() {
	local race=()
	(
		trap 'kill -TERM "$TESTS_PID" 2>/dev/null; exit 143' TERM
		"$@"
	) &
	STARTING+=($!)
}

test_programs() {
	local code=0
	test_on_servers "${others[@]}" "$@" || code=$?
	GOWORK=off go_test cluster_test/libraries ./... "$@" || code=$?
	return "$code"
}

test_volumes() {
	local code=0
	GOWORK=off go_test bench -p 1 ./... "$@" || code=$?
	if ((${#skipped[@]})); then test_on_servers "${RACELESS_PACKAGES[@]}" -run "$RACELESS_TESTS" "$@" || code=$?; fi
	return "$code"
}

# compile compiles everything that the tests import before the first test runs. With an empty build cache that uses all
# processors for minutes, and running tests would time out. go test reports what does not compile.
compile() { compile_with_progress -test "$@"; }

test_on_servers() { go_test . -p $PACKAGES_AT_ONCE -exec "'$REPOSITORY/scripts/on-each.sh'" "$@"; }

# go_test FOLDER [ARGUMENT...] runs tests of the module in that folder, and keeps their events for tell_results.
go_test() {
	local events pipe printer code=0
	events=$(mktemp "$RUN/events/XXXXXX")
	pipe=$RUN/pipe-${events##*/}
	mkfifo "$pipe"
	tee "$events" <"$pipe" | "${PRINT[@]}" &
	printer=$!
	# Without this setting, each program with the race detector sleeps for a second before it exits.
	GORACE="${GORACE:-} atexit_sleep_ms=10" TMPDIR=$RUN/tmp "$GO" -C "$1" test -json "${race[@]}" -vet=all -shuffle=on -timeout "$TIMEOUT" \
		"${@:2}" >"$pipe" &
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
