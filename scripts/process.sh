# shellcheck shell=bash disable=SC2015,SC2016 # A && B || die is meant; single-quoted programs are for an inner bash
# Processes, ports and folders of one run. Source this file; do not run it.
#
# A process belongs to the run if its working folder is inside the run's folder. The kernel stores the working folder,
# so no wrong process is signalled because of an old pid file, a reused pid, or a server that changes its own title.

((BASH_VERSINFO[0] * 100 + BASH_VERSINFO[1] >= 404)) || {
	echo "${0##*/}: bash 4.4 or newer is needed; install it and run this again." >&2
	exit 69
}

readonly EXIT_FAILED=1 EXIT_USAGE=64 EXIT_UNAVAILABLE=69
# Below the kernel's usual range for outgoing connections, so that no client connection takes the port of a stopped
# server.
readonly PORT_FIRST=20000 PORT_COUNT=12000
readonly PORT_TRIES=50
readonly CLAIM_TRIES=100 CLAIM_SECONDS=300
readonly SWEEPS=50

say() { printf '%s\n' "$*" >&2; }

# first_line prints the first line of its input, and reads the rest too. A reader that stops early, as head does, can end
# the writer with SIGPIPE, and under pipefail the whole pipe then fails.
first_line() { sed -n 1p; }

# die CODE SENTENCE
die() {
	local code=$1
	shift
	say "${0##*/}: $*"
	exit "$code"
}

