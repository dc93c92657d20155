#!/usr/bin/env bash
# scripts/test.sh makes go test run each test binary with this script. The binary is built once, and runs on all pairs
# of servers below SERVERS, on two at a time. The first pair runs all tests, the others those that on-each.txt lists.
# With STORES=1, the first pair also runs only these.
# usage: SERVERS=FOLDER scripts/on-each.sh BINARY [ARGUMENT...], in the folder of the package
set -euo pipefail

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
PACKAGE=${PWD#"$REPOSITORY"/}
readonly PAIRS_AT_ONCE=2 # the pool keeps idle servers of each kind, which need memory

main() {
	local pattern pair argument arguments=() names=() pids=() code=0 reported=0 stopped=0
	pattern=$(sed -n "s|^$PACKAGE ||p" "$REPOSITORY/scripts/on-each.txt")
	[[ -n $pattern ]] || exec "$@"
	for argument in "${@:2}"; do # without options that make each run write the same file
		[[ $argument == -test.testlogfile=* || $argument == -test.*profile=* || $argument == -test.trace=* ]] || arguments+=("$argument")
	done
	trap 'stopped=1; kill -TERM "${pids[@]:reported}" 2>/dev/null' TERM INT
	trap 'stopped=1; kill -QUIT "${pids[@]:reported}" 2>/dev/null' QUIT # they print their goroutines
	set -m # otherwise the tests, and the programs that they start, would ignore Ctrl-C
	for pair in "$SERVERS"/*/; do
		if ((${#pids[@]} - reported == PAIRS_AT_ONCE)); then report_next; fi
		if ((stopped)); then break; fi
		if ((${#pids[@]} == 0 && !STORES)); then
			run_on "$pair" "$@" &
		else
			run_on "$pair" "$1" -test.run="$pattern" "${arguments[@]}" & # a later -run among the arguments replaces this one
		fi >"$pair$$.log" 2>&1 </dev/null
		names+=("$pair") pids+=($!)
	done
	while ((reported < ${#pids[@]})); do report_next; done
	exit "$code"
}

# report_next waits for the oldest run that has not been reported, and prints its output. It uses the variables of main.
report_next() {
	local pair=${names[reported]}
	if ended "${pids[reported]}"; then
		printf '%s\n' "$PACKAGE" >>"${pair}passed"
	else
		code=$?
		printf '%s\n' "$PACKAGE" >>"${pair}failed"
	fi
	printf '== on %s:\n' "$(<"${pair}mysql.version")"
	cat "$pair$$.log"
	rm "$pair$$.log" # or the progress would count its tests twice
	reported=$((reported + 1))
}

# run_on PAIR COMMAND... replaces this shell with the command.
run_on() {
	local pair=$1
	shift
	eval "$("$REPOSITORY/scripts/services.sh" env "$pair")"
	exec "$@"
}

# ended PID returns the exit code of a child, even if a signal interrupts wait.
ended() {
	local code
	while true; do
		code=0
		wait "$1" || code=$?
		kill -0 "$1" 2>/dev/null || return "$code"
	done
}

main "$@"
