package main

import (
	"errors"
	"net"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

func TestServers_EndOnlyWithTheRunThatStartedThem(t *testing.T) {
	tier.Full(t)
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv(services.EnvDescription, "")
	script := harness.Root(t) + "/scripts/services.sh"
	var redis string
	listens := func() bool {
		conn, err := net.Dial("tcp", redis)
		return err == nil && conn.Close() == nil
	}

	err := endingSharedServers(script, func() error {
		t.Run("a suite", func(t *testing.T) { redis = services.Require(t).RedisAddr })
		err := endingSharedServers(script, func() error { return nil })
		if err != nil || !listens() {
			t.Errorf("a run has ended servers that were there before it: %v", err)
		}
		return schedule.ErrInterrupted
	})
	if !errors.Is(err, schedule.ErrInterrupted) || listens() {
		t.Errorf("after an interrupted run, its Redis listens: %t; the error is %v", listens(), err)
	}
}
