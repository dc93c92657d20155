package main

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// eachWay runs a bash script that starts a program as "$@" ./program: alone, under run, and under lock run. Each time
// it must print the same.
func eachWay(t *testing.T, script, program, want string) {
	t.Helper()
	for way, prefix := range map[string][]string{
		"alone":    nil,
		"run":      {os.Args[0], "run", "--service", "orders", "--lame-duck", "0s", "--"},
		"lock run": {os.Args[0], "lock", "run", "a", "--ttl", "5m", "--"},
	} {
		t.Run(way, func(t *testing.T) {
			if got, log := underBash(t, script, program, prefix...); got != want {
				t.Errorf("got %q, want %q\n%s", got, want, log)
			}
		})
	}
}

// underBash returns the standard output and the standard error of a script, which has a cluster and no terminal.
func underBash(t *testing.T, script, program string, args ...string) (out, log string) {
	t.Helper()
	pool.Enter(t)
	_, addr := quiescetest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	// The script writes the program, because a file that this process has open for writing may be busy.
	const prelude = `printf '%s\n' "$PROGRAM" >program; chmod +x program; await() { until test -e "$1"; do sleep 0.02; done; }; `
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-c", prelude + script, "bash"}, args...)...)
	var stdout, stderr strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &stdout, &stderr
	cmd.Env = append(os.Environ(), envPlay+"=1", client.EnvAddrs+"="+addr, "GORACE=atexit_sleep_ms=0", "PROGRAM="+program)
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setsid: true}, shortly
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil {
		t.Errorf("the script: %v", err)
	}
	return strings.TrimSpace(stdout.String()), stderr.String()
}

const bashLine = "#!/usr/bin/env bash\n"

func TestTransparent_ProgramStartsAndEndsAsItDoesAlone(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	const code = `"$@" ./program; echo $?`
	for name, c := range map[string]struct{ script, program, want string }{
		"exit code":           {code, bashLine + "exit 42", "42"},
		"death by a signal":   {code, bashLine + "kill -KILL $$", "137"},
		"missing program":     {"rm program; " + code, "", "127"},
		"not executable":      {"chmod -x program; " + code, "", "126"},
		"another machine's":   {`printf '\177ELF\0\0\necho run' >program; ` + code, "", "126"},
		"script without #!":   {`"$@" ./program 'a b'`, `echo "$0 $1"`, "./program a b"},
		"dot in PATH":         {`PATH=$PATH:. "$@" program`, bashLine + "echo found", "found"},
		"bytes, not UTF-8":    {`V=$'\xfe' "$@" ./program $'caf\xe9' '' --`, bashLine + `printf '%s,' "$@" "$V"`, "caf\xe9,,--,\xfe,"},
		"standard streams":    {`echo in | "$@" ./program 2>err; grep -x err err`, bashLine + "cat; echo err >&2", "in\nerr"},
		"limits and umask":    {`ulimit -Sn 200; umask 027; "$@" ./program`, bashLine + "ulimit -Sn; umask", "200\n0027"},
		"nohup":               {`trap '' HUP; "$@" ./program`, bashLine + "kill -HUP $$; echo alive", "alive"},
		"descriptors 3 and 4": {`"$@" ./program 3<<<three 4>four; cat four`, bashLine + "cat <&3 >&4", "three"},
		"descriptors with gaps": {`for n in {4..60..2}; do eval "exec $n<<<$n"; done; "$@" ./program`,
			bashLine + `for n in {3..70}; do if test -e /dev/fd/$n; then read -u $n v; ((all++, right += v == n)); fi; done; echo $all $right`, "29 29"},
		"closed descriptor": {`mkfifo pipe; "$@" ./program 3>pipe & cat pipe; touch seen; wait`,
			bashLine + "echo last >&3; exec 3>&-; until test -e seen; do sleep 0.02; done", "last"},
		"socket activation": {`LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" ./program 3<<<socket`,
			bashLine + `echo $((LISTEN_PID - $$)) $LISTEN_FDS ${!QUIESCE_GUARD*}; cat <&3`, "0 1\nsocket"},
		"sockets of another process": {`LISTEN_PID=1 "$@" ./program`, bashLine + "echo $LISTEN_PID", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			pool.Parallel(t)
			eachWay(t, c.script, c.program, c.want)
		})
	}
}

// The program has a worker in its process group, which must hear of no signal.
func TestTransparent_SignalsReachTheProgramAndNotItsWorkers(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	all := "HUP QUIT USR1 USR2 ALRM WINCH TTIN TTOU TSTP CONT ABRT VTALRM XCPU"
	if runtime.GOOS == "linux" {
		all += " PWR RTMIN+3"
	}
	all += " TERM"
	program := bashLine + `who=${1:-program}
test $who = worker || ./program worker &
for s in ` + all + `; do trap "echo $who $s; : >$s" $s; done
: >$who.up; until test -e TERM; do sleep 0.02; done; wait`
	var want []string
	for s := range strings.FieldsSeq(all) {
		want = append(want, "program "+s)
	}
	script := `(await program.up; await worker.up; for s in ` + all + `; do kill -s $s $$; await $s; done) & exec "$@" ./program`
	eachWay(t, script, program, strings.Join(want, "\n"))
}

func TestLockRun_InsideItselfWarnsAndSetsEachVariableOnce(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	out, log := underBash(t, `"$1" lock run a -- "$1" lock run a --wait 1ms -- true; "$1" lock run b -- "$1" lock run c -- printenv `+envName, "", os.Args[0])
	if out != "c" || strings.Count(log, "may wait for itself") != 1 {
		t.Errorf("got %q, want \"c\" and one warning that it may wait for itself:\n%s", out, log)
	}
}