# checked_folder PATH prints the absolute path without links, or refuses a path that cannot be quoted in a configuration
# file.
checked_folder() {
	local path=$1 parent resolved
	[[ -n $path ]] || die $EXIT_USAGE "the folder's name is empty."
	[[ $path != *[\"\'\\\#\`\$[:cntrl:]]* ]] || die $EXIT_USAGE "the folder's name must not hold quotes, backslashes, #, \$ or control characters."
	[[ $path == /* ]] || path=$PWD/$path
	path=${path%/}
	[[ -n $path ]] || die $EXIT_USAGE "the file system's root cannot be the folder."
	[[ ! -e $path || -d $path ]] || die $EXIT_USAGE "$path is not a folder."
	if [[ -d $path ]]; then
		(cd "$path" && pwd -P) 2>/dev/null || die $EXIT_USAGE "$path cannot be entered."
		return
	fi
	parent=$(dirname "$path")
	if [[ -d $parent ]]; then
		resolved=$(cd "$parent" 2>/dev/null && pwd -P) || die $EXIT_USAGE "$parent cannot be entered."
		parent=$resolved
	fi
	printf '%s/%s\n' "${parent%/}" "$(basename "$path")"
}

# working_folder PID prints the working folder of a process. A zombie has none.
working_folder() {
	if [[ -d /proc/self ]]; then
		readlink "/proc/$1/cwd" 2>/dev/null
	else
		lsof -a -p "$1" -d cwd -Fn 2>/dev/null | sed -n 's/^n//p'
	fi
}

# owned PID FOLDER returns true if the process runs and belongs to the run.
owned() {
	local pid=$1 folder=$2 where
	[[ $pid =~ ^[1-9][0-9]*$ ]] || return 1
	kill -0 "$pid" 2>/dev/null || return 1
	[[ /proc/$pid/cwd -ef $folder || /proc/$pid/cwd -ef $folder/data ]] && return # the usual case, without starting a program
	where=$(working_folder "$pid") || return 1
	[[ $where == "$folder" || $where == "$folder"/* || $where == "$folder (deleted)" ]]
}

# pid_in FILE FOLDER prints the pid in FILE if that process runs and belongs to the run, otherwise 0.
pid_in() {
	local pid=0
	if [[ -r $1 ]]; then read -r pid <"$1" || true; fi
	if owned "$pid" "$2"; then printf '%s\n' "$pid"; else printf '0\n'; fi
}

# nap sleeps for a twentieth of a second without starting a program, because waiting loops call it often.
nap() {
	if [[ -z ${NAP:-} ]]; then
		{ exec {NAP}<> <(:); } 2>/dev/null || NAP=none
	fi
	if [[ $NAP == none ]]; then sleep 0.05; else read -rt 0.05 -u "$NAP" || true; fi
}

# wait_until SECONDS COMMAND... repeats the command until it succeeds, and returns false after that time.
wait_until() {
	local deadline=$((SECONDS + $1))
	shift
	until "$@"; do
		((SECONDS < deadline)) || return 1
		nap
	done
}

gone() { ! owned "$1" "$2"; }

# end_process PID FOLDER SECONDS sends SIGTERM, waits, and then sends SIGKILL. It does not signal processes of other
# programs.
end_process() {
	local pid=$1 folder=$2 seconds=$3
	owned "$pid" "$folder" || return 0
	kill -TERM "$pid" 2>/dev/null || true
	wait_until "$seconds" gone "$pid" "$folder" && return 0
	kill_process "$pid" "$folder"
}

kill_process() {
	owned "$1" "$2" || return 0
	kill -KILL "$1" 2>/dev/null || true
	wait_until 20 gone "$1" "$2" || die $EXIT_FAILED "process $1 does not end after SIGKILL."
}

# The first two lines of a detached process. They close the caller's descriptors, because an open pipe would make its
# reader wait, and set the working folder, which marks the process before its pid is known.
readonly DETACH='cd "$1" || exit 1
for fd in /dev/fd/*; do fd=${fd##*/}; [ "$fd" -gt 2 ] && eval "exec $fd>&-" 2>/dev/null; done
record() { printf "%s\n" "$1" >"$2.new" && mv "$2.new" "$2"; }
'

# detach LOG COMMAND... replaces the shell with COMMAND, which outlives the terminal. Call it in the background: the
# redirections must apply to the background shell itself, which would otherwise keep the caller's descriptors open.
#
# COMMAND stays in the caller's session. Linux shares the processors between sessions before it shares them between
# threads (sched_autogroup). In a session of its own, a database got 1 % of a processor beside a test run, and did not
# answer for minutes.
detach() {
	exec </dev/null >>"$1" 2>&1
	shift
	exec nohup "$@"
}

# spawn PIDFILE FOLDER LOG COMMAND... starts a background process of the run.
spawn() {
	local pidfile=$1 folder=$2 log=$3
	shift 3
	rm -f "$pidfile"
	detach "$log" bash -c "$DETACH"'record $$ "$2"; shift 2; exec "$@"' spawn "$folder" "$pidfile" "$@" &
	wait_until 10 test -s "$pidfile" || die $EXIT_FAILED "$1 could not be started; see $log."
}

# spawn_watched PIDFILE EXITFILE FOLDER LOG COMMAND... does the same. A small parent process records the exit code.
spawn_watched() {
	local pidfile=$1 exitfile=$2 folder=$3 log=$4
	shift 4
	rm -f "$pidfile" "$exitfile"
	detach "$log" bash -c "$DETACH"'pidfile=$2 exitfile=$3; shift 3
		"$@" & record $! "$pidfile"; wait $!; code=$?; cd /; record "$code" "$exitfile" 2>/dev/null' \
		watch "$folder" "$pidfile" "$exitfile" "$@" &
	wait_until 10 test -s "$pidfile" || die $EXIT_FAILED "$1 could not be started; see $log."
}

# listening PORT returns true if a process accepts connections there.
listening() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# choose_port VARIABLE sets it to a port that is free now. Another process may take the port, so the caller must try
# another one if the server cannot use it.
choose_port() {
	local candidate try
	for ((try = 0; try < PORT_TRIES; try++)); do
		candidate=$((PORT_FIRST + (RANDOM * 32768 + RANDOM) % PORT_COUNT))
		if ! listening "$candidate"; then
			printf -v "$1" '%s' "$candidate"
			return
		fi
	done
	die $EXIT_UNAVAILABLE "no free port between $PORT_FIRST and $((PORT_FIRST + PORT_COUNT - 1)) on 127.0.0.1."
}

# claim_folder FOLDER MARKER creates or takes a folder for this run, or refuses one with other files. It locks the
# marker file until the script ends. Another run may create or remove the folder between any two of these lines, so in
# the end the locked marker must still be the one in the folder.
claim_folder() {
	local folder=$1 marker=$1/$2 try
	for ((try = 0; try < CLAIM_TRIES; try++)); do
		if [[ -n $(ls -A "$folder" 2>/dev/null) && ! -e $marker && -n $(ls -A "$folder" 2>/dev/null) ]]; then
			die $EXIT_USAGE "$folder holds files that are not ours; name a new or empty folder."
		fi
		if ! mkdir -p "$folder" 2>/dev/null || ! : 2>/dev/null >>"$marker"; then continue; fi
		command -v flock >/dev/null || return 0
		exec 9<"$marker" || continue
		flock -w $CLAIM_SECONDS 9 || die $EXIT_UNAVAILABLE "another run has held $folder for $CLAIM_SECONDS s."
		[[ $marker -ef /dev/fd/9 ]] && return 0
	done
	die $EXIT_UNAVAILABLE "$folder cannot be written."
}

# release_folder FOLDER MARKER removes the folder, and the marker last, so that a folder with files always has a marker.
release_folder() {
	find "$1" -mindepth 1 -maxdepth 1 ! -name "$2" -exec rm -rf {} +
	rm -f "$1/$2"
	rmdir "$1" 2>/dev/null || [[ ! -d $1 || -e $1/$2 ]] || die $EXIT_FAILED "$1 cannot be removed."
}

# open_token NAME marks all processes that this run starts from now on. A run inside another run adds its mark to the
# outer one.
open_token() {
	RUN_TOKEN=$1.$$
	export QUIESCE_RUN=${QUIESCE_RUN:+$QUIESCE_RUN/}$RUN_TOKEN
}

# sweep ends all processes that inherited the run's mark, except this script. It looks again until there is none,
# because they may start others meanwhile.
sweep() {
	local pass
	[[ -d /proc/self ]] || return 0
	for ((pass = 0; pass < SWEEPS; pass++)); do
		end_marked || return 0
		nap
	done
}

# end_marked returns false if there was no such process.
end_marked() {
	local environment pid ended=1
	for environment in /proc/[0-9]*/environ; do
		pid=${environment//[!0-9]/}
		[[ $pid != "$$" && $pid != "$BASHPID" ]] || continue
		grep -qzE "^QUIESCE_RUN=(.*/)?${RUN_TOKEN//./\\.}(/|$)" "$environment" 2>/dev/null || continue
		[[ $(readlink "/proc/$pid/exe") != */go ]] || continue # the go command's own helpers end by themselves
		say "${0##*/}: ending process $pid, which the run left behind: $(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")"
		kill -KILL "$pid" 2>/dev/null || true
		ended=0
	done
	return "$ended"
}

# find_go sets GO, or prints what to install. The build tag leaves out MessagePack, which is not used, because gin
# compiles twice as fast without it. With -trimpath, what is compiled in one clone of the repository can be used in all.
# With the state of git in it, each main package would be compiled again after every commit.
find_go() {
	local candidate
	export GOFLAGS="${GOFLAGS:+$GOFLAGS }-tags=nomsgpack -trimpath -buildvcs=false"
	if [[ -n ${GO:-} ]]; then
		command -v "$GO" >/dev/null || die $EXIT_USAGE "GO=$GO is not a command."
		return
	fi
	for candidate in go /usr/local/go/bin/go "$HOME/go/bin/go" /usr/lib/go/bin/go; do
		if command -v "$candidate" >/dev/null; then
			GO=$candidate
			return
		fi
	done
	die $EXIT_UNAVAILABLE "Go is not installed; install Go 1.27 or newer (https://go.dev/dl) and run this again."
}

# compile_quickly makes the go command trade a little of the programs' speed for a shorter build. It is for the demo and the tests, which
# so share their packages, and never for what is installed, released or measured.
#
# Without inlining, this repository and go-redis compile much faster. No debugger reads these programs, so they need no DWARF. The other
# libraries keep their flags, so that what scripts/install.sh has compiled of them serves here too.
compile_quickly() {
	local packages
	for packages in github.com/quiescehq/quiesce/... github.com/redis/go-redis/...; do
		GOFLAGS+=" '-gcflags=$packages=-l -dwarf=false'"
	done
}

# compile_with_progress [FLAG...] PACKAGE... fills the build cache, and prints a line every ten seconds for as long as that takes.
# The command that follows reports what does not compile.
compile_with_progress() {
	local total count=0 said=$SECONDS
	total=$("$GO" list -e -deps "$@" | wc -l) # it prints the modules that it downloads
	while true; do
		if read -r -t 5 _; then
			count=$((count + 1))
		elif (($? <= 128)); then # the end of the output, and no timeout
			return 0
		fi
		((SECONDS - said >= 10)) || continue
		said=$SECONDS
		say "  compiled $count of at most $((total)) packages"
	done < <(GOGC=${GOGC:-400} "$GO" list -e -v -export -deps "$@" 2>&1 >/dev/null) # the compiler trades memory for time
}

# with_progress WHAT COMMAND... runs a command that may be silent for a long time, and says every 20 seconds that it still runs.
with_progress() {
	local began=$SECONDS code=0 alive
	exec {alive}> >(while read -r -t 20 _ || (($? > 128)); do say "  $1, for $((SECONDS - began)) s so far"; done)
	"${@:2}" {alive}>&- || code=$?
	exec {alive}>&-
	return "$code"
}
