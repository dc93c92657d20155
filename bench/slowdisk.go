package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/bench/figure"
)

// A sync costs almost nothing on some disks, and a few milliseconds on a cloud's block storage. So the benchmark runs itself a second time
// under strace, which delays each sync of all its servers alike.

// slowPrefix begins the names of the figures of that second run.
const slowPrefix = "slow_disk_"

var slowGoals = []figure.Goal{
	{Figure: "sdk_cycles_ratio_etcd_1", Limit: 1.3}, {Figure: "http_cycles_ratio_etcd_1", Limit: 1.4},
	{Figure: "sdk_cycles_ratio_etcd_64", Limit: 3}, {Figure: "handoff_ratio_etcd_16", Limit: 3},
}

// slowParts returns the parts that must be measured again with a delay.
func (o options) slowParts() []string {
	if o.syncDelay == 0 || o.isDelayed {
		return nil
	}
	return slices.DeleteFunc([]string{partSDK, partHTTP, partHandOff}, func(part string) bool { return !o.Has(part) })
}

// measureSlowDisk returns the tables and the figures of the second run.
func measureSlowDisk(ctx context.Context, o options, stderr io.Writer) (tables []byte, figures figure.Figures, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}

	// With --seccomp-bpf, strace stops a process at no other system call. With -D, the benchmark is our child, and gets our signal.
	tracing := []string{"-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", o.syncDelay.Microseconds()), self}
	overrides := []string{"-delayed", "-profiles=", "-only=" + strings.Join(o.slowParts(), ",")}
	run := exec.CommandContext(ctx, "strace", slices.Concat(tracing, o.args, overrides)...)
	run.Cancel = func() error { return run.Process.Signal(os.Interrupt) }
	run.Stderr = stderr

	output, err := run.Output()
	if err != nil {
		return nil, nil, fmt.Errorf("the run with a slow disk: %w", err)
	}
	lastLine := bytes.LastIndexByte(bytes.TrimSpace(output), '\n') + 1
	err = json.Unmarshal(output[lastLine:], &figures)
	return output[:lastLine], figures, err
}
