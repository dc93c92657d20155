package commandline

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestDev_WhatItPrintsWorks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	place := ownPlace(t)
	w := newTable(t, place)
	w.exec("INSERT INTO items VALUES (1, 'one', 0)")
	w.exec(services.MarkerTable) // which the dry run would name
	dev := harness.Launch(t, filepath.Join(t.TempDir(), "log"), "dev", "--port", "0", "--example", "--mysql", place.MySQLDSN, "--redis", place.RedisAddr)
	dev.AwaitOutput(t, "cache rm")
	export := regexp.MustCompile(`export .*`).FindString(dev.Output())
	shell := func(line string) (string, error) {
		command := exec.CommandContext(t.Context(), "sh", "-ec", export+"\n"+line)
		command.Env = append(os.Environ(), "PATH="+filepath.Dir(newCLI(t, nil).path)+":"+os.Getenv("PATH"))
		out, err := command.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s: %w: %s", line, err, out)
		}
		return string(out), err
	}
	harness.Eventually(t, harness.ReadyWithin, "the example", func() error {
		out, _ := shell("quiesce why lock/billing")
		return checks.LacksPart(out, "has 2 waiters")
	})
	printed := ""
	for _, line := range regexp.MustCompile(`(?m)^    quiesce .*`).FindAllString(dev.Output(), -1) {
		out, err := shell(strings.ReplaceAll(line, "TABLE", "items"))
		if err != nil {
			t.Fatal(err)
		}
		printed += out
	}
	for _, part := range []string{"n3", "mine", "billing has ", "and is held by shop/web-", "succeeded, 3 of 3 done"} {
		checks.WantPart(t, printed, part)
	}

	if _, err := shell("quiesce cache add items --columns id,n"); err != nil {
		t.Fatal(err)
	}
	w.exec("UPDATE items SET n = 5")
	if _, err := shell("quiesce cache wait items"); err != nil {
		t.Fatal(err)
	}
	if got := w.cache.Get(t.Context(), "items:1").Val(); got != `{"id":1,"n":5}` {
		t.Errorf("Redis has %q", got)
	}
	if err := dev.Signal(syscall.SIGINT); err != nil || dev.Wait(t, harness.ReadyWithin) != 0 {
		t.Errorf("after Ctrl-C: %v: %s", err, dev.Output())
	}
}
